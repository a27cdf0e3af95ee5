"""The unmodified clients, each as a backup, a listing, a check and a restore."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from kit.cluster import Cluster, own_environment

PASSWORD = "correct horse battery staple"
OUTPUT_LETTERS = 4000
NODE_MODULES = Path(sys.prefix, "lib", "node_modules")


def run(command: list[str], env: Mapping[str, str], timeout: float, **more: Any) -> str:
    """Runs a client; its output is shown when it fails."""
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=timeout, **more)
    if done.returncode != 0:
        tail = (done.stdout + done.stderr)[-OUTPUT_LETTERS:]
        raise AssertionError(f"{' '.join(map(str, command))} failed with {done.returncode}:\n{tail}")
    return done.stdout


class Client:
    """A client with a folder of its own for settings and caches, and a prefix of its own in the bucket."""

    name: str
    #: The program with the options of each call.
    base: list[str]

    def __init__(self, cluster: Cluster, bucket: str, cache: Path, timeout: float) -> None:
        self.timeout = timeout
        self.env = {**cluster.environment(), "HOME": str(cache)}
        self.remote = f"s3://{bucket}/{self.name}"

    def run(self, *words: str) -> str:
        return run([*self.base, *words], self.env, self.timeout)

    def prepare(self) -> None:
        """What is needed once before the first backup."""

    def backup(self, source: Path) -> None:
        raise NotImplementedError

    def check(self) -> None:
        """The client's own check of what is stored, if it has one."""

    def listing(self) -> str:
        raise NotImplementedError

    def restore(self, source: Path | str, target: Path) -> Path:
        """Restores the backup of `source` below `target`; returns where it lies then."""
        raise NotImplementedError


class Restic(Client):
    name = "restic"

    def __init__(self, cluster: Cluster, bucket: str, cache: Path, timeout: float) -> None:
        super().__init__(cluster, bucket, cache, timeout)
        self.env |= {"RESTIC_PASSWORD": PASSWORD, "RESTIC_CACHE_DIR": str(cache)}
        self.base = ["restic", "-r", f"s3:{cluster.s3['endpoint']}/{bucket}/restic"]

    def prepare(self) -> None:
        self.run("init")

    def backup_command(self, source: Path) -> list[str]:
        return [*self.base, "backup", "--quiet", str(source)]

    def backup(self, source: Path) -> None:
        run(self.backup_command(source), self.env, self.timeout)

    def check(self) -> None:
        self.run("check", "--read-data")

    def listing(self) -> str:
        return self.run("snapshots")

    def restore(self, source: Path | str, target: Path) -> Path:
        self.run("restore", "latest", "--target", str(target))
        # It puts the tree below its full name.
        return Path(target, str(source).lstrip("/"))


class Rclone(Client):
    name = "rclone"
    base = ["rclone"]

    def __init__(self, cluster: Cluster, bucket: str, cache: Path, timeout: float) -> None:
        super().__init__(cluster, bucket, cache, timeout)
        s3 = cluster.s3
        self.env |= {
            "RCLONE_CONFIG": str(Path(cache, "rclone.conf")),
            "RCLONE_CONFIG_HALO_TYPE": "s3",
            "RCLONE_CONFIG_HALO_PROVIDER": "Other",
            "RCLONE_CONFIG_HALO_ACCESS_KEY_ID": s3["access_key"],
            "RCLONE_CONFIG_HALO_SECRET_ACCESS_KEY": s3["secret_key"],
            "RCLONE_CONFIG_HALO_ENDPOINT": s3["endpoint"],
            "RCLONE_CONFIG_HALO_REGION": s3["region"],
        }
        self.remote = f"halo:{bucket}/rclone"

    def backup(self, source: Path) -> None:
        self.run("sync", "--transfers", "8", str(source), self.remote)
        self.source = source

    def check(self) -> None:
        self.run("check", "--download", str(self.source), self.remote)

    def listing(self) -> str:
        return self.run("lsf", "-R", "--files-only", self.remote)

    def restore(self, source: Path | str, target: Path) -> Path:
        self.run("copy", "--transfers", "8", self.remote, str(target))
        return target


class Aws(Client):
    name = "aws"
    base = ["aws", "s3"]

    def backup(self, source: Path) -> None:
        self.run("sync", "--only-show-errors", str(source), self.remote)

    def listing(self) -> str:
        return self.run("ls", "--recursive", f"{self.remote}/")

    def restore(self, source: Path | str, target: Path) -> Path:
        self.run("sync", "--only-show-errors", self.remote, str(target))
        return target


