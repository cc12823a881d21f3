"""CephFS on three object store daemons, with one monitor and one metadata server."""

import subprocess
import uuid
from collections.abc import Callable
from pathlib import Path

from nodes import wait_until

STORES = 3
# A daemon's file only takes what is written.
STORE_BYTES = 30 << 30
SETTINGS = """[global]
fsid = {cluster}
mon host = {monitor}
public addr = {address}
auth cluster required = none
auth service required = none
auth client required = none
admin socket =
run dir = {home}
log file = {home}/$name.log
mon cluster log file = {home}/cluster.log
mon data = {home}/mon
osd data = {home}/store-$id
mds data = {home}/mds
osd pool default size = {stores}
osd crush chooseleaf type = 0
osd pool default pg num = 16
osd pool default pg autoscale mode = off
bluestore block size = {store_bytes}
mds early reply = {replies_early}
"""


def start_ceph(
    settings: Path, address: str, port: int, serve: Callable[..., int], *, syncs_names: bool
) -> list[int]:
    """Writes `settings`, has `serve` start each daemon, and returns their processes.

    By default the metadata server answers before its journal is synced, unless it `syncs_names`.
    """
    home, cluster = settings.parent, str(uuid.uuid4())
    monitor = f"[v2:{address}:{port},v1:{address}:{port + 1}]"
    text = SETTINGS.format(
        cluster=cluster,
        monitor=monitor,
        address=address,
        home=home,
        stores=STORES,
        store_bytes=STORE_BYTES,
        replies_early=str(not syncs_names).lower(),
    )
    settings.write_text(text)

    def run(program: str, *words: str) -> str:
        command = [program, f"--conf={settings}", *words]
        return subprocess.check_output(command, cwd=home, text=True, stderr=subprocess.STDOUT)

    def daemon(program: str, name: str) -> int:
        return serve(program, f"--conf={settings}", "-f", "-i", name)

    run("monmaptool", "--create", "--fsid", cluster, "--addv", "a", monitor, "monmap")
    run("ceph-mon", "--mkfs", "-i", "a", "--monmap", "monmap")
    pids = [daemon("ceph-mon", "a")]
    for number in map(str, range(STORES)):
        store = str(uuid.uuid4())
        run("ceph", "osd", "new", store)
        (home / f"store-{number}").mkdir()
        run("ceph-osd", "-i", number, "--mkfs", "--osd-uuid", store)
        pids.append(daemon("ceph-osd", number))
    for pool in ("names", "data"):
        run("ceph", "osd", "pool", "create", pool)
    run("ceph", "fs", "new", "work", "names", "data")
    (home / "mds").mkdir()
    pids.append(daemon("ceph-mds", "a"))
    wait_until("all stores are up", lambda: f"{STORES} up" in run("ceph", "osd", "stat"))
    wait_until("the metadata server is active", lambda: "up:active" in run("ceph", "mds", "stat"))
    return pids
