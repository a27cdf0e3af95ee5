#!/usr/bin/env python3
"""Starts a cluster with a VM host in a network without a way out, and runs tempest against it. Needs root.

`cargo xtask tempest` calls this, and compares OUT/outcomes.tsv with the expected failures.
"""

import argparse
import configparser
import contextlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

sys.path.append(str(Path(__file__).resolve().parents[2]))
sys.path.append(str(Path(__file__).resolve().parents[2] / "machines"))

import rack  # noqa: E402
from cases.evacuation import two_hosts  # noqa: E402
from kit import apart, enclosure, tiny_image  # noqa: E402
from kit.cluster import Cluster, own_environment  # noqa: E402
from kit.keystone import Keystone, Service  # noqa: E402
from kit.volume_backups import Backups  # noqa: E402

# Enough for the VMs of all jobs. Their disks take only what is written.
HOST = "disk_gib = 400\nvcpus = 32\n"
# tempest's switches for what Halo lacks, and for what is off by default in tempest.
FEATURES = {
    "compute-feature-enabled": {
        "cold_migration": False,
        "live_migration": False,
        "shelve": False,
        "enable_instance_password": False,
        "resize": True,
        "stable_rescue": True,
        "vnc_console": True,
    },
    "network-feature-enabled": {"ipv6": True, "ipv6_subnet_attributes": True, "port_security": True},
    "volume-feature-enabled": {"backup": True, "extend_attached_volume": True},
}
MOVES = ("cold_migration", "live_migration", "shelve", "shelve_migrate", "live_migrate_back_and_forth")
MOVES += ("block_migration_for_live_migration", "block_migrate_cinder_iscsi", "volume_backed_live_migration")
WAIT_SECONDS_MAX = 180


def upload(images: Service, name: str, file: Path) -> str:
    image = {"name": name, "disk_format": "qcow2", "container_format": "bare", "visibility": "public"}
    made = images.must("POST", "/v2/images", image, images.token)["id"]
    headers = [("Content-Type", "application/octet-stream")]
    status, _, said = images.request("PUT", f"/v2/images/{made}/file", file.read_bytes(), images.token, headers)
    assert status == 204, said
    return made


def configuration(cluster: Cluster, options: argparse.Namespace) -> configparser.ConfigParser:
    keystone, image = cluster.info["keystone"], options.folder / "tiny.qcow2"
    images, networks, volumes = (Service(keystone, kind) for kind in ("image", "network", "volumev3"))

    def extensions(service: Service, path: str) -> dict[str, str]:
        return {"api_extensions": ",".join(extension["alias"] for extension in service.get(path)["extensions"])}

    waits = {"build_timeout": WAIT_SECONDS_MAX}
    settings = configparser.ConfigParser(interpolation=None)
    settings.read_dict(FEATURES)
    settings.read_dict(
        {
            "DEFAULT": {"log_file": options.out / "tempest.log", "debug": True},
            "oslo_concurrency": {"lock_path": options.folder},
            "auth": {
                "admin_username": keystone["user"],
                "admin_password": keystone["password"],
                "admin_project_name": project_name(keystone),
                "admin_domain_name": "Default",
                "tempest_roles": "member",
            },
            "identity": {"uri_v3": keystone["endpoints"][0] + "/v3"},
            "service_available": dict.fromkeys(("nova", "neutron", "cinder", "glance"), True) | {"swift": False, "horizon": False},
            "compute": waits
            | {
                "image_ref": upload(images, "tiny", image),
                "image_ref_alt": upload(images, "tiny-alt", image),
                "max_microversion": "2.96",
            },
            "image": waits,
            "network": waits
            | {"public_network_id": networks.get("/v2.0/networks?name=public")["networks"][0]["id"], "floating_network_name": "public"},
            "network-feature-enabled": extensions(networks, "/v2.0/extensions"),
            "volume": waits | {"catalog_type": "volumev3", "max_microversion": "3.59"},
            "volume-feature-enabled": extensions(volumes, "/extensions"),
            "scenario": {"img_file": image, "target_dir": "/disk"},
            "validation": {"run_validation": options.log_in, "image_ssh_user": "root", "ssh_key_type": "ecdsa", "ssh_timeout": WAIT_SECONDS_MAX}
            | {"ssh_shell_prologue": prologue()},
        }
    )
    if options.moves:
        settings.read_dict({"compute-feature-enabled": dict.fromkeys(MOVES, True), "compute": {"min_compute_nodes": 2}})
        settings["identity"]["ca_certificates_file"] = cluster.s3["ca_file"]
    return settings


