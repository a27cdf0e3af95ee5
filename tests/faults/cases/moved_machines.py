"""Machines with addresses and certificates of their own: one joins, others move, and whoever was away finds them."""

import ctypes
import re
import shutil
import subprocess
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import mounts
from kit import toml
from kit.cluster import SEPARATE, free_ports
from kit.load import BUCKET
from kit.waiting import kill, wait_for

NODES = (1, 2, 3)
CLONE_NEWNET = 0x40000000
BODY = b"x" * 50_000
READY_SECONDS_MAX = 60
NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")


def machines_move(world):
    """Over TLS between addresses that are not loopback: a node joins by a file, two others move, and whoever is restarted finds them."""
    mounts.needed("ip", "openssl")
    # What a thread starts shares its network, which has no way out and ends with the last process in it.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(apart, world).result()


def apart(world):
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "no network of its own")
    mounts.run("ip", "link", "set", "lo", "up")
    for host in (1, 2, 3, 4, 11, 12):
        mounts.run("ip", "address", "add", f"10.78.0.{host}/32", "dev", "lo")
    with world.cluster("machines", extra=SEPARATE) as cluster:
        cluster.boto().create_bucket(Bucket=BUCKET)
        cluster.boto().put_object(Bucket=BUCKET, Key="k", Body=BODY)
        cluster.down()
        with Machines(cluster) as machines:
            return moved(cluster, machines)


def moved(cluster, machines):
    for name in machines.names:
        machines.start(name)
    machines.wait_serving()
    figures = {"joined after": joined(cluster, machines)}
    for node, host in ((1, 11), (2, 12)):
        machines.stop(f"node-{node}")
        machines.place(f"node-{node}", node, host)
        machines.start(f"node-{node}")
        machines.wait_serving()
    learned = machines.folder("proxy") / "node.addresses"
    wait_for(lambda: all(text in learned.read_text() for text in ("10.78.0.11:", "10.78.0.12:", "10.78.0.4:")), 30, "the proxy to note all")

    # The proxy's list knows the way to node 3 alone.
    for name in ("node-3", "proxy"):
        machines.stop(name)
    machines.start("proxy")
    figures["a proxy with an old list serves after"] = machines.wait_serving()
    assert cluster.boto().get_object(Bucket=BUCKET, Key="k")["Body"].read() == BODY

    machines.stop("node-1")
    words = "waiting for a majority: node 1 at 10.78.0.11:"
    wait_for(lambda: words in machines.readiness("proxy"), 30, "the proxy to say for whom it waits", lambda: machines.readiness("proxy"))
    wait_for(lambda: words in machines.log("node-2"), 30, "a node to say for whom it waits", lambda: machines.log("node-2"))
    figures["a process without a majority says"] = machines.readiness("proxy").strip()
    machines.start("node-1")
    machines.wait_serving()

    for folder in machines.folder("node-3").iterdir():
        if folder.is_dir():
            shutil.rmtree(folder)
    machines.start("node-3")
    back = "this node has rejoined its shards"
    wait_for(lambda: back in machines.log("node-3"), 120, "a node with empty disks and an old list to be back", lambda: machines.log("node-3"))
    return figures


def joined(cluster, machines):
    """Node 4 joins, with the file that `halo admin node add` wrote."""
    folder, ports = machines.folder("node-4"), free_ports(3)
    folder.mkdir()
    text = (machines.folder("node-3") / "node.toml").read_text().replace("id = 2\npath", "id = 90\npath")
    entry = f'[[cluster.nodes]]\nid = 4\nwire = "10.78.0.4:{ports[0]}"\nblobs = "10.78.0.4:{ports[1]}"\n\n[storage]\nnode = 4\n'
    text = text.replace("[storage]\nnode = 3\n", entry)
    text = re.sub(r'^listen = "127.*"$', f'listen = "127.0.0.1:{ports[2]}"', text, flags=re.MULTILINE)
    (folder / "node.toml").write_text(text)
    machines.certify("node-4", "node-4.halo.internal")

    token = folder / "join-token"
    token.write_text("0123456789\n")
    process = machines.start("node-4")
    assert process.wait(60) == 1 and "does not belong to this cluster" in machines.log("node-4"), machines.log("node-4")
    assert token.exists()
    # With --json it is not shown either.
    assert cluster.admin("node", "add", "--token-out", str(token)) == {"token_file": str(token)}
    machines.start("node-4")
    return machines.waited(lambda: not token.exists(), "node-4")