class S3cmd(Client):
    name = "s3cmd"

    def __init__(self, cluster: Cluster, bucket: str, cache: Path, timeout: float) -> None:
        super().__init__(cluster, bucket, cache, timeout)
        s3 = cluster.s3
        host = s3["endpoint"].split("://", 1)[1]
        config = Path(cache, "s3cfg")
        config.write_text(
            "[default]\n"
            f"access_key = {s3['access_key']}\nsecret_key = {s3['secret_key']}\n"
            f"host_base = {host}\nhost_bucket = {host}\nbucket_location = {s3['region']}\n"
            "use_https = False\nsignature_v2 = False\n"
        )
        # Without the AWS variables, which it reads too.
        self.env = {**own_environment(), "HOME": str(cache)}
        self.base = ["s3cmd", "-c", str(config), "--no-progress"]

    def backup(self, source: Path) -> None:
        self.run("sync", "-q", f"{source}/", f"{self.remote}/")

    def listing(self) -> str:
        return self.run("ls", "-r", f"{self.remote}/")

    def restore(self, source: Path | str, target: Path) -> Path:
        self.run("sync", "-q", f"{self.remote}/", f"{target}/")
        return target


class S5cmd(Client):
    name = "s5cmd"
    base = ["s5cmd", "--log", "error"]

    def __init__(self, cluster: Cluster, bucket: str, cache: Path, timeout: float) -> None:
        super().__init__(cluster, bucket, cache, timeout)
        self.env["S3_ENDPOINT_URL"] = cluster.s3["endpoint"]

    def backup(self, source: Path) -> None:
        self.run("sync", f"{source}/", f"{self.remote}/")

    def listing(self) -> str:
        return run(["s5cmd", "ls", f"{self.remote}/*"], self.env, self.timeout)

    def restore(self, source: Path | str, target: Path) -> Path:
        self.run("sync", f"{self.remote}/*", f"{target}/")
        return target


class Mc(Client):
    """MinIO's client. Midnight Commander has the same name, so only the one that `./dev test` installed counts."""

    name = "mc"
    program = Path(sys.prefix, "bin", "mc")
    base = [str(program), "--quiet"]

    def __init__(self, cluster: Cluster, bucket: str, cache: Path, timeout: float) -> None:
        super().__init__(cluster, bucket, cache, timeout)
        scheme, host = cluster.s3["endpoint"].split("://")
        self.env["MC_HOST_halo"] = f"{scheme}://{self.env['AWS_ACCESS_KEY_ID']}:{self.env['AWS_SECRET_ACCESS_KEY']}@{host}"
        self.remote = f"halo/{bucket}/mc"

    def backup(self, source: Path) -> None:
        self.run("mirror", str(source), self.remote)

    def listing(self) -> str:
        return self.run("ls", "--recursive", self.remote)

    def restore(self, source: Path | str, target: Path) -> Path:
        self.run("mirror", self.remote, str(target))
        return target


class JavaScript(Client):
    """AWS's SDK for JavaScript, by a program of its own."""

    name = "node"
    base = ["node", str(Path(__file__).with_name("javascript_client.js"))]

    def __init__(self, cluster: Cluster, bucket: str, cache: Path, timeout: float) -> None:
        super().__init__(cluster, bucket, cache, timeout)
        self.env["NODE_PATH"] = str(NODE_MODULES)
        self.bucket = bucket

    def node(self, command: str, folder: Path | str = "") -> str:
        return self.run(command, self.bucket, "javascript/", str(folder))

    def backup(self, source: Path) -> None:
        self.node("backup", source)

    def check(self) -> None:
        self.node("check")

    def listing(self) -> str:
        return self.node("list")

    def restore(self, source: Path | str, target: Path) -> Path:
        self.node("restore", target)
        return target


class Duplicity(Client):
    name = "duplicity"
    base = ["duplicity"]

    def __init__(self, cluster: Cluster, bucket: str, cache: Path, timeout: float) -> None:
        super().__init__(cluster, bucket, cache, timeout)
        self.env["PASSPHRASE"] = PASSWORD
        self.options = ["--archive-dir", str(Path(cache, "archive")), "--s3-endpoint-url", cluster.s3["endpoint"]]
        self.options += ["--s3-region-name", cluster.s3["region"], "--no-encryption", "--verbosity", "warning"]
        self.remote = f"boto3+s3://{bucket}/duplicity"

    def backup(self, source: Path) -> None:
        self.run("full", *self.options, str(source), self.remote)

    def check(self) -> None:
        self.run("collection-status", *self.options, self.remote)

    def listing(self) -> str:
        return self.run("list-current-files", *self.options, self.remote)

    def restore(self, source: Path | str, target: Path) -> Path:
        place = Path(target, "restored")
        self.run("restore", *self.options, self.remote, str(place))
        return place


ALL = (Rclone, Restic, Aws, S3cmd, S5cmd, Mc, JavaScript, Duplicity)


def is_installed(kind: type[Client]) -> bool:
    """Whether a client's program is there, and what it loads."""
    if kind is Mc:
        return Mc.program.exists()
    return shutil.which(kind.name) is not None and (kind is not JavaScript or has_javascript_sdk())


def has_javascript_sdk() -> bool:
    """`./dev test` installs Node.js 26 if the system's is older."""
    version = subprocess.run([JavaScript.name, "--version"], capture_output=True, text=True).stdout
    return (NODE_MODULES / "@aws-sdk").is_dir() and int(version.lstrip("v").split(".")[0]) >= 26
