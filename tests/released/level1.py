"""Starts a build on the data of level 1, and reads everything back from every node."""

import argparse
import json
import re
import uuid
from base64 import b64decode
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote, unquote

from cluster import Node, b64, running, same, sha256, unpacked

HERE = Path(__file__).parent / "level1"
WANTED = json.loads((HERE / "contents.json").read_bytes())


def read_keys(node: Node) -> None:
    for key in WANTED["keys"]:
        name = bytes.fromhex(key["key"])
        for version in key["versions"]:
            revision = str(version.get("revision", 0))
            answer = node.etcd("kv/range", key["keyspace"], key=b64(name), revision=revision)
            same(answer, "header" in answer, True)
            fields = ("mod_revision", "create_revision", "version", "lease")
            got = [
                [sha256(b64decode(kv.get("value", ""))), *(int(kv.get(it, 0)) for it in fields)]
                for kv in answer.get("kvs", [])
            ]
            wanted = [version.get(it, 0) for it in ("sha256", "mod", "create", "version", "lease")]
            same((revision, name), got, [wanted] if version["sha256"] else [])
    for place, count in WANTED["counts"].items():
        keyspace, prefix = place.split(":")
        start, end = b64(prefix.encode()), b64(prefix.encode() + b"\xff")
        answer = node.etcd("kv/range", keyspace, key=start, range_end=end, count_only=True)
        same(place, int(answer["count"]), count)
    for lease in WANTED["leases"]:
        answer = node.etcd("lease/timetolive", ID=str(lease["id"]), keys=True)
        same(answer, 0 < int(answer["TTL"]) <= int(answer["grantedTTL"]) == lease["ttl"], True)
        same(answer, sorted(b64decode(it).decode() for it in answer.get("keys", [])), lease["keys"])


def read_objects(node: Node) -> None:
    for file in WANTED["objects"]:
        query = f"versionId={file['version']}" if file.get("version") else ""
        status, headers, body = node.s3("GET", f"/{file['bucket']}/{file['key']}", query)
        same(file, status, 200 if file["sha256"] else 404)
        if file["sha256"]:
            same(file, (len(body), sha256(body)), (file["size"], file["sha256"]))
        for name, value in {"etag": file.get("etag"), **file.get("headers", {})}.items():
            if value:
                same(file, headers.get(name), value)
    for listing in WANTED["listings"]:
        query = "list-type=2&prefix=" + quote(listing["prefix"], safe="")
        page = node.s3("GET", f"/{listing['bucket']}", query).body.decode()
        same(query, [unquote(it) for it in re.findall("<Key>(.*?)</Key>", page)], listing["keys"])
    for setting in WANTED["settings"]:
        status, _, body = node.s3("GET", f"/{setting['path']}", setting["query"])
        same(setting, (status, setting["has"] in body.decode()), (200, True))
    body = node.s3("GET", "/versions", "versions").body
    counts = {"versions": body.count(b"<Version>"), "markers": body.count(b"<DeleteMarker>")}
    same("versions", counts, WANTED["versions"])
    key = WANTED["read_only_key"]
    for method, status in [("GET", 200), ("PUT", 403)]:
        answer = node.s3(method, "/plain/described", access=key["access"], secret=key["secret"])
        same(f"{method} with the read-only key", answer.status, status)


def read_by_commands(node: Node, program: str) -> None:
    for file in WANTED["records"]:
        tail = node.must(program, "fs", "tail", "--from-record", str(file["from"]), file["path"])
        same(file, sha256(tail), file["sha256"])
    for command, pattern in [
        ("kv keyspace list", "second.*active"),
        (f"mr status {WANTED['job']}", "(?i)succeeded"),
        ("fs quota /versions", re.escape(WANTED["quota"])),
    ]:
        said = node.must(program, *command.split()).decode()
        same(said, bool(re.search(pattern, said)), True)


def write(node: Node, other: Node, program: str) -> None:
    name, text = uuid.uuid4().hex, b"word\n" * 20_000
    for keyspace in ([], ["--keyspace", "second"]):
        node.must(program, "kv", *keyspace, "put", "new", name)
        same("a put", name.encode() in other.must(program, "kv", *keyspace, "get", "new"), True)
    node.must(program, "fs", "mkdir", f"/{name}")
    (node.folder / "text").write_bytes(text)
    node.must(program, "fs", "put", str(node.folder / "text"), f"/{name}/first")
    node.must(program, "fs", "mv", f"/{name}/first", f"/{name}/in/a")
    same("an upload", node.s3("PUT", f"/{name}/in/b", body=text).status, 200)
    same("its download", other.s3("GET", f"/{name}/in/b").body, text)
    job = ["mr", "run", "wordcount", f"--input=/{name}/in/", f"--output=/{name}/out"]
    node.must(program, *job)
    node.must(program, *job, "--overwrite")
    node.must(program, "fs", "rm", f"/{name}/in/a")
    node.must(program, "fs", "undelete", f"/{name}/in/a")
    parts = re.findall(r"part-r-\d+", other.must(program, "fs", "ls", f"/{name}/out/").decode())
    counts = [other.must(program, "fs", "cat", f"/{name}/out/{part}") for part in parts]
    same("a job", b"".join(counts), b"word\t40000\n")


def check(nodes: list[Node], programs: list[str], only: Node | None = None) -> None:
    for node in nodes:
        node.wait_until_ready()
    for node in [only] if only else nodes:
        read_keys(node)
        read_objects(node)
        for program in programs:
            read_by_commands(node, program)
            write(node, nodes[node.number % len(nodes)], program)
    nodes[0].wait_until_healthy(programs[0])


@contextmanager
def released_nodes(program: str, base_port: int) -> Iterator[list[Node]]:
    with unpacked(HERE / "data.tar.xz") as folder:
        nodes = [Node(number, folder, base_port) for number in (1, 2, 3)]
        with running(nodes):
            for node in nodes:
                node.start(program, nodes)
            yield nodes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--base-port", type=int, default=24700)
    given = parser.parse_args()
    with released_nodes(given.program, given.base_port) as nodes:
        check(nodes, [given.program])
    print("everything is as it was released")


if __name__ == "__main__":
    main()
