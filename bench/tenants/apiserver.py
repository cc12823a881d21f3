"""A real kube-apiserver on seven nodes: its renewals of leases when quiet, and on a busy machine."""

import argparse
import itertools
import json
import os
import shutil
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import greedy
import processors
from clients import BlockingS3, ObjectClient, closed_after, drive
from coordination import Losses, counting_losses
from greedy import parse_load
from kubernetes import LEASES, RENEWAL_SECONDS, Api, Writes, named, start_api
from neighbours import percentile_ms, print_head, print_row
from nodes import Cluster, Node, Setup, running, wait_until

NODES = 7
DEFAULT_KEYSPACE_GROUP = 2
LOADS = ["writers=64", "listers=8", "sort=64"]
# Threads, each with one renewal under way at most.
KUBELETS = 32
# Before the renewals of a phase begin. The threads connect meanwhile, and the loads rise.
LEAD_SECONDS = 2
# Renewals that are not timed, so that what follows the creation of the leases does not count as quiet.
WARMING_SECONDS = 5
MIB = 1 << 20
# Nodes refuse to start with less.
COPY_BYTES_PER_SECOND_MIN = MIB
REPAIRED_BUCKET = "/repaired"
# Objects that are written side by side get chunks of their own, so that repair has many small steps.
STORING_CLIENTS = 32
STORED_OBJECT_BYTES = 2 * MIB


@dataclass(frozen=True)
class Renewals:
    # From when each was due, so that a stall counts for all renewals that it holds up.
    seconds: list[float]
    failed: int
    losses: Losses
    # Of the nodes' processors.
    busy_share: float


@dataclass(frozen=True)
class Roles:
    # The node that is killed.
    victim: Node
    holders: list[Node]
    without_replica: list[Node]


def find_roles(cluster: Cluster) -> Roles:
    """The victim leads no group, so that its death calls for no election."""
    # `status` fails when it finds anything to note.
    status = json.loads(cluster.attempt("status", "--output=json").stdout)
    held = {
        report["node"]: [group["group"] for group in report["status"]["groups"]]
        for report in status["nodes"]
    }
    holders = [node for node in cluster.nodes if DEFAULT_KEYSPACE_GROUP in held[node.id]]
    others = [node for node in cluster.nodes if node not in holders]
    leaders = {group["leader"] for group in cluster.placement()["groups"]}
    victim = next(node for node in holders + others if node.id not in leaders)
    holders = [node for node in holders if node != victim]
    others = [node for node in others if node != victim]
    if not others:
        raise SystemExit("every node that stays has a replica of the default keyspace")
    return Roles(victim, holders, others)


def store_for_repair(cluster: Cluster, mebibytes: int) -> None:
    BlockingS3(cluster.nodes[0].s3).request("PUT", REPAIRED_BUCKET)
    # Lost fragments of a code are only rebuilt after ten minutes.
    cluster.run("fs", "storage", REPAIRED_BUCKET, "copies")
    keys = greedy.new_keys(REPAIRED_BUCKET)
    content = os.urandom(STORED_OBJECT_BYTES)
    for node in cluster.nodes:
        writers = [ObjectClient(node.s3, "PUT", keys, content) for _ in range(STORING_CLIENTS)]
        with closed_after(writers):
            tally = drive(writers, count=mebibytes * MIB // STORED_OBJECT_BYTES // NODES)
        if tally.failed:
            raise SystemExit(f"the objects to repair cannot be put: {tally.problem!r}")


def copied_mib(cluster: Cluster) -> float:
    return sum(node.metric("onefold_files_copied_bytes_total") for node in cluster.nodes) / MIB


def begin_repair(cluster: Cluster, victim: Node) -> None:
    cluster.kill(victim)
    before = copied_mib(cluster)
    wait_until("repair begins", lambda: copied_mib(cluster) > before, pause_seconds=0.5)


def renew(
    api: Api, roles: Roles, next_lease: Callable[[], int], rate: int, seconds: float
) -> Renewals:
    """Renews one lease after the other at a fixed rate."""
    writes = Writes(api)

    def kubelet(first: int, began: float) -> list[float]:
        api.call("GET", f"{LEASES}/n0")
        taken = []
        for number in range(first, round(rate * seconds), KUBELETS):
            due = began + number / rate
            time.sleep(max(0.0, due - time.monotonic()))
            now = time.time()
            renewed = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now))
            patch = {"spec": {"renewTime": f"{renewed}.{int(now % 1 * 1e6):06}Z"}}
            writes.write("PATCH", f"{LEASES}/n{next_lease()}", patch)
            taken.append(time.monotonic() - due)
        return taken

    with (
        counting_losses(roles.without_replica[0], roles.holders) as losses,
        ThreadPoolExecutor(KUBELETS) as pool,
    ):
        began = time.monotonic() + LEAD_SECONDS
        shares = [pool.submit(kubelet, first, began) for first in range(KUBELETS)]
        time.sleep(LEAD_SECONDS)
        usage = processors.Usage(os.sched_getaffinity(roles.holders[0].pid))
        taken = [each for share in shares for each in share.result()]
    return Renewals(taken, len(writes.failures), losses, usage.busy_share())


