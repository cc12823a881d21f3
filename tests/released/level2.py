"""Starts a build on the encrypted nodes of level 2, restores their backups, and reads all back."""

import argparse
import json
import time
from base64 import b64decode
from pathlib import Path
from typing import Any

from cluster import Node, b64, running, same, unpacked
from stored import CUSTOMER_KEY, KEEP_ALL, SSE, Site, customer, digest, once_served

HERE = Path(__file__).parent / "level2"
WANTED = json.loads((HERE / "contents.json").read_bytes())
# Generations 1 and 2 are the backups; this one is the cluster as it was left.
LAST = 3
# The stored ports lie between this one and a hundred above.
STORED_PORTS = 1000
TEAM_PORT, SERVICE_PORTS = 1060, {"pair": 1070, "durable": 1080}


def record(answer: Any) -> list[object] | None:
    same(answer, "header" in answer, True)
    for kv in answer.get("kvs", []):
        numbers = ("mod_revision", "create_revision", "version", "lease")
        return [digest(b64decode(kv.get("value", ""))), *(int(kv.get(it, 0)) for it in numbers)]
    return None


def read_keys(site: Site) -> None:
    latest: dict[tuple[str, str], object] = {}
    for row in WANTED["keys"]:
        keyspace, key = row["keyspace"], b64(row["key"].encode())
        latest.setdefault((keyspace, key), None)
        if row["since"] <= site.generation:
            latest[keyspace, key] = row["kv"]
            then = site.any().etcd("kv/range", keyspace, key=key, revision=row["revision"])
            same(row, record(then), row["kv"])
    for node in site.nodes:
        for (keyspace, key), kv in latest.items():
            same((node.number, keyspace, key), record(node.etcd("kv/range", keyspace, key=key)), kv)
        for prefix, count in WANTED["counts"].items():
            start, end = b64(f"{prefix}/".encode()), b64(f"{prefix}0".encode())
            answer = node.etcd("kv/range", key=start, range_end=end, count_only=True)
            same(prefix, int(answer.get("count", 0)), count if site.generation == LAST else 0)
    node, lease = site.any(), WANTED["lease"]
    answer = node.etcd("lease/timetolive", ID=lease["id"], keys=True)
    same(answer, 0 < int(answer["TTL"]) <= int(answer["grantedTTL"]) == lease["ttl"], True)
    same(answer, answer["keys"], [b64(b"leased")])
    plan = json.dumps({"key": b64(b"plan")}).encode()
    body = once_served(node, TEAM_PORT, "/v3/kv/range", plan, node.admin_login())
    same("the port of a keyspace", record(json.loads(body)), latest["team", b64(b"plan")])
    site.says("--output=json kv keyspace show team", str(WANTED["keyspace_quota"]))
    for password in (WANTED["password"], "another"):
        answer = node.etcd("auth/authenticate", "guarded", name="ann", password=password)
        same(answer, "token" in answer, password == WANTED["password"])


def read_objects(site: Site) -> None:
    latest: dict[tuple[str, str], Any] = {}
    for row in WANTED["objects"]:
        latest.setdefault((row["path"], ""), {})
        if row["since"] <= site.generation:
            latest[row["path"], ""] = latest[row["path"], row["version"]] = row
    for (path, version), row in latest.items():
        site.compare_object(path, row, version and f"versionId={version}")
    through_cli = digest(site.must("fs", "cat", "/secret/s3-large"))
    same("SSE-S3 through fs", through_cli, latest["/secret/s3-large", ""]["digest"])
    later = site.generation > 1
    tail = site.must("fs", "tail", "--from-record=90", "/plain/records")
    same("records", digest(tail), WANTED["records"][later])
    page = site.s3("GET", "/versions", "versions").body
    counts = [page.count(b"<Version>"), page.count(b"<DeleteMarker>")]
    same("versions", counts, WANTED["versions"][later])
    headers = site.s3(
        "HEAD", "/plain/described", headers={"x-amz-checksum-mode": "ENABLED"}
    ).headers
    same("headers", {it: headers.get(it) for it in WANTED["headers"]}, WANTED["headers"])


def read_protections(site: Site) -> None:
    site.compare_settings(WANTED["settings"])
    secret = "/secret/c-large"
    same("SSE-C without a key", site.s3("GET", secret).status, 400)
    same("with another", site.s3("GET", secret, headers=customer(bytes(32))).status, 403)
    part = site.s3("GET", secret, headers={**customer(CUSTOMER_KEY), "range": "bytes=65530-65600"})
    same("a range with the right one", digest(part.body), WANTED["range"])
    stored = site.s3("PUT", "/vault/new", body=bytes(9000))
    same("a bucket's default", stored.headers.get(SSE), "AES256")
    removed = site.s3("DELETE", "/locked/deed", f"versionId={WANTED['locked']}")
    same("a locked version", removed.status, 403)
    site.says("fs quota /versions", WANTED["bucket_quota"])
    site.says("s3 object-ownership", "BucketOwnerPreferred")


