"""A file that is missing, a disk that is not mounted, a port that is taken: each is said before a first start, and nothing is begun."""

from kit.apart import command

SAID_SECONDS_MAX = 60
WELL_SECONDS_MAX = 120
OTHER_PROGRAM = "python3 -u -m http.server --bind 10.0.0.1 9000 < /dev/null >> /var/log/units.log 2>&1 & echo $!"


def run(world):
    a = world.add("a", "b", "c")[0]
    world.operator.must("sh", "-ec", "halo cluster plan --example > hosts.toml; halo cluster plan hosts.toml")
    world.operator.copy("a")

    a.must("rm", "/etc/halo/secrets/cluster")
    file = refused(a, "secrets/cluster does not exist")
    world.operator.copy("a")

    command("umount", a.disks[0])
    disk = refused(a, "mount the disk of device 0 there")
    a.mount(a.disks[0])

    mark = a.mark()
    process = a.must("sh", "-ec", OTHER_PROGRAM).strip()
    a.hears(mark, "Serving HTTP", SAID_SECONDS_MAX)
    port = refused(a, "another program listens on 10.0.0.1:9000")
    a.must("kill", process)

    world.repeat("Plan and start")
    world.cluster().wait_well(WELL_SECONDS_MAX)
    return {"without a file": file, "without a disk": disk, "without a port": port}


def refused(machine, words):
    """What the machine says instead of starting; it has written nothing."""
    mark = machine.mark()
    machine.refused("systemctl", "start", "halo")
    said = machine.hears(mark, words, SAID_SECONDS_MAX)
    machine.must("systemctl", "stop", "halo")
    begun = machine.must("find", "/srv/halo", "/var/lib/halo", "-type", "f")
    assert not begun, f"{said}, and yet there are {begun}"
    return said
