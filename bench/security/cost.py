"""The same loads on three clusters of three nodes, in turns: plain, with TLS, and encrypted at rest too."""

import argparse
import json
import os
import random
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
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


class Cluster:
    """Three nodes on loopback, which end with the stack."""

    def __init__(
        self, stack: ExitStack, program: str, folder: Path, port: int, flags: list[str]
    ) -> None:
        self.program = program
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
            [self.program, *arguments],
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


def word_count(cluster: Cluster) -> float:
    began = time.monotonic()
    cluster.run("mr", "run", "wordcount", "--overwrite", "/texts/in", "/texts/out")
    return 1 / (time.monotonic() - began)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--data-dir")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=3)
    given = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=given.data_dir)))
        key, text = folder / "key", folder / "text"
        key.touch(0o600)
        key.write_bytes(os.urandom(32))
        draw = random.Random(1)
        text.write_text("".join(f"w{draw.randrange(50_000):06}\n" for _ in range(1 << 20)) * 16)
        kinds = [[], ["--tls"], ["--tls", f"--encryption-key-file={key}"]]
        clusters = [
            Cluster(stack, given.program, folder / str(at), 17000 + 100 * at, flags)
            for at, flags in enumerate(kinds)
        ]
        for cluster in clusters:
            cluster.run("fs", "mkdir", "/texts")
            cluster.run("fs", "put", str(text), "/texts/in")
        loads = {name: rate(load, given.seconds) for name, load in LOADS.items()} | {
            "word count, 128 MiB": word_count
        }
        print("| load | plain, per s | TLS | TLS and at rest |\n| --- | --- | --- | --- |")
        for name, measure in loads.items():
            rates: list[list[float]] = [[], [], []]
            for turn in range(3 * given.rounds):
                # Each goes first in its round: a load leaves work behind for the disk.
                at = (turn + turn // 3) % 3
                rates[at].append(measure(clusters[at]))
            ratios = [
                [one / plain for one, plain in zip(own, rates[0], strict=True)] for own in rates[1:]
            ]
            shown = " | ".join(
                f"{median(it):.2f} ({min(it):.2f} to {max(it):.2f})" for it in ratios
            )
            print(f"| {name} | {median(rates[0]):,.1f} | {shown} |", flush=True)


if __name__ == "__main__":
    main()
