"""Upgrades the last release node by node under load, goes back, upgrades again and finishes."""

import argparse
import json
import subprocess

from cluster import PATIENCE_SECONDS, Node, same
from level1 import check, released_nodes
from load import Load


def replace(some: list[Node], program: str, nodes: list[Node], programs: list[str]) -> None:
    for node in some:
        node.stop(in_order=True)
        node.start(program, nodes)
        check(nodes, programs, only=node)
        print(f"node {node.number} runs {program}", flush=True)


def refused(done: subprocess.CompletedProcess[bytes], words: str) -> None:
    same(done, (done.returncode, words in done.stderr.decode()), (1, True))


def levels(node: Node, program: str) -> tuple[int, int]:
    """That which the cluster uses, and that which the node knows."""
    status = json.loads(node.must(program, "upgrade", "status", "--output=json"))
    return status["level"], status["nodes"][str(node.number)]


def arguments(description: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("program")
    parser.add_argument("previous", help="the program of the last release")
    parser.add_argument("etcd_client", help="tests/clients/go/load, built")
    parser.add_argument("--base-port", type=int, default=24700)
    return parser.parse_args()


def main() -> None:
    given = arguments(__doc__)
    new, old = programs = [given.program, given.previous]
    with released_nodes(old, given.base_port) as nodes:
        check(nodes, programs, only=nodes[0])
        # A release of level 1 has no such command; a later one makes the cluster its own with it.
        if nodes[0].run(old, "upgrade", "status").returncode == 0:
            nodes[0].must(old, "upgrade", "finish")
        load = Load(given.etcd_client, nodes)
        try:
            replace(nodes[:2], new, nodes, programs)
            used, known = levels(nodes[0], new)
            if used < known:
                refused(nodes[0].run(new, "upgrade", "finish"), "node 3 runs an older release")
            if used == 1:
                refused(nodes[0].run(new, "s3", "key", "create", "--account=ann"), "upgrade finish")
            replace(nodes[2:], new, nodes, programs)
            replace(nodes, old, nodes, programs)
            replace(nodes, new, nodes, programs)
            nodes[0].must(new, "upgrade", "finish")
            nodes[1].must(new, "s3", "key", "create", "--account=ann")
            check(nodes, programs)
        finally:
            etcd, s3 = load.end()
        if used < known:
            nodes[0].stop(in_order=True)
            nodes[0].start(old, nodes)
            ended = nodes[0].process and nodes[0].process.wait(PATIENCE_SECONDS)
            same("the old program", ended, 1)
            same("its reason", "has format" in nodes[0].log().read_text(), True)
    print(f"etcd: {etcd}\nS3: {s3}, {load.repeated} attempts repeated")
    same("failed requests", etcd.failed + s3.failed, [])


if __name__ == "__main__":
    main()
