"""A folder on the wrong machine, and on two: both are refused with a sentence, and the right ones go on."""

SAID_SECONDS_MAX = 60
WELL_SECONDS_MAX = 120


def run(world):
    _, b, _ = world.found("a", "b", "c")
    cluster = world.cluster()
    cluster.wait_well(WELL_SECONDS_MAX)
    mark = b.mark()
    world.operator.copy("a", to="b")
    refused = b.refused("systemctl", "restart", "halo")
    wrong = b.hears(mark, "10.0.0.1", SAID_SECONDS_MAX)
    world.operator.copy("b")
    b.must("systemctl", "restart", "halo")
    cluster.wait_well(WELL_SECONDS_MAX)

    # A copy of c that listens on whatever address its machine has.
    d = world.add("d")[0]
    mark = d.mark()
    world.operator.copy("c", to="d")
    text = d.path("/etc/halo/node.toml").read_text()
    listens = '[storage]\nlisten_wire = "10.0.0.4:7000"\nlisten_blobs = "10.0.0.4:7001"\n'
    moved = "\n".join(line.replace("10.0.0.3", "10.0.0.4") if line.startswith("listen") else line for line in text.splitlines())
    d.put("/etc/halo/node.toml", moved.replace("[storage]\n", listens, 1) + "\n")
    d.run("systemctl", "restart", "halo")
    twice = d.hears(mark, "is already running", SAID_SECONDS_MAX)
    d.run("systemctl", "stop", "halo")
    cluster.wait_well(WELL_SECONDS_MAX)
    return {"systemctl said": refused.splitlines()[0], "on the wrong machine": wrong, "on two machines": twice}
