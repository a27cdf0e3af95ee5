"""What programs read of a cluster: the documents that commands print with `--json`, exit codes, and the admin API's responses.

Only their shape is kept: a line for each field with the kinds of its values, under the command and its exit code:

    admin key list = 0
        .keys[].access_key text
"""

from __future__ import annotations

import json
import re
import tempfile
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Any

from kit.cluster import Cluster
from kit.waiting import wait_for
from released import plan
from released.host import admin_api

#: In this order; {TOKEN} and the like are values of the cluster. What needs a second machine or a lost disk is not among them.
ASKED = """
admin repair status
admin status
admin key create --description shown
admin key list
admin key revoke {KEY}
admin key revoke absent
admin project create shown
admin project create shown
admin project list
admin bucket list
admin object where plain large
admin object where plain absent
admin policy create shown --copies 1
admin policy list
admin policy show Policy-0
admin policy show absent
admin verify plain
admin node add
admin node remove 9
admin device rebuild-index 99
admin metadata backup --to {FOLDER}/backup
admin shard recover --from 1
admin nonsense
admin key revoke
ring status
ring throttle 1M
ring throttle much
ring pause
ring resume
ring abort
ring {FOLDER}/b create 4 2 0
ring {FOLDER}/b add r1z1-10.0.0.1:7000/d0 100 r1z2-10.0.0.2:7000/d0 100 r1z3-10.0.0.3:7000/d0 100
ring {FOLDER}/b rebalance --seed 1
ring {FOLDER}/b rebalance --seed 1
ring {FOLDER}/b show
ring {FOLDER}/b dispersion
ring {FOLDER}/b validate
ring {FOLDER}/b write_ring {FOLDER}/b.ring
ring {FOLDER}/b set_weight d2 50
ring {FOLDER}/b validate
ring {FOLDER}/b search z1
ring {FOLDER}/b search z9
ring {FOLDER}/b list_parts d0
ring {FOLDER}/absent validate
bench put --count 20 --concurrency 2 --warm-up 0s
doctor
server --config {FOLDER}/absent
nonsense
admin bucket uploads
admin object where fragments cut
admin node may-stop 1
admin node may-stop 9
admin certificate reload
admin identity rotate-keys
admin compute unknown
admin metadata accept
admin device approve-orphans 0
admin device drain 99
ring {FOLDER}/b set_overload 10%
ring {FOLDER}/b set_replicas 3
ring {FOLDER}/b set_min_part_hours 1
ring {FOLDER}/b set_zone d2 4
ring {FOLDER}/b pretend_min_part_hours_passed
ring {FOLDER}/b rebalance --dry-run
ring {FOLDER}/b remove d2
cluster plan {FOLDER}/hosts.toml
cluster plan {FOLDER}/hosts.toml --renew --dry-run
cluster plan {FOLDER}/absent
GET /healthz
GET /readyz
GET /v1/status
GET /v1/repair
POST /v1/verify {"bucket": "plain", "limit": 2, "read": true}
GET /v1/projects
POST /v1/projects {"name": "posted", "id": "posted"}
POST /v1/projects {}
GET /v1/keys
POST /v1/keys {"project": "posted", "description": "given", "access_key": "POSTEDPOSTED", "secret_key": "postedpostedpostedposted"}
DELETE /v1/keys/POSTEDPOSTED
DELETE /v1/keys/absent
POST /v1/identity/rotate-keys
GET /v1/buckets
GET /v1/uploads
POST /v1/objects/where {"bucket": "plain", "key": "large", "verify": true}
GET /v1/nodes
POST /v1/nodes/tokens {"valid_s": 60}
GET /v1/nodes/1/may-stop
GET /v1/nodes/1/lost
POST /v1/nodes/9/remove {}
POST /v1/devices/0/failed {"failed": false}
POST /v1/devices/0/approve-orphans
POST /v1/metadata/backup {"folder": "{FOLDER}/posted"}
POST /v1/shards/recover {"node": 1}
POST /v1/certificates/reload
GET /v1/compute/hosts
POST /v1/compute/hosts {"name": "posted", "key_sha256": "0000000000000000000000000000000000000000000000000000000000000000"}
GET /v1/policies
GET /v1/policies/fragments
POST /v1/policies {"name": "posted", "data": 2, "parity": 1, "accept_fewer_domains": true}
GET /v1/ring
GET /v1/ring/file?policy=fragments
POST /v1/ring/apply {"ring": "00", "min_part_hours": 0, "dry_run": true}
POST /v1/ring/throttle {"bytes_per_second": null}
POST /v1/ring/pause
POST /v1/ring/resume
POST /v1/ring/abort
admin traffic
admin key create --description expiring --expires 90d --root
admin keys list
admin keys create shown
admin keys rotate shown
admin keys backup --to {FOLDER}/keys
admin keys rotate absent
admin access explain anonymous s3:GetObject site/index.html
admin access explain anonymous s3:PutObject site/index.html
admin access public
admin access remove-policy removable
admin quota set --bucket plain --bytes 500GiB --objects 100000
admin quota show --bucket plain
admin quota show --project default
admin lifecycle dry-run tiers --in-days 36500
admin clock accept
admin upgrade finish
admin class set DEEP_ARCHIVE --policy fragments
admin class list
admin class remove DEEP_ARCHIVE
admin metadata check
admin device replace 99 --dry-run
admin compute add shown
admin compute list
admin compute copies
admin compute remove absent
admin volume list
admin audit --action quota --last 1
GET /v1/overview?fresh=true
GET /v1/traffic?fresh=true
GET /v1/access/public
POST /v1/access/public-objects {"bucket": "grants"}
POST /v1/access/explain {"principal": "anonymous", "action": "s3:GetObject", "resource": "site/index.html"}
POST /v1/access/remove-policy {"bucket": "absent"}
POST /v1/quota?bucket=plain {"objects": 200000}
GET /v1/quota?bucket=plain
POST /v1/classes/ONEZONE_IA {"policy": "fragments", "min_size": 1}
GET /v1/classes?bucket=tiers
DELETE /v1/classes/ONEZONE_IA
POST /v1/encryption/keys {"name": "posted"}
POST /v1/encryption/keys/rotate {"name": "posted"}
GET /v1/encryption/keys
POST /v1/lifecycle/dry-run {"bucket": "tiers", "in_days": 36500}
GET /v1/metadata/check
POST /v1/metadata/lost {"bucket_id": 1}
POST /v1/metadata/accept
POST /v1/shards/recovery-plan {}
POST /v1/clock/accept {}
POST /v1/upgrade/finish
POST /v1/compute/tokens {"name": "invited"}
GET /v1/compute/copies
GET /v1/volumes
""".strip().splitlines()
#: They take no `--data`.
ALONE = re.compile(r"ring \S*/|.*(nonsense|server)|cluster ")
#: Its answer tells of the computer.
ANY_CODE = ("doctor",)
#: After a start, until all copies were compared.
HEALED_SECONDS_MAX = 60

