"""The manual's configurations of nginx, HAProxy and Caddy: restic backs up through each while the nodes restart in turn."""

import concurrent.futures
import gzip
import hashlib
import json
import os
import signal
import subprocess
import threading

import proxies
from kit.clients import Restic
from kit.cluster import ONCE, variables
from kit.waiting import alive, wait_for

SECONDS_MAX = 180
PIECE = 256 << 10
#: Small packs at a slow pace, so that uploads are in progress at every moment without filling the disk.
PACE = ("--pack-size", "4", "--limit-upload", "4096")
KEYS = ("a//b", "dots/../x", "ü +%2F?#&=", "folder/")
FORGED = {"X-Forwarded-For": "198.51.100.1", "Forwarded": "for=198.51.100.2", "X-Forwarded-Host": "forged.test"}


def run(world):
    names, ca, figures = proxies.installed(), proxies.certify(world.folder), {}
    with variables({"HALO_HTTP__TRUSTED_PROXIES": '["127.0.0.1"]'}), world.cluster("proxied", all_roles=True) as cluster:
        cluster.ca = ca
        for name in names:
            cluster.boto().create_bucket(Bucket=name)
            with proxies.running(name, cluster, cluster.s3["endpoints"], ca) as url:
                objects_pass_unchanged(cluster, url, name)
                the_log_names_the_client(cluster, url, name)
                figures[f"{name}, MiB backed up"] = backs_up_during_restarts(cluster, url, name, world.folder) >> 20
            with proxies.running(name, cluster, cluster.info["keystone"]["endpoints"], ca) as url:
                link = json.loads(proxies.ask(f"{url}/v3", ca, "GET", FORGED)[2])["version"]["links"][0]["href"]
                assert link.startswith(f"{url}/v3"), f"{name}: {link}"
            world.say(f"{name}: passed")
    return figures


def objects_pass_unchanged(cluster, url, name):
    s3, packed = cluster.boto(url, retries=ONCE), gzip.compress(b"<p>text</p>" * 1000)
    for key in KEYS:
        s3.put_object(Bucket=name, Key=key, Body=packed, ContentEncoding="gzip", Metadata={"a_b.c": "d"})
        got = s3.get_object(Bucket=name, Key=key)
        assert got["Body"].read() == packed, f"{name}: {key}"
        assert got["Metadata"] == {"A_b.c" if name == "caddy" else "a_b.c": "d"}, f"{name}: {got['Metadata']}"
    assert {row["Key"] for row in cluster.boto().list_objects_v2(Bucket=name)["Contents"]} == set(KEYS), name
    link = s3.generate_presigned_url("get_object", {"Bucket": name, "Key": KEYS[0]})
    status, headers, body = proxies.ask(link, cluster.ca, "GET", {"Accept-Encoding": ""})
    assert (status, body) == (200, packed) and ("Etag" if name == "caddy" else "ETag") in dict(headers), f"{name}: {status} {headers}"


def the_log_names_the_client(cluster, url, name):
    link = cluster.boto(url).generate_presigned_url("delete_object", {"Bucket": name, "Key": KEYS[0]})
    assert proxies.ask(link, cluster.ca, "DELETE", FORGED)[0] == 204

    def clients():
        return [line["client"] for line in cluster.admin("audit", "--resource", f"{name}/{KEYS[0]}")["lines"]]

    wait_for(lambda: clients() == [proxies.CLIENT], SECONDS_MAX, f"the audit log to name the client behind {name}", clients)


def backs_up_during_restarts(cluster, url, name, folder):
    """The backup reads a stream that ends only after the last restart. Returns its length."""
    restic = Restic(cluster, name, folder / f"restic-{name}", SECONDS_MAX)
    restic.base = ["restic", "-r", f"s3:{url}/{name}/restic", "--cacert", str(cluster.ca)]
    restic.prepare()
    log, restarted = folder / f"restic-{name}.log", threading.Event()
    with log.open("w") as output:
        command = [*restic.base, "backup", "--stdin", *PACE]
        backup = subprocess.Popen(command, env=restic.env, stdin=subprocess.PIPE, stdout=output, stderr=output)
    with backup, concurrent.futures.ThreadPoolExecutor(1) as thread:
        fed = thread.submit(feed, backup.stdin, restarted)
        try:
            restart_in_turn(cluster, name, backup, log)
            restarted.set()
            assert backup.wait(SECONDS_MAX) == 0, f"{name}: {log.read_text()}"
        finally:
            backup.kill()
    restic.check()
    dump = subprocess.run([*restic.base, "dump", "latest", "stdin"], env=restic.env, capture_output=True, check=True, timeout=SECONDS_MAX)
    assert hashlib.sha256(dump.stdout).digest() == fed.result(), f"{name}: other bytes came back"
    return len(dump.stdout)


def feed(stream, until):
    digest = hashlib.sha256()
    with stream:
        while not until.is_set():
            piece = os.urandom(PIECE)
            digest.update(piece)
            stream.write(piece)
    return digest.digest()


def restart_in_turn(cluster, bucket, backup, log):
    def goes_on(endpoint):
        def packs():
            assert backup.poll() is None, f"restic has ended: {log.read_text()}"
            return s3.list_objects_v2(Bucket=bucket, Prefix="restic/data/")["KeyCount"]

        s3 = cluster.boto(endpoint)
        before = packs()
        wait_for(lambda: packs() >= before + 3, SECONDS_MAX, "the backup to go on", log.read_text)

    endpoints = cluster.s3["endpoints"]
    goes_on(endpoints[0])
    for node in cluster.storage_nodes():
        process = cluster.process(node=node)
        os.kill(process, signal.SIGTERM)
        wait_for(lambda process=process: not alive(process), SECONDS_MAX, f"node {node} to stop")
        goes_on(endpoints[node % len(endpoints)])
        cluster.up()
        cluster.wait_healed(SECONDS_MAX)
