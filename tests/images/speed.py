#!/usr/bin/env python3
"""What images cost beside the same bytes over S3, and what a hundred thousand of them cost beside a thousand.

  speed.py --halo PATH                             as `cargo xtask bench` calls it
  speed.py --halo PATH --mib 4096                  the size in the published results; takes 25 GiB of disk
  speed.py --halo PATH --mib 128 --images 5000     sooner

All in one run, by one client, so ratios say something on any machine. Nothing here fails because it is slow.
"""

import argparse
import collections
import contextlib
import functools
import hashlib
import http.client
import json
import os
import re
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit.cluster import FIXED_MEMORY, SEPARATE, Cluster, peak_kib, variables  # noqa: E402
from kit.keystone import Service  # noqa: E402

MIB = 1 << 20
TICKS_PER_S = os.sysconf("SC_CLK_TCK")
ANSWER_SECONDS_MAX = 600
DOWNLOADS = 64
#: The most that each of them reads.
SHARED_MIB = 512
#: Scrub reads the disks too, and its bytes would count as the downloads'.
NO_SCRUB = {"HALO_STORAGE__SCRUB_BYTES_PER_S": "1"}
#: Memory that was freed and is kept for long would hide what images add.
FREED_SOON = {"MIMALLOC_PURGE_DELAY": "1000"}
FEW = 1000
MAKERS = 16
#: Of a page that takes a millisecond, and of one that walks all images.
LOOKS, WALKS = 501, 11
ROUNDS = 3
STARTS = 8
#: What is sent before anything counts: a process's first bodies pay for its memory.
WARM_UP_MIB = 128


def main() -> None:
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", required=True, type=lambda path: Path(path).resolve())
    flags.add_argument("--mib", type=int, default=4096, help="size of the image that is sent and fetched")
    flags.add_argument("--images", type=int, default=100_000, help="images in the long list")
    flags.add_argument("--work", help="folder for data, removed at the end")
    options = flags.parse_args()
    start = functools.partial(started, options.halo, options.work)
    with variables(FREED_SOON), start() as (_, few), start() as (cluster, service):
        rows = lists(cluster, service, options.images, few)
    rounds = []
    for _ in range(ROUNDS):
        # A cluster keeps what was deleted for an hour, so only a new one has the disk to itself.
        with start() as (cluster, service):
            rounds.append(bodies(cluster, service, options.mib))
    rows += [(alike[0][0], statistics.median(figure for _, figure in alike)) for alike in zip(*rounds, strict=True)]
    with start() as (cluster, service):
        rows += at_once(cluster, service, min(options.mib, SHARED_MIB))
    print("| images | measured |\n|---|--:|")
    for what, measured in rows:
        print(f"| {what} | {measured:.2f} |")


@contextlib.contextmanager
def started(halo, work):
    """A new cluster and its image service."""
    with tempfile.TemporaryDirectory(prefix="halo-images-", dir=work) as folder:
        with variables(NO_SCRUB | FIXED_MEMORY), Cluster(halo, Path(folder, "cluster"), extra=SEPARATE) as cluster:
            yield cluster, Service(cluster.info["keystone"], "image")


