"""Debian's keepalived in a tiny guest."""

import subprocess
import threading
import time

from guest_programs import archive
from moving import until
from ssh import Guest

#: Its other libraries come with libvirt and QEMU.
PACKAGES = ("keepalived", "libnl-genl-3-200", "libsnmp40", "libpci3", "libsensors5", "libwrap0")
START = "/vrrp/ld-linux-x86-64.so.2 --library-path /vrrp /vrrp/keepalived --vrrp --dont-fork --log-console --no-syslog -f /vrrp/conf 2>&1"
SETTINGS = """vrrp_instance web {{
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 1
    advert_int 2
    virtual_ipaddress {{
        {address}/24
    }}
}}
"""


class Keepalived:
    def __init__(self, guest: Guest, address: str) -> None:
        guest.run("tar x -C /", archive(PACKAGES, "keepalived", "vrrp"))
        guest.run("cat > /vrrp/conf", SETTINGS.format(address=address).encode())
        self.process = subprocess.Popen([*guest.words(), START], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        self.log: list[tuple[float, str]] = []
        threading.Thread(target=self.read, daemon=True).start()

    def __enter__(self) -> "Keepalived":
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def read(self) -> None:
        for line in self.process.stdout:
            self.log.append((time.monotonic(), line))

    def wait(self, state: str) -> float:
        """Returns when it entered this state."""

        def since() -> float | None:
            changes = [entry for entry in self.log if "Entering" in entry[1]]
            return changes[-1][0] if changes and state in changes[-1][1] else None

        return until(since, f"keepalived to be {state}", lambda: self.log)
