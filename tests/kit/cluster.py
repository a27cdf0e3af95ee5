"""A cluster under test: starts and stops it by `halo`, kills its processes, and reads its status.

Everything goes through the command line that users have; nothing here knows the inside.
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from kit.waiting import kill, wait_for

START_SECONDS_MAX = 120
# Machines get half a minute of it to shut down.
STOP_SECONDS_MAX = 120
COMMAND_SECONDS_MAX = 120
#: Problems that a start brings, and that end soon.
OF_THEMSELVES = {"not_compared", "short_chunks"}
#: The words of a cluster whose clients speak to a process that is no node: where a node hangs, its clock or network is wrong, its
#: configuration is copied, or only the proxy dies.
SEPARATE = ("--proxy",)
#: Variables for a cluster whose budgets of memory are the same on every machine.
FIXED_MEMORY = {"HALO_MEMORY_FOLLOWS_MACHINE": "false"}
#: Variables for a cluster whose access keys may log in to Swift.
SWIFT_KEYS = {"HALO_PROXY__SWIFT__V1_ACCESS_KEYS": "true"}
#: The `retries` of a boto3 client that does not repeat a request. Its `max_attempts` counts only the repeats.
ONCE = {"total_max_attempts": 1}
#: What begins the names of the variables by which clients find an account of the caller's own.
OF_ACCOUNTS = ("AWS_", "OS_", "ST_")


class Cluster:
    """One data folder and the processes that serve it."""

    def __init__(self, halo: Path, data: Path, nodes: int = 3, all_roles: bool = False, extra: Sequence[str] = ()) -> None:
        self.halo = str(halo)
        self.data = data
        #: The words by which `halo` finds the cluster.
        self.place: Sequence[object] = ("--data", data)
        #: The certificate to trust, where the system does not know it.
        self.ca: Path | None = None
        self.nodes = nodes
        self.options = [*(["--all-roles"] if all_roles else []), *extra]
        #: What `halo up` has printed.
        self.info: dict[str, Any] = {}
        self.peak_kib: dict[str, int] = {}
        self.starting: subprocess.Popen[str] | None = None

    def up(self) -> dict[str, Any]:
        """Starts what is not running; returns the JSON object that `halo up` prints."""
        words = ("up", "--detach", "--nodes", self.nodes, "--port-base", 0, *self.options)
        self.info = self.ask(*words, seconds=START_SECONDS_MAX)
        return self.info

    def spawn_up(self) -> None:
        """Starts what does not run, and does not wait for it: nodes may be down or quarantined."""
        command = [self.halo, "up", "--detach", "--json", "--data", str(self.data)]
        self.starting = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def start_error(self) -> str:
        """What `spawn_up` has printed, if it has failed."""
        return self.starting.communicate()[1] if self.starting is not None and self.starting.poll() else ""

    def wait_up(self) -> None:
        """Waits for `spawn_up`, and for all nodes."""
        if self.starting is not None:
            self.starting.communicate(timeout=START_SECONDS_MAX)
            self.starting = None
            self.up()

    def down(self) -> None:
        """Stops everything cleanly."""
        self.note_peaks()
        done = self.run("down", "--data", self.data, seconds=STOP_SECONDS_MAX)
        if done.returncode != 0:
            raise RuntimeError(f"halo down failed ({done.returncode}):\n{done.stdout}\n{done.stderr}")

    def __enter__(self) -> Cluster:
        self.up()
        return self

    def __exit__(self, *_: object) -> None:
        self.down()

    def run(self, *words: object, seconds: float = COMMAND_SECONDS_MAX) -> subprocess.CompletedProcess[str]:
        """Runs `halo` with these words, whatever comes of it."""
        return subprocess.run([self.halo, *map(str, words)], capture_output=True, text=True, timeout=seconds)

    def ask(self, *words: object, seconds: float = COMMAND_SECONDS_MAX) -> Any:
        """Runs `halo … --json` for this cluster and returns what it printed."""
        done = self.run(*words, "--json", *self.place, seconds=seconds)
        if done.returncode != 0:
            raise RuntimeError(f"halo {words} failed ({done.returncode}):\n{done.stdout}\n{done.stderr}")
        return json.loads(done.stdout)

    def admin(self, *words: object) -> Any:
        """Runs `halo admin … --json` and returns what it printed."""
        return self.ask("admin", *words)

    def admin_loose(self, *words: object) -> Any:
        """As `admin`, whatever the exit code says of the cluster's state."""
        done = self.run("admin", *words, "--json", *self.place)
        return json.loads(done.stdout or '{"nodes": [], "shards": [{"members": []}], "devices": []}')

    def admin_refused(self, *words: object) -> str:
        """Runs a command that must fail; returns its sentence."""
        done = self.run("admin", *words, *self.place)
        assert done.returncode != 0 and done.stderr.strip(), f"halo admin {words} was not refused: {done.stdout}"
        return done.stderr

    def ring(self, *words: object) -> Any:
        """Runs `halo ring … --json` and returns what it printed."""
        return self.ask("ring", *words)

    def build_ring(self, builder: Path, *steps: Sequence[object]) -> None:
        """Runs commands of the ring builder. Each may warn."""
        for step in steps:
            done = self.run("ring", builder, *step)
            if done.returncode not in (0, 1):
                raise RuntimeError(f"halo ring {builder} {step} failed ({done.returncode}):\n{done.stdout}\n{done.stderr}")

    @property
    def s3(self) -> dict[str, Any]:
        """Where S3 is served, with the cluster's first key."""
        return self.info["s3"]

    def environment(self) -> dict[str, str]:
        """The usual AWS variables of the cluster's first key."""
        s3 = self.s3
        return {
            **own_environment(),
            "AWS_ACCESS_KEY_ID": s3["access_key"],
            "AWS_SECRET_ACCESS_KEY": s3["secret_key"],
            "AWS_DEFAULT_REGION": s3["region"],
            "AWS_REGION": s3["region"],
            "AWS_ENDPOINT_URL": s3["endpoint"],
            "AWS_EC2_METADATA_DISABLED": "true",
            "S3_ENDPOINT": s3["endpoint"],
        }

    def swift_environment(self) -> dict[str, str]:
        """The variables of Swift's own client, by the old authentication, for the project of the cluster's first key."""
        swift = self.info["swift"]
        user = f"{swift['storage_url'].rsplit('AUTH_', 1)[1]}:{self.s3['access_key']}"
        return {**own_environment(), "ST_AUTH": f"{swift['endpoint']}/auth/v1.0", "ST_USER": user, "ST_KEY": self.s3["secret_key"]}

    def boto(self, endpoint: str | None = None, key: Mapping[str, str] | None = None, **config: Any) -> Any:
        """A boto3 client that signs with an EC2 credential, or else with the cluster's first key."""
        import boto3
        from botocore.config import Config

        settings = {"signature_version": "s3v4", "s3": {"addressing_style": "path"}, "max_pool_connections": 64}
        return boto3.client(
            "s3",
            endpoint_url=endpoint or self.s3["endpoint"],
            aws_access_key_id=key["access"] if key else self.s3["access_key"],
            aws_secret_access_key=key["secret"] if key else self.s3["secret_key"],
            region_name=self.s3["region"],
            verify=str(self.ca) if self.ca else None,
            config=Config(**(settings | config)),
        )

    def boto_of(self, key: Mapping[str, str], endpoint: str | None = None) -> Any:
        """One that signs with an EC2 credential, and asks once."""
        return self.boto(endpoint, key, retries=ONCE)

    def process(self, node: int | None = None, role: str | None = None) -> int:
        """The pid of a node's storage process, or of the first process with the role."""
        for process in self.info["processes"]:
            if node is not None and process["node"] == node and "storage" in process["role"]:
                return process["pid"]
            if role is not None and role in process["role"]:
                return process["pid"]
        raise LookupError(f"no process for node {node}, role {role}: {self.info['processes']}")

    def kill_role(self, role: str) -> None:
        """SIGKILL to every process with the role: which of them has the clients is chance."""
        for process in self.info["processes"]:
            if role in process["role"]:
                kill(process["pid"])

    def storage_nodes(self) -> list[int]:
        return sorted(process["node"] for process in self.info["processes"] if "storage" in process["role"])

    def kill(self, node: int) -> None:
        """SIGKILL to a node's storage process."""
        self.note_peaks()
        kill(self.process(node=node))

    def status(self) -> Any:
        return self.admin("status")

    def leader_of(self, bucket: str) -> int:
        """The node that leads the shard of a bucket."""
        row = next(b for b in self.admin("bucket", "list")["buckets"] if b["name"] == bucket)
        return next(shard["leader"] for shard in self.status()["shards"] if shard["shard"] == row["shard"])

    def wait_healed(self, seconds: float) -> float:
        """Waits until no blob is short of a copy; returns how long it took."""
        begun = time.monotonic()

        def healed() -> bool:
            try:
                status = self.status()
            except RuntimeError:
                return False
            return status["short_chunks"] == 0 and all(n["up"] for n in status["nodes"])

        wait_for(healed, seconds, "every blob to have all its copies", self.status)
        return time.monotonic() - begun

    def problems(self) -> dict[str, str]:
        """What the status says that is wrong, the worst first: kind -> sentences."""
        # The exit code says that a shard has no majority, which is a problem among others.
        done = self.run("admin", "status", "--json", *self.place)
        if not done.stdout:
            return {"no_answer": done.stderr}
        status, found = json.loads(done.stdout), dict[str, str]()
        assert status["healthy"] == (not status["problems"]), status
        for problem in status["problems"]:
            found[problem["kind"]] = "; ".join(filter(None, (found.get(problem["kind"]), problem["sentence"])))
        return found

    def wait_well(self, seconds: float) -> float:
        """Waits until the status names nothing but copies that are compared or made anew; returns how long it took."""
        begun = time.monotonic()
        wait_for(lambda: self.problems().keys() <= OF_THEMSELVES, seconds, "the cluster to be well", self.problems)
        return time.monotonic() - begun

    def note_peaks(self) -> None:
        """Remembers each process's peak resident memory (VmHWM)."""
        for process in self.info.get("processes", ()):
            label = f"{process['role']}-{process['node']}"
            self.peak_kib[label] = max(self.peak_kib.get(label, 0), peak_kib(process["pid"]))

    def peaks(self) -> dict[str, str]:
        self.note_peaks()
        return {label: f"{kib // 1024} MiB" for label, kib in sorted(self.peak_kib.items())}


