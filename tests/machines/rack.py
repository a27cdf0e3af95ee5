"""Hosts as namespaces, each with its own agent and libvirtd. The enclosure holds the cluster and plays the outside.

    enclosure   management 192.0.2.1      provider 203.0.113.1      DNS and HTTP at 198.51.100.1
    host        eth0       192.0.2.N      eth1, without an address
"""

import contextlib
import http.server
import os
import subprocess
import threading
import uuid
from collections.abc import Iterator
from pathlib import Path

import host
from kit.enclosure import NAME_SERVER, OWN_FOLDERS
from kit.apart import APART, FIRST, command
from kit.cluster import STOP_SECONDS_MAX, Cluster
from kit.waiting import kill, wait_for

CLUSTER = "192.0.2.1"
PROVIDER, PROVIDER_GATEWAY = "203.0.113.0/24", "203.0.113.1"
OUTSIDE, OUTSIDE_NAME = "198.51.100.1", "files.example.org"
START_SECONDS_MAX = 90


class Mirror(http.server.BaseHTTPRequestHandler):
    """Responds with the client's address."""

    def do_GET(self) -> None:
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(self.client_address[0].encode())


@contextlib.contextmanager
def outside() -> Iterator[None]:
    """The switches, a name server and a web server."""
    bridges = {"management": CLUSTER, "provider": PROVIDER_GATEWAY, "outside": OUTSIDE}
    for number, (bridge, address) in enumerate(bridges.items(), 1):
        # Without a MAC of its own, a bridge changes it as ports are added.
        command("ip", "link", "add", bridge, "address", f"02:00:00:00:00:0{number}", "up", "type", "bridge")
        command("ip", "address", "add", f"{address}/24", "dev", bridge)
    dnsmasq = ["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file", "--no-resolv", "--no-hosts", "--bind-interfaces"]
    dnsmasq += [f"--listen-address={OUTSIDE}", "--local=/#/", f"--host-record={OUTSIDE_NAME},{OUTSIDE}"]
    with subprocess.Popen(dnsmasq) as names, http.server.ThreadingHTTPServer((OUTSIDE, 80), Mirror) as web:
        threading.Thread(target=web.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            web.shutdown()
            names.terminate()
    for bridge in bridges:
        command("ip", "link", "delete", bridge)


class Host:
    def __init__(self, name: str, address: str, folder: Path, agent: Path) -> None:
        self.name, self.address, self.folder, self.agent = name, address, folder, agent
        self.config = folder / "agent.toml"
        self.power_on()

    def power_on(self) -> None:
        name, address, folder = self.name, self.address, self.folder
        self.power = subprocess.Popen([*APART, *FIRST, "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.power.stdout.readline()
        self.first = int(Path(f"/proc/{self.power.pid}/task/{self.power.pid}/children").read_text())
        self.enter = ["nsenter", f"--target={self.first}", "--mount", "--net", "--pid"]
        for place in OWN_FOLDERS:
            (folder / place[1:]).mkdir(parents=True, exist_ok=True)
            command(*self.enter, "mount", "--bind", folder / place[1:], place)
        self.run("mount -t sysfs sysfs /sys; mount -t tmpfs tmpfs /run; mkdir /run/lock")
        command(*self.enter, "sh", "-ec", NAME_SERVER, "sh", OUTSIDE)
        for nic, bridge in (("eth0", "management"), ("eth1", "provider")):
            command("ip", "link", "add", f"{name}-{nic}", "master", bridge, "up", "type", "veth", "peer", "name", nic, "netns", str(self.first))
            self.run(f"ip link set {nic} up")
        self.run(f"ip link set lo up; ip address add {address}/24 dev eth0; ip route add default via {CLUSTER}")

    def run(self, script: str) -> str:
        return command(*self.enter, "sh", "-ec", script)

    def join(self, cluster: Cluster, vcpus: int, *options: str, settings: str = "") -> None:
        """Adds the host as the manual says, and starts its agent."""
        self.before = host.network_state(*self.enter)
        token = cluster.admin("compute", "add", self.name)["token"]

        def join(config: Path) -> subprocess.CompletedProcess[str]:
            words = [*self.enter, self.agent, "join", "--config", config, *options]
            return subprocess.run(words, input=token, capture_output=True, text=True, timeout=START_SECONDS_MAX)

        done = join(self.config)
        assert done.returncode == 0, done.stderr
        again = join(self.folder / "again" / "agent.toml")
        assert again.returncode != 0 and "token" in again.stderr, f"the token worked twice: {again.stderr}"
        folders = f'data = "/var/lib/halo/{self.name}"\nruntime = "/run/halo/{self.name}"\n'
        capacity = f"vcpus = {vcpus}\nmemory_mib = {max(vcpus, 4) * 1024}\ndisk_gib = 50\n"
        self.config.write_text(f"{folders}{capacity}{self.config.read_text()}{settings}")
        self.control("run", "--detach")

        def listed() -> dict:
            return next(row for row in cluster.admin("compute", "list") if row["name"] == self.name)

        wait_for(lambda: listed()["alive"] and listed()["tunnel_address"] == self.address, START_SECONDS_MAX, f"host {self.name}", listed)

    def control(self, *words: str) -> None:
        with (self.folder / "halo-agent.log").open("a") as log:
            subprocess.run([*self.enter, self.agent, *words, "--config", self.config], stdout=log, stderr=log, check=True, timeout=STOP_SECONDS_MAX)

    def start_libvirtd(self) -> None:
        """As the package starts it, with a user for QEMU."""
        self.run(f"""echo > /etc/libvirt/qemu.conf; echo 'host_uuid = "{uuid.uuid4()}"' > /etc/libvirt/libvirtd.conf; virtlogd -d; libvirtd -d""")

    def libvirt(self) -> str:
        """The URI of the agent's own libvirtd."""
        return f"qemu+unix:///system?socket=/proc/{self.first}/root/run/halo/{self.name}/libvirt/libvirt-sock"

    def virsh(self, words: str) -> str:
        return command("virsh", "--connect", self.libvirt(), *words.split())

    def agent_process(self) -> int:
        (pid,) = [pid for pid, words in host.commands().items() if words[1:2] == ["run"] and self.runs(pid)]
        return pid

    def runs(self, pid: int) -> bool:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            return os.readlink(f"/proc/{pid}/ns/pid") == os.readlink(f"/proc/{self.first}/ns/pid")
        return False

    def disk(self, server: str) -> Path | None:
        return next(self.folder.glob(f"var/lib/halo/*/machines/{server}/disk.qcow2"), None)

    def console(self, server: str) -> bytes:
        """A server's console log here, which grows at every start."""
        return self.disk(server).with_name("console.log").read_bytes()

    def kill(self, program: str) -> None:
        """SIGKILL to this host's processes of a program."""
        found = [pid for pid, words in host.commands().items() if Path(words[0]).name == program and self.runs(pid)]
        assert found, f"no {program} on {self.name}"
        for pid in found:
            kill(pid)

    @contextlib.contextmanager
    def cut_off(self) -> Iterator[None]:
        """Disconnects it from the cluster and the other hosts. The provider network stays."""
        command("ip", "link", "set", f"{self.name}-eth0", "nomaster")
        yield
        command("ip", "link", "set", f"{self.name}-eth0", "master", "management")

    def remove(self) -> None:
        """Stops the agent, which must leave the host's network as it found it."""
        self.control("stop")
        host.wait_network_state(self.before, *self.enter)
        self.power_off()

    def power_cycle(self) -> None:
        """Kills all its processes, and keeps only its files. The agent is not started again."""
        self.power_off()
        self.power_on()
        self.before = host.network_state(*self.enter)

    def power_off(self) -> None:
        for nic in ("eth0", "eth1"):
            command("ip", "link", "delete", f"{self.name}-{nic}")
        kill(self.first)
        self.power.communicate()
