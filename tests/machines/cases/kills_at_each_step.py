"""SIGKILL of the agent at each step of a boot, and of what it works with: each time the machine runs once."""

from pathlib import Path

import host
from cases.kills import boot_cut_short
from kit.waiting import kill


def run(world) -> dict:
    cluster = world.cluster
    image = cluster.upload("tiny", world.image)

    def file(name: str):
        return lambda machine: list(Path("/var/lib/halo").glob(f"*/machines/{machine}/{name}"))

    def compute() -> int:
        """The last of the processes with the role; the others end now."""
        *others, last = (process["pid"] for process in cluster.info["processes"] if "compute" in process["role"])
        for other in others:
            kill(other)
        return last

    agent = host.agent
    steps = {
        "the agent, when the machine is accepted": (agent, lambda _: True),
        "the agent, when the machine has a folder": (agent, file("")),
        "the agent, when it has a disk": (agent, file("disk.qcow2")),
        "the agent, when it has a network": (agent, lambda _: host.networks()),
        "the agent, when libvirt knows it": (agent, lambda machine: machine in host.domains()),
        "the compute process, when it has a disk": (compute, file("disk.qcow2")),
        "libvirtd, when it runs": (host.libvirtd, host.emulators),
    }
    for step, (victim, moment) in steps.items():
        world.say(f"killed: {step}")
        boot_cut_short(cluster, image, victim, moment)
        cluster.remove_machines()
    cluster.remove_all()
    return {"steps": len(steps)}
