"""Grows a cluster under verified puts and gets: what an `auto` bucket takes and survives."""

import argparse
import random
import tempfile
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from nodes import Cluster, Setup, running, wait_until

BUCKET = "/growth"
MIB = 1 << 20
# From those that share a chunk to one with whole stripes of every code, and an end.
SIZES = [64 << 10, 64 << 10, 300_000, MIB, 9 * MIB + 1]
PAUSE_SECONDS = 0.25
# `fs storage` does not list open chunks, which are coded after up to two idle minutes.
REST_SECONDS = 125


def size_of(number: int) -> int:
    return SIZES[number % len(SIZES)]


def content_of(number: int) -> bytes:
    return random.Random(number).randbytes(size_of(number))


class Client:
    """Never replaces a file, so that the disks hold no garbage, and repeats no command."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.local = cluster, cluster.folder / "transfer"
        self.puts_begun = 0
        self.stored: list[int] = []
        self.seconds: dict[str, list[float]] = defaultdict(list)
        self.errors: list[str] = []

    def stored_bytes(self) -> int:
        return sum(map(size_of, self.stored))

    def transfer(self, verb: str, source: str, target: str) -> bool:
        began = time.monotonic()
        done = self.cluster.attempt("fs", verb, source, target)
        self.seconds[verb].append(time.monotonic() - began)
        if done.returncode:
            self.errors.append(f"{verb}: {done.stderr.strip()}")
        return not done.returncode

    def put(self) -> None:
        number = self.puts_begun
        self.puts_begun += 1
        self.local.write_bytes(content_of(number))
        if self.transfer("put", str(self.local), f"{BUCKET}/{number}"):
            self.stored.append(number)

    def get(self, number: int) -> None:
        self.local.unlink(missing_ok=True)
        has_arrived = self.transfer("get", f"{BUCKET}/{number}", str(self.local))
        if has_arrived and self.local.read_bytes() != content_of(number):
            self.errors.append(f"get: file {number} has wrong bytes")

    def load(self, puts_max: int, stop: threading.Event) -> None:
        choices, last = random.Random(0), self.puts_begun + puts_max
        while not stop.wait(PAUSE_SECONDS):
            if self.puts_begun < last:
                self.put()
            self.get(choices.choice(self.stored))


def bytes_on_disks(cluster: Cluster) -> int:
    """The blocks of all chunk files by the file system's count, not by the nodes' own."""
    total = 0
    for disk in cluster.ask("disk", "list"):
        for file in Path(disk["path"]).rglob("*"):
            with suppress(FileNotFoundError):
                total += file.stat().st_blocks * 512
    return total


def wait_until_coded(cluster: Cluster) -> float:
    """Until nothing waits for a code and the space stays the same. Returns since when that is so."""
    space, since = 0, time.monotonic()

    def is_at_rest() -> bool:
        nonlocal space, since
        classes = cluster.ask("fs", "storage")["classes"]
        before, space = space, bytes_on_disks(cluster)
        if space != before or any(it["code"] != it["target"] for it in classes):
            since = time.monotonic()
        return time.monotonic() - since > REST_SECONDS

    wait_until("recoding has ended", is_at_rest, pause_seconds=5)
    return since


def report(client: Client, nodes: int) -> None:
    cluster = client.cluster
    code = cluster.ask("fs", "storage", BUCKET)["code"] or "copies"
    storage = cluster.ask("fs", "storage")
    may_fail = storage["tolerance"]
    stored, taken = client.stored_bytes(), bytes_on_disks(cluster)
    print(
        f"{nodes} nodes: {code}; {taken / MIB:.1f} MiB on the disks / {stored / MIB:.1f} MiB stored"
        f" = {taken / stored:.3f}; chunks survive the loss of {may_fail['disks']} disks"
        f" or {may_fail['nodes']} nodes",
    )
    sealed = (
        f"{it['bytes'] / MIB:.2f} MiB as {it['code'] or 'copies'}" for it in storage["classes"]
    )
    print(f"  sealed: {', '.join(sealed)}", flush=True)


def grow(client: Client, further_nodes: int, puts_max: int) -> None:
    client.seconds.clear()
    began, stop = time.monotonic(), threading.Event()
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(client.load, puts_max, stop)
        try:
            for _ in range(further_nodes):
                client.cluster.run("dev", "node", "add", f"--data-dir={client.cluster.folder}")
            print(f"{further_nodes} nodes have joined after {time.monotonic() - began:.0f} s")
            coded = wait_until_coded(client.cluster)
        finally:
            stop.set()
        load.result()
    print(f"recoding has ended after {coded - began:.0f} s")
    for verb, seconds in client.seconds.items():
        print(f"{len(seconds)} {verb}s meanwhile, the slowest in {max(seconds):.2f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--base-port", type=int, default=28000)
    parser.add_argument("--nodes", type=int, nargs=2, default=[4, 9], metavar=("FROM", "TO"))
    parser.add_argument("--files", type=int, default=75, help="before, and as many while it grows")
    options = parser.parse_args()
    before, after = options.nodes
    if not 0 < before < after or options.files < 1:
        parser.error("this needs a file, and more nodes after than before")

    setup = Setup(
        options.program, tempfile.gettempdir(), options.base_port, yields_to_clients=False
    )
    with running(setup, before) as cluster:
        print(cluster.run("--version").strip())
        cluster.run("fs", "mkdir", BUCKET)
        client = Client(cluster)
        for _ in range(options.files):
            client.put()
        if client.errors:
            raise SystemExit(client.errors[0])
        wait_until_coded(cluster)
        report(client, before)
        try:
            grow(client, after - before, options.files)
            report(client, after)
            for number in client.stored:
                client.get(number)
            print(f"all {len(client.stored)} files were read again")
        finally:
            print(f"errors: {len(client.errors)}", *client.errors[:20], sep="\n")
    raise SystemExit(bool(client.errors))


if __name__ == "__main__":
    main()
