"""Starts a build on the seven nodes of level 3, restores their backups, and reads all back."""

import argparse
import json
import re
from base64 import b64decode
from collections.abc import Callable
from pathlib import Path
from typing import Any

from cluster import Node, b64, eventually, running, same, unpacked
from level3_mount import read_mount
from stored import KEEP_ALL, Site, digest, once_served, place

HERE = Path(__file__).parent / "level3"
WANTED = json.loads((HERE / "contents.json").read_bytes())
# Both backups hold generation 1; this one is the cluster as it was left.
LAST = 2
NODES = 7
ENCRYPTED_NODE = 5
# They hold data fragments of every coded chunk, so without them the stored parity is read.
HOLDERS_OF_DATA = (2, 5)
# The nodes noted their disks below this folder.
STORED_FOLDER = "/srv/example"
SERVICE_PORTS = {"pair": 1100, "durable": 1110, "allowed": 1120, "refused": 1130}
VERSION_HEADERS = (
    "etag",
    "content-type",
    "x-amz-meta-colour",
    "x-amz-object-lock-mode",
    "x-amz-object-lock-legal-hold",
)

WORD_COUNT = "/jobs/wordcount.wasm --input=/late/text"
TOP_ORDERS = (
    "/jobs/top_orders.wasm --input=/jobs/orders.csv --input-format=csv --columns=id,city,total"
    " --file=/jobs/cities.tsv --env=top=2"
)
FAILED_JOB = "--resumable --mapper=cat --reducer=cat --input=/jobs/cities.tsv"

Reader = Callable[[Site], None]


def record(answer: Any) -> list[object] | None:
    same(answer, "header" in answer, True)
    for kv in answer.get("kvs", []):
        return [int(kv["mod_revision"]), digest(b64decode(kv["value"]))]
    return None


def read_keys(site: Site) -> None:
    latest: dict[tuple[str, str], object] = {}
    for row in WANTED["keys"]:
        if row["since"] <= site.generation:
            keyspace, key = row["keyspace"], b64(row["key"].encode())
            latest[keyspace, key] = row["digest"] and [row["revision"], row["digest"]]
            then = site.any().etcd("kv/range", keyspace, key=key, revision=row["revision"])
            same(row, record(then), latest[keyspace, key])
    concurrent = WANTED["concurrent_keys"] if site.generation == LAST else 0
    for node in site.nodes:
        for (keyspace, key), kv in latest.items():
            same((node.number, keyspace, key), record(node.etcd("kv/range", keyspace, key=key)), kv)
        answer = node.etcd("kv/range", key=b64(b"many/"), range_end=b64(b"many0"), count_only=True)
        same(answer, int(answer.get("count", 0)), concurrent)


def read_objects(site: Site) -> None:
    for path, row in site.latest(WANTED["objects"]).items():
        site.compare_object(path, row)
    site.compare_ranges(WANTED["ranges"])


def versions_in(site: Site, bucket: str) -> list[dict[str, str]]:
    """Each version and delete marker with what S3 says of it, in the order of the stored rows."""
    page = site.s3("GET", bucket, "versions").body.decode()
    rows = []
    for kind, entry in re.findall(r"<(Version|DeleteMarker)>(.*?)</\1>", page):
        fields = dict(re.findall(r"<(\w+)>([^<]*)</\1>", entry))
        row = {"bucket": bucket, "key": fields["Key"], "time": fields["LastModified"]}
        if kind == "Version":
            got = site.s3("GET", f"{bucket}/{fields['Key']}", f"versionId={fields['VersionId']}")
            row["digest"] = digest(got.body)
            row |= {name: got.headers.get(name, "").strip('"') for name in VERSION_HEADERS}
        rows.append(row)
    return sorted(rows, key=lambda row: (row["key"], row["time"]), reverse=True)


def read_buckets(site: Site) -> None:
    for bucket, storage in WANTED["storage"].items():
        same(bucket, site.listed("fs", "storage", bucket)["storage"], storage)
    site.compare_settings(WANTED["settings"])
    for bucket in ("/imported", "/moved"):
        wanted = [row for row in WANTED["versions"] if row["bucket"] == bucket]
        same(bucket, versions_in(site, bucket), wanted)
    part = site.s3("GET", "/imported/parts", "partNumber=2")
    same("a part of an imported object", digest(part.body), WANTED["second_part"])
    locked = site.s3("HEAD", "/imported/deed").headers["x-amz-version-id"]
    same("an imported lock", site.s3("DELETE", "/imported/deed", f"versionId={locked}").status, 403)
    tail = site.must("fs", "tail", "--from-record=90", "/wide/records")
    same("records", digest(tail), WANTED["records"])
    same("a quota", site.listed("fs", "quota", "/moved")["quota"]["files"], WANTED["quota_files"])
    for row in WANTED["requests"]:
        same(row, site.s3("GET", row["path"], key=row["key"]).status, row["status"])


def read_users_and_jobs(site: Site) -> None:
    users = [
        {"name": user["name"], "role": user["role"], "grants": sorted(user["grants"])}
        for user in site.listed("user", "list")
    ]
    same("users", users, WANTED["users"])
    owner, other = site.log_in("ann"), site.log_in("bob")
    for job, phase in WANTED["jobs"].items():
        status = json.loads(site.must("--output=json", "mr", "status", job, login=owner))
        same(job, status["summary"]["phase"].lower(), phase)
        same(f"{job} for another user", site.may(other, "mr", "status", job), False)

    def run(job: str, output: str, result: str) -> Any:
        flags = (*job.split(), "--reducers=1", f"--output={output}", "--output=json")
        printed = site.must("mr", "run", *flags, login=owner)
        written = site.must("fs", "cat", f"{output}/part-r-00000")
        same(job, digest(written), WANTED["outputs"][result])
        return json.loads(printed)

    run(WORD_COUNT, "/jobs/words-again", "words")
    if site.generation == LAST:
        run(TOP_ORDERS, "/jobs/top-again", "top")
        counters = run(FAILED_JOB, "/jobs/resumed", "resumed")["counters"]["task"]
        same("maps from the checkpoint", counters.get("resumed_maps"), 1)