def prologue() -> str:
    lines = Path(__file__).with_name("prologue.sh").read_text().splitlines()
    # oslo.config substitutes what follows a single `$`.
    return "".join(f"{line}; " for line in ["set -eu -o pipefail", *lines] if not line.startswith("#")).replace("$", "$$")


def project_name(info: dict) -> str:
    return Keystone(info).login(project=info["project"])[2]["token"]["project"]["name"]


@contextlib.contextmanager
def with_two_hosts(options: argparse.Namespace) -> Iterator[Cluster]:
    world = SimpleNamespace(halo=options.halo, folder=options.folder, stop=lambda: None)
    with two_hosts(world, nodes=options.nodes, vcpus=16) as (cluster, _):
        networks = Service(cluster.info["keystone"], "network")
        public = {"name": "public", "router:external": True, "provider:network_type": "flat", "provider:physical_network": "physnet1"}
        made = networks.must("POST", "/v2.0/networks", {"network": public}, networks.token)["network"]
        subnet = {"name": "public", "network_id": made["id"], "cidr": rack.PROVIDER, "ip_version": 4, "enable_dhcp": False}
        networks.must("POST", "/v2.0/subnets", {"subnet": subnet}, networks.token)
        yield cluster


def inside(options: argparse.Namespace) -> int:
    enclosure.Enclosure(options.folder / "host")
    data = options.folder / "data"
    for folder in (data, data / "agent"):
        folder.mkdir(mode=0o700)
    (data / "agent/agent.toml").write_text(HOST)
    try:
        with with_two_hosts(options) if options.moves else Cluster(options.halo, data, options.nodes, extra=("--compute",)) as cluster:
            Backups(cluster).add_local_location()
            with (options.folder / "tempest.conf").open("w") as file:
                configuration(cluster, options).write(file)
            environment = own_environment() | {"TEMPEST_CONFIG_DIR": str(options.folder), "PYTHONPATH": str(options.checkout)}
            environment["PYTHONDONTWRITEBYTECODE"] = "1"
            classes = [options.python, Path(__file__).with_name("classes.py"), options.out, str(options.jobs), options.tests]
            return subprocess.run(classes, env=environment, cwd=options.out).returncode
    finally:
        for log in (*data.glob("*/*.log"), *options.folder.glob("rack-*/*/*.log")):
            shutil.copyfile(log, options.out / f"{log.parent.name}-{log.name}")


def main() -> int:
    flags = argparse.ArgumentParser(description=__doc__)
    for name in ("--halo", "--checkout", "--python", "--out"):
        flags.add_argument(name, type=Path, required=True)
    flags.add_argument("--tests", required=True, help="a regular expression for the tests' names")
    flags.add_argument("--jobs", type=int, required=True)
    flags.add_argument("--nodes", type=int, required=True)
    flags.add_argument("--log-in", action="store_true", help="tests log in to their VMs")
    flags.add_argument("--moves", action="store_true", help="two hosts, with migration and shelving")
    flags.add_argument("--image", type=Path, help="a tiny image that is there already")
    flags.add_argument("--folder", type=Path, help=argparse.SUPPRESS)
    options = flags.parse_args()
    if apart.entered():
        return inside(options)
    if not apart.possible():
        sys.exit("tempest boots VMs in namespaces of its own: run it as root")
    with tempfile.TemporaryDirectory(prefix="halo-tempest-") as folder:
        if not tiny_image.provide(Path(folder, "tiny.qcow2"), options.image):
            sys.exit("the test image needs Debian for x86-64")
        return enclosure.run([sys.executable, *sys.argv, "--folder", folder])


if __name__ == "__main__":
    sys.exit(main())