def random_blocks(mib):
    """No layer can shorten them, and they begin like no disk format."""
    return [b"\1" + os.urandom(8 * MIB - 1)] * (mib // 8)


def bodies(cluster, service, mib):
    """One image of so many MiB, and an object of the same bytes."""
    blocks = random_blocks(mib)
    s3 = cluster.boto()
    s3.create_bucket(Bucket="speed")
    place = {"Bucket": "speed", "Key": "disk"}
    transfer("PUT", s3.generate_presigned_url("put_object", place), {}, random_blocks(WARM_UP_MIB))
    image = create(service, "disk")
    file, token = f"{service.url}/v2/images/{image}/file", {"X-Auth-Token": service.token}
    typed = token | {"Content-Type": "application/octet-stream"}
    transfer("PUT", f"{service.url}/v2/images/{create(service, 'first')}/file", typed, random_blocks(WARM_UP_MIB))
    put = measured(cluster, lambda: transfer("PUT", s3.generate_presigned_url("put_object", place), {}, blocks))
    # Between the two: the speed of a virtual machine changes within minutes.
    digest, sha512 = hashed(blocks)
    upload = measured(cluster, lambda: transfer("PUT", file, typed, blocks))
    assert service.get(f"/v2/images/{image}")["os_hash_value"] == digest
    url = s3.generate_presigned_url("get_object", place)
    get, download = best(cluster, lambda: transfer("GET", url)), best(cluster, lambda: transfer("GET", file, token))
    return [
        (f"image of {mib} MiB: servers' CPU beyond that of an S3 PUT / one core's SHA-512", (upload.cpu - put.cpu) / sha512),
        ("the same: rate / the slower of S3's PUT and one core's SHA-512", max(put.seconds, sha512) / upload.seconds),
        ("its download: rate / S3's GET", get.seconds / download.seconds),
        ("its download: servers' CPU / S3's GET", download.cpu / max(get.cpu, 1 / TICKS_PER_S)),
    ]


def hashed(blocks):
    """Their SHA-512, and the CPU seconds that OpenSSL takes for it."""
    begun, digest = time.process_time(), hashlib.sha512()
    for block in blocks:
        digest.update(block)
    return digest.hexdigest(), time.process_time() - begun


def at_once(cluster, service, mib):
    """Many downloads of one image."""
    file, token = f"{service.url}/v2/images/{create(service, 'shared')}/file", {"X-Auth-Token": service.token}
    transfer("PUT", file, token | {"Content-Type": "application/octet-stream"}, random_blocks(mib))
    forget_cached(cluster)
    read = disk_reads(cluster)
    with ThreadPoolExecutor(DOWNLOADS) as pool:
        list(pool.map(lambda _: transfer("GET", file, token), range(DOWNLOADS)))
    peak = max(peak_kib(process["pid"]) for process in cluster.info["processes"]) >> 10
    read = (disk_reads(cluster) - read) / (mib * MIB)
    # Less than one copy: a cache or the file system hides the reads, and the figure says nothing.
    read = read if read > 0.9 else float("nan")
    return [
        (f"{DOWNLOADS} downloads of {mib} MiB at once, none of it cached: bytes read from disks / its three copies", read / 3),
        ("the same: MiB of memory of the image service", peak_kib(cluster.process(role="image")) >> 10),
        ("the same: MiB of memory of the largest process", peak),
    ]


def forget_cached(cluster):
    """Takes the devices' files out of the page cache, where the downloads before have left them."""
    for path in cluster.data.glob("node-*/device-*/**/*"):
        # An index removes files of its own.
        with contextlib.suppress(FileNotFoundError, IsADirectoryError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def lists(cluster, service, count, few):
    """Requests for lists among few images and among many, and what the many cost processes that have nothing to do with them."""
    looks = {
        "the default page": "/v2/images",
        "a lookup by name": "/v2/images?name=image-7",
    }
    # glanceclient asks for the order by name.
    orders = {
        "a page by size": "/v2/images?sort=size:asc",
        "a page by name": "/v2/images?sort=name:asc",
        "a page by name, of one owner": f"/v2/images?sort=name:asc&owner={service.info['project']}",
        "a page by name, of one status": "/v2/images?sort=name:asc&status=queued",
    }
    make(few, range(FEW))
    make(service, range(FEW))
    needed = memory_at_start(cluster)
    for path in looks.values():
        look([service], path, LOOKS)
    before = memory(cluster)
    make(service, range(FEW, count))
    pages = {what: look([service, few], path, LOOKS) for what, path in looks.items()}
    walks = {what: look([service], path, WALKS)[0] for what, path in orders.items()}
    grown = {role: (kib - before[role]) >> 10 for role, kib in memory(cluster).items()}
    needs = {role: kib / needed[role] for role, kib in memory_at_start(cluster).items()}
    return [
        *((f"{what}: {count} images / {FEW}", slow / fast) for what, (slow, fast) in pages.items()),
        *((f"{what}, among {count} images: seconds", seconds) for what, seconds in walks.items()),
        *((f"MiB of memory that {count - FEW} images add to {role}, caches too", mib) for role, mib in grown.items()),
        *((f"memory of {role} after a start: {count} images / {FEW}", by) for role, by in needs.items()),
    ]


def make(service, numbers):
    """Images without bytes, over a few connections that stay open."""

    def some(first):
        with connected(service.url) as connection:
            for number in numbers[first::MAKERS]:
                body = json.dumps({"name": f"image-{number}", "disk_format": "raw", "container_format": "bare"})
                assert ask(connection, "POST", "/v2/images", service.token, body)[0] == 201

    with ThreadPoolExecutor(MAKERS) as pool:
        list(pool.map(some, range(MAKERS)))


def look(services, path, count):
    """The median seconds of a request, for each service. They are asked in turns: the machine's speed changes within minutes."""
    times = [[] for _ in services]
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connected(service.url)) for service in services]
        for _ in range(count):
            for service, connection, taken in zip(services, connections, times, strict=True):
                begun = time.perf_counter()
                status, body = ask(connection, "GET", path, service.token)
                taken.append(time.perf_counter() - begun)
                assert status == 200 and json.loads(body)["images"], (status, body[:500])
    return [statistics.median(taken) for taken in times]


