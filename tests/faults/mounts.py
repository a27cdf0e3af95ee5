"""Small file systems of their own for devices and metadata: they fill up, hang, and are mounted late.

They are mounted in a namespace that the run makes for itself, so nothing of them is left, however it ends.
"""

import shutil
import subprocess

from kit import apart
from kit.runner import Skipped

TMPFS_MIB = 400
DISK_MIB = 2000


def needed(*programs):
    """Skips a case that cannot mount here."""
    if not apart.entered():
        raise Skipped("mounting a small file system needs root")
    missing = [program for program in ("mount", *programs) if shutil.which(program) is None]
    if missing:
        raise Skipped(f"not installed: {', '.join(missing)}")


def run(*words):
    subprocess.run(list(map(str, words)), check=True, capture_output=True)


class Tmpfs:
    """A file system in memory."""

    def __init__(self, folder, mib=TMPFS_MIB):
        self.folder = folder
        folder.mkdir(parents=True)
        self.mount("-t", "tmpfs", "-o", f"size={mib}m", "halo-fault")

    def mount(self, *words):
        run("mount", *words, self.folder)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        subprocess.run(["umount", "-l", str(self.folder)], check=False)


class Disk:
    """An ext4 file system on a loop device. It can hang: nothing fails, and no write ends."""

    NEEDS = ("mkfs.ext4", "fsfreeze", "losetup")

    def __init__(self, folder):
        self.folder, self.image = folder, folder.with_name(f"{folder.name}.image")
        folder.mkdir(parents=True)
        with self.image.open("wb") as image:
            image.truncate(DISK_MIB << 20)
        # Nothing is set aside for root, whose programs fill the disk.
        run("mkfs.ext4", "-q", "-F", "-m", "0", self.image)
        self.frozen = False
        self.mount()

    def mount(self):
        run("mount", "-o", "loop", self.image, self.folder)

    def unmount(self):
        run("umount", self.folder)

    def freeze(self, frozen):
        run("fsfreeze", "-f" if frozen else "-u", self.folder)
        self.frozen = frozen

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.frozen:
            self.freeze(False)
        subprocess.run(["umount", "-l", str(self.folder)], check=False, capture_output=True)
