"""Reads back the keys, files, limits and mounted trees of level 4."""

import hashlib
import json
import re
import stat
import tempfile
from base64 import b64decode
from pathlib import Path
from typing import Any

from cluster import Node, b64, same
from mounted_trees import compare_tree, mounted
from stored import SSE, Site, digest, subset

HERE = Path(__file__).parent / "level4"
WANTED = json.loads((HERE / "contents.json").read_bytes())
NAMED_KEY = f"{SSE}-aws-kms-key-id"


def content(name: str, size: int) -> bytes:
    """What was sent under this name: lines that each have the name and their offset."""
    lines = (f"{name} {offset:x} ".ljust(127, ".") + "\n" for offset in range(0, size, 128))
    return "".join(lines).encode()[:size]


def small_files(generation: int) -> dict[str, bytes]:
    """The bucket /small from generation 2 on. Its files were packed, and its backups are layers."""
    numbers = [*range(10), *range(20, 300)]
    files = {f"cold/{n:03}": content(f"cold {n}", 512 + n * 3584 // 299) for n in numbers}
    renamed = "before" if generation == 2 else "after"
    files |= {f"{renamed}/{n}": content(f"before {n}", 700 + n) for n in range(5)}
    files["cold/001"] = content("second", 9000)
    if generation == 2:
        return files | {"cold/000": content("second", 900), "new": content("new", 2000)}
    files |= {"cold/000": content("third", 901), "cold/010": content("back again", 800)}
    if generation > 3:
        files["cold/002"] = files["cold/002"][:100] + b"patched" + files["cold/002"][107:]
        files["warm"] = content("warm", 1500)
    return files


def elements(page: bytes, name: str) -> list[dict[str, str]]:
    """The fields of each XML element of this name."""
    found = re.findall(rf"<{name}>(.*?)</{name}>", page.decode(), re.DOTALL)
    return [dict(re.findall(r"<(\w+)>([^<]*)</\1>", element)) for element in found]


def owner_of(path: str) -> str:
    return "shop" if path.startswith("/shop-") else "main"


def keys_of(node: Node, batch: Any, revision: int) -> list[object]:
    """The number and the digest of the keys that one batch of clients has written."""
    start, end = (b64(f"{batch['prefix']}{last}".encode()) for last in "/0")
    answer = node.etcd("kv/range", batch["keyspace"], key=start, range_end=end, revision=revision)
    same(answer, "header" in answer, True)
    rows = [
        [b64decode(kv["key"]).decode(), int(kv["mod_revision"]), b64decode(kv["value"]).decode()]
        for kv in answer.get("kvs", [])
    ]
    return [len(rows), digest(json.dumps(rows).encode())]


def read_keys(site: Site) -> None:
    for batch in WANTED["batches"]:
        left = [0, digest(b"[]")]
        if batch["since"] <= site.generation:
            same(batch, keys_of(site.any(), batch, batch["revision"]), batch["written"])
            left = batch["left"]
        for node in site.nodes:
            same((node.number, batch), keys_of(node, batch, 0), left)


def read_objects(site: Site) -> None:
    for path, row in site.latest(WANTED["objects"]).items():
        got = site.s3("GET", path, key=owner_of(path))
        same((path, got.body), got.status, 200 if "digest" in row else 404)
        if "digest" in row:
            found = {
                "key": got.headers.get(NAMED_KEY) or got.headers.get(SSE, ""),
                "size": len(got.body),
                "digest": digest(got.body),
                "etag": got.headers["etag"].strip('"'),
            }
            same(path, subset(row | found, row), row)
    site.compare_ranges(WANTED["ranges"])
    read_packed(site, "/small", site.generation)


def read_packed(site: Site, bucket: str, generation: int) -> None:
    files = small_files(generation)
    listed = elements(site.s3("GET", bucket, "list-type=2").body, "Contents")
    sizes = {row["Key"]: int(row["Size"]) for row in listed}
    same(bucket, sizes, {name: len(data) for name, data in files.items()})
    copy = Path(tempfile.mkdtemp(dir=site.any().folder)) / "all"
    site.must("fs", "get", "-r", f"{bucket}/", str(copy))
    for name, data in files.items():
        same((bucket, name), (copy / name).read_bytes(), data)
    got = site.s3("GET", f"{bucket}/cold/299", headers={"range": "bytes=1000-2999"})
    same("a range of a packed file", got.body, files["cold/299"][1000:3000])
    same("its ETag", got.headers["etag"].strip('"'), hashlib.md5(files["cold/299"]).hexdigest())


def read_records(site: Site) -> None:
    site.compare_settings(WANTED["settings"])
    listed = elements(site.s3("GET", "/imported", "versions").body, "Version")
    versions = [(row["Key"], row["VersionId"], row["LastModified"]) for row in listed]
    same("versions", versions, [(row["key"], row["id"], row["time"]) for row in WANTED["versions"]])
    for row in WANTED["versions"]:
        got = site.s3("GET", f"/imported/{row['key']}", f"versionId={row['id']}")
        same(row, (got.headers["x-amz-version-id"], digest(got.body)), (row["id"], row["digest"]))
    for row in WANTED["requests"]:
        same(row, site.s3(row["method"], row["path"], key=row["key"]).status, row["status"])
    same("a disabled key", b"KMS.DisabledException" in site.s3("GET", "/books/frozen").body, True)
    for row in WANTED["answers"]:
        answer = site.listed(*row["command"].split())
        if row["by"] == 0:
            answer = answer[0]
        elif row["by"]:
            answer = {record[row["by"]]: record for record in answer}
        same(row["command"], subset(answer, row["fields"]), row["fields"])


def use_limits_and_named_keys(site: Site) -> None:
    """This changes what the readers above expect."""
    for path, size, fits in (
        ("/shop-a/more", 20001, False),
        ("/shop-b/more", 20000, True),
        ("/shop-a/more", 1, False),
        ("/home/ann/more", 4001, False),
        ("/home/ann/more", 4000, True),
        ("/home/ann/deep/more", 1, False),
        ("/home/free", 9000, True),
        ("/home/robert/second", 1, True),
        ("/home/robert/third", 1, False),
        ("/books/new", 5000, True),
    ):
        put = site.s3("PUT", path, body=b"x" * size, key=owner_of(path))
        same((path, size, put), put.status == 200 if fits else b"QuotaExceeded" in put.body, True)
    new = site.s3("GET", "/books/new")
    same("the bucket's key", (new.headers[NAMED_KEY], new.body), ("ledger", b"x" * 5000))
    site.must("s3", "kms", "enable", "frozen")
    same("an enabled key", site.s3("GET", "/books/frozen").body, content("/books/frozen", 5000))
    for name in ("ledger", "outside"):
        site.must("s3", "kms", "rotate", name)
        same(name, site.s3("GET", f"/books/{name}-1").body, content(f"/books/{name}-1", 9000))
    site.s3("DELETE", "/imported/removed", f"versionId={WANTED['marker']}")
    same("an imported marker", site.s3("GET", "/imported/removed").body, content("removed", 300))


def read_mounts(site: Site) -> None:
    trees: dict[str, list[Any]] = {}
    for stored in WANTED["trees"]:
        row = dict(stored)
        trees.setdefault(row.pop("bucket"), []).append(row)
    for bucket, rows in trees.items():
        with mounted(site, f"{bucket}/tree") as tree:
            compare_tree(tree, rows)
            with (tree / "journal").open("r+b") as file:
                file.seek(65000)
                file.write(b"x" * 2000)
            with (tree / "journal").open("ab") as appended:
                appended.write(b"more")
            linked = site.s3("GET", f"{bucket}/tree/folder/second-name")
            same(f"a write under another name in {bucket}", digest(linked.body), WANTED["changed"])
    with mounted(site, "/home") as home:
        status = (home / "private").stat()
        kept = (stat.filemode(status.st_mode), status.st_uid, status.st_gid, status.st_size)
        same("what a put has kept", kept, ("-rw-------", 1000, 2000, 77))
