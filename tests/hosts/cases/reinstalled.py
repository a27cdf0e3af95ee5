"""A plan's commands are interrupted and pasted again. Then all computers are reinstalled, and a backup from before that plan is restored."""

import json

from kit.waiting import wait_for
from machines import PLAN

BUCKET = "kept"
OBJECTS = 40
SECONDS_MAX = 300
TWO_DISKS = '["/srv/halo/disk1", "/srv/halo/disk2"]'
INTERRUPTED_AFTER = ("device add 7", "disable --now", "node remove")
#: Another service takes the number that the account had. The disks here are open to all, unlike real ones.
WIPE = """
systemctl disable --now halo
chown halo: /srv/halo/disk*
chmod 750 /srv/halo/disk*
dpkg --purge halo
rm -rf /etc/halo /var/lib/halo /var/log/halo
number=$(id -u halo)
userdel halo
useradd --system --uid "$number" other
"""
NAMES = ("a", "b", "d")
ADD_DISK = "ssh root@a halo admin device add 6 --min-part-hours 0; ssh root@a halo ring status --watch"
REMOVE_NODE = "ssh root@a halo admin node drain 3 --min-part-hours 0; ssh root@a halo admin node remove 3 --wait"
REMOVE_DISK = "ssh root@a halo admin device drain 3 --min-part-hours 0; ssh root@a halo ring status --watch"


def run(world):
    a, b, c = world.found("a", "b", "c", settings="key_shards = 1\n")
    s3 = world.cluster().boto()
    s3.create_bucket(Bucket=BUCKET)
    for number in range(OBJECTS):
        s3.put_object(Bucket=BUCKET, Key=str(number), Body=body(number))
    back_up(world)

    (d,) = world.add("d")
    a.mount(a.path("/srv/halo/disk3"))
    third_disk = (TWO_DISKS, TWO_DISKS.replace("]", ', "/srv/halo/disk3"]'))
    commands = plan(world, third_disk, ('"c"', '"d"'), ("10.0.0.3", "10.0.0.4"), ("rack-3", "rack-4"))
    for count, command in enumerate(commands, 1):
        if count == len(commands) or any(words in command for words in INTERRUPTED_AFTER):
            world.say(f"up to {command}")
            shell(world, " &&\n".join(commands[:count]))
    c.off()
    left_over = d.must("cat", "/etc/halo/join-token")
    b.must("sh", "-ec", "chown root: /etc/halo /etc/halo/node.toml /etc/halo/secrets/*; halo admin status")

    for machine in (a, b, d):
        machine.must("sh", "-ec", WIPE)
        world.operator.must("scp", "halo.deb", f"root@{machine.name}:")
        machine.must("dpkg", "--force-depends", "--install", "halo.deb")
    world.operator.copy("a")
    refused = a.refused("halo", "cluster", "check", "--config", "/etc/halo/node.toml", "--user", "halo")
    assert "chown -R" in refused, refused
    world.recover("Reinstall the computers", names=NAMES)
    d.put("/etc/halo/join-token", left_over)
    mark = d.mark()
    world.recover("Restore and start", names=NAMES)
    d.hears(mark, "is not a member of the cluster", SECONDS_MAX)
    uninvited = a.refused("halo", "admin", "device", "add", 7, 8)
    assert "has not joined" in uninvited, uninvited
    world.recover("Nodes and disks that changed")
    for script in (ADD_DISK, REMOVE_NODE):
        world.say(script.strip())
        shell(world, script)
    check(world)

    back_up(world)
    shell(world, " &&\n".join(plan(world, (TWO_DISKS, '["/srv/halo/disk1"]'))))
    world.recover("Restore and start", names=NAMES)
    shell(world, REMOVE_DISK)
    check(world)
    return {"with the disks of another user": refused.splitlines()[0], "before the node has a token": uninvited}


def body(number):
    return f"{number:05}".encode() * 10_000


def shell(world, script):
    return world.operator.must("sh", "-ec", script)


def back_up(world):
    shell(world, "ssh root@a 'rm -rf /tmp/backups; halo admin metadata backup --to /tmp/backups'; scp 'root@a:/tmp/backups/*.halo' backup.halo")


def plan(world, *edits):
    """The commands for these edits of hosts.toml."""
    hosts = world.operator.path(PLAN / "hosts.toml")
    for old, new in edits:
        hosts.write_text(hosts.read_text().replace(old, new, 1))
    steps = json.loads(shell(world, "halo cluster plan hosts.toml --json"))["steps"]
    return [command for step in steps for command in step["commands"]]


def check(world):
    cluster = world.cluster(NAMES)
    wait_for(lambda: cluster.admin_loose("verify", "--read").get("whole"), SECONDS_MAX, "every copy to be in its place", cluster.problems)
    world.recover("Check and accept")
    cluster.wait_well(SECONDS_MAX)
    assert [node["node"] for node in cluster.status()["nodes"]] == [1, 2, 4]
    for number in range(OBJECTS):
        assert cluster.boto().get_object(Bucket=BUCKET, Key=str(number))["Body"].read() == body(number), number
