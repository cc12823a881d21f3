"""A cluster of `onefold dev`, and what the system and the metrics say of its processes."""

import ctypes
import http.client
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

WAIT_SECONDS_MAX = 600
# A node that preempts the clients for each request never has two at once: the queue would be at the
# clients, and one would measure nodes that are nearly idle.
YIELDING = ["nice", "-n", "19", "chrt", "--batch", "0"]
LIBC = ctypes.CDLL(None)


def wait_until(what: str, holds: Callable[[], bool], pause_seconds: float = 0.2) -> None:
    give_up = time.monotonic() + WAIT_SECONDS_MAX
    while not holds():
        if time.monotonic() > give_up:
            raise SystemExit(f"waited {WAIT_SECONDS_MAX} s in vain until {what}")
        time.sleep(pause_seconds)


@dataclass(frozen=True)
class Node:
    """A running node, with its addresses as HOST:PORT."""

    id: int
    pid: int
    peer: str
    etcd: str
    s3: str
    http: str

    def cpu_seconds(self) -> float:
        """By the process's own clock: /proc counts in steps of 10 ms, too coarse for an idle node."""
        clock = ctypes.c_int()
        if LIBC.clock_getcpuclockid(self.pid, ctypes.byref(clock)):
            raise SystemExit(f"node {self.id} has ended")
        return time.clock_gettime(clock.value)

    def status(self, name: str) -> int:
        """A number of /proc/PID/status."""
        text = Path(f"/proc/{self.pid}/status").read_text()
        return int(text.partition(f"\n{name}:")[2].split()[0])

    def open_files(self) -> int:
        return len(os.listdir(f"/proc/{self.pid}/fd"))

    def metric(self, name: str) -> float:
        """The sum over its labels."""
        with closing(http.client.HTTPConnection(self.http, timeout=60)) as connection:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
        values = [float(it.split()[-1]) for it in lines if it.startswith((name + " ", name + "{"))]
        if not values:
            raise SystemExit(f"node {self.id} has no metric {name}")
        return sum(values)


@dataclass(frozen=True)
class Setup:
    """What all clusters of a run share."""

    program: str
    data_dir: str
    base_port: int
    yields_to_clients: bool = True
    # Is entered with the cluster's folder before the nodes start, and left when they have ended.
    prepare: Callable[[Path], AbstractContextManager[object]] = nullcontext


class Cluster:
    def __init__(self, program: str, folder: Path, variables: dict[str, str]) -> None:
        self.program, self.folder, self.variables = program, folder, variables
        listed = json.loads((folder / "dev.json").read_text())
        self.nodes = [
            Node(it["id"], it["pid"], it["peer"], it["etcd"], it["s3"], it["http"]) for it in listed
        ]

    def attempt(self, *words: str) -> subprocess.CompletedProcess[str]:
        endpoints = ",".join(node.peer for node in self.nodes[:3])
        return subprocess.run(
            [self.program, *words],
            env=self.variables | {"ONEFOLD_ENDPOINT": endpoints},
            capture_output=True,
            text=True,
            timeout=WAIT_SECONDS_MAX,
            check=False,
        )

    def run(self, *words: str) -> str:
        done = self.attempt(*words)
        if done.returncode:
            raise SystemExit(f"onefold {' '.join(words)}: {done.stderr.strip()}")
        return done.stdout

    def ask(self, *words: str) -> Any:
        return json.loads(self.run(*words, "--output=json"))

    def placement(self) -> Any:
        """The controller's last round, if there is one. `status` fails while a node is dead."""
        said = self.attempt("status", "--output=json").stdout
        return json.loads(said).get("placement") if said else None

    def settle(self) -> None:
        """Waits until two looks in a row show no move, and the same members of each group."""
        seen: list[object] = []

        def is_at_rest() -> bool:
            placement = self.placement()
            if not placement or placement["moves"]:
                seen.clear()
                return False
            seen.append([(it["voters"], it["learners"]) for it in placement["groups"]])
            return seen[-2:-1] == seen[-1:]

        wait_until("no replica moves", is_at_rest, pause_seconds=2)

    def await_spread_leaders(self) -> None:
        """Waits until the controller has no reason to move a leadership, if all nodes are voters."""

        def are_spread() -> bool:
            placement = self.placement()
            if not placement:
                return False
            leaders = [group["leader"] for group in placement["groups"]]
            counts = [leaders.count(node.id) for node in self.nodes]
            return sum(counts) == len(leaders) and max(counts) - min(counts) < 2

        wait_until("leaderships are spread", are_spread, pause_seconds=1)

    def kill(self, node: Node) -> None:
        self.run("dev", "node", "kill", str(node.id), f"--data-dir={self.folder}")
        self.nodes.remove(node)


@contextmanager
def running(setup: Setup, size: int, **settings: str) -> Iterator[Cluster]:
    """A new cluster, which is stopped and deleted afterwards. `settings` are the nodes' variables."""
    with (
        tempfile.TemporaryDirectory(prefix="onefold-bench-", dir=setup.data_dir) as name,
        setup.prepare(Path(name)),
    ):
        folder, log = Path(name), Path(name, "dev.log")
        variables = {k: v for k, v in os.environ.items() if not k.startswith("ONEFOLD_")}
        variables |= {"XDG_CONFIG_HOME": name, "XDG_CACHE_HOME": name, **settings}
        # `dev` gives the nodes of a large cluster fewer threads; here all sizes are to be alike.
        variables.setdefault("TOKIO_WORKER_THREADS", "2")
        command = [*YIELDING] if setup.yields_to_clients else []
        command += [setup.program, "dev", f"--nodes={size}", f"--data-dir={folder}"]
        command.append(f"--base-port={setup.base_port}")
        with (
            log.open("wb") as output,
            subprocess.Popen(command, env=variables, stdout=output, stderr=output) as dev,
        ):

            def serves() -> bool:
                if dev.poll() is not None:
                    raise SystemExit(f"{size} nodes do not start: {log.read_text().strip()}")
                return (folder / "dev.json").exists()

            try:
                wait_until(f"{size} nodes serve", serves)
                yield Cluster(setup.program, folder, variables)
            finally:
                dev.terminate()


class CpuMeter:
    """The CPU time of each node since this was made."""

    def __init__(self, nodes: list[Node]) -> None:
        self.began = time.monotonic()
        self.before = {node: node.cpu_seconds() for node in nodes}

    def seconds(self) -> float:
        return time.monotonic() - self.began

    def used(self) -> dict[Node, float]:
        return {node: node.cpu_seconds() - before for node, before in self.before.items()}


def idle_cores(nodes: list[Node], seconds: float) -> dict[Node, float]:
    """The part of a core that each node takes while nothing is asked of it."""
    meter = CpuMeter(nodes)
    time.sleep(seconds)
    used, elapsed = meter.used(), meter.seconds()
    return {node: it / elapsed for node, it in used.items()}
