"""A removed package stops the node and keeps data and configuration; purging says what it leaves."""

from system import ENABLED

CONFIGURATION = "/etc/halo/node.toml"
DATA = "/var/lib/halo/metadata/store"


def run(world):
    package = world.package("halo")
    with world.system() as system:
        system.install(package)
        for file in (CONFIGURATION, DATA):
            system.put(file, "the operator's")
        system.enable("halo")
        system.must("dpkg", "--remove", "halo")
        assert (asked := system.calls()) == ["stop halo.service"], f"removing asked systemd for {asked}"

        system.install(package)
        assert not (asked := system.calls()), f"installing again asked systemd for {asked}"
        assert not system.exists("/etc/systemd/system/halo.service"), "the unit is still masked"
        assert system.exists(ENABLED.format("halo")), "the unit is not enabled any more"

        said = system.must("dpkg", "--purge", "halo")
        for file in (CONFIGURATION, DATA):
            assert system.path(file).read_text() == "the operator's", file
        for left in ("/etc/halo was not removed because it contains: node.toml", "/var/lib/halo/metadata was not removed because it contains: store"):
            assert left in said, f"`{left}` is missing in {said}"
        assert not system.exists(ENABLED.format("halo")), "the unit is still enabled"

    with world.system() as system:
        system.install(package)
        said = system.must("dpkg", "--purge", "halo")
        for folder in ("/etc/halo", "/var/lib/halo", "/var/log/halo", "/etc/needrestart/conf.d/halo.conf"):
            assert not system.exists(folder), f"{folder} is left: {said}"
