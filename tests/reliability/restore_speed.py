#!/usr/bin/env python3
"""Compares Halo with other S3 stores on this computer at listing, deleting, range reads, uncached reads, and restic's restore and prune.

  tests/reliability/restore_speed.py --halo target/release/halo --beside MinIO http://127.0.0.1:19000 /srv/minio --keys 20000

The other stores' key is in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; other_stores.sh starts them. Halo's data goes into $TMPDIR, which
should be on their disk. It needs restic and botocore.
"""

import argparse
import base64
import contextlib
import hashlib
import html
import http.client
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.parse import quote, urlsplit

sys.path.append(str(Path(__file__).resolve().parents[1]))

from botocore.auth import S3SigV4Auth  # noqa: E402
from botocore.awsrequest import AWSRequest  # noqa: E402
from botocore.credentials import Credentials  # noqa: E402
from kit.cluster import Cluster  # noqa: E402

MIB = 1 << 20
PAGE = 1000
ROUNDS = 3
DELETED_MAX = 100_000
LARGE, LARGE_COUNT = 64 * MIB, 4
RANGE, RANGE_COUNT = 64 << 10, 1000
RESTIC_FILES, RESTIC_FILE = 256, MIB
SECONDS_MAX = 600


class Store:
    """One S3 store with a new bucket. Requests go over one connection, and responses are not parsed beyond their names."""

    def __init__(self, name: str, endpoint: str, folder: Path, access: str, secret: str) -> None:
        self.name, self.endpoint, self.folder = name, endpoint, folder
        self.signer = S3SigV4Auth(Credentials(access, secret), "s3", "us-east-1")
        self.variables = {"AWS_ACCESS_KEY_ID": access, "AWS_SECRET_ACCESS_KEY": secret, "AWS_ENDPOINT_URL": endpoint}
        self.variables |= {"PATH": os.environ["PATH"], "RESTIC_PASSWORD": "measured"}
        self.bucket = f"restore-speed-{os.getpid()}"
        self.connection = http.client.HTTPConnection(urlsplit(endpoint).netloc, timeout=SECONDS_MAX)
        self.send("PUT", "")

    def send(self, method: str, path: str, body: bytes = b"", headers: dict[str, str] | None = None) -> bytes:
        request = AWSRequest(method, f"{self.endpoint}/{self.bucket}{path}", headers, body)
        self.signer.add_auth(request)
        self.connection.request(method, f"/{self.bucket}{path}", body, dict(request.headers))
        response = self.connection.getresponse()
        content = response.read()
        assert response.status < 300, (self.name, response.status, content[:300])
        return content

    def run(self, *command: object) -> None:
        subprocess.run([str(word) for word in command], env=self.variables, check=True, stdout=subprocess.DEVNULL, timeout=SECONDS_MAX)

    def restic(self, *words: object) -> None:
        self.run("restic", "--quiet", "--no-cache", "--repo", f"s3:{self.endpoint}/{self.bucket}/restic", *words)

    def keys(self, prefix: str = "", delimiter: str = "") -> Iterator[str]:
        """With a delimiter it descends into every folder, as rclone does."""
        query = f"?list-type=2&prefix={quote(prefix, safe='')}" + (f"&delimiter={quote(delimiter, safe='')}" if delimiter else "")
        after: list[str] | None = []
        while after is not None:
            page = self.send("GET", query + "".join(f"&continuation-token={quote(html.unescape(token), safe='')}" for token in after)).decode()
            yield from re.findall("<Key>([^<]+)", page)
            for folder in re.findall("<CommonPrefixes><Prefix>([^<]+)", page):
                yield from self.keys(folder, delimiter)
            after = re.findall("<NextContinuationToken>([^<]+)", page) or None

    def delete(self, keys: list[str]) -> None:
        for start in range(0, len(keys), PAGE):
            objects = "".join(f"<Object><Key>{key}</Key></Object>" for key in keys[start : start + PAGE])
            body = f"<Delete><Quiet>true</Quiet>{objects}</Delete>".encode()
            response = self.send("POST", "?delete=", body, {"Content-MD5": base64.b64encode(hashlib.md5(body).digest()).decode()})
            assert b"<Error>" not in response, response[:300]

    def evict(self) -> None:
        os.sync()
        for path in self.folder.rglob("*"):
            with contextlib.suppress(OSError):
                if path.is_file() and path.stat().st_size >= MIB:
                    with path.open("rb") as file:
                        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def compare(title: str, stores: list[Store], load: Callable[[Store], object], before: Callable[[Store], object] = id, rounds: int = ROUNDS) -> None:
    """Prints a table row: each store's median seconds, and the fastest other store's over Halo's."""
    seconds: dict[str, list[float]] = {store.name: [] for store in stores}
    for store in stores * rounds:
        before(store)
        store.connection.close()
        begun = time.monotonic()
        load(store)
        seconds[store.name].append(time.monotonic() - begun)
    ours, *others = (statistics.median(times) for times in seconds.values())
    print(f"| {title} | {' | '.join(f'{one:.2f} s' for one in (ours, *others))} | {min(others) / ours:.2f} |", flush=True)


