"""With each firewall, `halo doctor` names what is blocked, and its advice opens that and no more."""

import contextlib
import json
import socket
import threading
from collections.abc import Iterator

from computer import ADDRESS, BOOT_SECONDS_MAX, FAR, GATEWAY
from kit.waiting import wait_for
from vm import SILENT_SECONDS, Vm

# D-Bus gives a reload 25 s, so the emulated CPU is spared some 200 definitions of unused services, and serves firewalld first.
START_FIREWALLD = r"""cd /usr/lib/firewalld/services && used=$(grep -rhoP '(service name|include service)=.\K[\w.-]+' .. | sed 's/$/.xml/') &&
    ls | grep -vxF "$used" | xargs -r rm && systemctl enable --now firewalld && systemctl set-property firewalld CPUWeight=500 &&
    firewall-cmd --state"""
# How to start, reload and stop each one, and whether it also guards the computer itself.
FIREWALLS = {
    "ufw": ("ufw allow ssh && ufw --force enable", "ufw reload", "ufw --force reset", True),
    "firewalld": (START_FIREWALLD, "firewall-cmd --reload", "systemctl disable --now firewalld", True),
    "Docker": ("sysctl -w net.bridge.bridge-nf-call-iptables=1 && systemctl enable --now docker", "systemctl restart docker", None, False),
}
# Another service of the computer. Its second address is outside the range of the VM's own network.
OTHER_PORT, SECOND_ADDRESS = 8000, "192.0.2.1"
# A service behind Docker's bridge, as in a container that publishes no port.
CONTAINER = "172.17.0.99"
START_CONTAINER = f"""ip netns add container && ip link add container master docker0 up type veth peer eth0 netns container &&
    ip -n container address add {CONTAINER}/16 dev eth0 && ip -n container link set eth0 up && ip -n container route add default via 172.17.0.1 &&
    systemd-run ip netns exec container systemd-socket-activate --listen {OTHER_PORT} --accept /bin/true &&
    until bash -c ': > /dev/tcp/{CONTAINER}/{OTHER_PORT}'; do sleep 1; done"""
QUERY = r"\0\1\1\0\0\1\0\0\0\0\0\0\7outside\7example\0\0\1\0\1"


@contextlib.contextmanager
def outside() -> Iterator[None]:
    """An open port far away, and a DNS server at the computer's gateway that gives every name that address."""

    def resolve() -> None:
        with contextlib.suppress(OSError, ValueError):
            while True:
                query, sender = dns.recvfrom(512)
                question = query[12 : query.index(b"\0", 12) + 5]
                record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(FAR)
                dns.sendto(query[:2] + b"\x81\x80\0\1\0\1\0\0\0\0" + question + record, sender)

    with socket.create_server((FAR, 80), backlog=1000), socket.socket(type=socket.SOCK_DGRAM) as dns:
        dns.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        dns.bind((GATEWAY, 53))
        threading.Thread(target=resolve, daemon=True).start()
        try:
            yield
        finally:
            with contextlib.suppress(OSError):
                dns.shutdown(socket.SHUT_RDWR)


def advice(computer) -> list[str]:
    findings = json.loads(computer.attempt("halo doctor --json").stdout)
    return [finding["remedy"] for finding in findings if finding["subject"].startswith("firewall") and finding["verdict"] != "good"]


def accepts(port: int) -> bool:
    try:
        socket.create_connection((ADDRESS, port), SILENT_SECONDS).close()
    except OSError:
        return False
    return True


def router_connects(computer, address: str, port: int) -> bool:
    """A VM without a floating IP leaves through its host, as its router does."""
    router = "$(ip netns list | grep -o 'halo-router-[^ ]*')"
    return computer.attempt(f"ip netns exec {router} timeout {SILENT_SECONDS} bash -c ': > /dev/tcp/{address}/{port}'").returncode == 0


def resolves(computer, vm: Vm) -> bool:
    """Asks the DNS server of the VM's network for an outside name."""
    script = f"""server=$(ip -4 -o address show br0 | awk '{{ print $4 }}' | grep -v ^169 | cut -d / -f 1)
        exec 3<> /dev/udp/$server/53; printf '{QUERY}' >&3; timeout {SILENT_SECONDS} dd count=1 <&3 | tail -c 4 | od -An -tu1"""
    return computer.attempt(f"ip netns exec halo-{vm.network} bash", script).stdout.split() == FAR.split(".")


def assert_works(computer, vm: Vm) -> None:
    wait_for(lambda: router_connects(computer, FAR, 80), BOOT_SECONDS_MAX, "a connection through the host")
    wait_for(lambda: resolves(computer, vm), BOOT_SECONDS_MAX, "an outside name", lambda: computer.run("ss -lunp"))
    vm.wait()
    assert accepts(9000) and vm.is_filtered()


def assert_vrfs_stay_closed(computer) -> None:
    """The agent turns on forwarding for a new interface, and off again when that joins a VRF."""
    forwarding = "/proc/sys/net/ipv4/conf/spare/forwarding"
    computer.run("ip link add spare type dummy")
    computer.wait(f"grep 1 {forwarding}")
    computer.run("ip link add management up type vrf table 10 && ip link set spare master management")
    computer.wait(f"grep 0 {forwarding} && ! ip rule | grep -e spare -e management")
    computer.run("ip link delete spare && ip link delete management")


def try_each(world, vm: Vm, names=FIREWALLS) -> None:
    """Docker stays on."""
    computer = world.computer
    computer.run(f"ip address replace {SECOND_ADDRESS} dev lo && systemd-run systemd-socket-activate --listen {OTHER_PORT} --accept /bin/true")
    wait_for(lambda: accepts(OTHER_PORT), BOOT_SECONDS_MAX, "the other service")
    assert not advice(computer) and router_connects(computer, SECOND_ADDRESS, OTHER_PORT)
    assert_works(computer, vm)
    assert_vrfs_stay_closed(computer)
    computer.run("nft flush ruleset")
    assert vm.is_filtered()
    assert_works(computer, vm)
    for name in names:
        start, reload, stop, guards_input = FIREWALLS[name]
        world.say(name)
        computer.run(start)
        if not guards_input:
            computer.run(START_CONTAINER)
        remedies = advice(computer)
        assert remedies and not router_connects(computer, FAR, 80) and accepts(9000) != guards_input, remedies
        for commands in remedies:
            computer.run(commands)
        assert not advice(computer), advice(computer)
        assert_works(computer, vm)
        if guards_input:
            assert not accepts(OTHER_PORT) and not router_connects(computer, SECOND_ADDRESS, OTHER_PORT), f"the advice for {name} opens other ports"
        else:
            assert not router_connects(computer, CONTAINER, OTHER_PORT), "the advice opens containers to VMs"
        computer.run(reload)
        assert_works(computer, vm)
        world.back_up_and_restore()
        if stop:
            computer.run(stop)
