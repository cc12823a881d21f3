"""Copies, moves and syncs into a bucket with a default key, through a node of the last release."""

import tempfile
from pathlib import Path

from cluster import Node, running, same
from upgrade import arguments

DEFAULT_KEY = (
    b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
    b"<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>ledger</KMSMasterKeyID>"
    b"</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
)
CONTENT = b"figures " * 1000


def copy_all(older: Node, new: str) -> None:
    for name in ("one", "two", "in/three", "out/four"):
        same(name, older.s3("PUT", f"/plain/{name}", body=CONTENT).status, 200)
    older.must(new, "fs", "cp", "/plain/one", "/sealed/copied")
    older.must(new, "fs", "mv", "/plain/two", "/sealed/moved")
    older.must(new, "fs", "cp", "-r", "/plain/in", "/sealed/folder")
    older.must(new, "fs", "sync", "/plain/in", "/sealed/synced")
    older.must(new, "fs", "mv", "/plain/out", "/sealed/out")
    snapshot = older.run(new, "fs", "snapshot", "/plain/in", "/sealed/snapshot")
    same("a snapshot of plain files", snapshot.returncode, 1)
    for name in ("copied", "moved", "folder/three", "synced/three", "out/four"):
        answer = older.s3("GET", f"/sealed/{name}")
        key = answer.headers.get("x-amz-server-side-encryption-aws-kms-key-id", "")
        same(name, (answer.body, key.endswith("ledger")), (CONTENT, True))
        same(name, b"copy-source" in older.must(new, "fs", "stat", f"/sealed/{name}"), False)
    for name in ("two", "out/four"):
        same(name, older.s3("GET", f"/plain/{name}").status, 404)


def main() -> None:
    given = arguments(__doc__)
    new, old = given.program, given.previous
    with tempfile.TemporaryDirectory() as folder:
        nodes = [Node(number, Path(folder), given.base_port) for number in (1, 2, 3)]
        with running(nodes):
            for node in nodes:
                node.start(old, nodes)
            older = nodes[0]
            older.wait_until_ready()
            access_key = ["--access-key=onefold", "--secret-key=onefold-secret"]
            older.must(old, "s3", "key", "create", *access_key)
            older.must(old, "s3", "kms", "create", "ledger")
            for bucket in ("/plain", "/sealed"):
                older.must(old, "fs", "mkdir", bucket)
            same("the default", older.s3("PUT", "/sealed", "encryption", DEFAULT_KEY).status, 200)
            nodes[1].stop(in_order=True)
            nodes[1].start(new, nodes)
            nodes[1].wait_until_ready()
            copy_all(older, new)
    print("all copies are under the default key")


if __name__ == "__main__":
    main()
