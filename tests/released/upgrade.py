"""Upgrades the last release node by node under load, goes back, upgrades again and finishes."""

import argparse
import subprocess

from check import check, must, released_nodes, same
from cluster import PATIENCE_SECONDS, Node
from load import Load


def replace(some: list[Node], program: str, nodes: list[Node], programs: list[str]) -> None:
    for node in some:
        node.stop(in_order=True)
        node.start(program, nodes)
        check(nodes, programs, only=node)
        print(f"node {node.number} runs {program}", flush=True)


def refused(done: "subprocess.CompletedProcess[bytes]", words: str) -> None:
    same(done, (done.returncode, words in done.stderr.decode()), (1, True))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("previous", help="the program of the last release")
    parser.add_argument("etcd_client", help="tests/clients/go/load, built")
    parser.add_argument("--base-port", type=int, default=24700)
    given = parser.parse_args()
    new, old = programs = [given.program, given.previous]
    with released_nodes(old, given.base_port) as nodes:
        check(nodes, programs, only=nodes[0])
        load = Load(given.etcd_client, nodes)
        try:
            replace(nodes[:2], new, nodes, programs)
            refused(nodes[0].run(new, "upgrade", "finish"), "node 3 runs an older release")
            refused(nodes[0].run(new, "s3", "key", "create", "--account=ann"), "upgrade finish")
            replace(nodes[2:], new, nodes, programs)
            replace(nodes, old, nodes, programs)
            replace(nodes, new, nodes, programs)
            must(nodes[0], new, "upgrade", "finish")
            must(nodes[1], new, "s3", "key", "create", "--account=ann")
            check(nodes, programs)
        finally:
            etcd, s3 = load.end()
        nodes[0].stop(in_order=True)
        nodes[0].start(old, nodes)
        same("the old program", nodes[0].process and nodes[0].process.wait(PATIENCE_SECONDS), 1)
        same("its reason", "has format 4" in nodes[0].log().read_text(), True)
    print(f"etcd: {etcd}\nS3: {s3}, {load.repeated} attempts repeated")
    same("failed requests", etcd.failed + s3.failed, [])


if __name__ == "__main__":
    main()
