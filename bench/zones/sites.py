"""A cluster on the sites of a network, and requests from beside each node."""

import base64
import http.client
import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clients import ACCESS_KEY, SECRET_KEY, signed_headers
from network import Network
from nodes import wait_until

PEER_PORT, ETCD_PORT, S3_PORT, HTTP_PORT = 7000, 2379, 9000, 8080
REQUEST_SECONDS_MAX = 20
BUCKET = "bench"


class Failed(Exception):
    """A request was refused, or not answered."""


@dataclass
class Node:
    network: Network
    program: Path
    site: str
    host: str
    log: Path

    def command(self, *words: str) -> str:
        self.network.enter(self.site)
        line = [str(self.program), "--login=none", f"--endpoint={self.host}:{PEER_PORT}", *words]
        done = subprocess.run(line, capture_output=True, text=True, timeout=120)
        if done.returncode != 0:
            raise Failed(done.stderr or done.stdout)
        return done.stdout

    def request(
        self, port: int, method: str, target: str, body: bytes, headers: dict[str, str]
    ) -> bytes:
        self.network.enter(self.site)
        connection = http.client.HTTPConnection(self.host, port, timeout=REQUEST_SECONDS_MAX)
        try:
            connection.request(method, target, body, headers)
            response = connection.getresponse()
            answer = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise Failed(f"{method} {target}: {error}") from error
        finally:
            connection.close()
        if response.status >= 300:
            raise Failed(f"{method} {target}: status {response.status}, {answer[:200]!r}")
        return answer

    def etcd(self, call: str, **fields: object) -> Any:
        plain = {
            name: base64.b64encode(value).decode() if isinstance(value, bytes) else value
            for name, value in fields.items()
        }
        answer = self.request(ETCD_PORT, "POST", f"/v3/{call}", json.dumps(plain).encode(), {})
        return json.loads(answer)

    def s3(self, method: str, key: str, body: bytes = b"", stale_seconds: int = 0) -> bytes:
        target = f"/{BUCKET}/{key}"
        headers = signed_headers(f"{self.host}:{S3_PORT}", method, target)
        if stale_seconds:
            headers["x-onefold-max-staleness"] = str(stale_seconds)
        return self.request(S3_PORT, method, target, body, headers)

    def takes_writes(self) -> bool:
        try:
            self.etcd("kv/put", key=b"probe")
            self.s3("PUT", f"probe-{self.host}", bytes(100 << 10))
        except Failed:
            return False
        return True


class Cluster:
    def __init__(self, network: Network, program: Path, folder: Path) -> None:
        self.network = network
        self.program = program
        self.folder = folder
        self.nodes: list[Node] = []
        self.processes: list[subprocess.Popen[bytes]] = []

    def add(self, site: str) -> Node:
        host = self.network.address(site, 1 + sum(node.site == site for node in self.nodes))
        self.nodes.append(Node(self.network, self.program, site, host, self.folder / f"{host}.log"))
        return self.nodes[-1]

    def start(self, node: Node, founders: list[Node]) -> None:
        ports = {"": PEER_PORT, "etcd-": ETCD_PORT, "s3-": S3_PORT, "http-": HTTP_PORT}
        flags = [f"--{name}listen={node.host}:{port}" for name, port in ports.items()]
        flags += [f"--data-dir={self.folder / node.host}", f"--zone={node.site}"]
        flags += ["--join=" + ",".join(f"{other.host}:{PEER_PORT}" for other in founders)]
        flags += [f"--s3-key={ACCESS_KEY}:{SECRET_KEY}", f"--s3-bucket={BUCKET}"]
        line = [str(self.program), "start", "--allow-plaintext", "--stop-with-stdin", *flags]
        self.network.enter(node.site)
        with node.log.open("wb") as log:
            process = subprocess.Popen(line, stdin=subprocess.PIPE, stdout=log, stderr=log)
        self.processes.append(process)

    def first_at(self, site: str) -> Node:
        return next(node for node in self.nodes if node.site == site)

    def groups(self) -> list[Any]:
        """What the controller knows of each group; nothing while a group has no leader or moves."""
        try:
            placement = json.loads(self.nodes[0].command("status", "--output=json"))["placement"]
        except Failed:
            return []
        is_settled = placement and not placement["leaderless"] and not placement["moves"]
        return list(placement["groups"]) if is_settled else []

    def lead_from(self, site: str) -> None:
        self.nodes[0].command("zone", "prefer", site)
        zones = json.loads(self.nodes[0].command("zone", "list", "--output=json"))
        there = next(set(zone["nodes"]) for zone in zones if zone["zone"] == site)

        def are_there() -> bool:
            leaders = {group["leader"] for group in self.groups()}
            return bool(leaders) and leaders <= there

        wait_until(f"all leaders are at site {site}", are_there, pause_seconds=1)


@contextmanager
def running(network: Network, program: Path, folder: Path, layout: str) -> Iterator[Cluster]:
    """A cluster with a node at the site of each letter."""
    cluster = Cluster(network, program, folder)
    try:
        founders = [cluster.add(site) for site in layout]
        for node in founders:
            cluster.start(node, founders)
        for node in founders:
            wait_until(f"{node.host} takes writes", node.takes_writes)
        yield cluster
    finally:
        for process in cluster.processes:
            process.kill()
            process.wait()