def read_rights(site: Site) -> None:
    for kind, field in (("user", "role"), ("group", "users")):
        wanted = [it for it in WANTED[f"{kind}s"] if it["since"] <= site.generation]
        found = {
            it["name"]: {**it, "policy": bool(it["policy"])} for it in site.listed(kind, "list")
        }
        same(kind, sorted(found), [it["name"] for it in wanted])
        for row in wanted:
            names = (field, "grants", "policy", *(["groups"] if kind == "user" else []))
            same(row, [found[row["name"]][it] for it in names], [row[it] for it in names])
    for row in WANTED["requests"]:
        body = b"x" if row["method"] == "PUT" else b""
        answer = site.s3(row["method"], row["path"], body=body, key=row["key"])
        same(row, answer.status, row["status"])
    node = site.any()
    ann = site.log_in("ann")
    for command, is_allowed in (
        ("fs cat /plain/described", True),
        ("fs cat /secret/s3-small", False),
        ("kv --keyspace=team get plan", True),
        ("kv get colour", False),
    ):
        same(command, site.may(ann, *command.split()), is_allowed)
    for key, is_allowed in ((b"app/a", True), (b"other", False)):
        same(key, "header" in node.etcd("kv/range", "guarded", ann, key=b64(key)), is_allowed)
    job = site.must("mr", "status", WANTED["job"], login=ann).lower()
    same(job, b"succeeded" in job, True)


def read_services(site: Site) -> None:
    for name, counts in WANTED["services"].items():
        count = counts[site.generation - 1] + 1
        answer = once_served(site.any(), SERVICE_PORTS[name], "/", b"", None)
        same(name, [int(it) for it in answer.split()], [count, 3 * count])


def read_what_backups_lack(site: Site) -> None:
    keys, plan = site.any().folder / "data" / "keys", ("kv", "--keyspace=team", "get", "plan")
    seconds_left = WANTED["logins_end"] - time.time()
    if abs(seconds_left) > 600:
        same("a stored login", site.may(keys / "ann.pem", *plan), seconds_left > 0)
    same("that of a removed user", site.may(keys / "gone.pem", *plan), False)
    for node in site.nodes:
        authority = (node.data_dir() / "tls" / "ca.pem").read_bytes()
        same("the certificate authority", digest(authority), WANTED["authority"])
        same("data set aside", (node.data_dir() / "set-aside").exists(), False)
    states = [it["state"] for it in site.listed("node", "list", "--all")]
    same("nodes", states, ["active", "active", "active", "removed"])
    site.says("backup schedule show", "s3://shelf/nightly")
    for path, wanted in WANTED["undelete"].items():
        site.must("fs", "undelete", path)
        same(path, digest(site.must("fs", "cat", path)), wanted)
    upload = WANTED["upload"]
    same("an upload", digest(site.complete("/secret/unfinished", upload)), upload["sha"])
    site.must(*"mr run wordcount --input=/vault/words --output=/plain/again --reducers=1".split())
    same("a job", digest(site.must("fs", "cat", "/plain/again/part-r-00000")), WANTED["words"])
    site.must("fs", "scrub")
    site.any().wait_until_healthy(site.program)


def read_all(site: Site) -> None:
    for read in (read_keys, read_objects, read_protections, read_rights, read_services):
        read(site)


def send_stray_session_tokens(site: Site) -> None:
    """The release ignored them, and its keys do so for good."""
    stray = {"x-amz-security-token": "left-over"}
    site.must("s3", "key", "create", "--access-key=example-new", "--secret-key=throw-away-new")
    site.must("upgrade", "finish")
    for key, status in [("main", 200), ("new", 400)]:
        same(f"the key {key}", site.s3("GET", "/", headers=stray, key=key).status, status)


def check_nodes(program: str, nodes: list[Node]) -> None:
    with running(nodes):
        for node in nodes:
            key = node.folder / "data" / "keys" / f"node{node.number}.key"
            node.start(program, nodes, f"--encryption-key-file={key}", *KEEP_ALL)
        for node in nodes:
            node.wait_until_ready()
        site = Site(program, nodes, LAST)
        site.wait_until_addresses_are_noted()
        read_all(site)
        read_what_backups_lack(site)
        send_stray_session_tokens(site)


def check_backup(program: str, node: Node, generation: int) -> None:
    data = node.folder / "data"
    target = (str(data / "backups"), f"--key-file={data / 'keys' / 'backup.key'}")
    with running([node]):
        node.start(program, [], "--tls", "--no-initial-s3-key", *KEEP_ALL)
        node.wait_until_ready()
        site = Site(program, [node], generation)
        site.must("backup", "restore", *target, f"--backup={WANTED['backups'][generation - 1]}")
        read_all(site)
        if generation == len(WANTED["backups"]):
            site.must("backup", "verify", *target)
            site.must("backup", "create", *target, "--take-over")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--base-port", type=int, default=24700)
    given = parser.parse_args()
    with unpacked(HERE / "data.tar.xz") as folder:
        offset = given.base_port - STORED_PORTS
        nodes = [Node(number, folder, given.base_port, True, offset) for number in range(1, 6)]
        check_nodes(given.program, nodes[:3])
        for generation, node in enumerate(nodes[3:], 1):
            check_backup(given.program, node, generation)
    print("everything is as it was released")


if __name__ == "__main__":
    main()
