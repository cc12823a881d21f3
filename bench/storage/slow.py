"""Makes one disk or one node a hundred times slower: what that does to the latency of requests."""

import argparse
import os
import signal
import subprocess
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import median, quantiles

from clients import BlockingS3, Putter, closed_after, drive
from nodes import Cluster, Node, Setup, running, wait_until

NODES = 6
BUCKETS = ["/slow-1", "/slow-2"]
CONTENTS = {"1 KiB": os.urandom(1 << 10), "64 KiB": os.urandom(64 << 10)}
LARGE_CONTENT = os.urandom(5 << 20)
ROUNDS_FOR_ONE_LARGE = 40
PAUSE_SECONDS = 0.15
FACTOR = 100
# The time that the cluster has to find the slow part.
ADAPTING_SECONDS = 30
CGROUPS = Path("/sys/fs/cgroup")

Latencies = dict[str, list[float]]


@contextmanager
def own_disks(folder: Path) -> Iterator[None]:
    """Each node gets a file system, or the journal of a shared one would make all of them slow."""
    with ExitStack() as stack:
        for number in range(1, NODES + 1):
            image, directory = folder / f"disk{number}.img", folder / f"node{number}"
            directory.mkdir()
            subprocess.run(["truncate", "-s", "8G", image], check=True)
            options = "lazy_itable_init=1,lazy_journal_init=1"
            subprocess.run(["mkfs.ext4", "-q", "-E", options, image], check=True)
            subprocess.run(["mount", "-o", "loop,noinit_itable", image, directory], check=True)
            stack.callback(partial(subprocess.run, ["umount", str(directory)], check=False))
            (directory / "lost+found").rmdir()
        yield


def sync_seconds(directory: Path) -> float:
    seconds = []
    with tempfile.TemporaryFile(dir=directory) as file:
        for _ in range(51):
            began = time.perf_counter()
            os.pwrite(file.fileno(), bytes(4096), 0)
            os.fdatasync(file.fileno())
            seconds.append(time.perf_counter() - began)
    return median(seconds)


@contextmanager
def slow_disk(cluster: Cluster, node: Node) -> Iterator[None]:
    """Allows the node a hundredth of the synced writes that its disk takes from one writer."""
    directory = cluster.folder / f"node{node.id}"
    device = directory.stat().st_dev
    name = f"{os.major(device)}:{os.minor(device)}"
    writes = max(2, round(1 / (FACTOR * sync_seconds(directory))))
    print(f"node {node.id} may write {writes} times a second")
    is_first_version = (CGROUPS / "blkio").exists()
    root = CGROUPS / "blkio" if is_first_version else CGROUPS
    group = root / f"onefold-slow-{os.getpid()}"

    def limit(to: int) -> None:
        if is_first_version:
            (group / "blkio.throttle.write_iops_device").write_text(f"{name} {to}")
        else:
            (group / "io.max").write_text(f"{name} wiops={to or 'max'}")

    with ExitStack() as stack:
        group.mkdir()
        stack.callback(group.rmdir)
        (group / "cgroup.procs").write_text(str(node.pid))
        stack.callback((root / "cgroup.procs").write_text, str(node.pid))
        limit(writes)
        stack.callback(limit, 0)
        yield


@contextmanager
def slow_node(_: Cluster, node: Node) -> Iterator[None]:
    """Lets the node run for 2 ms in every 200."""
    is_over = threading.Event()

    def starve() -> None:
        while not is_over.wait(0.002):
            os.kill(node.pid, signal.SIGSTOP)
            time.sleep(0.002 * (FACTOR - 1))
            os.kill(node.pid, signal.SIGCONT)

    with ThreadPoolExecutor(1) as pool:
        starving = pool.submit(starve)
        try:
            yield
        finally:
            is_over.set()
        starving.result()


def load_node(node: Node, seconds: float, latencies: Latencies) -> None:
    def timed(name: str, request: Callable[[], object]) -> None:
        began = time.perf_counter()
        request()
        latencies[name].append(time.perf_counter() - began)

    def put_key() -> None:
        if drive([putter], count=1).failed:
            raise SystemExit(f"node {node.id} has refused a key")

    store, putter = BlockingS3(node.s3), Putter(node.etcd, "default", 1)
    until = time.monotonic() + seconds
    rounds = node.id * ROUNDS_FOR_ONE_LARGE // NODES
    with closed_after([putter]):
        while time.monotonic() < until:
            rounds += 1
            contents = dict(CONTENTS)
            if rounds % ROUNDS_FOR_ONE_LARGE == 0:
                contents["5 MiB"] = LARGE_CONTENT
            for size, content in contents.items():
                path = f"{BUCKETS[rounds % len(BUCKETS)]}/{time.time_ns()}-{node.id}"
                timed(f"put {size}", partial(store.request, "PUT", path, content))
                timed(f"get {size}", partial(store.request, "GET", path))
            timed("put a key", put_key)
            time.sleep(PAUSE_SECONDS)


def load(nodes: list[Node], seconds: float) -> Latencies:
    latencies: Latencies = defaultdict(list)
    with ThreadPoolExecutor(len(nodes)) as pool:
        for client in [pool.submit(load_node, node, seconds, latencies) for node in nodes]:
            client.result()
    return {"all": [each for kind in latencies.values() for each in kind], **latencies}


def p99_ms(seconds: list[float]) -> float:
    return 1000 * quantiles(seconds, n=100, method="inclusive")[-1]


def measure(cluster: Cluster, part: str, seconds: float) -> None:
    wait_until("the namespace has its groups", lambda: len(cluster.ask("fs", "groups")) > 2)
    cluster.settle()
    cluster.run("fs", "mkdir", *BUCKETS)
    groups = cluster.placement()["groups"]
    leader = next(group["leader"] for group in groups if group["name"] == "files")
    victim = next(node for node in cluster.nodes if node.id == leader)
    # A process that hardly runs cannot answer quickly, whatever the cluster does.
    asked = [node for node in cluster.nodes if part == "disk" or node != victim]
    usual = load(asked, seconds)
    with (slow_disk if part == "disk" else slow_node)(cluster, victim):
        load(asked, ADAPTING_SECONDS)
        slowed = load(asked, seconds)
        findings = cluster.attempt("doctor").stdout.splitlines()
    print(f"| a slow {part} | requests | usual p99, ms | p99 after 30 s, ms | ratio |")
    print("| --- | ---: | ---: | ---: | ---: |")
    for name in sorted(usual):
        before, after = p99_ms(usual[name]), p99_ms(slowed[name])
        print(
            f"| {name} | {len(slowed[name])} | {before:.1f} | {after:.1f} | {after / before:.2f} |"
        )
    print("\ndoctor:", *(line for line in findings if " slow" in line), "", sep="\n", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--base-port", type=int, default=28000)
    parser.add_argument("--seconds", type=float, default=30, help="of each measurement")
    parser.add_argument("--parts", nargs="+", choices=["disk", "node"], default=["disk", "node"])
    given = parser.parse_args()
    if os.geteuid():
        parser.error("this mounts file systems and makes a cgroup; run it as root")
    setup = Setup(given.program, tempfile.gettempdir(), given.base_port, False, own_disks)
    for part in given.parts:
        with running(setup, NODES) as cluster:
            measure(cluster, part, given.seconds)


if __name__ == "__main__":
    main()
