"""OpenTofu with the AWS provider, and its state in the bucket `state`."""

import ctypes
import shutil
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kit import apart, clients
from kit.runner import Figures, OwnClusters, Skipped

#: Where `./dev test --full` installs OpenTofu and its AWS provider.
PREFIX = Path(sys.prefix, "tofu")
CLONE_NEWNET = 0x40000000
SECONDS_MAX = 900
MANUAL = Path(__file__).parents[2] / "docs/s3-compatibility.md"


class Tofu:
    def __init__(self, folder: Path, resources: str, environment: dict[str, str]) -> None:
        configure(folder, resources)
        self.folder = folder
        in_awsrc = {name: value for name, value in environment.items() if name not in ("AWS_REGION", "AWS_EC2_METADATA_DISABLED")}
        self.environment = in_awsrc | {"TF_CLI_CONFIG_FILE": str(folder / "tofurc"), "HOME": str(folder)}

    def run(self, *words: str) -> str:
        return clients.run([str(PREFIX / "bin/tofu"), *words, "-no-color"], self.environment, SECONDS_MAX, cwd=self.folder)


def configure(folder: Path, resources: str) -> None:
    """Uses the manual's settings. The endpoint, the region and the key come from the environment."""
    (provider,) = PREFIX.glob("plugins/*/hashicorp/aws")
    shutil.copy(Path(__file__).with_name(resources), folder)
    (folder / "tofurc").write_text(f'provider_installation {{\n filesystem_mirror {{ path = "{PREFIX}/plugins" }}\n}}\n')
    source = provider.relative_to(PREFIX / "plugins")
    (folder / "source.tf").write_text(f'terraform {{\n required_providers {{ aws = {{ source = "{source}" }} }}\n}}\n')
    (folder / "main.tf").write_text(MANUAL.read_text().split("```hcl\n")[1].split("```")[0])


def offline(case: Callable[[OwnClusters], Figures]) -> Callable[[OwnClusters], Figures]:
    """Runs a case in a thread whose network has only loopback, because the provider's defaults are Amazon's hosts."""

    def isolated(world: OwnClusters) -> Figures:
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "cannot make a network namespace")
        apart.command("ip", "link", "set", "lo", "up")
        return case(world)

    def run(world: OwnClusters) -> Figures:
        if not (PREFIX / "bin/tofu").exists() or not apart.possible():
            raise Skipped("it needs OpenTofu (see ./dev test --full) and the right to make a network namespace")
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(isolated, world).result()

    return run
