"""Namespaces in place of guests, with HAProxy and wrk: an emulated guest would only measure its emulator."""

import contextlib
import ipaddress
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from kit.apart import command
from moving import until

DEFAULTS = "global\nmaxconn 400\ndefaults\nmode http\ntimeout connect 5s\ntimeout client 50s\ntimeout server 50s\n"
LARGE_BYTES = 1 << 20
LOAD_SECONDS = 3


@contextlib.contextmanager
def behind(port: dict, name: str) -> Iterator[None]:
    """A namespace sends and receives on the tap of a paused VM, so its packets pass that port's filter."""
    network, tap = f"halo-{port['network_id']}", f"halo{port['id'].replace('-', '')}"[:15]
    redirect = "protocol all u32 match u32 0 0 action mirred"
    script = f"""ip netns add {name}
        ip -n {network} link add {name} up type veth peer name eth0 address {port["mac_address"]} netns {name}
        tc -n {network} qdisc add dev {tap} clsact
        tc -n {network} qdisc add dev {name} clsact
        tc -n {network} filter add dev {tap} egress {redirect} egress redirect dev {name}
        tc -n {network} filter add dev {name} ingress {redirect} ingress redirect dev {tap}
        ip -n {name} link set eth0 mtu 1450 up"""
    for fixed in port["fixed_ips"]:
        own = ipaddress.ip_interface((fixed["ip_address"], 64 if ":" in fixed["ip_address"] else 24))
        script += f"\nip -n {name} address replace {own} dev eth0 nodad; ip -n {name} route replace default via {own.network[1]}"
    command("sh", "-ec", script)
    yield
    command("ip", "netns", "delete", name)


@contextlib.contextmanager
def haproxy(namespace: str, settings: str) -> Iterator[None]:
    """The settings may name the file `large`."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "large").write_bytes(bytes(LARGE_BYTES))
        Path(folder, "haproxy.cfg").write_text(f"{DEFAULTS}{settings}\n")
        with subprocess.Popen(["ip", "netns", "exec", namespace, "haproxy", "-db", "-f", "haproxy.cfg"], cwd=folder) as process:
            try:
                yield
            finally:
                process.kill()


def web_server(namespace: str):
    """Responds on ports 80 to 82 with the port's number."""
    respond = "http-request return content-type text/plain"
    frontend = f"frontend web\nbind :::80-82 v4v6\n{respond} file large if {{ path /large }}\n{respond} lf-string %[dst_port]"
    return haproxy(namespace, f"global\ntune.bufsize {2 * LARGE_BYTES}\n{frontend}")


def rate(namespace: str, url: str) -> float:
    """Successful requests per second."""
    enter = ("ip", "netns", "exec", namespace)
    until(lambda: subprocess.run([*enter, "curl", "-qsfm2", "--noproxy", "*", url], capture_output=True).stdout, url)
    report = command(*enter, "wrk", "-t1", "-c16", f"-d{LOAD_SECONDS}", url)
    assert "Non-2xx" not in report, report
    return float(re.search(r"Requests/sec: *(\S+)", report)[1])
