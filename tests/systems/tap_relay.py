"""Exchanges frames between a paused VM's tap and a UDP peer, until the tap is deleted: tap_relay.py MAC PEER PORT"""

import ctypes
import errno
import fcntl
import os
import select
import socket
import struct
import subprocess
import sys
from pathlib import Path

PIDFD_GETFD, TUNGETIFF, TUNGETVNETHDRSZ, IFF_VNET_HDR = 438, 0x800454D2, 0x800454D7, 0x4000
FRAME_BYTES_MAX = 1 << 16


def tap_of(mac):
    """A tap can be opened only once, so this duplicates QEMU's descriptor."""
    pid = int(subprocess.check_output(["pgrep", "-f", f"qemu-system.*{mac}"]))
    descriptor = next(int(link.name) for link in Path(f"/proc/{pid}/fd").iterdir() if os.readlink(link).endswith("net/tun"))
    return ctypes.CDLL(None).syscall(PIDFD_GETFD, os.pidfd_open(pid), descriptor, 0)


def header_bytes(tap):
    (flags,) = struct.unpack_from("H", fcntl.ioctl(tap, TUNGETIFF, bytes(40)), 16)
    return struct.unpack("i", fcntl.ioctl(tap, TUNGETVNETHDRSZ, bytes(4)))[0] if flags & IFF_VNET_HDR else 0


def main(mac, peer, port):
    tap, udp = tap_of(mac), socket.socket(type=socket.SOCK_DGRAM)
    header = header_bytes(tap)
    udp.bind(("", int(port)))
    print("ready", flush=True)
    while True:
        for ready in select.select([udp, tap], [], [])[0]:
            try:
                if ready is udp:
                    os.write(tap, bytes(header) + udp.recv(FRAME_BYTES_MAX))
                else:
                    udp.sendto(os.read(tap, FRAME_BYTES_MAX)[header:], (peer, int(port)))
            except OSError as error:
                if error.errno == errno.EBADFD:
                    return
                if error.errno not in (errno.EAGAIN, errno.EIO):
                    raise


if __name__ == "__main__":
    main(*sys.argv[1:])
