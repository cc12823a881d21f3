"""The loads, and the measurement of one of them on one cluster."""

import itertools
import os
import random
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial

import page_cache
import quotas
from clients import Client, ObjectClient, Putter, Tally, closed_after, drive
from nodes import Cluster, CpuMeter, Node, idle_cores, wait_until

KIB, MIB = 1 << 10, 1 << 20
LARGE_BYTES = 4 * MIB

# Requests in flight: puts for each keyspace, objects for each node. They are many;
# with few, one would measure how well a busy machine happens to batch them.
PUTS_IN_FLIGHT = 768
OBJECTS_IN_FLIGHT = {KIB: 128, 64 * KIB: 128, LARGE_BYTES: 2}
# In the whole cluster, under a moderate load.
MODERATE_IN_FLIGHT = {KIB: 384, 64 * KIB: 96}
LARGE_PER_NODE = 8
# Each of three replicas serves a piece from the page cache from its fourth read on.
READS_UNTIL_CACHED = 12
# `onefold fs cat` reads a file of this size, at least so many times through each node.
FILE_BYTES = 256 * MIB
CATS = 2
# For each client. Fewer would leave it to chance which node is the busiest.
REQUESTS_MIN = 4
# The part of a load's time for which it runs before, unmeasured.
WARMING = 0.5
DEFAULT_KEYSPACE_PUTS = 60_000
TEXTS_PER_NODE = 16
# A job reads so many snapshots of them. With one, a node counts for only a sixth of a second.
TEXT_SNAPSHOTS = 4
# For repair. Written side by side, each has a chunk of its own.
CHUNKS_PER_NODE, CHUNK_BYTES = 32, 2 * MIB
# Stands in for each machine's network and disk.
COPY_BYTES_PER_SECOND = 3 * MIB // 2

IDLE_SECONDS = 3
# What all nodes together take beyond their idling while they still have work.
BUSY_CORES_MIN = 0.15
# Followers apply a little later than their leader answers.
AFTERMATH_SECONDS = 0.2


@dataclass(frozen=True)
class Sample:
    """One load on one cluster. CPU time is without what the nodes take when idle."""

    nodes: int
    done: int
    failed: int
    seconds: float
    busiest_cpu_seconds: float
    all_cpu_seconds: float


