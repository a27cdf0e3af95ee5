"""The cluster goes over to a new CA by the page, under load, and the last commands are pasted twice: no write is refused. Then all lose power."""

from kit.page import Block
from load import Load

WELL_SECONDS_MAX = 240


def run(world):
    machines = world.found("a", "b", "c")
    cluster = world.cluster()
    cluster.wait_well(WELL_SECONDS_MAX)
    old = cluster.ca.read_text()
    with Load(cluster, machines) as load:
        begun = world.paste("A new CA")
        assert old in cluster.ca.read_text()
        ended = world.paste("Retire the old CA")
        world.type_in([Block(0, "the same after a stop", ended)])
        cluster.wait_well(WELL_SECONDS_MAX)
    figures = load.read_by(machines[0])
    assert not load.refused, load.refused
    for file in (cluster.ca, *(machine.path("/etc/halo/tls/ca.crt") for machine in machines)):
        assert old not in file.read_text(), f"{file} still has the old CA"
    # Connections of before are gone with the processes.
    for machine in machines:
        machine.off()
    for machine in machines:
        machine.on()
    cluster.wait_well(WELL_SECONDS_MAX)
    load.read_by(machines[1])
    return {**figures, "commands printed": len((begun + "\n" + ended).splitlines())}