class Machines:
    """The processes of a cluster that `halo up` has made, each storage node at an address of its own, with a certificate."""

    def __init__(self, cluster):
        self.cluster, self.processes = cluster, {}
        self.names = [*(f"node-{node}" for node in NODES), "proxy"]
        self.openssl("req", "-x509", "-days", "2", "-subj", "/CN=halo-test", "-out", "ca.crt", "-keyout", "ca.key", *NEW_KEY)
        for name in self.names:
            for node in NODES:
                self.place(name, node, node)
            config = self.folder(name) / "node.toml"
            tls = '\n[cluster.tls]\nca_file = "../ca.crt"\ncertificate_file = "own.crt"\nkey_file = "own.key"\n'
            config.write_text(config.read_text().replace("open = true\n", "") + tls)
            self.certify(name, f"{name}.halo.internal")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for name in list(self.processes):
            self.stop(name)

    def folder(self, name):
        return self.cluster.data / name

    def place(self, name, node, host):
        """Writes where a node is into the configuration of a process."""
        config = self.folder(name) / "node.toml"
        entry = re.compile(rf'^id = {node}\nwire = "[^:]+:(\d+)"\nblobs = "[^:]+:(\d+)"$', re.MULTILINE)
        at = rf'id = {node}\nwire = "10.78.0.{host}:\1"\nblobs = "10.78.0.{host}:\2"'
        text, found = entry.subn(at, config.read_text())
        assert found == 1, text
        config.write_text(text)

    def certify(self, name, host):
        """A certificate that names the process and nobody else."""
        folder = self.folder(name)
        (folder / "names").write_text(f"subjectAltName=DNS:{host}\n")
        self.openssl("req", "-new", "-subj", f"/CN={name}", "-out", f"{name}/own.csr", "-keyout", f"{name}/own.key", *NEW_KEY)
        signing = ("-CA", "ca.crt", "-CAkey", "ca.key", "-days", "2", "-extfile", f"{name}/names")
        self.openssl("x509", "-req", "-in", f"{name}/own.csr", "-out", f"{name}/own.crt", *signing)

    def openssl(self, *words):
        done = subprocess.run(["openssl", *words], cwd=self.cluster.data, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr

    def start(self, name):
        config = self.folder(name) / "node.toml"
        with (self.folder(name) / "machine.log").open("a") as log:
            command = [self.cluster.halo, "server", "--config", str(config)]
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log)
        return self.processes[name]

    def stop(self, name):
        process = self.processes.pop(name)
        if process.poll() is None:
            kill(process.pid)
        process.wait()

    def log(self, name):
        return (self.folder(name) / "machine.log").read_text()

    def readiness(self, name):
        """What `/readyz` says, whatever the code."""
        listen = toml.loads((self.folder(name) / "node.toml").read_text())["admin"]["listen"]
        try:
            return urllib.request.urlopen(f"http://{listen}/readyz", timeout=20).read().decode()
        except urllib.error.HTTPError as refused:
            return refused.read().decode()
        except OSError as away:
            return f"no answer: {away}"

    def wait_serving(self):
        return self.waited(lambda: self.readiness("proxy") == "ready\n", "proxy")

    def waited(self, condition, name):
        """Waits for something that a process does; returns how long it took."""
        begun = time.monotonic()
        wait_for(condition, READY_SECONDS_MAX, name, lambda: self.log(name)[-3000:])
        return f"{time.monotonic() - begun:.1f} s"

