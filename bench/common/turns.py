"""The same loads on several clusters of three nodes, in turns."""

import json
import os
import random
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median

LOADS = {
    "put, 64 clients": "kv put --clients 64",
    "get, 64 clients": "kv get --clients 64 --keys 10000",
    "write 4 KiB, 16 clients": "fs create --clients 16",
    "read 4 KiB, 16 clients": "fs get --clients 16",
    "write 64 MiB, 2 clients": "fs write --clients 2",
    "read 4 MiB, 2 clients": "fs read --clients 2",
}
WORD_COUNT = "word count, 128 MiB"


class Cluster:
    """Three nodes of `program` on loopback, which end with the stack. `client` puts the load on them."""

    def __init__(
        self, stack: ExitStack, program: str, client: str, folder: Path, port: int, flags: list[str]
    ) -> None:
        self.client = client
        self.variables = os.environ | {
            "XDG_CONFIG_HOME": str(folder),
            "XDG_CACHE_HOME": str(folder),
            "ONEFOLD_ENDPOINT": f"127.0.0.1:{port}",
        }
        for node in range(3):
            command = [program, "start", "--stop-with-stdin", f"--data-dir={folder}/{node}", *flags]
            for at, flag in enumerate(["listen", "etcd-listen", "s3-listen", "http-listen"]):
                command.append(f"--{flag}=127.0.0.1:{port + 10 * node + at}")
            if node:
                command.append(
                    f"--token={self.run('node', 'invite')}" if flags else f"--join=127.0.0.1:{port}"
                )
            pipe = subprocess.PIPE
            started = subprocess.Popen(
                command, env=self.variables, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL
            )
            said = stack.enter_context(started).stdout
            if not (said and said.readline()):
                raise SystemExit(f"node {node} at port {port} does not start")
        while self.run("node", "list").count("active") < 3:
            time.sleep(0.2)

    def run(self, *arguments: str) -> str:
        done = subprocess.run(
            [self.client, *arguments],
            env=self.variables,
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            raise SystemExit(done.stderr)
        return done.stdout.strip()


def rate(load: str, seconds: int) -> Callable[[Cluster], float]:
    def measure(cluster: Cluster) -> float:
        (row,) = json.loads(
            cluster.run("bench", *load.split(), f"--seconds={seconds}", "--output=json")
        )
        if row["failed"]:
            raise SystemExit(f"{load}: {row}")
        return float(row["per_second"])

    return measure


def word_count(seconds: int, cluster: Cluster) -> float:
    began = time.monotonic()
    jobs = 0
    while time.monotonic() - began < seconds:
        cluster.run("mr", "run", "wordcount", "--overwrite", "/texts/in", "/texts/out")
        jobs += 1
    return jobs / (time.monotonic() - began)


def store_text(clusters: dict[str, Cluster], folder: Path) -> None:
    text, draw = folder / "text", random.Random(1)
    text.write_text("".join(f"w{draw.randrange(50_000):06}\n" for _ in range(1 << 20)) * 16)
    for cluster in clusters.values():
        cluster.run("fs", "mkdir", "/texts")
        cluster.run("fs", "put", str(text), "/texts/in")


def compare(
    clusters: dict[str, Cluster], folder: Path, rounds: int, seconds: int, prefix: str = ""
) -> None:
    """Prints the rates of the first cluster, and those of the others divided by them.

    Only the loads run whose names begin with the prefix.
    """
    loads = {name: rate(load, seconds) for name, load in LOADS.items() if name.startswith(prefix)}
    if WORD_COUNT.startswith(prefix):
        store_text(clusters, folder)
        loads[WORD_COUNT] = partial(word_count, seconds)
    if not loads:
        raise SystemExit(f"no load begins with {prefix!r}; there are {[*LOADS, WORD_COUNT]}")
    first, *others = names = list(clusters)
    print(f"| load | {first}, per s | {' | '.join(others)} |")
    print("| --- " * (len(names) + 1) + "|")
    for load, measure in loads.items():
        rates: dict[str, list[float]] = {name: [] for name in names}
        for turn in range(len(names) * rounds):
            # Each goes first in its round: a load leaves work behind for the disk.
            name = names[(turn + turn // len(names)) % len(names)]
            rates[name].append(measure(clusters[name]))
        ratios = [[a / b for a, b in zip(rates[it], rates[first], strict=True)] for it in others]
        shown = " | ".join(f"{median(it):.2f} ({min(it):.2f} to {max(it):.2f})" for it in ratios)
        print(f"| {load} | {median(rates[first]):,.1f} | {shown} |", flush=True)
