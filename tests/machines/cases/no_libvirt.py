"""Without libvirt, `halo up --compute` says what to install, and everything else serves. Once it is there, machines run here."""

import contextlib
import os
import shutil
from collections.abc import Iterator

import host
from kit import apart

SENTENCE = "cannot run VMs on this computer: libvirtd missing; install with: sudo apt-get install libvirt-daemon-system"


def run(world) -> None:
    world.stop()
    with hidden("libvirtd"):
        cluster = world.cluster
        done = cluster.up_for_people()
        assert SENTENCE in done.stderr and "all other services are running" in done.stderr, done.stderr
        assert "openstack server create" not in done.stdout and "halo doctor" in done.stdout, done.stdout
        assert not any("halo-agent" in words[0] for words in host.commands().values()), host.commands()
        s3 = cluster.boto()
        s3.create_bucket(Bucket="without-libvirt")
        s3.put_object(Bucket="without-libvirt", Key="key", Body=b"here")
        assert s3.get_object(Bucket="without-libvirt", Key="key")["Body"].read() == b"here"
        cluster.empty_image("without-libvirt")
        cluster.remove_all()
    said = cluster.up_for_people().stderr
    assert host.agent(), said


@contextlib.contextmanager
def hidden(program: str) -> Iterator[None]:
    """Puts something that is no program in its place."""
    # Daemons lie in folders that a user's path may lack.
    place = shutil.which(program, path=f"{os.environ['PATH']}:/usr/sbin:/sbin")
    apart.command("mount", "--bind", "/dev/null", os.path.realpath(place))
    try:
        yield
    finally:
        apart.command("umount", os.path.realpath(place))
