"""pgBackRest backs up and restores PostgreSQL with SSE-KMS and Vault while a node is down; then Vault hangs, and its token expires."""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError
from kit.cluster import ONCE, Cluster, free_ports, variables
from kit.runner import Figures, OwnClusters, Skipped
from kit.waiting import wait_for
from reader import Reader

from cases import pgbackrest

VAULT = Path(sys.prefix, "bin/vault")
BUCKET = "postgres"
NEW_TOKEN = ("token", "create", "-policy=halo", "-period=768h", "-orphan", "-field=token")
BEFORE = """
cat > pgbackrest.conf <<EOF
[global]
repo1-type=s3
repo1-s3-uri-style=path
repo1-s3-endpoint=${AWS_ENDPOINT_URL/127.0.0.1/localhost}
repo1-storage-ca-file=$PWD/ca.pem
repo1-s3-region=$AWS_DEFAULT_REGION
repo1-s3-key=$AWS_ACCESS_KEY_ID
repo1-s3-key-secret=$AWS_SECRET_ACCESS_KEY
repo1-s3-bucket=postgres
repo1-s3-kms-key-id=db
repo1-path=/
repo1-bundle=y
compress-type=none
start-fast=y
log-path=$PWD
lock-path=$PWD
spool-path=$PWD
[main]
pg1-path=$PWD/db
pg1-socket-path=$PWD
EOF
initdb --auth=peer db
cat >> db/postgresql.conf <<EOF
listen_addresses=''
unix_socket_directories='$PWD'
archive_mode=on
archive_command='pgbackrest archive-push %p'
EOF
pg_ctl -s -D db -l postgres.log start
pgbackrest stanza-create
psql postgres -c 'CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id'
"""
BACKUP = """
pgbackrest backup --type=full
psql postgres -c 'INSERT INTO orders VALUES (1001)'
pgbackrest check
pg_ctl -s -D db stop
rm -r db
"""
RESTORE = """
pgbackrest restore
pg_ctl -s -D db -l postgres.log start
until [ "$(psql postgres -Atc 'SELECT pg_is_in_recovery()')" != t ]; do sleep 0.2; done
test "$(psql postgres -Atc 'SELECT count(DISTINCT id) FROM orders')" = 1001
pg_ctl -s -D db stop
"""


@contextlib.contextmanager
def running_vault(folder: Path, page: Path) -> Iterator[tuple[int, Callable[..., str]]]:
    """Vault with TLS; yields its pid and its command. Clusters that start meanwhile get a token with the page's policy."""
    folder.mkdir()
    address, ca = f"127.0.0.1:{free_ports(1)[0]}", folder / "vault-ca.pem"
    environment = {"HOME": str(folder), "VAULT_ADDR": f"https://{address}"}

    def vault(*words: object) -> str:
        return subprocess.check_output([VAULT, *map(str, words)], env=environment | {"VAULT_CACERT": str(ca)}, text=True, timeout=60)

    command = [VAULT, "server", "-dev-tls", f"-dev-tls-cert-dir={folder}", f"-dev-listen-address={address}"]
    with (folder / "log").open("w") as log, subprocess.Popen(command, env=environment, stdout=log, stderr=log) as server:
        try:
            wait_for((folder / ".vault-token").exists, 60, "Vault")
            vault("secrets", "enable", "transit")
            for name in ("db", "other"):
                vault("write", "-f", f"transit/keys/{name}")
            (folder / "policy").write_text(page.read_text().split("```hcl")[1].split("```")[0])
            vault("policy", "write", "halo", folder / "policy")
            (folder / "token").write_text(vault(*NEW_TOKEN))
            settings = {"ADDRESS": environment["VAULT_ADDR"], "CA_FILE": ca, "TOKEN_FILE": folder / "token"}
            with variables({f"HALO_ENCRYPTION__VAULT__{name}": str(value) for name, value in settings.items()}):
                yield server.pid, vault
        finally:
            server.kill()


def put(s3: Any, key_id: str) -> str:
    try:
        s3.put_object(Bucket=BUCKET, Key="probe", Body=b"x", ServerSideEncryption="aws:kms", SSEKMSKeyId=key_id)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "OK"


def hang(cluster: Cluster, pid: int) -> None:
    s3 = cluster.boto(retries=ONCE)
    os.kill(pid, signal.SIGSTOP)
    with ThreadPoolExecutor(40) as pool:
        waiting = [pool.submit(put, s3, "other") for _ in range(40)]
        assert put(s3, "alias/aws/s3") == "OK"
        assert {request.result(20) for request in waiting} == {"ServiceUnavailable"}
    wait_for(lambda: "Vault" in cluster.problems().get("keys_unavailable", ""), 30, "the status to name Vault")
    os.kill(pid, signal.SIGCONT)
    assert put(s3, "other") == "OK"


def expire(cluster: Cluster, vault: Callable[..., str], token_file: Path) -> None:
    s3 = cluster.boto(retries=ONCE)
    token_file.write_text(vault("token", "create", "-policy=halo", "-ttl=1s", "-field=token"))
    wait_for(lambda: put(s3, "typo") == "ServiceUnavailable", 30, "the token to expire")
    wait_for(lambda: "has expired" in cluster.problems().get("keys_unavailable", ""), 30, "the status to name the token")
    token_file.write_text(vault(*NEW_TOKEN))
    wait_for(lambda: "has expired" not in cluster.problems().get("keys_unavailable", ""), 30, "the problem to end", cluster.problems)
    assert put(s3, "other") == "OK"


def run(world: OwnClusters) -> Figures:
    if not (VAULT.exists() and pgbackrest.UNPACKED.exists()):
        raise Skipped("Vault or PostgreSQL is not installed; see ./dev test --full")
    reader = Reader(world, "backups.md")
    pgbackrest.install(reader)
    reader.give_up_root()

    def must(script: str) -> None:
        done = reader.run(script)
        assert done.returncode == 0, done.stdout + done.stderr

    with (
        running_vault(world.folder / "vault", world.options.docs / "encryption.md") as (pid, vault),
        world.cluster("vault", nodes=5, extra=["--tls"]) as cluster,
        reader.finally_running("pg_ctl -D db -m immediate stop"),
    ):
        cluster.ca = world.folder / "ca.pem"
        cluster.ca.write_bytes((cluster.data / "tls/certificate.pem").read_bytes())
        reader.environment |= {name: value for name, value in cluster.environment().items() if name.startswith("AWS_")}
        reader.environment |= {"PGHOST": str(world.folder), "PGBACKREST_CONFIG": f"{world.folder}/pgbackrest.conf", "PGBACKREST_STANZA": "main"}
        s3 = cluster.boto()
        s3.create_bucket(Bucket=BUCKET)
        must(BEFORE)
        cluster.kill(3)
        must(BACKUP)
        vault("write", "-f", "transit/keys/db/rotate")
        # The restart empties the proxies' caches.
        cluster.down()
        cluster.up()
        cluster.kill(4)
        must(RESTORE)
        keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=BUCKET)["Contents"]]
        assert {s3.head_object(Bucket=BUCKET, Key=key).get("SSEKMSKeyId") for key in keys} == {"db"}
        assert put(s3, "typo") == "KMS.NotFoundException" and "typo" not in vault("list", "transit/keys")
        hang(cluster, pid)
        token = (world.folder / "vault/token").read_bytes().strip()
        assert not any(token in log.read_bytes() for log in cluster.data.glob("*/*.log"))
        expire(cluster, vault, world.folder / "vault/token")
    return {"encrypted objects": len(keys)}
