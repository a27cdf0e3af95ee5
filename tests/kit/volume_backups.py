"""Backups of volumes: their locations, their API, and `halo volume`."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from kit.block_checker import Blocks
from kit.cluster import own_environment
from kit.volumes import VERSION, Volumes
from kit.waiting import wait_for

SECONDS_MAX = 400
IN_PROGRESS = ("creating", "restoring", "restoring-backup")


class Backups(Volumes):
    def add_remote(self, minio) -> None:
        """Its name is `minio`."""
        (secret := minio.folder / "secret").write_text(minio.secret_key)
        self.cluster.admin("remote", "add", "minio", minio.endpoint, "--kind", "s3", "--access-key", minio.access_key, "--secret-file", secret)

    def add_location(self, name: str, *options: object) -> None:
        """Its bucket has the same name."""
        self.cluster.admin("backup-location", "add", name, "--bucket", name, *options)

    def add_local_location(self) -> None:
        self.cluster.boto().create_bucket(Bucket="local")
        self.add_location("local")

    def ended(self, kind: str, identifier: str, *statuses: str) -> dict[str, Any]:
        """Waits for the job of a volume or backup, also through a failover. It must leave one of these statuses, or `available`."""

        def response() -> tuple[int, Any]:
            return self.ask("GET", f"/{kind}s/{identifier}", None, self.token, VERSION)[::2]

        def result() -> object:
            status, document = response()
            assert status in (200, 503), document
            return status == 200 and document[kind]["status"] not in IN_PROGRESS and document[kind]

        shown = wait_for(result, SECONDS_MAX, f"the job of the {kind} to end", response)
        assert shown["status"] in (statuses or ("available",)), (shown, self.call("GET", "/messages"))
        return shown

    def begin(self, volume: str, **fields: object) -> str:
        return self.call("POST", "/backups", {"backup": {"volume_id": volume, "force": True, **fields}})["backup"]["id"]

    def back_up(self, volume: str, **fields: object) -> str:
        return self.ended("backup", self.begin(volume, **fields))["id"]

    def restore(self, backup: str, status: str = "available", **fields: object) -> str:
        volume = self.call("POST", f"/backups/{backup}/restore", {"restore": fields})["restore"]["volume_id"]
        return self.ended("volume", volume, status)["id"]

    def wait_deleted(self, backup: str) -> None:
        path = f"/backups/{backup}"
        wait_for(lambda: self.status("GET", path) == 404, SECONDS_MAX, "the backup to be deleted", lambda: self.get(path))

    def filled(self, blocks: Blocks) -> str:
        volume = self.create(1)
        with self.attached(volume) as relay:
            blocks.fill(relay)
        return volume

    def verify(self, volume: str, blocks: Blocks) -> None:
        with self.attached(self.ended("volume", volume)["id"]) as relay:
            blocks.verify(relay)

    def verify_backup(self, backup: str, blocks: Blocks) -> None:
        self.verify(volume := self.restore(backup), blocks)
        self.delete(volume)

    def command(self, *words: object) -> Any:
        """Runs `halo volume` with the cluster's openrc."""
        shell = ["bash", "-c", '. "$0" && exec "$@"', self.info["openrc_file"]]
        return json.loads(output([*shell, self.cluster.halo, "volume", *words, "--json"], {}) or "null")


def offline(halo: str, store: dict[str, Any], *words: object, fails: bool = False) -> str:
    """Runs `halo volume` with nothing but the endpoint and the key of an S3 store."""
    key = {"AWS_ACCESS_KEY_ID": store["access_key"], "AWS_SECRET_ACCESS_KEY": store["secret_key"]}
    return output([halo, "volume", *words, "--endpoint", store["endpoint"]], key, fails)


def output(words: list[object], variables: dict[str, str], fails: bool = False) -> str:
    done = subprocess.run(list(map(str, words)), env=own_environment() | variables, capture_output=True, text=True, timeout=SECONDS_MAX)
    assert bool(done.returncode) == fails, done
    return done.stderr if fails else done.stdout


def new_key(file: Path) -> tuple[str, Path]:
    """Returns the option that names it."""
    file.write_text(os.urandom(32).hex() + "\n")
    return "--key-file", file


def objects(s3: Any, bucket: str, prefix: str = "") -> list[str]:
    """The keys, with the largest object first."""
    listed = s3.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents", [])
    return [entry["Key"] for entry in sorted(listed, key=lambda entry: -entry["Size"])]
