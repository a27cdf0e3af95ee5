"""A fourth machine joins and another gets a new address, by the page, under load. Then all lose power, and the first one stays dark."""

from load import Load

WELL_SECONDS_MAX = 240


def run(world):
    a, b, c = world.found("a", "b", "c")
    cluster = world.cluster()
    with Load(cluster, [a, c]) as load:
        d = world.add("d", bare=True)[0]
        joined = world.paste("Add a node")
        b.move("10.0.0.12")
        world.name_all()
        moved = world.paste("Change the address of a node")
        cluster.wait_well(WELL_SECONDS_MAX)
    figures = load.read_by(b)
    assert not load.refused, load.refused
    for machine in (a, b, c, d):
        machine.off()
    for machine in (d, c, b):
        machine.on()
    later = world.cluster()
    served = later.wait_serves([b, c, d], WELL_SECONDS_MAX)
    load.read_by(d)
    a.on()
    well = later.wait_well(WELL_SECONDS_MAX)
    assert [node["node"] for node in later.status()["nodes"]] == [1, 2, 3, 4]
    return {
        **figures,
        "commands printed for the fourth": len(joined.splitlines()),
        "and for the new address": len(moved.splitlines()),
        "after the power cut, three of four served after": f"{served:.1f} s",
        "all were well, after the first was back": f"{well:.1f} s",
    }
