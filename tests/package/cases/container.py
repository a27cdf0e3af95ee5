"""The commands of docs/container.md, the Compose file's settings, and the starts that the image refuses."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import yaml
from kit import clients, page, podman
from kit.console import Console
from kit.waiting import wait_for

ROOT = Path(__file__).resolve().parents[3]
SECONDS_MAX = 600


def run(world):
    folder = world.folder / "container"
    shutil.copytree(ROOT / "docs", folder / "docs")
    environment = podman.environment(folder / "podman") | {"RESTIC_CACHE_DIR": str(folder / "cache")}

    def shell(script):
        return clients.run(["bash", "-euc", script], environment, SECONDS_MAX, cwd=folder)

    def refused(options):
        return shell(f"podman run --rm {options} localhost/halo 2>&1 && exit 1 || test $? = 1")

    def console():
        info = json.loads(shell("podman exec halo halo up --detach --json"))
        return Console(info["console"]["url"], info["keystone"]["password"])

    def is_healthy():
        return subprocess.run(["podman", "healthcheck", "run", "halo"], env=environment, capture_output=True).returncode == 0

    clients.run([ROOT / "dev", "container", world.halo.parent], environment, SECONDS_MAX)
    try:
        shell("".join(block.script for block in page.blocks((ROOT / "docs/container.md").read_text())))
        shell("diff -r docs restored/docs")
        assert is_healthy() and shell("podman exec halo id -u") == "10001\n"
        assert "choose-a-long-secret" in shell("podman exec halo halo up --detach")
        assert console().buckets() == ["backup"]
        log = shell("podman logs halo 2>&1")
        assert "without TLS" in log and "choose-a-long-secret" not in log, log
        assert "stop it first" in refused("--volume halo:/data")
        assert shell("podman stop --time 60 halo >&2 && podman wait halo") == "0\n"
        for user in (1234, 0):
            assert f"chown -R {user} /data" in refused(f"--volume halo:/data --user {user}")
        assert "chown -R 10001 /data" in refused(f"--volume {folder}/docs:/data")

        service = yaml.safe_load((ROOT / "packaging/container/compose.yaml").read_text())["services"]["halo"]
        example = (ROOT / "packaging/container/declared/storage.toml").read_text().split("\n", 1)[1]
        (folder / "declared").mkdir()
        (folder / "declared/storage.toml").write_text(re.sub("(?m)^# ?", "", example))
        environment["BACKUP_SECRET_KEY"] = "a-declared-secret"
        lists = {"ports": "publish", "environment": "env", "volumes": "volume", "cap_drop": "cap-drop"}
        options = " ".join(f"--{option} {value}" for key, option in lists.items() for value in service[key])
        shell(f"podman run --detach --replace --name halo --read-only={service['read_only']} --read-only-tmpfs=false {options} {service['image']}")
        wait_for(is_healthy, SECONDS_MAX, "the container to be healthy")
        shell("podman kill halo && podman wait halo && podman start halo")
        wait_for(is_healthy, SECONDS_MAX, "the killed container to be healthy")
        assert "photos" in shell('eval "$(podman exec halo cat openrc)" && swift post photos && swift list')
        assert console().buckets() == ["backup", "photos"]
        keys = "AWS_ACCESS_KEY_ID=restic AWS_SECRET_ACCESS_KEY=$BACKUP_SECRET_KEY RESTIC_PASSWORD=any"
        shell(f"{keys} restic --repo s3:http://127.0.0.1:9000/backup init")
    finally:
        shell("podman rm --all --force")
    return {}
