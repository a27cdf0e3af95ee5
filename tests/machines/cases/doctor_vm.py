"""`halo doctor --vm` passes on a working host, names what fails, and leaves nothing."""

import json

import host
from computing import BOOT_SECONDS_MAX
from kit.apart import command
from kit.keystone import Service
from networking import Project


def run(world) -> None:
    cluster = world.cluster
    image = cluster.image(world.image.read_bytes(), "qcow2")

    def failures(*words: str) -> dict[str, str]:
        done = cluster.run("doctor", "--json", "--vm", "--data", cluster.data, *words, seconds=3 * BOOT_SECONDS_MAX)
        findings = {finding["subject"]: finding for finding in json.loads(done.stdout)}
        bad = {subject: finding["found"] for subject, finding in findings.items() if finding["verdict"] == "bad"}
        assert done.returncode == bool(bad) and all(findings[subject]["remedy"] for subject in bad), done
        assert "removal" not in bad and not cluster.admin("project", "leftovers")["leftovers"], findings
        assert bad or "KVM" in findings, findings
        assert bad or all(findings[subject]["verdict"] == "good" for subject in ("DHCP", "metadata", "volume", "floating IP")), findings
        return bad

    assert not failures("--image", image)
    assert "--image" in failures("--image", "no-such-image")["test VM"]
    tenant = Project(cluster, world.public_key, "tenant")
    images = Service(cluster.info["keystone"], "image")
    theirs = images.must("POST", "/v2/images", {"name": "theirs", "disk_format": "raw", "container_format": "bare"}, tenant.nova.token)
    upload = cluster.open_upload(theirs["id"], 512)
    upload.send(bytes(512))
    assert upload.getresponse().status == 204
    assert "no image theirs" in failures("--image", "theirs")["test VM"]
    assert [*failures("--image", image, "--host", "no-such-host")] == ["test VM"]
    command("nft", "add table ip test { chain out { type filter hook output priority 0; tcp dport 22 drop; }; }")
    try:
        assert [*failures("--image", image)] == ["floating IP"]
    finally:
        command("nft", "delete table ip test")
    cluster.remove_all()
    host.wait_clean()
