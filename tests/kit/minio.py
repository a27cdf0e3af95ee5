"""A real MinIO on loopback that contacts nobody. Its alias for `mc` is `minio`."""

import base64
import contextlib
import os
import shutil
import subprocess

import boto3
import requests
from botocore.config import Config

from kit import clients
from kit.cluster import free_ports, own_environment
from kit.runner import Skipped
from kit.waiting import wait_for

SECONDS_MAX = 120


class Minio:
    def __init__(self, folder, folders=1):
        if not shutil.which("minio") or not clients.Mc.program.exists():
            raise Skipped("MinIO or mc is missing (./dev test --full installs them)")
        self.folder, self.address = folder, f"127.0.0.1:{free_ports(1)[0]}"
        self.endpoint, self.access_key, self.secret_key = f"http://{self.address}", "migration", os.urandom(16).hex()
        self.variables = {"MINIO_URL": self.endpoint, "MINIO_ROOT_USER": self.access_key, "MINIO_ROOT_PASSWORD": self.secret_key}
        self.variables["MC_HOST_minio"] = f"http://{self.access_key}:{self.secret_key}@{self.address}"
        self.environment = own_environment() | self.variables | {"HOME": str(folder)}
        self.environment |= dict.fromkeys(("MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER", "MC_UPDATE"), "off")
        self.environment["MINIO_KMS_SECRET_KEY"] = f"test:{base64.b64encode(os.urandom(32)).decode()}"
        self.data = folder / "minio-data"
        if folders > 1:
            # Otherwise MinIO refuses several folders on the system disk.
            self.data, self.environment["MINIO_CI_CD"] = self.data / f"{{1...{folders}}}", "1"
        config = Config(proxies={}, s3={"addressing_style": "path"}, max_pool_connections=64, retries={"mode": "standard", "max_attempts": 10})
        keys = {"aws_access_key_id": self.access_key, "aws_secret_access_key": self.secret_key}
        self.s3 = boto3.client("s3", "us-east-1", endpoint_url=self.endpoint, config=config, **keys)

    def __enter__(self):
        log = self.folder / "minio.log"
        with log.open("a") as output:
            command = ["minio", "server", "--address", self.address, self.data]
            self.process = subprocess.Popen(command, env=self.environment, stdout=output, stderr=output)

        def serves():
            assert self.process.poll() is None, log.read_text()
            with contextlib.suppress(requests.ConnectionError):
                return requests.get(f"{self.endpoint}/minio/health/cluster", timeout=SECONDS_MAX).ok

        wait_for(serves, SECONDS_MAX, "MinIO to serve")
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def restart(self):
        self.__exit__()
        self.__enter__()

    def mc(self, *words):
        return clients.run([str(clients.Mc.program), *map(str, words)], self.environment, SECONDS_MAX, cwd=self.folder)
