"""Writers that remember every acknowledgement. Each writes until its first error, and checks after the power is back."""

import contextlib
import hashlib
import itertools
import random

from botocore.exceptions import BotoCoreError, ClientError
from kit.nbd_client import BLOCK, WRITE, Client

# Inside the metadata, packed with others, and several chunks.
SIZES = (100, 40_000, 300_000)
VOLUME_BLOCKS = 4096
READ_BYTES = 32 * BLOCK


class Objects:
    KINDS = ("puts", "uploads", "deletes")

    def __init__(self, s3, kind: str, seed: float) -> None:
        self.s3, self.kind, self.dice = s3, kind, random.Random(seed)
        self.acknowledged = 0
        self.keys = map(str, itertools.count())
        #: What each key may have: the MD5 of an object, or None. There are two while a request has no response.
        self.allowed: dict[str, set[str | None]] = {}
        self.unread: set[str] = set()
        #: The request that completes an upload whose part is acknowledged.
        self.completion: dict | None = None
        s3.create_bucket(Bucket=kind)

    @contextlib.contextmanager
    def change(self, key: str, body: bytes | None):
        digest = body and hashlib.md5(body).hexdigest()
        self.allowed.setdefault(key, {None}).add(digest)
        self.unread.add(key)
        yield {"Bucket": self.kind, "Key": key}
        self.allowed[key] = {digest}

    def write(self) -> Exception:
        try:
            while True:
                self.write_one(next(self.keys), self.dice.randbytes(self.dice.choice(SIZES)))
                self.acknowledged += 1
        except (BotoCoreError, ClientError) as error:
            return error

    def write_one(self, key: str, body: bytes) -> None:
        with self.change(key, body) as place:
            if self.kind != "uploads":
                self.s3.put_object(**place, Body=body)
            else:
                place["UploadId"] = self.s3.create_multipart_upload(**place)["UploadId"]
                part = {"PartNumber": 1, "ETag": self.s3.upload_part(**place, PartNumber=1, Body=body)["ETag"]}
                self.completion = place | {"MultipartUpload": {"Parts": [part]}}
                self.complete()
        if self.kind == "deletes":
            with self.change(key, None) as place:
                self.s3.delete_object(**place)

    def complete(self) -> None:
        self.s3.complete_multipart_upload(**self.completion)
        self.allowed[self.completion["Key"]].discard(None)
        self.completion = None

    def check(self, everything: bool) -> None:
        if self.completion:
            self.complete()
        self.unread.update(self.allowed if everything else ())
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=self.kind)
        listed = {row["Key"] for page in pages for row in page.get("Contents", [])}
        for key in self.unread:
            found = hashlib.md5(self.s3.get_object(Bucket=self.kind, Key=key)["Body"].read()).hexdigest() if key in listed else None
            assert found in self.allowed[key], f"{self.kind}/{key} is {found}, but {self.allowed[key]} was acknowledged"
            self.allowed[key] = {found}
        self.unread.clear()
        assert listed == {key for key, allowed in self.allowed.items() if allowed != {None}}, f"an earlier change of {self.kind} is lost"


class Blocks:
    kind = "volume writes"
    #: In blocks. Writes of up to 16 KiB are stored in the shard's log, and longer ones in data segments.
    LENGTHS = (1, 2, 4, 8)

    def __init__(self, relay, seed: float) -> None:
        self.relay, self.dice = relay, random.Random(seed)
        self.acknowledged = 0
        self.allowed: dict[int, set[bytes]] = {}

    def write(self) -> Exception:
        try:
            client = Client(self.relay.socket)
            with client.socket:
                while True:
                    first, count = self.dice.randrange(VOLUME_BLOCKS), self.LENGTHS[self.acknowledged % len(self.LENGTHS)]
                    blocks = {number * BLOCK: self.dice.randbytes(BLOCK) for number in range(first, first + count)}
                    for offset, data in blocks.items():
                        self.allowed.setdefault(offset, {bytes(BLOCK)}).add(data)
                    if errno := client.errno(WRITE, first * BLOCK, count * BLOCK, b"".join(blocks.values())):
                        raise OSError(errno, "a write failed")
                    self.allowed |= {offset: {data} for offset, data in blocks.items()}
                    self.acknowledged += 1
        except OSError as error:
            return error

    def check(self, everything: bool) -> None:
        """Always reads everything."""
        client = Client(self.relay.socket)
        with client.socket:
            pieces = {number: client.read(number * READ_BYTES, READ_BYTES) for number in {offset // READ_BYTES for offset in self.allowed}}
            for offset, allowed in self.allowed.items():
                found = bytes(pieces[offset // READ_BYTES][offset % READ_BYTES :][:BLOCK])
                assert found in allowed, f"the volume has lost a write at {offset}"
                self.allowed[offset] = {found}
