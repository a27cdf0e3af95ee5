"""A Kubernetes cluster of one node, from its real programs, inside the run's namespaces."""

import json
import os
import secrets
import shutil
import subprocess
import sys
from pathlib import Path

import cgroups
from kit import apart, clients, enclosure, podman
from kit.apart import command
from kit.cluster import own_environment
from kit.waiting import wait_for

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = [Path(sys.prefix, "kubelet/bin"), Path(sys.prefix, "containerd/usr/bin")]
NODE, ADDRESS, PODS, SERVICES = "worker", "10.244.0.1", "10.244.0.0/16", "10.96.0.0/16"
SECONDS_MAX = 600
VOLUMES = 60
# The kubelet would set these for the whole computer, so it is shown files that have its values.
KERNEL_SETTINGS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}
CONTAINERD = """version = 2
root = "{folder}/containerd"
[plugins."io.containerd.internal.v1.opt"]
path = "{folder}/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "{folder}/cni" }}
"""
COREDNS = """cluster.local:53 {{
    bind {address}
    kubernetes cluster.local {{
        kubeconfig {folder}/kubeconfig test
        ttl 30
    }}
}}
.:53 {{
    bind {address}
    template ANY ANY {{
        rcode NXDOMAIN
    }}
}}
"""


def search_path():
    return os.pathsep.join([*map(str, PROGRAMS), os.environ["PATH"]])


def missing():
    """Why Kubernetes cannot run here, if it cannot."""
    absent = [name for name in ("helm", "kubelet", "coredns", "etcd", "containerd", "runc", "podman") if not shutil.which(name, path=search_path())]
    if absent:
        return f"{', '.join(absent)} are missing (./dev test --full installs them)"
    return None if apart.entered() or apart.possible() else "only root can make namespaces"