def report(quiet: Renewals, busy: Renewals) -> None:
    figures = ["renewals", "median, ms", "p90, ms", "p99, ms", "slowest, ms"]
    failures = ["attempts that failed", "leases lost", "new terms"]
    print_head("machine", "nodes' processors busy", *figures, *failures)
    for name, phase in (("quiet", quiet), ("busy", busy)):
        times = [f"{percentile_ms(phase.seconds, percent):,.1f}" for percent in (50, 90, 99, 100)]
        counts = [phase.failed, phase.losses.leases, phase.losses.terms]
        print_row(name, f"{phase.busy_share:.0%}", len(phase.seconds), *times, *counts)
    ratio = percentile_ms(busy.seconds, 99) / percentile_ms(quiet.seconds, 99)
    print(f"\np99 when busy ÷ p99 when quiet: {ratio:.2f}")


def measure(cluster: Cluster, given: argparse.Namespace) -> None:
    # Chunks that move for balance would disturb the quiet phase, and count as repair.
    cluster.run("rebalance", "pause")
    store_for_repair(cluster, given.stored_mib)
    greedy.prepare(cluster, given.loads)
    cluster.settle()
    # A planned move would count as a lost election, and could make the victim a leader.
    cluster.await_spread_leaders()
    roles = find_roles(cluster)
    asked = roles.without_replica + ([] if given.only_without_replica else roles.holders)
    print(f"the API server asks the nodes {[node.id for node in asked]}")
    print(f"without a replica: {[node.id for node in roles.without_replica]}", flush=True)

    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=given.data_dir)))
        api = start_api(stack, given.apiserver, [node.etcd for node in asked], folder)
        Writes(api).create(
            LEASES, given.leases, lambda number: named(number, spec={"holderIdentity": "n"})
        )
        next_lease = itertools.cycle(range(given.leases)).__next__
        if not given.shared_processors:
            processors.separate([node.pid for node in cluster.nodes])
        renew(api, roles, next_lease, given.rate, WARMING_SECONDS)
        quiet = renew(api, roles, next_lease, given.rate, given.seconds)

        begin_repair(cluster, roles.victim)
        copied_before = copied_mib(cluster)
        phases = [LEAD_SECONDS + given.seconds + 1]
        # The loads are spread over the nodes that the API server asks.
        ends = [
            stack.enter_context(greedy.running_load(load, cluster, node, phases, yields=True))
            for load, node in zip(given.loads, itertools.cycle(asked))
        ]
        busy = renew(api, roles, next_lease, given.rate, given.seconds)
        copied = copied_mib(cluster) - copied_before
        left = cluster.ask("fs", "df")["chunks_under_replicated"]
        report(quiet, busy)

        print_head("beside the renewals", "per s", "failures")
        for load, end in zip(given.loads, ends, strict=True):
            phase = end()
            rate = "" if phase.per_second is None else f"{phase.per_second:,.1f}"
            print_row(load, rate, phase.failed)
        print(f"\nrepair has copied {copied:,.0f} MiB meanwhile, and {left} chunks were left")
    if quiet.losses != Losses() or busy.losses != Losses():
        raise SystemExit("a lease or a leader was lost")


def positive(text: str) -> int:
    if not text.isdecimal() or not int(text):
        raise argparse.ArgumentTypeError(f"write a number above 0, not {text!r}")
    return int(text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--apiserver", default="kube-apiserver")
    parser.add_argument("--short", action="store_true", help="about three minutes on two cores")
    parser.add_argument("--leases", type=positive, default=5000)
    parser.add_argument(
        "--rate", type=positive, help="renewals a second; that of kubelets, or 50 if it is short"
    )
    parser.add_argument("--seconds", type=positive, help="of each phase; 120, or 30 if it is short")
    parser.add_argument(
        "--stored-mib", type=positive, help="for repair to copy from; 1792, or 448 if it is short"
    )
    parser.add_argument("--loads", nargs="+", type=parse_load, metavar="KIND=SIZE")
    parser.add_argument(
        "--only-without-replica", action="store_true", help="the API server asks no holder"
    )
    parser.add_argument(
        "--shared-processors", action="store_true", help="the API server competes with the nodes"
    )
    parser.add_argument("--strict", action="store_true", help="nodes with --strict-priorities")
    parser.add_argument("--data-dir", default=tempfile.gettempdir())
    parser.add_argument("--base-port", type=int, default=29000)
    given = parser.parse_args()
    if not shutil.which(given.apiserver):
        parser.error(
            f"there is no program {given.apiserver}; put it on the PATH, or give --apiserver"
        )
    given.rate = given.rate or (50 if given.short else max(1, given.leases // RENEWAL_SECONDS))
    given.seconds = given.seconds or (30 if given.short else 120)
    given.stored_mib = given.stored_mib or (448 if given.short else 1792)
    given.loads = list(dict.fromkeys(given.loads or map(parse_load, LOADS)))
    print(f"{given.leases:,} leases, {given.rate} renewals a second, phases of {given.seconds} s")

    # The victim has its share of three copies. The others take just so much that repair outlasts the phase.
    lost_bytes = 3 * given.stored_mib * MIB / NODES
    copy_rate = round(lost_bytes / (NODES - 1) / (1.25 * given.seconds))
    copy_rate = max(copy_rate, COPY_BYTES_PER_SECOND_MIN)
    setup = Setup(given.program, given.data_dir, given.base_port, yields_to_clients=False)
    settings = {
        "ONEFOLD_COPY_BYTES_PER_SECOND": str(copy_rate),
        "ONEFOLD_STRICT_PRIORITIES": str(given.strict).lower(),
    }
    with running(setup, NODES, **settings) as cluster:
        measure(cluster, given)


if __name__ == "__main__":
    main()