def putters(keyspace: str, nodes: list[Node]) -> list[Putter]:
    return [Putter(node.etcd, keyspace, PUTS_IN_FLIGHT // len(nodes)) for node in nodes]


class Bench:
    """Runs loads on a cluster, each for at least `seconds`, with `quota` cores for each node.

    Most loads also run on several equal clusters at once, which count as one. A moderate load has as many
    small objects in flight at every size.
    """

    def __init__(
        self, clusters: list[Cluster], seconds: float, quota: float | None, is_moderate: bool
    ) -> None:
        self.is_moderate = is_moderate
        self.clusters, self.seconds, self.quota = clusters, seconds, quota
        self.cluster = cluster = clusters[0]
        self.buckets = [f"bucket-{node.id}" for node in cluster.nodes]
        # The paths of the objects that were put, by their size and cluster.
        self.stored: dict[int, dict[Cluster, list[str]]] = {}
        self.numbers = itertools.count()
        # Buckets that are older than the groups of the namespace would move during the loads.
        further = len(cluster.nodes) // 3 if len(cluster.nodes) >= 6 else 0
        wait_until(
            "the namespace has its groups", lambda: len(cluster.ask("fs", "groups")) > further
        )
        cluster.settle()
        for each in clusters:
            each.run("fs", "mkdir", *(f"/{bucket}" for bucket in self.buckets))
        cluster.settle()
        self.idle = idle_cores(self.nodes(), IDLE_SECONDS)

    def nodes(self) -> list[Node]:
        return [node for cluster in self.clusters for node in cluster.nodes]

    def object_clients(
        self, cluster: Cluster, method: str, size: int, path: Callable[[], str]
    ) -> list[ObjectClient]:
        each = OBJECTS_IN_FLIGHT[size]
        if self.is_moderate and size in MODERATE_IN_FLIGHT:
            each = max(1, MODERATE_IN_FLIGHT[size] // len(self.nodes()))
        content = os.urandom(size)
        return [ObjectClient(node.s3, method, path, content) for node in cluster.nodes * each]

    def measure(self, work: Callable[[], Tally]) -> Sample:
        nodes = self.nodes()
        with quotas.limited([it.pid for it in nodes], self.quota) if self.quota else nullcontext():
            meter = CpuMeter(nodes)
            tally = work()
            seconds = meter.seconds()
            time.sleep(AFTERMATH_SECONDS)
            used, elapsed = meter.used(), meter.seconds()
        net = [max(0.0, used[node] - self.idle[node] * elapsed) for node in nodes]
        if not tally.done or not max(net):
            raise SystemExit(f"nothing was measured on {len(nodes)} nodes: {tally}")
        return Sample(len(nodes), tally.done, tally.failed, seconds, max(net), sum(net))

    def measure_clients(self, clients: Sequence[Client]) -> Sample:
        # Without quotas the nodes share the machine. Each is to get as much of it at every size.
        seconds = self.seconds if self.quota else self.seconds * len(self.nodes()) / 3
        with closed_after(clients):
            # The first requests open connections and chunks, and touch new memory.
            drive(clients, WARMING * seconds)
            count = REQUESTS_MIN * len(clients)
            return self.measure(lambda: drive(clients, seconds, count))

    def default_keyspace(self) -> Sample:
        """As many puts at every size, since their cost grows with the keyspace."""
        with closed_after(putters("default", self.cluster.nodes)) as clients:
            drive(clients, count=round(WARMING * DEFAULT_KEYSPACE_PUTS))
            return self.measure(lambda: drive(clients, count=DEFAULT_KEYSPACE_PUTS))

    def keyspaces(self) -> Sample:
        names = [f"space-{number}" for number in range(len(self.cluster.nodes) // 3)]
        for cluster, name in itertools.product(self.clusters, names):
            cluster.run("kv", "keyspace", "create", name)
        self.cluster.settle()
        clients = []
        for cluster in self.clusters:
            listed = {it["name"]: it["members"] for it in cluster.ask("kv", "keyspace", "list")}
            for name in names:
                clients += putters(name, [it for it in cluster.nodes if it.id in listed[name]])
        return self.measure_clients(clients)

    def new_path(self, size: int) -> str:
        """Large objects all lie in one bucket."""
        bucket = self.buckets[0] if size == LARGE_BYTES else random.choice(self.buckets)
        return f"/{bucket}/{next(self.numbers)}"

    def put_objects(self, size: int) -> Sample:
        new_path = partial(self.new_path, size)
        clients = {it: self.object_clients(it, "PUT", size, new_path) for it in self.clusters}
        with page_cache.recycled(self.clusters) if size == LARGE_BYTES else nullcontext():
            sample = self.measure_clients([it for some in clients.values() for it in some])
        self.stored[size] = {
            cluster: [path for it in some for path in it.paths_done]
            for cluster, some in clients.items()
        }
        return sample

    def store_large_objects(self) -> None:
        """Only as many as the gets read, since a whole load of puts could fill the disk."""
        self.stored[LARGE_BYTES] = {}
        for cluster in self.clusters:
            new_path = partial(self.new_path, LARGE_BYTES)
            clients = self.object_clients(cluster, "PUT", LARGE_BYTES, new_path)
            with closed_after(clients):
                drive(clients, count=LARGE_PER_NODE * len(cluster.nodes))
            paths = [path for client in clients for path in client.paths_done]
            self.stored[LARGE_BYTES][cluster] = paths

    def await_rest(self) -> None:
        """Puts leave chunks to code and tables to merge, which would be charged to the reads."""
        nodes = self.nodes()
        most = sum(self.idle.values()) + BUSY_CORES_MIN
        wait_until("the nodes rest", lambda: sum(idle_cores(nodes, 2).values()) < most)

    def cached_sample(self, cluster: Cluster, paths: list[str]) -> list[str]:
        """Large objects that were read so often that every size of cluster serves them from memory."""
        sample = random.sample(paths, min(len(paths), LARGE_PER_NODE * len(cluster.nodes)))
        clients = self.object_clients(cluster, "GET", LARGE_BYTES, itertools.cycle(sample).__next__)
        with closed_after(clients):
            drive(clients, count=READS_UNTIL_CACHED * len(sample))
        return sample

    def get_objects(self, size: int, prefix: str = "/") -> Sample:
        if size not in self.stored and size == LARGE_BYTES:
            self.store_large_objects()
        elif size not in self.stored:
            self.put_objects(size)
        self.await_rest()
        page_cache.fill(self.clusters)
        clients: list[ObjectClient] = []
        for cluster, paths in self.stored[size].items():
            chosen = [path for path in paths if path.startswith(prefix)]
            if size == LARGE_BYTES:
                chosen = self.cached_sample(cluster, chosen)
            clients += self.object_clients(cluster, "GET", size, partial(random.choice, chosen))
        return self.measure_clients(clients)

    def get_from_one_bucket(self) -> Sample:
        return self.get_objects(KIB, f"/{self.buckets[0]}/")

    def cat(self) -> Sample:
        """Reads one file for every three nodes with `onefold fs cat`, through each node."""
        reads: list[list[str]] = []
        for cluster in self.clusters:
            for first in range(0, len(cluster.nodes), 3):
                path = f"/{self.buckets[0]}/file-{first}"
                with tempfile.NamedTemporaryFile() as file:
                    file.write(os.urandom(FILE_BYTES))
                    file.flush()
                    cluster.run("fs", "put", file.name, path)
                for node in cluster.nodes[first : first + 3]:
                    endpoint = f"--endpoint={node.peer}"
                    reads.append([cluster.program, "--login=none", endpoint, "fs", "cat", path])
        self.await_rest()
        page_cache.fill(self.clusters)

        def read_all(seconds: float) -> Tally:
            until = time.monotonic() + seconds
            tally = Tally()
            while not tally.done or time.monotonic() < until:
                for command in reads * CATS:
                    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
                    tally.done += FILE_BYTES // MIB
            return tally

        read_all(0)
        return self.measure(partial(read_all, self.seconds))

    def store(self, nodes: list[Node], folder: str, content: bytes) -> None:
        """Puts one object through each of these nodes, all at once."""

        def path() -> str:
            return f"{folder}/{next(self.numbers)}"

        with closed_after([ObjectClient(it.s3, "PUT", path, content) for it in nodes]) as clients:
            if (tally := drive(clients)).failed:
                raise SystemExit(f"objects could not be put into {folder}: {tally}")

    def word_count(self) -> Sample:
        nodes, draw, folder = self.nodes(), random.Random(1), f"/{self.buckets[0]}/words"
        lines = [" ".join(f"w{draw.randrange(5000):06}" for _ in range(8)) for _ in range(4096)]
        block = "\n".join([*lines, ""]).encode()
        for _ in range(TEXTS_PER_NODE):
            self.store(nodes, f"{folder}/texts", block * (LARGE_BYTES // len(block)))
        for cluster, number in itertools.product(self.clusters, range(TEXT_SNAPSHOTS)):
            cluster.run("fs", "snapshot", f"{folder}/texts/", f"{folder}/in/{number}/")

        def count() -> Tally:
            job = ["mr", "run", "wordcount", f"{folder}/in/", f"{folder}/{next(self.numbers)}"]
            with ThreadPoolExecutor(len(self.clusters)) as pool:
                list(pool.map(lambda it: it.run(*job), self.clusters))
            return Tally(done=len(nodes) * TEXTS_PER_NODE * TEXT_SNAPSHOTS * LARGE_BYTES // MIB)

        # The first job opens connections, and touches new memory.
        count()
        return self.measure(count)

    def repair(self) -> Sample:
        """Kills a node. The time counts from the first copy."""
        cluster = self.cluster
        leaders = {group["leader"] for group in cluster.placement()["groups"]}
        victim = next(node for node in reversed(cluster.nodes) if node.id not in leaders)
        folder = f"/{self.buckets[0]}/lost"
        # Node by node: all at once would overload the one disk, and be refused.
        for node in cluster.nodes:
            self.store([node] * CHUNKS_PER_NODE, folder, os.urandom(CHUNK_BYTES))
        others, seen = [node for node in cluster.nodes if node != victim], []

        def copied() -> float:
            return sum(node.metric("onefold_files_copied_bytes_total") for node in others)

        def is_at_rest() -> bool:
            seen.append(copied())
            return seen[-2:-1] == seen[-1:]

        wait_until("no chunk moves for balance", is_at_rest, pause_seconds=5)
        before = copied()
        cluster.kill(victim)
        wait_until("repair begins", lambda: copied() > before, pause_seconds=0.05)

        def is_repaired() -> bool:
            usage = cluster.ask("fs", "df")
            is_missed = not any(it["alive"] for it in usage["servers"] if it["node"] == victim.id)
            return is_missed and not (usage["chunks_under_replicated"] or usage["repairs_running"])

        def wait() -> Tally:
            wait_until("all chunks have three replicas", is_repaired)
            return Tally(done=round((copied() - before) / MIB))

        return self.measure(wait)


@dataclass(frozen=True)
class Load:
    title: str
    run: Callable[[Bench], Sample]
    # Bytes that a node without a replica has to fetch for an operation.
    fetched_bytes: int = 0


# In the order in which they run.
LOADS = {
    "default-keyspace": Load("puts into the default keyspace", Bench.default_keyspace),
    "put-1k": Load("S3 puts of 1 KiB, N buckets", lambda it: it.put_objects(KIB)),
    "get-1k": Load("S3 gets of 1 KiB, N buckets", lambda it: it.get_objects(KIB)),
    "get-1k-one": Load("S3 gets of 1 KiB, one bucket", Bench.get_from_one_bucket),
    "put-64k": Load("S3 puts of 64 KiB, N buckets", lambda it: it.put_objects(64 * KIB)),
    "get-64k": Load("S3 gets of 64 KiB, N buckets", lambda it: it.get_objects(64 * KIB), 64 * KIB),
    "put-4m": Load("S3 puts of 4 MiB, one bucket", lambda it: it.put_objects(LARGE_BYTES)),
    "get-4m": Load(
        "S3 gets of 4 MiB, one bucket", lambda it: it.get_objects(LARGE_BYTES), LARGE_BYTES
    ),
    "cat": Load("`onefold fs cat`, MiB", Bench.cat),
    "words": Load("word count, MiB", Bench.word_count),
    "keyspaces": Load("puts over N/3 keyspaces", Bench.keyspaces),
    "repair": Load("repair, MiB", Bench.repair),
}