class Kubernetes:
    def __init__(self, folder, halo):
        """Starts it, with the image of `halo`. Its processes end with the run."""
        self.folder = folder
        folder.mkdir()
        self.environment = own_environment() | {"PATH": search_path(), "HOME": str(folder), "KUBECONFIG": str(folder / "kubeconfig")}
        apart.close()
        apart.empty_run()
        cgroups.mount_again()
        self.podman = podman.environment(folder / "podman") | {"BUILDAH_LAYERS": "false"}
        images = [self.build_image(halo), self.build_pause()]
        self.isolate()
        self.start_control_plane()
        self.start_node()
        for image in images:
            self.load(image)
        self.add_volumes()
        wait_for(lambda: self.succeeds("kubectl", "wait", "--for=condition=Ready", "node", NODE, "--timeout=1s"), SECONDS_MAX, "the node")

    def stop(self):
        """Ends its processes and mounts, so that its folder can be removed."""
        wait_for(lambda: not enclosure.kill_processes(), SECONDS_MAX, "all processes to end")
        mounts = [line.split()[1] for line in Path("/proc/mounts").read_text().splitlines()]
        for mount in sorted((mount for mount in mounts if mount.startswith(str(self.folder))), reverse=True):
            self.succeeds("umount", "--lazy", mount)

    def run(self, *words, **more):
        return clients.run([str(word) for word in words], self.environment, SECONDS_MAX, **more)

    def succeeds(self, *words):
        return subprocess.run(words, env=self.environment, capture_output=True, timeout=SECONDS_MAX).returncode == 0

    def create(self, *objects):
        self.run("kubectl", "create", "--filename", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def build_image(self, halo):
        clients.run([ROOT / "packaging/container/build", halo.parent], self.podman, SECONDS_MAX)
        return f"localhost/halo:{version_of(halo)}"

    def build_pause(self):
        file = self.write("pause/Containerfile", 'FROM localhost/base\nCMD ["sleep", "infinity"]\n')
        clients.run(["podman", "build", "--tag", "localhost/pause", file.parent], self.podman, SECONDS_MAX)
        return "localhost/pause:latest"

    def load(self, image):
        archive = self.folder / "image.tar"
        clients.run(["podman", "save", "--output", archive, image], self.podman, SECONDS_MAX)
        wait_for(lambda: self.succeeds("ctr", "version"), SECONDS_MAX, "containerd")
        self.run("ctr", "--namespace", "k8s.io", "images", "import", archive)
        archive.unlink()

    def isolate(self):
        for place in ("/var/lib", "/var/log"):
            command("mount", "-t", "tmpfs", "tmpfs", place)
        for number, (name, value) in enumerate(KERNEL_SETTINGS.items()):
            if Path("/proc/sys", name).exists():
                command("mount", "--bind", self.write(f"kernel-{number}", f"{value}\n"), f"/proc/sys/{name}")
        command("sh", "-c", enclosure.NAME_SERVER, "sh", ADDRESS)
        command("mount", "--make-rshared", "/")
        command("ip", "link", "add", "cni0", "address", "02:00:00:00:00:01", "type", "bridge")
        command("ip", "address", "add", f"{ADDRESS}/16", "dev", "cni0")
        command("ip", "link", "set", "cni0", "up")
        command("ip", "route", "add", SERVICES, "dev", "cni0")

    def write(self, name, content):
        path = self.folder / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def start(self, program, **flags):
        words = [f"--{name.replace('_', '-')}={value}" for name, value in flags.items()]
        with (self.folder / f"{program}.log").open("w") as log:
            subprocess.Popen([program, *words], env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.folder)

    def certificate(self, name, alternative_names):
        """A certificate that is its own CA, and its key."""
        certificate, key = self.folder / f"{name}.crt", self.folder / f"{name}.key"
        files = ["-keyout", key, "-out", certificate, "-addext", f"subjectAltName={alternative_names}"]
        ca = self.folder / "ca.crt"
        issuer = ["-CA", ca, "-CAkey", self.folder / "ca.key", "-addext", "basicConstraints=CA:FALSE"] if ca.exists() else []
        self.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", f"/CN={name}", *files, *issuer)
        return certificate, key

    def start_control_plane(self):
        self.ca, _ = self.certificate("ca", "DNS:ca")
        certificate, key = self.certificate("api", f"IP:{ADDRESS},IP:10.96.0.1,DNS:kubernetes.default.svc")
        token, kubeconfig = secrets.token_hex(16), self.folder / "kubeconfig"
        self.write(
            "kubeconfig",
            {
                "apiVersion": "v1",
                "kind": "Config",
                "clusters": [{"name": "test", "cluster": {"server": f"https://{ADDRESS}:6443", "certificate-authority": str(self.ca)}}],
                "users": [{"name": "test", "user": {"token": token}}],
                "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
                "current-context": "test",
            },
        ).chmod(0o600)
        # On a tmpfs, so that Halo's syncs do not slow it down.
        self.start("etcd", data_dir="/var/lib/etcd")
        self.start(
            "kube-apiserver",
            etcd_servers="http://127.0.0.1:2379",
            advertise_address=ADDRESS,
            bind_address=ADDRESS,
            tls_cert_file=certificate,
            tls_private_key_file=key,
            token_auth_file=self.write("tokens", f"{token},admin,1,system:masters\n"),
            authorization_mode="RBAC",
            service_cluster_ip_range=SERVICES,
            service_account_issuer="https://kubernetes.default.svc.cluster.local",
            service_account_key_file=key,
            service_account_signing_key_file=key,
            kubelet_preferred_address_types="InternalIP",
        )
        wait_for(lambda: self.succeeds("kubectl", "get", "--raw", "/readyz"), SECONDS_MAX, "the API server")
        usual = {"kubeconfig": kubeconfig, "leader_elect": "false", "secure_port": 0}
        self.start("kube-controller-manager", **usual, root_ca_file=self.ca, flex_volume_plugin_dir=self.folder / "flex")
        self.start("kube-scheduler", **usual)

    def start_node(self):
        kubeconfig = self.folder / "kubeconfig"
        addresses = {"type": "host-local", "subnet": PODS, "routes": [{"dst": "0.0.0.0/0"}]}
        bridge = {"type": "bridge", "bridge": "cni0", "isGateway": True, "hairpinMode": True, "ipam": addresses}
        self.write("cni/pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]})
        self.start("containerd", config=self.write("containerd.toml", CONTAINERD.format(folder=self.folder)))
        settings = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "address": ADDRESS,
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            "clusterDNS": [ADDRESS],
            "clusterDomain": "cluster.local",
            "resolvConf": "",
            "failSwapOn": False,
            "evictionHard": {"memory.available": "0%"},
            "imageGCHighThresholdPercent": 100,
            "localStorageCapacityIsolation": False,
            "maxOpenFiles": 4096,
            "oomScoreAdj": 0,
            "syncFrequency": "10s",
            "volumePluginDir": str(self.folder / "flex"),
        }
        usual = {"kubeconfig": kubeconfig, "hostname_override": NODE}
        self.start("kubelet", **usual, config=self.write("kubelet.json", settings), node_ip=ADDRESS, root_dir=self.folder / "kubelet")
        # Zeros leave the computer's settings of conntrack alone.
        conntrack = {f"conntrack_{name}": 0 for name in ("max_per_core", "tcp_timeout_established", "tcp_timeout_close_wait")}
        self.start("kube-proxy", **usual, **conntrack, oom_score_adj=0, cluster_cidr=PODS)
        self.start("coredns", conf=self.write("Corefile", COREDNS.format(address=ADDRESS, folder=self.folder)))

    def add_volumes(self):
        default = {"storageclass.kubernetes.io/is-default-class": "true"}
        metadata = {"name": "local", "annotations": default}
        storage_class = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": metadata, "provisioner": "none"}
        self.create(storage_class, *(self.volume(f"volume-{number}") for number in range(VOLUMES)))

    def volume(self, name, storage_class="local"):
        """A local volume, in a new folder of root."""
        (self.folder / "volumes" / name).mkdir(parents=True)
        on_node = {"key": "kubernetes.io/hostname", "operator": "Exists"}
        spec = {
            "storageClassName": storage_class,
            "capacity": {"storage": "100Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": str(self.folder / "volumes" / name)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
        }
        return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}


def version_of(halo):
    return command(halo, "--version").split()[1]