def peak_kib(pid: int) -> int:
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for line in Path(f"/proc/{pid}/status").read_text().splitlines():
            if line.startswith("VmHWM:"):
                return int(line.split()[1])
    return 0


def create_bucket(s3: Any, bucket: str, policy: str | None = None) -> None:
    """Makes a bucket under a storage policy by the header, which release 0.1 knows too."""

    def name_policy(request: Any, **_: object) -> None:
        if policy is not None:
            request.headers.add_header("x-amz-storage-class", policy)

    event = "before-sign.s3.CreateBucket"
    s3.meta.events.register(event, name_policy)
    try:
        s3.create_bucket(Bucket=bucket)
    finally:
        s3.meta.events.unregister(event, name_policy)


def own_environment() -> dict[str, str]:
    """The caller's environment without accounts of theirs: not even a setting of one may reach a client (a CA bundle stops rclone)."""
    return {name: value for name, value in os.environ.items() if not name.startswith(OF_ACCOUNTS)}


@contextlib.contextmanager
def variables(values: Mapping[str, str]) -> Iterator[None]:
    """Variables for the processes started inside."""
    before = {name: os.environ.get(name) for name in values}
    os.environ.update(values)
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value


def free_ports(count: int) -> list[int]:
    """Ports of this machine that nobody has now."""
    with contextlib.ExitStack() as stack:
        probes = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [probe.getsockname()[1] for probe in probes]
