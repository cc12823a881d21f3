"""An encrypted cluster that a release has stored, as its administrator and its S3 users see it."""

import hashlib
import http.client
import json
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from cluster import Answer, Node, b64, eventually, same, sha256

# Nothing may expire, however much later this runs.
KEEP_ALL = ("--undelete-hours=800000", "--etcd-auto-compaction-retention=0")
FIRST_SERVICE_PORT = 1100
CUSTOMER_KEY = hashlib.sha256(b"a throw-away key of a client").digest()
SSE = "x-amz-server-side-encryption"


def digest(data: bytes) -> str:
    return sha256(data)[:16]


def subset(record: Any, wanted: Any) -> Any:
    """The fields of a record that `wanted` has, at any depth."""
    if not isinstance(wanted, dict) or not isinstance(record, dict):
        return record
    return {name: subset(record.get(name), inner) for name, inner in wanted.items()}


def customer(key: bytes) -> dict[str, str]:
    return {
        f"{SSE}-customer-algorithm": "AES256",
        f"{SSE}-customer-key": b64(key),
        f"{SSE}-customer-key-md5": b64(hashlib.md5(key).digest()),
    }


@dataclass
class Site:
    """A cluster that has to hold one generation of the contents."""

    program: str
    nodes: list[Node]
    generation: int
    turn: int = 0

    def any(self) -> Node:
        """Each node in turn."""
        self.turn += 1
        return self.nodes[self.turn % len(self.nodes)]

    def must(self, *arguments: str, login: Path | None = None) -> bytes:
        return self.any().must(self.program, *arguments, login=login)

    def may(self, login: Path, *arguments: str) -> bool:
        return self.any().run(self.program, *arguments, login=login).returncode == 0

    def says(self, command: str, words: str) -> None:
        said = self.must(*command.split()).decode()
        same((command, said), words in said, True)

    def listed(self, *arguments: str) -> Any:
        return json.loads(self.must("--output=json", *arguments))

    def s3(
        self,
        method: str,
        path: str,
        query: str = "",
        body: bytes = b"",
        headers: dict[str, str] | None = None,
        key: str | None = None,
    ) -> Answer:
        """Signed with the key of that name, by default that of the owner; "" is nobody's."""
        node = self.any()
        if key == "":
            return node.request(node.address("s3-listen"), method, path)
        key = key or ("partner" if path.startswith("/theirs") else "main")
        access, secret = f"example-{key}", f"throw-away-{key}"
        return node.s3(method, path, query, body, access, secret, headers=headers)

    def log_in(self, user: str, *flags: str) -> Path:
        """A new login of a user."""
        node = self.any()
        login = node.folder / f"{user}-{node.number}.pem"
        token = re.findall(rb"onefold\d+_\S+", self.must("user", "add", user, *flags))[0]
        same("a login", node.run(self.program, "login", login=login, given=token).returncode, 0)
        return login

    def wait_until_addresses_are_noted(self) -> None:
        """Stored nodes come up at other addresses than they had."""

        def are_noted() -> bool:
            listed = self.any().run(self.program, "node", "list").stdout.decode()
            return all(node.address("listen") in listed for node in self.nodes)

        same("the new addresses", eventually(are_noted), True)

    def complete(self, path: str, upload: Any) -> bytes:
        """Completes a stored upload of one part, and returns the object."""
        part = f"<Part><PartNumber>1</PartNumber><ETag>{upload['etag']}</ETag></Part>"
        parts = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()
        self.s3("POST", path, f"uploadId={upload['id']}", parts)
        return self.s3("GET", path).body

    def latest(self, rows: Any) -> dict[str, Any]:
        """The row of each path in this generation, which is empty for one that came later."""
        latest: dict[str, Any] = {}
        for row in rows:
            latest.setdefault(row["path"], {})
            if row["since"] <= self.generation:
                latest[row["path"]] = row
        return latest

    def compare_object(self, path: str, row: Any, query: str = "") -> None:
        """A row without a digest says that the object is not there."""
        headers = customer(CUSTOMER_KEY) if row.get("sse") == "c" else None
        got = self.s3("GET", path, query, headers=headers)
        same((path, query, got.body), got.status, 200 if "digest" in row else 404)
        if "digest" in row:
            is_customers = f"{SSE}-customer-algorithm" in got.headers
            sse = "c" if is_customers else "s3" if SSE in got.headers else ""
            found = [sse, len(got.body), digest(got.body), got.headers["etag"].strip('"')]
            same(row, found, [row[it] for it in ("sse", "size", "digest", "etag")])

    def compare_ranges(self, rows: Any) -> None:
        for row in rows:
            got = self.s3("GET", row["path"], headers={"range": f"bytes={row['bytes']}"})
            same(row, digest(got.body), row["digest"])

    def scrub(self) -> None:
        def are_alive() -> bool:
            servers = self.listed("fs", "df")["servers"]
            return len([server for server in servers if server["alive"]]) == len(self.nodes)

        same("all chunkservers", eventually(are_alive), True)
        damaged = [node["scrub"]["damaged"] for node in self.listed("fs", "scrub")]
        same("damaged replicas and fragments", damaged, [0] * len(self.nodes))

    def compare_layout(self, level: int, wanted: Any) -> None:
        """Level, racks, replicas and groups are as they were stored, and nothing was set aside."""
        same("the level", self.listed("upgrade", "status")["level"], level)
        rows = self.listed("node", "list")
        nodes = [(row["node"], row["state"], row["location"]["rack"]) for row in rows]
        same("nodes", nodes, [(node.number, "active", f"r{node.number}") for node in self.nodes])
        self.any().wait_until_healthy(self.program)
        groups = self.listed("status", "--placement")["placement"]["groups"]
        voters = {group["name"]: len(group["voters"]) for group in groups}
        same("replicas", subset(voters, wanted["replicas"]), wanted["replicas"])
        placed = {row["bucket"]: row["group"] for row in self.listed("fs", "groups", "--buckets")}
        same("the groups of buckets", placed, wanted["groups"])
        data = self.any().folder / "data"
        same("data set aside", [*data.glob("**/set-aside"), *data.glob("**/*.damaged")], [])

    def compare_settings(self, rows: Any) -> None:
        for row in rows:
            text = self.s3("GET", row["path"], row["query"]).body.decode()
            same((row, text), all(words in text for words in row["has"]), True)


def once_served(
    node: Node,
    port: int,
    path: str,
    body: bytes,
    login: Path | None,
    head: dict[str, str] | None = None,
    method: str = "POST",
) -> bytes:
    """The answer at the port of a keyspace or service, which opens some time after the node."""
    bodies: list[bytes] = []
    head = head or {"idempotency-key": "check"}

    def is_answered() -> bool:
        try:
            answer = node.request(node.moved(port), method, path, head, body, 1, login)
        except OSError, http.client.HTTPException:
            return False
        bodies.append(answer.body)
        return answer.status == 200

    same(f"an answer at port {port}", eventually(is_answered), True)
    return bodies[-1]


def place(number: int, folder: Path, base_port: int) -> Node:
    """A node whose services, ten ports apart, lie between the nodes' own ports."""
    row, column = divmod(number - 1, 6)
    first_service = base_port + 40 * row + 4 + column
    offset = first_service - FIRST_SERVICE_PORT - (number - 1)
    return Node(number, folder, base_port, True, offset)
