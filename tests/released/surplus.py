"""Upgrades nine nodes of a release under load, and sees their replicas and buckets find their places."""

import json
import tempfile
from pathlib import Path

from cluster import Node, eventually, running, same
from load import Load
from upgrade import arguments

NODES, HOLDERS, BUCKETS = 9, 7, 12
OWN_GROUPS = (1, 2, 3)


def content(bucket: int) -> bytes:
    """From a few bytes, which lie in the namespace, to some in chunks."""
    return b"%d " % bucket * (1 << (3 * bucket // 2))


def is_settled(node: Node, program: str) -> bool:
    """Whether seven nodes hold the cluster's own groups, and further namespace groups have buckets."""
    status = node.run(program, "status", "--output=json")
    placement = status.returncode == 0 and json.loads(status.stdout).get("placement")
    if not placement or placement["moves"]:
        return False
    own = [it for it in placement["groups"] if it["group"] in OWN_GROUPS]
    members = [len(it["voters"]) + it["learners"] for it in own]
    namespace = json.loads(node.must(program, "fs", "groups", "--output=json"))
    is_spread = sum(bool(it["buckets"]) for it in namespace) > 1
    return members == [HOLDERS] * len(OWN_GROUPS) and is_spread


def upgrade(nodes: list[Node], old: str, new: str, etcd_client: str) -> None:
    first, founders = nodes[0], nodes[:3]
    for node in founders:
        node.start(old, founders)
    first.wait_until_ready()
    for node in nodes[3:]:
        node.start(old, founders)
        node.wait_until_ready()
    first.must(old, "s3", "key", "create", "--access-key=onefold", "--secret-key=onefold-secret")
    for bucket in range(BUCKETS):
        same(bucket, first.s3("PUT", f"/old-{bucket}").status, 200)
        same(bucket, first.s3("PUT", f"/old-{bucket}/file", body=content(bucket)).status, 200)
    first.must(old, "kv", "put", "old", "kept")
    load = Load(etcd_client, nodes)
    try:
        for node in nodes:
            node.stop(in_order=True)
            node.start(new, founders)
            node.wait_until_ready()
        first.wait_until_healthy(new)
        first.must(new, "upgrade", "finish")
        if not eventually(lambda: is_settled(first, new)):
            said = first.run(new, "status").stdout + first.run(new, "fs", "groups").stdout
            raise SystemExit(f"replicas or buckets have not moved:\n{said.decode()}")
    finally:
        etcd, s3 = load.end()
    print(f"etcd: {etcd}\nS3: {s3}, {load.repeated} attempts repeated")
    same("failed requests", etcd.failed + s3.failed, [])
    for node in nodes:
        same(node.number, b"kept" in node.must(new, "kv", "get", "old"), True)
        for bucket in range(BUCKETS):
            same(bucket, node.s3("GET", f"/old-{bucket}/file").body, content(bucket))


def main() -> None:
    given = arguments(__doc__)
    with tempfile.TemporaryDirectory(prefix="onefold-released-") as folder:
        nodes = [Node(number + 1, Path(folder), given.base_port) for number in range(NODES)]
        with running(nodes):
            upgrade(nodes, given.previous, given.program, given.etcd_client)


if __name__ == "__main__":
    main()
