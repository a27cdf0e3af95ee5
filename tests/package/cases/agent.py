"""The package of the agent that runs machines: it starts nothing, upgrades leave the agent alone, and removing stops it."""

from kit.packages import renumbered


def run(world):
    package = world.package("halo-compute")
    with world.system() as system:
        system.install(package)
        system.check_unit("halo-agent")
        system.put("/etc/halo-agent/agent.toml", "the operator's")
        system.install(renumbered(package, "99.0.0-1"))
        assert not (asked := system.calls()), f"installing asked systemd for {asked}"
        system.must("dpkg", "--remove", "halo-compute")
        assert (asked := system.calls()) == ["stop halo-agent.service"], f"removing asked systemd for {asked}"
        said = system.must("dpkg", "--purge", "halo-compute")
        assert "/etc/halo-agent was not removed because it contains: agent.toml" in said, said
