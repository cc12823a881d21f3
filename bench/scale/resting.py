"""What a node costs in an idle cluster, and whether that cluster serves and survives a death."""

import os
import time
from dataclasses import dataclass
from functools import partial

from clients import ObjectClient, Putter, closed_after, drive
from nodes import Cluster, Node, Setup, idle_cores, running, wait_until

REPLACE_DEAD_AFTER = "10s"
OBJECT_BYTES = 64 << 10


@dataclass(frozen=True)
class Rest:
    """One cluster. Each list has a figure for each node."""

    nodes: int
    frames_per_second: list[float]
    cpu_ms_per_second: list[float]
    memory_mib: list[float]
    threads: list[float]
    open_files: list[float]
    started_seconds: float
    served_again_seconds: float
    healed_seconds: float


def serves(nodes: list[Node], round_name: str) -> bool:
    """Whether each node takes a key and an object, and gives the object that the next one took."""
    content, paths = os.urandom(OBJECT_BYTES), [f"/rest/{round_name}-{it.id}" for it in nodes]

    def at_each(method: str, paths: list[str]) -> bool:
        pairs = zip(nodes, paths, strict=True)
        clients = [ObjectClient(it.s3, method, partial(str, path), content) for it, path in pairs]
        with closed_after(clients):
            return not drive(clients).failed

    with closed_after([Putter(node.etcd, "default", 1) for node in nodes]) as putters:
        if drive(putters).failed:
            return False
    return at_each("PUT", paths) and at_each("GET", paths[1:] + paths[:1])


def lose_controller(cluster: Cluster) -> tuple[float, float]:
    """Kills the leader of `system`. Seconds until all others serve, and until its votes have moved."""
    groups = cluster.placement()["groups"]
    leader = next(group["leader"] for group in groups if group["name"] == "system")
    cluster.kill(next(node for node in cluster.nodes if node.id == leader))
    killed = time.monotonic()
    wait_until("the other nodes serve", lambda: serves(cluster.nodes, "after"))
    served = time.monotonic()

    def has_healed() -> bool:
        now = (cluster.placement() or {}).get("groups", [])
        return len(now) == len(groups) and not any(leader in group["voters"] for group in now)

    wait_until("other nodes have the dead one's votes", has_healed, pause_seconds=1)
    return served - killed, time.monotonic() - killed


def measure(setup: Setup, size: int, seconds: float) -> Rest:
    def frames(node: Node) -> tuple[float, float]:
        return node.metric("onefold_transport_frames_sent_total"), time.monotonic()

    began = time.monotonic()
    with running(setup, size, ONEFOLD_REPLACE_DEAD_AFTER=REPLACE_DEAD_AFTER) as cluster:
        started_seconds, nodes = time.monotonic() - began, list(cluster.nodes)
        cluster.settle()
        # The scrapes lie outside the time for which CPU time is read.
        before = [frames(node) for node in nodes]
        cores = idle_cores(nodes, seconds)
        spans = zip(before, [frames(node) for node in nodes], strict=True)
        figures = (
            [(last - first) / (end - start) for (first, start), (last, end) in spans],
            [1000 * cores[node] for node in nodes],
            [node.status("RssAnon") / 1024 for node in nodes],
            [float(node.status("Threads")) for node in nodes],
            [float(node.open_files()) for node in nodes],
        )
        cluster.run("fs", "mkdir", "/rest")
        if not serves(nodes, "before"):
            raise SystemExit(f"not every one of {size} nodes serves")
        return Rest(size, *figures, started_seconds, *lose_controller(cluster))