#: By command with its exit code, the fields with the kinds of their values.
Documents = dict[str, dict[str, set[str]]]


def documents(cluster: Cluster, recorded: Collection[str] | None = None) -> Documents:
    """What every command answers, or those that a release has `recorded`."""
    known = {command.rsplit(" = ", 1)[0] for command in recorded or ()}
    found: Documents = {"up = 0": shape(cluster.info)}
    wait_for(lambda: cluster.run("admin", "repair", "status", "--data", cluster.data).returncode == 0, HEALED_SECONDS_MAX, "all copies")
    values = {}
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "hosts.toml").write_text(plan.HOSTS)
        for line in (line for line in ASKED if recorded is None or line in known):
            if line[0].isupper():
                method, path, *body = line.replace("{FOLDER}", folder).split(" ", 2)
                status, document = admin_api(cluster.info, method, path, *map(json.loads, body))
                found[f"{line} = {status}"] = shape(document)
                continue
            words = line.format(FOLDER=folder, **values).split()
            more = ["--json", *(() if ALONE.match(line) else ("--data", cluster.data))]
            done = cluster.run(*words, *more)
            code = "" if words[0] in ANY_CODE else f" = {done.returncode}"
            document = json.loads(done.stdout) if done.stdout.startswith(("{", "[")) else None
            if "key create" in line:
                values["KEY"] = document["access_key"]
            # The same command may end in another way the second time.
            found.setdefault(line + code, {}).update(shape(document))
    return found


def of_down(cluster: Cluster) -> Documents:
    """Stops the cluster."""
    return {"down = 0": shape(cluster.ask("down"))}


def shape(value: Any) -> dict[str, set[str]]:
    found: dict[str, set[str]] = {}
    for path, kind in fields(value):
        found.setdefault(path, set()).add(kind)
    return found


def fields(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from fields(inner, f"{path}.{key}")
    elif isinstance(value, list):
        yield f"{path}[]", "list"
        for inner in value:
            yield from fields(inner, f"{path}[]")
    elif value is not None or path:
        kinds = {str: "text", bool: "flag", int: "number", float: "number", type(None): "null"}
        yield path, kinds[type(value)]


def write(found: Documents) -> str:
    lines = []
    for command, fields in found.items():
        lines += [command, *(f"    {path} {' '.join(sorted(kinds))}" for path, kinds in sorted(fields.items()))]
    return "\n".join(lines) + "\n"


def read(text: str) -> Documents:
    found: Documents = {}
    for line in text.splitlines():
        if line.startswith("    "):
            path, *kinds = line.split()
            found[command][path] = set(kinds)
        elif line and not line.startswith("#"):
            found[command := line] = {}
    return found


def lost(before: Documents, now: Documents) -> list[str]:
    """Fields that are gone or hold something else, and other exit codes. What was null may be anything."""
    complaints = []
    for command, fields in before.items():
        if command not in now:
            others = [other for other in now if other.rsplit(" = ", 1)[0] == command.rsplit(" = ", 1)[0]]
            complaints.append(f"{command}: now {others}")
            continue
        for path, kinds in fields.items():
            found = now[command].get(path)
            if found is None and in_an_empty_list(path, now[command]):
                continue
            if found is None or not (kinds == {"null"} or kinds & found or found == {"null"}):
                complaints.append(f"{command}: {path} was {kinds}, and is {found or 'gone'}")
    return complaints


def in_an_empty_list(path: str, fields: dict[str, set[str]]) -> bool:
    """Whether nothing can be said of a field, because what would have it is not there at the moment."""
    lists = [path[: at.end()] for at in re.finditer(r"\[\]", path)]
    return any(fields.get(entry) == {"list"} and not any(other.startswith(f"{entry}.") for other in fields) for entry in lists)
