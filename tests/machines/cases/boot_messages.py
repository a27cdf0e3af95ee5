"""An image that cannot boot is refused by the name of its property, or its VM's console says why."""

BLANK_BYTES = 65536


def run(world) -> None:
    cluster = world.cluster
    for name, value in (("hw_architecture", "aarch64"), ("os_secure_boot", "required"), ("hw_disk_bus", "xen")):
        image = cluster.image(bytes(BLANK_BYTES), "raw", **{name: value})
        status, refusal = cluster.order("refused", image)
        assert status == 400 and f"{name}={value}" in refusal["badRequest"]["message"], refusal
    assert not cluster.machines.get("/servers")["servers"]
    hints = {"os_distro": "debian", "hw_qemu_guest_agent": "yes", "hw_disk_bus": "sata"}
    machine = cluster.boot("blank", cluster.image(bytes(BLANK_BYTES), "raw", **hints))
    cluster.wait_said(machine, "SeaBIOS", "No bootable device")
    cluster.remove_all()