def compare_keys(halo: Path, stores: list[Store], count: int) -> None:
    def listed(store: Store, delimiter: str) -> None:
        assert sum(1 for _ in store.keys(delimiter=delimiter)) == count, store.name

    for store in stores * (count // PAGE):
        store.run(halo, "bench", "list", "--objects", PAGE, "--size", 0, "--count", 1, "--warm-up", "0s", "--bucket", store.bucket, "--keep")
    compare(f"list {count:,} keys", stores, lambda store: listed(store, ""))
    compare("the same with a delimiter, 1,000 per folder", stores, lambda store: listed(store, "/"))
    for store in stores:
        store.connection.close()
    keys = {store.name: list(store.keys())[:DELETED_MAX] for store in stores}
    compare(f"DeleteObjects of {min(count, DELETED_MAX):,}", stores, lambda store: store.delete(keys[store.name]), rounds=1)


def compare_reads(stores: list[Store]) -> None:
    body = os.urandom(LARGE)

    def whole(store: Store) -> None:
        for number in range(LARGE_COUNT):
            assert store.send("GET", f"/large-{number}") == body

    def ranges(store: Store) -> None:
        seeded = random.Random(1)
        for _ in range(RANGE_COUNT):
            start, number = seeded.randrange(LARGE - RANGE), seeded.randrange(LARGE_COUNT)
            assert store.send("GET", f"/large-{number}", headers={"Range": f"bytes={start}-{start + RANGE - 1}"}) == body[start : start + RANGE]

    for store in stores:
        store.connection.close()
        for number in range(LARGE_COUNT):
            store.send("PUT", f"/large-{number}", body)
    compare(f"GET {LARGE_COUNT} objects of 64 MiB, not cached", stores, whole, Store.evict)
    compare(f"GET {RANGE_COUNT:,} ranges of 64 KiB", stores, ranges)


def compare_restic(stores: list[Store], work: Path) -> None:
    """Every second file is then forgotten, so that prune must rewrite the packs."""
    files = [work / "files" / str(number) for number in range(RESTIC_FILES)]
    files[0].parent.mkdir()
    for file in files:
        file.write_bytes(os.urandom(RESTIC_FILE))

    def back_up(store: Store) -> None:
        store.restic("backup", files[0].parent)

    def forget_half(store: Store) -> None:
        store.restic("backup", files[0].parent, "--exclude", "*[13579]")
        store.restic("forget", "--keep-last", 1)

    for store in stores:
        store.restic("init")
        back_up(store)
    restored = work / "restored"
    title = f"`restic restore` of {RESTIC_FILES * RESTIC_FILE // MIB} MiB"
    compare(title, stores, lambda store: store.restic("restore", "latest", "--target", restored), lambda _: shutil.rmtree(restored, True))
    compare("`restic prune` of half of that", stores, lambda store: store.restic("prune"), forget_half, rounds=1)


def main() -> None:
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", type=Path, required=True, help="the executable; the script starts its own cluster")
    beside = "a running store, with the folder whose files are evicted from the page cache; may be repeated"
    flags.add_argument("--beside", nargs=3, action="append", required=True, metavar=("NAME", "URL", "FOLDER"), help=beside)
    flags.add_argument("--keys", type=int, default=1_000_000, help="how many keys to list, in whole thousands (default: %(default)s)")
    options = flags.parse_args()
    if not {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} <= os.environ.keys():
        flags.error("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to the other stores' key")
    halo, key = options.halo.resolve(), (os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"])
    with tempfile.TemporaryDirectory() as work, Cluster(halo, Path(work) / "cluster") as cluster:
        stores = [Store("Halo", cluster.s3["endpoint"], cluster.data, cluster.s3["access_key"], cluster.s3["secret_key"])]
        stores += [Store(name, url, Path(folder), *key) for name, url, folder in options.beside]
        print(f"| Load | {' | '.join(store.name for store in stores)} | Halo's rate over the fastest other |")
        compare_keys(halo, stores, options.keys // PAGE * PAGE)
        compare_reads(stores)
        compare_restic(stores, Path(work))
    print(f"The bucket {stores[0].bucket} is left in the other stores.", file=sys.stderr)


if __name__ == "__main__":
    main()
