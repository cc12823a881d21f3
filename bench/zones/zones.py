"""What requests cost across three sites, and what the cluster does when they are cut apart.

Sites A and B are near each other, and C and D are far from all.
"""

import argparse
import itertools
import os
import socket
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

import etcd
from network import Network
from nodes import wait_until
from sites import BUCKET, Cluster, Node, running

ONE_WAY_MS = {"AB": 20, "AC": 60, "BC": 60, "AD": 200, "BD": 200, "CD": 200}
# The first bucket is older than the further namespace groups of a larger cluster, so it is in the root.
LATER_BUCKET = "later"
TRIES = 9
SNAPSHOT_MIB = 90
PLAIN_PORT = 7900


def round_trips(network: Network, request: Callable[[], object]) -> float:
    """The median time of a request, in round trips between the near sites."""
    seconds = []
    for _ in range(TRIES):
        began = time.monotonic()
        request()
        seconds.append(time.monotonic() - began)
    return statistics.median(seconds) / (2 * network.one_way_seconds("A", "B"))


def costs_of_keys(node: Node) -> dict[str, float]:
    lease = node.etcd("lease/grant", TTL=600)["ID"]
    requests: dict[str, Callable[[], object]] = {
        "etcd put": lambda: node.etcd("kv/put", key=b"key", value=bytes(256)),
        "etcd get": lambda: node.etcd("kv/range", key=b"key"),
        "etcd get, serializable": lambda: node.etcd("kv/range", key=b"key", serializable=True),
        "keep-alive of a lease": lambda: node.etcd("lease/keepalive", ID=lease),
    }
    return {name: round_trips(node.network, request) for name, request in requests.items()}


def costs_at(cluster: Cluster, node: Node) -> dict[str, float]:
    requests: dict[str, Callable[[], object]] = {
        "S3 put of 1 KiB": lambda: node.s3("PUT", "small", bytes(1 << 10)),
        "S3 put of 100 KiB": lambda: node.s3("PUT", "medium", bytes(100 << 10)),
        "S3 get": lambda: node.s3("GET", "medium"),
        "S3 get, 10 s stale": lambda: node.s3("GET", "medium", stale_seconds=10),
    }
    costs = costs_of_keys(node)
    costs |= {name: round_trips(node.network, request) for name, request in requests.items()}
    costs["new file in a mount"] = cost_of_new_file(cluster, node, LATER_BUCKET)
    costs["the same, first bucket"] = cost_of_new_file(cluster, node, BUCKET)
    return costs


def cost_of_new_file(cluster: Cluster, node: Node, bucket: str) -> float:
    folder = cluster.folder / f"mount-{node.host}-{bucket}"
    folder.mkdir()
    node.command("fs", "mount", f"/{bucket}", str(folder), "--background")
    names = (folder / f"{node.site}-{number}" for number in itertools.count())
    try:
        return round_trips(node.network, lambda: next(names).write_bytes(bytes(1 << 10)))
    finally:
        subprocess.run(["umount", folder], check=True)


def measure_requests(cluster: Cluster) -> None:
    cluster.lead_from("A")
    cluster.nodes[0].command("fs", "mkdir", f"/{LATER_BUCKET}")
    print("Each figure is a time in round trips between A and B, at a node of that site.\n")
    print("| request | system | A | B | C |\n| --- | --- | ---: | ---: | ---: |")
    print_rows("onefold", [costs_at(cluster, cluster.first_at(site)) for site in "ABC"])


def print_rows(system: str, columns: list[dict[str, float]]) -> None:
    for name in columns[0]:
        figures = " | ".join(f"{column[name]:.2f}" for column in columns)
        print(f"| {name} | {system} | {figures} |")


def plain_tcp_seconds(network: Network, source: str, target: str) -> float:
    network.enter(target)
    address = (network.address(target, 1), PLAIN_PORT)
    with socket.create_server(address) as server:

        def receive() -> None:
            with server.accept()[0] as connection:
                while connection.recv(1 << 20):
                    pass

        receiver = threading.Thread(target=receive)
        receiver.start()
        network.enter(source)
        with socket.create_connection(address) as connection:
            began = time.monotonic()
            connection.sendall(bytes(SNAPSHOT_MIB << 20))
        receiver.join()
    return time.monotonic() - began


def measure_snapshot(cluster: Cluster) -> None:
    """A node joins at site D, and gets the default keyspace."""
    cluster.lead_from("A")
    leader = cluster.first_at("A")
    for number in range(SNAPSHOT_MIB):
        leader.etcd("kv/put", key=b"large/%d" % number, value=os.urandom(1 << 20))
    plain = plain_tcp_seconds(cluster.network, "A", "D")

    def has_said(node: Node, words: str) -> Callable[[], bool]:
        return lambda: f"{words} group=kv" in node.log.read_text()

    founders = list(cluster.nodes)
    new = cluster.add("D")
    cluster.start(new, founders)
    wait_until("the snapshot begins", has_said(new, "receiving a snapshot"), pause_seconds=0.05)
    began = time.monotonic()
    wait_until("the snapshot ends", has_said(leader, "delivered a snapshot"), pause_seconds=0.05)
    seconds = time.monotonic() - began
    print(f"snapshot of {SNAPSHOT_MIB} MiB: {seconds:.1f} s; plain TCP: {plain:.1f} s")
    print(f"snapshot ÷ plain TCP: {seconds / plain:.2f}")


def measure_cuts(cluster: Cluster) -> None:
    """Cuts each pair of sites apart, and each site off. It fails unless all nodes with a majority serve."""
    pairs = ["".join(pair) for pair in itertools.combinations("ABC", 2)]
    for lost in pairs + list("ABC"):
        cluster.lead_from("A")
        began = time.monotonic()
        cluster.network.cut_only(pair for pair in pairs if lost in pair)
        for node in cluster.nodes:
            if node.site != lost:
                wait_until(f"{node.host} takes writes without {lost}", node.takes_writes)
        print(f"without {lost:<2} all have written after {time.monotonic() - began:4.1f} s")
        cluster.network.cut_only([])
        for node in cluster.nodes:
            wait_until(f"{node.host} takes writes again", node.takes_writes)


MEASUREMENTS = {"requests": measure_requests, "snapshot": measure_snapshot, "cuts": measure_cuts}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("measurement", choices=MEASUREMENTS)
    parser.add_argument("--nodes", default="ABC", help="the site of each node")
    parser.add_argument("--data-dir", type=Path)
    parser.add_argument("--etcd", type=Path, help="also measure the requests at this etcd")
    arguments = parser.parse_args()
    if arguments.etcd and (arguments.measurement, arguments.nodes) != ("requests", "ABC"):
        parser.error("--etcd is only for the requests, with one node at each of A, B and C")
    network = Network("ABCD", ONE_WAY_MS)
    with tempfile.TemporaryDirectory(dir=arguments.data_dir) as folder:
        with running(network, arguments.program, Path(folder), arguments.nodes) as cluster:
            MEASUREMENTS[arguments.measurement](cluster)
        if arguments.etcd:
            with etcd.running(network, arguments.etcd, Path(folder), "ABC") as members:
                print_rows("etcd", [costs_of_keys(member) for member in members])


if __name__ == "__main__":
    main()
