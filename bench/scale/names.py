"""What requests and a start cost on one node, as one bucket grows."""

import argparse
import random
import statistics
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from urllib.parse import quote

from clients import BlockingS3, ObjectClient, closed_after, drive
from nodes import Cluster, Setup, idle_cores, running, wait_until

FOLDER_NAMES = 10_000
# A snapshot of such a tree into another group writes each name anew, in batches.
TREE_FOLDERS = 10
# These are copied folder by folder. For a large snapshot, a small bucket would move to its source and share the rows.
FIRST_TREES = 10
CONTENT = b"sixteen bytes.\r\n"
CLIENTS = 32
LISTED_PAGES = 1500
# A node that takes less has finished merging its table.
IDLE_CORES_MAX = 0.03
HEAD = "| million names | put, CPU µs | get | page | table, MiB | peak memory, MiB | start, s |"


class Bucket:
    """A bucket whose folders each have the same random names of 36 characters."""

    def __init__(self, cluster: Cluster, requests: int) -> None:
        self.cluster = cluster
        self.requests = requests
        self.trees = 0
        self.names = sorted(str(uuid.uuid4()) for _ in range(FOLDER_NAMES))
        wait_until("there are two groups", lambda: len(cluster.ask("fs", "groups")) > 2)
        cluster.settle()
        cluster.run("fs", "mkdir", "/source", "/large")
        client = BlockingS3(cluster.nodes[0].s3)
        for name in self.names:
            client.request("PUT", f"/source/tree/0/{name}", CONTENT)
        for folder in range(1, TREE_FOLDERS):
            cluster.run("fs", "snapshot", "/source/tree/0", f"/source/tree/{folder}")

    def random_folder(self) -> str:
        return f"{random.randrange(self.trees)}/{random.randrange(TREE_FOLDERS)}/"

    def copy(self, part: str, target: str) -> bool:
        """On a busy machine, a snapshot may time out and be made all the same. It appears whole."""
        made = self.cluster.attempt("fs", "snapshot", f"/source/tree{part}", target)
        return made.returncode == 0 or self.cluster.attempt("fs", "ls", target).returncode == 0

    def grow(self, names: int) -> None:
        def add(tree: int) -> None:
            parts = [f"/{folder}" for folder in range(TREE_FOLDERS)] if tree < FIRST_TREES else [""]
            for part in parts:
                wait_until("a folder is copied", partial(self.copy, part, f"/large/{tree}{part}"))

        with ThreadPoolExecutor(2) as pool:
            added = list(pool.map(add, range(self.trees, names // (TREE_FOLDERS * FOLDER_NAMES))))
        self.trees += len(added)
        if self.cluster.ask("fs", "du", "/large")[0]["files"] < names:
            raise SystemExit(f"the bucket has fewer than {names} names")
        node = self.cluster.nodes[0]
        wait_until("the node rests", lambda: idle_cores([node], 2)[node] < IDLE_CORES_MAX)

    def transfer(self, method: str, name: Callable[[], object]) -> int:
        def path() -> str:
            return f"/large/{self.random_folder()}{name()}"

        address = self.cluster.nodes[0].s3
        clients = [ObjectClient(address, method, path, CONTENT) for _ in range(CLIENTS)]
        with closed_after(clients):
            tally = drive(clients, count=self.requests)
        if tally.failed:
            raise SystemExit(f"{method} failed: {tally}")
        return tally.done

    def put(self) -> int:
        return self.transfer("PUT", uuid.uuid4)

    def get(self) -> int:
        return self.transfer("GET", lambda: random.choice(self.names))

    def list_pages(self) -> int:
        client = BlockingS3(self.cluster.nodes[0].s3)
        for _ in range(LISTED_PAGES):
            after = quote(self.random_folder() + random.choice(self.names[:-1000]), safe="")
            page = client.request("GET", f"/large?list-type=2&start-after={after}")
            if page.count(b"<Key>") != 1000:
                raise SystemExit(f"a page after {after} is not full")
        return LISTED_PAGES

    def cpu_microseconds(self, load: Callable[[], int]) -> float:
        node = self.cluster.nodes[0]
        before = node.cpu_seconds()
        done = load()
        return (node.cpu_seconds() - before) / done * 1e6

    def restart_seconds(self) -> float:
        """From the start after a kill until an object is read."""
        old = self.cluster
        old.kill(old.nodes[0])
        began = time.monotonic()
        old.run("dev", "node", "start", "1", f"--data-dir={old.folder}")
        self.cluster = Cluster(old.program, old.folder, old.variables)
        self.cluster.run("fs", "cat", f"/large/0/0/{self.names[0]}")
        return time.monotonic() - began


def measure(bucket: Bucket, rounds: int) -> str:
    cells = []
    for load in (bucket.put, bucket.get, bucket.list_pages):
        costs = [bucket.cpu_microseconds(load) for _ in range(rounds)]
        cells.append(f"{statistics.median(costs):.0f} ({min(costs):.0f}–{max(costs):.0f})")
    node = bucket.cluster.nodes[0]
    cells.append(f"{node.metric('onefold_table_size_bytes') / (1 << 20):.0f}")
    cells.append(f"{node.status('VmHWM') >> 10}")
    cells.append(f"{bucket.restart_seconds():.1f}")
    return " | ".join(cells)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--data-dir", required=True)
    parser.add_argument("--base-port", type=int, default=26000)
    parser.add_argument("--millions", type=float, nargs="+", default=[1, 10, 100])
    parser.add_argument("--memory", default="4G")
    parser.add_argument("--requests", type=int, default=20_000, help="in each round")
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()

    setup = Setup(arguments.program, arguments.data_dir, arguments.base_port)
    settings = {"ONEFOLD_NAMESPACE_GROUPS": "2", "ONEFOLD_START_MEMORY": arguments.memory}
    with running(setup, 1, **settings) as cluster:
        bucket = Bucket(cluster, arguments.requests)
        print(HEAD)
        print("| ---: " * 7 + "|")
        for millions in arguments.millions:
            bucket.grow(round(millions * 1e6))
            print(f"| {millions:g} | {measure(bucket, arguments.rounds)} |", flush=True)


if __name__ == "__main__":
    main()
