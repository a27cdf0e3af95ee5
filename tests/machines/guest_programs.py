"""Debian's programs and file systems for a tiny guest, which has few of its own."""

import io
import re
import tarfile
import tempfile
from collections.abc import Sequence
from pathlib import Path

from kit import real_images
from kit.apart import command

#: Its libraries come with QEMU.
GUEST_AGENT = "qemu-guest-agent"


def archive(packages: Sequence[str], name: str, folder: str) -> bytes:
    """A tar file with a program of /usr/sbin and its libraries in one folder."""
    packed = io.BytesIO()
    with tempfile.TemporaryDirectory() as root, tarfile.open(fileobj=packed, mode="w", dereference=True) as tar:
        for package in packages:
            command("dpkg-deb", "-x", real_images.fetched(package), root)
        program = f"{root}/usr/sbin/{name}"
        needed = command("env", f"LD_LIBRARY_PATH={root}/lib/x86_64-linux-gnu:{root}/usr/lib/x86_64-linux-gnu", "ldd", program)
        assert "not found" not in needed, needed
        for file in (program, *re.findall(r"(/\S+) \(0x", needed)):
            tar.add(file, f"{folder}/{Path(file).name}")
    return packed.getvalue()


def empty_ext4(label: str) -> bytes:
    """As a qcow2 image."""
    with tempfile.TemporaryDirectory() as folder:
        raw, image = Path(folder, "raw"), Path(folder, "qcow2")
        command("mkfs.ext4", "-q", "-b", "4096", "-L", label, raw, "1G")
        command("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, image)
        return image.read_bytes()
