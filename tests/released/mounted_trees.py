"""Mounts of stored buckets, and the trees that they show."""

import os
import stat
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from cluster import ENVIRONMENT, PATIENCE_SECONDS, eventually, same
from stored import Site, digest


@contextmanager
def mounted(site: Site, bucket: str, *flags: str) -> Iterator[Path]:
    node = site.any()
    folder = Path(tempfile.mkdtemp(prefix="mount-", dir=node.folder))
    command = [site.program, f"--endpoint={node.address('listen')}"]
    command += [f"--login={node.admin_login()}", "fs", "mount", bucket, str(folder), *flags]
    with subprocess.Popen(command, env={**ENVIRONMENT, "XDG_CONFIG_HOME": os.devnull}) as mount:
        try:
            eventually(lambda: folder.is_mount() or mount.poll() is not None)
            same(f"{bucket} is mounted", folder.is_mount(), True)
            yield folder
        finally:
            subprocess.run(["umount", "--lazy", folder], check=False)
            mount.terminate()
            mount.wait(PATIENCE_SECONDS)


def describe(top: Path) -> dict[str, dict[str, object]]:
    """A row for each path below `top`. Hard links have the same `first_name`."""
    rows = {}
    first_names: dict[int, str] = {}
    for path in sorted(top.rglob("*"), key=str):
        name = str(path.relative_to(top))
        status = path.lstat()
        attributes = {
            key: digest(os.getxattr(path, key, follow_symlinks=False))
            for key in os.listxattr(path, follow_symlinks=False)
        }
        row: dict[str, object] = {
            "path": name,
            "mode": stat.filemode(status.st_mode),
            "owner": status.st_uid,
            "group": status.st_gid,
            "modified_ns": status.st_mtime_ns,
            "attributes": attributes,
        }
        if not stat.S_ISDIR(status.st_mode):
            row["links"] = status.st_nlink
            row["first_name"] = first_names.setdefault(status.st_ino, name)
            row["size"] = status.st_size
            row["content"] = content(path, status)
        rows[name] = row
    return rows


def content(path: Path, status: os.stat_result) -> object:
    if stat.S_ISREG(status.st_mode):
        return digest(path.read_bytes())
    if stat.S_ISLNK(status.st_mode):
        return os.readlink(path)
    return status.st_rdev


def compare_tree(top: Path, rows: Any) -> None:
    found = describe(top)
    same("the names", sorted(found), sorted(row["path"] for row in rows))
    for row in rows:
        same(ascii(row["path"]), found[row["path"]], row)
