"""Mounts the bucket of level 3 that was written through a mount, and compares its tree."""

import fcntl
from pathlib import Path
from typing import Any

from cluster import eventually, same
from mounted_trees import compare_tree, mounted
from stored import Site, digest


def can_lock(path: Path) -> bool:
    with path.open("rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


def read_mount(site: Site, wanted: Any, has_lock: bool) -> None:
    """`has_lock` if the cluster remembers the lock of a mount that was killed."""
    with mounted(site, "/posix") as folder:
        tree = folder / "tree"
        compare_tree(tree, wanted["tree"])
        with (tree / "one").open("ab") as file:
            file.write(b"appended")
        linked = site.must("fs", "cat", "/posix/tree/shared/three")
        same("a write under another name", linked.endswith(b"appended"), True)
        with (tree / "sparse").open("r+b") as file:
            file.seek(5_000_000)
            file.write(b"x" * 200_000)
        sparse = site.must("fs", "cat", "/posix/tree/sparse")
        same("a write among many extents", digest(sparse), wanted["overwritten"])
        if has_lock:
            same("the lock has ended", eventually(lambda: can_lock(folder / "locked")), True)
            same("what its holder synced", (folder / "locked").read_bytes(), b"synced")
