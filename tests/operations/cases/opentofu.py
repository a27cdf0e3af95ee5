"""OpenTofu keeps its state encrypted and locked in Halo, and manages a bucket with every setting, while a node is down."""

import ctypes
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kit import apart, clients
from kit.runner import Figures, OwnClusters, Skipped

#: Where `./dev test --full` installs OpenTofu and its AWS provider.
PREFIX = Path(sys.prefix, "tofu")
CLONE_NEWNET = 0x40000000
SECONDS_MAX = 900
OFFLINE = "\n".join(f"skip_{step} = true" for step in ("credentials_validation", "metadata_api_check", "region_validation", "requesting_account_id"))


def run(world: OwnClusters) -> Figures:
    if not (PREFIX / "bin/tofu").exists() or not apart.possible():
        raise Skipped("it needs OpenTofu (see ./dev test --full) and the right to make a network namespace")
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(offline, world).result()


def configure(folder: Path) -> None:
    """The endpoint, the region and the key come from the environment."""
    (provider,) = PREFIX.glob("plugins/*/hashicorp/aws")
    shutil.copy(Path(__file__).parents[1] / "bucket.tf", folder)
    (folder / "tofurc").write_text(f'provider_installation {{\n filesystem_mirror {{ path = "{PREFIX}/plugins" }}\n}}\n')
    (folder / "main.tf").write_text(f"""
        terraform {{
          required_providers {{ aws = {{ source = "{provider.relative_to(PREFIX / "plugins")}" }} }}
          backend "s3" {{
            bucket = "state"
            key = "main"
            encrypt = true
            use_lockfile = true
            use_path_style = true
            {OFFLINE}
          }}
        }}
        provider "aws" {{
          s3_use_path_style = true
          max_retries = 4
          {OFFLINE}
        }}
    """)


def offline(world: OwnClusters) -> Figures:
    """Runs in a thread whose network has only loopback, because the provider's defaults are Amazon's hosts."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot make a network namespace")
    apart.command("ip", "link", "set", "lo", "up")
    configure(world.folder)
    with world.cluster("tofu") as cluster:
        environment = cluster.environment() | {"TF_CLI_CONFIG_FILE": str(world.folder / "tofurc"), "HOME": str(world.folder)}

        def tofu(*words: str) -> None:
            clients.run([str(PREFIX / "bin/tofu"), *words, "-no-color"], environment, SECONDS_MAX, cwd=world.folder)

        s3 = cluster.boto()
        s3.create_bucket(Bucket="state")
        cluster.admin("policy", "create", "cold", "--copies", 3)
        cluster.admin("class", "set", "STANDARD_IA", "--policy", "cold")
        tofu("init")
        cluster.kill(3)
        tofu("apply", "-auto-approve")
        assert s3.head_object(Bucket="state", Key="main")["ServerSideEncryption"] == "AES256"
        note = s3.head_object(Bucket="managed", Key="note")
        assert (note["ServerSideEncryption"], note["ObjectLockMode"], note["StorageClass"]) == ("aws:kms", "GOVERNANCE", "STANDARD_IA"), note
        tofu("plan", "-detailed-exitcode")
        tofu("destroy", "-auto-approve")
        assert [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]] == ["state"]
    return {}
