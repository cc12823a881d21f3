#!/usr/bin/env python3
"""Starts a node with many chunk files; prints how long it takes, and its memory.

The files are empty sealed replicas, which take an inode and 4 KiB each. No file refers to them, so
the node is stopped as soon as it has read their headers, before it removes them.
"""

import argparse
import contextlib
import json
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

HEADER_BYTES = 8192
SLOT_AT = 512


def table_entry(byte: int) -> int:
    for _ in range(8):
        byte = byte >> 1 ^ (0x82F63B78 if byte & 1 else 0)
    return byte


TABLE = [table_entry(byte) for byte in range(256)]


def with_crc32c(record: bytes) -> bytes:
    crc = 0xFFFFFFFF
    for byte in record:
        crc = TABLE[(crc ^ byte) & 0xFF] ^ crc >> 8
    return record + struct.pack("<I", crc ^ 0xFFFFFFFF)


def write_replicas(disks: list[Path], count: int) -> None:
    """As docs/formats/chunk.md describes them."""
    cluster = int((disks[0] / "chunks.format").read_text().splitlines()[1].split()[1], 16)
    slot = with_crc32c(struct.pack("<QQQII", 1, 1, 0, 0, 1))
    for chunk in range(1 << 32, (1 << 32) + count):
        identity = with_crc32c(b"1fCHUNK\n" + struct.pack("<IIQQ", 1, 65536, chunk, cluster))
        with open(f"{disks[chunk % len(disks)]}/{chunk:016x}.chunk", "wb", buffering=0) as file:
            file.write(identity.ljust(SLOT_AT, b"\0") + slot)
            file.truncate(HEADER_BYTES)
    subprocess.run(["sync", "--file-system", disks[0]], check=True)


@contextlib.contextmanager
def ready_node(options: argparse.Namespace, root: Path, disks: list[Path]) -> Iterator[int]:
    command = [options.program, "start", f"--data-dir={root}/data", "--no-initial-s3-key"]
    for port, flag in enumerate(["", "etcd-", "s3-", "http-"], options.base_port):
        command.append(f"--{flag}listen=127.0.0.1:{port}")
    command += [f"--chunk-dir={disk}" for disk in disks]
    with open(root / "log", "w") as log:
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as node:
            try:
                if not any("is ready" in line for line in node.stdout or []):
                    sys.exit((root / "log").read_text())
                yield node.pid
            finally:
                node.terminate()


def wait_for_disks(options: argparse.Namespace, holds: Callable[[Any], bool]) -> int:
    endpoint = f"--endpoint=127.0.0.1:{options.base_port}"
    command = [options.program, endpoint, "--login=none", "--output=json", "disk", "list", "1"]
    while True:
        disks = json.loads(subprocess.check_output(command))
        if any(disk["problem"] or disk["replicas_damaged"] for disk in disks):
            sys.exit(f"the node does not take the files: {disks}")
        if all(map(holds, disks)):
            return sum(disk["replicas"] for disk in disks)
        time.sleep(0.2)


def report(what: str, began: float, pid: int) -> None:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    status = dict(line.split(":", 1) for line in lines)
    now, peak = (int(status[name].split()[0]) >> 10 for name in ["VmRSS", "VmHWM"])
    print(f"{what:28} {time.monotonic() - began:6.1f} s {now:5} MiB, at most {peak}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", default="target/release/onefold")
    parser.add_argument("--files", type=int, default=1_000_000)
    parser.add_argument("--disks", type=int, default=4)
    parser.add_argument("--folder", help="where the temporary folder is made")
    parser.add_argument("--base-port", type=int, default=21900)
    parser.add_argument("--cold", action="store_true", help="drop the machine's caches; needs root")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="onefold-chunks-", dir=options.folder) as name:
        root = Path(name)
        disks = [root / f"disk{number}" for number in range(options.disks)]
        began = time.monotonic()
        with ready_node(options, root, disks) as node:
            report("ready without files", began, node)
        write_replicas(disks, options.files)
        if options.cold:
            Path("/proc/sys/vm/drop_caches").write_text("3")
        began = time.monotonic()
        with ready_node(options, root, disks) as node:
            report("ready", began, node)
            count = wait_for_disks(options, lambda disk: disk["state"] != "opening")
            report(f"serves {count} files", began, node)
            wait_for_disks(options, lambda disk: disk["replicas_unread"] == 0)
            report("has read all headers", began, node)


if __name__ == "__main__":
    main()
