"""What a greedy account does to a quiet one and to the etcd port of the same node."""

import argparse
import http.client
import math
import resource
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from statistics import median

import greedy
from clients import SECRET_KEY, SILENCE_SECONDS_MAX, Putter, closed_after, drive, signed_headers
from coordination import Losses, counting_losses
from greedy import Load, Phase, parse_load
from nodes import Cluster, Node, Setup, running

# Its account, its access key and its bucket.
QUIET = "quiet"
CONTENT = bytes(1000)
PAUSE_SECONDS = 0.02
# For so long a node keeps room for quiet clients that have gone.
FORGETTING_SECONDS = 2
REQUESTS = ["get", "put", "etcd put"]
# Large uploads are last, since they leave work behind for the disk.
LOADS = ["listers=64", "writers=256", "slow=130", "slow=4000", "sort=64", "large=16"]
# Enough for the answer to a put. Clearing a larger buffer would count as the time of the request.
ANSWER_BYTES = 4096
# Most phases in which the quiet requests of one turn are gathered.
PHASES_MAX = 100


def percentile_ms(seconds: list[float], percent: int) -> float:
    ordered = sorted(seconds)
    return 1000 * ordered[min(len(ordered) * percent // 100, len(ordered) - 1)]


@dataclass
class Probes:
    """The quiet requests of one phase. Those that failed count with the time that they took."""

    seconds: dict[str, list[float]] = field(default_factory=lambda: defaultdict(list))
    failed: int = 0

    def count(self) -> int:
        """Of each kind of request."""
        return min((len(times) for times in self.seconds.values()), default=0)

    def add(self, other: Probes) -> None:
        for request, times in other.seconds.items():
            self.seconds[request] += times
        self.failed += other.failed

    def median_ms(self, request: str) -> float:
        return 1000 * median(self.seconds[request])

    def p99_ms(self, request: str) -> float:
        return percentile_ms(self.seconds[request], 99)


@dataclass(frozen=True)
class Turn:
    """One load on one cluster."""

    idle: Probes
    beside: Probes
    greedy_alone: Phase
    greedy_beside: Phase
    losses: Losses


def ask(
    node: Node, connection: http.client.HTTPConnection, method: str, path: str, body: bytes = b""
) -> bool:
    """Whether a request of the quiet account succeeds."""
    try:
        connection.request(method, path, body, signed_headers(node.s3, method, path, QUIET))
        response = connection.getresponse()
        response.read()
    except OSError, http.client.HTTPException:
        connection.close()
        return False
    return response.status == 200


def connect(node: Node) -> closing[http.client.HTTPConnection]:
    return closing(http.client.HTTPConnection(node.s3, timeout=SILENCE_SECONDS_MAX))


def probe(node: Node, seconds: float, count: int = 1) -> Probes:
    """One request at a time, of each kind in turn, until the time is over and each has this count."""
    probes = Probes()
    until = time.monotonic() + seconds
    with connect(node) as connection, closed_after([Putter(node.etcd, "default", 1)]) as putters:
        requests: dict[str, Callable[[], bool]] = {
            "get": lambda: ask(node, connection, "GET", f"/{QUIET}/read"),
            "put": lambda: ask(node, connection, "PUT", f"/{QUIET}/{time.time_ns()}", CONTENT),
            "etcd put": lambda: drive(putters, count=1, buffer_bytes=ANSWER_BYTES).done == 1,
        }
        # The first of each kind pays for its connection.
        for request in requests.values():
            probes.failed += not request()
        while probes.count() < count or time.monotonic() < until:
            for name, request in requests.items():
                began = time.perf_counter()
                probes.failed += not request()
                probes.seconds[name].append(time.perf_counter() - began)
            time.sleep(PAUSE_SECONDS)
    return probes


def prepare(cluster: Cluster, node: Node, loads: list[Load]) -> None:
    key = [f"--account={QUIET}", f"--access-key={QUIET}", f"--secret-key={SECRET_KEY}"]
    cluster.run("s3", "key", "create", *key)
    with connect(node) as connection:
        has_bucket = ask(node, connection, "PUT", f"/{QUIET}")
        if not has_bucket or not ask(node, connection, "PUT", f"/{QUIET}/read", CONTENT):
            raise SystemExit("the quiet account cannot store an object")
    greedy.prepare(cluster, loads)
    # A planned move would count as a lost election.
    cluster.await_spread_leaders()


def measure(cluster: Cluster, node: Node, load: Load, seconds: float, count: int) -> Turn:
    """`count` is the fewest quiet requests of each kind, both alone and beside the load."""
    idle = probe(node, seconds, count)
    if idle.failed:
        raise SystemExit(f"{idle.failed} requests have failed without any load")
    time.sleep(FORGETTING_SECONDS)
    shared_phases = PHASES_MAX if count > 1 else 1
    with (
        counting_losses(node, cluster.nodes) as losses,
        greedy.running_load(load, cluster, node, [seconds] * (1 + shared_phases)) as next_phase,
    ):
        alone = next_phase()
        beside = probe(node, seconds)
        shared = next_phase()
        for _ in range(1, shared_phases):
            if beside.count() >= count:
                break
            beside.add(probe(node, seconds))
            shared = Phase(shared.per_second, shared.failed + next_phase().failed)
    return Turn(idle, beside, alone, shared, losses)


def shown(values: list[float], digits: int = 1) -> str:
    """The median, with the range if there are several."""
    if not values:
        return ""
    middle = f"{median(values):,.{digits}f}"
    if len(values) == 1:
        return middle
    return f"{middle} ({min(values):,.{digits}f}–{max(values):,.{digits}f})"


def ratios(above: list[Phase], below: list[Phase]) -> list[float]:
    """Of the rates, round by round."""
    found = []
    for first, second in zip(above, below, strict=True):
        if first.per_second is not None and second.per_second:
            found.append(first.per_second / second.per_second)
    return found


def print_row(*cells: object) -> None:
    print("| " + " | ".join(str(cell) for cell in cells) + " |", flush=True)


def print_head(*cells: str) -> None:
    print()
    print_row(*cells)
    print_row(*["---"] * len(cells))


def report(turns: dict[Load, list[Turn]]) -> None:
    print_head(
        "beside", "request", "idle, ms", "median, ms", "median ÷ idle", "p99 ÷ idle p99", "requests"
    )
    for load, rounds in turns.items():
        # A round alone has too few requests for a p99.
        all_idle = Probes()
        all_beside = Probes()
        for turn in rounds:
            all_idle.add(turn.idle)
            all_beside.add(turn.beside)
        count = min(all_idle.count(), all_beside.count())
        for name in REQUESTS:
            idle = [turn.idle.median_ms(name) for turn in rounds]
            beside = [turn.beside.median_ms(name) for turn in rounds]
            medians = [turn.beside.median_ms(name) / turn.idle.median_ms(name) for turn in rounds]
            tail = all_beside.p99_ms(name) / all_idle.p99_ms(name)
            figures = [shown(idle), shown(beside), shown(medians), shown([tail])]
            print_row(load, name, *figures, f"{count:,}")

    print_head(
        "load",
        "alone, per s",
        "beside ÷ alone",
        "its failures",
        "quiet requests",
        "their failures",
        "leases lost",
        "new terms",
    )
    for load, rounds in turns.items():
        alone = [turn.greedy_alone for turn in rounds]
        shared = [turn.greedy_beside for turn in rounds]
        rates = [phase.per_second for phase in alone if phase.per_second is not None]
        print_row(
            load,
            shown(rates),
            shown(ratios(shared, alone), 2),
            sum(phase.failed for phase in alone + shared),
            sum(len(times) for turn in rounds for times in turn.beside.seconds.values()),
            sum(turn.beside.failed for turn in rounds),
            sum(turn.losses.leases for turn in rounds),
            sum(turn.losses.terms for turn in rounds),
        )


def report_lone_rates(turns: dict[Load, list[Turn]], earlier: dict[Load, list[Turn]]) -> None:
    print_head("load", "rate alone ÷ that of the earlier program")
    for load, rounds in turns.items():
        now = [turn.greedy_alone for turn in rounds]
        before = [turn.greedy_alone for turn in earlier[load]]
        if found := ratios(now, before):
            print_row(load, shown(found, 2))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--earlier", help="another program, which takes turns with the first")
    parser.add_argument("--short", action="store_true", help="one round, with phases of 3 s")
    parser.add_argument("--rounds", type=int, help="3 unless it is short")
    parser.add_argument("--seconds", type=float, help="of each phase; 10 unless it is short")
    parser.add_argument("--requests", type=int, default=1, help="the fewest behind each p99")
    parser.add_argument("--loads", nargs="+", type=parse_load, metavar="KIND=SIZE")
    parser.add_argument("--data-dir", default=tempfile.gettempdir())
    parser.add_argument("--base-port", type=int, default=29000)
    given = parser.parse_args()
    rounds = given.rounds or (1 if given.short else 3)
    seconds = given.seconds or (3 if given.short else 10)
    count = math.ceil(given.requests / rounds)
    loads = list(dict.fromkeys(given.loads or map(parse_load, LOADS)))
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))

    programs = [given.program, given.earlier] if given.earlier else [given.program]
    turns: list[dict[Load, list[Turn]]] = [defaultdict(list) for _ in programs]
    for number in range(rounds):
        order = list(enumerate(programs))
        # Each goes first in every other round.
        for index, program in reversed(order) if number % 2 else order:
            setup = Setup(program, given.data_dir, given.base_port, yields_to_clients=False)
            with running(setup, 3) as cluster:
                node = cluster.nodes[0]
                prepare(cluster, node, loads)
                for load in loads:
                    turns[index][load].append(measure(cluster, node, load, seconds, count))
    for program, of_program in zip(programs, turns, strict=True):
        print(f"\n{program}")
        report(of_program)
    if given.earlier:
        report_lone_rates(turns[0], turns[1])
    for load, of_load in turns[0].items():
        if any(turn.losses != Losses() for turn in of_load):
            raise SystemExit(f"a lease or a leader was lost beside {load}")


if __name__ == "__main__":
    main()