def read_services(site: Site) -> None:
    def ask(name: str) -> str:
        return once_served(site.any(), SERVICE_PORTS[name], "/", b"", None).decode().strip()

    def has_written(name: str) -> bool:
        return record(site.any().etcd("kv/range", key=b64(name.encode()))) is not None

    for name, counts in WANTED["services"].items():
        same(name, ask(name), str(counts[site.generation - 1] + 1))
    for name, owner in WANTED["owners"].items():
        same(name, site.listed("service", "status", name)["owner"]["user"], owner)
    for name in ("allowed", "refused"):
        same(f"the key of {name} before its order", has_written(name), False)
        same(name, ask(name), "ordered")
    same("an order within its owner's rights", eventually(lambda: has_written("allowed")), True)
    is_denied = eventually(lambda: b"denied" in site.must("service", "logs", "refused"))
    same("an order beyond them", (is_denied, has_written("refused")), (True, False))


def read_layout(site: Site) -> None:
    """Where things are, which backups do not hold."""
    data = site.any().folder / "data"
    site.compare_layout(3, WANTED)
    events = site.listed("status", "--events")["events"]
    events = [{name: event[name] for name in ("time", "kind", "node")} for event in events]
    same("events that are gone", [row for row in WANTED["events"] if row not in events], [])
    disks = sorted((it["node"], it["path"], it["state"]) for it in site.listed("disk", "list"))
    wanted = [(row["node"], str(data / row["path"]), row["state"]) for row in WANTED["disks"]]
    same("disks", disks, wanted)


def read_what_backups_lack(site: Site) -> None:
    revoked = site.any().folder / "data" / "keys" / "revoked.pem"
    same("a revoked login", site.may(revoked, "fs", "ls", "/jobs"), False)
    for path, wanted in WANTED["undelete"].items():
        site.must("fs", "undelete", path)
        same(path, digest(site.must("fs", "cat", path)), wanted)
    upload = WANTED["upload"]
    same("an upload", digest(site.complete("/moved/unfinished", upload)), upload["digest"])
    stripes = bytes(range(256)) * 17_000
    same("a new coded object", site.s3("PUT", "/wide/new", body=stripes).status, 200)
    same("its bytes", digest(site.s3("GET", "/wide/new").body), digest(stripes))
    site.must("fs", "unavailable")


def start(program: str, some: list[Node], nodes: list[Node]) -> None:
    for node in some:
        flags = [f"--rack=r{node.number}", *KEEP_ALL]
        if node.number == ENCRYPTED_NODE:
            key = node.folder / "data" / "keys" / f"node{node.number}.key"
            flags.append(f"--encryption-key-file={key}")
        node.start(program, nodes, *flags)
    for node in some:
        node.wait_until_ready()


def check_nodes(program: str, nodes: list[Node], readers: list[Reader]) -> None:
    with running(nodes):
        start(program, nodes, nodes)
        site = Site(program, nodes, LAST)
        site.wait_until_addresses_are_noted()
        # Before any read, which would have a damaged replica repaired.
        site.scrub()
        away = [node for node in nodes if node.number in HOLDERS_OF_DATA]
        for node in away:
            node.stop(in_order=False)
        read_objects(Site(program, [node for node in nodes if node not in away], LAST))
        start(program, away, nodes)
        for read in (*readers, read_layout, read_what_backups_lack):
            read(site)


def check_backup(program: str, node: Node, name: str, readers: list[Reader]) -> None:
    data = node.folder / "data"
    target = (str(data / "backups"), f"--key-file={data / 'keys' / 'backup.key'}")
    with running([node]):
        node.start(program, [], "--tls", "--no-initial-s3-key", *KEEP_ALL)
        node.wait_until_ready()
        site = Site(program, [node], 1)
        site.must("backup", "restore", *target, f"--backup={name}")
        for read in readers:
            read(site)
        if name == WANTED["backups"][-1]:
            site.must("backup", "verify", *target)
            site.must("backup", "create", *target, "--take-over")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--base-port", type=int, default=24700)
    parser.add_argument("--mount", action="store_true", help="also read a mount; needs root")
    given = parser.parse_args()
    readers: list[Reader] = [
        read_keys,
        read_objects,
        read_buckets,
        read_users_and_jobs,
        read_services,
    ]
    if given.mount:
        readers.append(lambda site: read_mount(site, WANTED, has_lock=site.generation == LAST))
    with unpacked(HERE / "data.tar.xz") as folder:
        for path in folder.glob("data/node*/disks.json"):
            path.write_text(path.read_text().replace(STORED_FOLDER, str(folder)))
        nodes = [place(number, folder, given.base_port) for number in range(1, NODES + 1)]
        check_nodes(given.program, nodes, readers)
        for number, name in enumerate(WANTED["backups"], NODES + 1):
            check_backup(given.program, place(number, folder, given.base_port), name, readers)
    print("everything is as it was released")


if __name__ == "__main__":
    main()