def create(service, name):
    status, image = service.post("/v2/images", {"name": name, "disk_format": "raw", "container_format": "bare"})
    assert status == 201, image
    return image["id"]


def connected(url):
    return contextlib.closing(http.client.HTTPConnection(urlsplit(url).netloc, timeout=ANSWER_SECONDS_MAX))


def ask(connection, method, path, token, body=None):
    headers = {"X-Auth-Token": token, "Accept": "application/json", "Content-Type": "application/json"}
    connection.request(method, path, body, headers)
    answer = connection.getresponse()
    return answer.status, answer.read()


def transfer(method, url, headers=None, blocks=()):
    """Sends the blocks, and drops what comes back."""
    parts, room = urlsplit(url), bytearray(MIB)
    with connected(url) as connection:
        length = {"Content-Length": str(sum(map(len, blocks)))} if blocks else {}
        target = f"{parts.path}?{parts.query}" if parts.query else parts.path
        connection.request(method, target, iter(blocks) if blocks else None, (headers or {}) | length)
        answer = connection.getresponse()
        while answer.readinto(room):
            pass
        assert answer.status in (200, 204), (method, url, answer.status)


class Cost:
    """Of one transfer: seconds on the clock, and seconds of all servers' CPU."""

    def __init__(self, seconds, cpu):
        self.seconds, self.cpu = seconds, cpu


def measured(cluster, work):
    cpu, begun = cpu_seconds(cluster), time.perf_counter()
    work()
    seconds = time.perf_counter() - begun
    return Cost(seconds, cpu_seconds(cluster) - cpu)


def best(cluster, work):
    """The fastest of three: the first may find its bytes on the disk."""
    return min((measured(cluster, work) for _ in range(3)), key=lambda cost: cost.seconds)


def cpu_seconds(cluster):
    """User and system time are the 14th and 15th fields; the second ends with the last bracket."""
    ticks = 0
    for process in cluster.info["processes"]:
        fields = Path(f"/proc/{process['pid']}/stat").read_text().rsplit(")", 1)[1].split()
        ticks += int(fields[11]) + int(fields[12])
    return ticks / TICKS_PER_S


def disk_reads(cluster):
    """Bytes that all processes had fetched from disks, past the page cache."""
    total = 0
    for process in cluster.info["processes"]:
        counts = dict(line.split(": ") for line in Path(f"/proc/{process['pid']}/io").read_text().splitlines())
        total += int(counts["read_bytes"])
    return total


def memory_at_start(cluster):
    """As `memory`, without what only fills caches. The least of several starts counts: the first reads what was written last
    into tables, and after each the allocator may or may not still hold some 15 MiB that were freed."""
    starts = []
    for _ in range(STARTS):
        cluster.down()
        cluster.up()
        starts.append([resident_kib(process) for process in cluster.info["processes"]])
    return by_role(cluster, map(min, zip(*starts, strict=True)))


def memory(cluster):
    """KiB in use by the processes of each role."""
    return by_role(cluster, map(resident_kib, cluster.info["processes"]))


def by_role(cluster, figures):
    """The sums of one figure for each process."""
    sums = collections.Counter()
    for process, figure in zip(cluster.info["processes"], figures, strict=True):
        sums[process["role"]] += figure
    return sums


def resident_kib(process):
    """Without the pages of the program's file, which the system takes and gives as it likes."""
    return int(re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{process['pid']}/status").read_text())[1])


if __name__ == "__main__":
    main()
