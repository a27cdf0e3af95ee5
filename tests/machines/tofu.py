"""OpenTofu with the OpenStack or the AWS provider, offline."""

import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import ec2
from kit.cluster import own_environment
from kit.runner import Skipped

PREFIX = Path(sys.prefix, "tofu-openstack")
AWS_PREFIX = Path(sys.prefix, "tofu")
EC2_PAGE = Path(__file__).resolve().parents[2] / "docs/ec2.md"
SECONDS_MAX = 600


def workspace(world, configuration: Path, cluster=None) -> Callable[..., str]:
    """Returns a function that runs a `tofu` command on this configuration. The command must succeed."""
    folder = prepare(world, configuration, PREFIX, "terraform-provider-openstack/openstack")
    program = ["sh", "-c", '. "$0"; exec "$@"', (cluster or world.cluster).data / "openrc", PREFIX / "bin/tofu"]
    return commands(world, folder, program, own_environment())


def aws_workspace(world, configuration: Path) -> Callable[..., str]:
    """The same with the cluster's first key and the provider block of docs/ec2.md."""
    folder, cluster = prepare(world, configuration, AWS_PREFIX, "hashicorp/aws"), world.cluster
    block = EC2_PAGE.read_text().split("```hcl\n")[1].split("```")[0]
    urls = {"8788": ec2.endpoint(cluster), "9000": cluster.s3["endpoint"]}
    (folder / "provider.tf").write_text(re.sub(r'https?://[^"]*:(\d+)', lambda url: urls[url[1]], block))
    return commands(world, folder, [AWS_PREFIX / "bin/tofu"], own_environment() | ec2.first_key(cluster).variables() | ec2.NO_METADATA)


def prepare(world, configuration: Path, prefix: Path, source: str) -> Path:
    """Returns a new folder with the configuration."""
    provider = next(prefix.glob(f"plugins/**/terraform-provider-{Path(source).name}_v*"), None)
    if provider is None:
        raise Skipped(f"OpenTofu's provider {source} is missing (./dev test --full installs it with micromamba)")
    folder = world.folder / configuration.stem
    folder.mkdir()
    shutil.copy(configuration, folder)
    # The override needs no `tofu init`, and so no download.
    override = f'dev_overrides {{ "{source}" = "{provider.parent}" }}'
    (folder / "tofurc").write_text(f"provider_installation {{\n{override}\n}}\n")
    return folder


def commands(world, folder: Path, program: list[str | Path], account: dict[str, str]) -> Callable[..., str]:
    environment = account | {"TF_CLI_CONFIG_FILE": str(folder / "tofurc"), "HOME": str(folder), "CHECKPOINT_DISABLE": "1"}
    environment |= {"TF_VAR_image": str(world.image), "TF_VAR_public_key": world.public_key.strip()}

    def tofu(verb: str, *words: str) -> str:
        command = [*program, verb, "-no-color", *words]
        done = subprocess.run(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=SECONDS_MAX)
        assert done.returncode == 0, f"tofu {verb}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
        return done.stdout

    return tofu
