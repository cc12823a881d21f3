"""Counts the FUSE requests and the calls to the cluster in each everyday step.

Needs strace, and runs in a network namespace of its own.
"""

import re
import subprocess
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from figures import parser_for, table
from mounts import COLD, EVERYDAY
from nodes import Setup
from systems import Onefold, set_up_network
from work import Sizes, Work

# From <linux/fuse.h>.
OPCODES = {
    1: "lookup", 3: "getattr", 4: "setattr", 9: "mkdir", 10: "unlink", 11: "rmdir", 12: "rename",
    13: "link", 14: "open", 15: "read", 16: "write", 18: "release", 22: "getxattr", 25: "flush",
    35: "create", 44: "readdirplus",
}  # fmt: skip
# A request begins with its length and its opcode, of four bytes each.
REQUEST = re.compile(r'"(?:\\x..){4}\\x(..)')


def cluster_calls(mount: Onefold) -> Counter[str]:
    found: Counter[str] = Counter()
    for node in mount.nodes:
        found["cluster: reads"] += round(node.metric("onefold_files_mount_reads_total"))
        found["cluster: commands"] += round(node.metric("onefold_files_mount_changes_total"))
        found["cluster: syncs of logs"] += round(node.metric("onefold_log_fsyncs_total"))
        found["cluster: Raft frames"] += round(node.metric("onefold_replica_frames_sent_total"))
    return found


@contextmanager
def counting(mount: Onefold, trace: Path) -> Iterator[Counter[str]]:
    """The counts are there once the block has ended."""
    found: Counter[str] = Counter()
    command = ["strace", "-f", "-xx", "-s8", "-eread", "-P/dev/fuse", f"-o{trace}"]
    with subprocess.Popen([*command, f"-p{mount.process.pid}"], stderr=subprocess.PIPE) as strace:
        try:
            if not strace.stderr or b"attached" not in strace.stderr.readline():
                raise SystemExit("strace cannot attach to the mount")
            before = cluster_calls(mount)
            yield found
            found.update(cluster_calls(mount) - before)
        finally:
            strace.terminate()
            strace.communicate()
    for opcode in REQUEST.findall(trace.read_text()):
        found["FUSE: all"] += 1
        found["FUSE: " + OPCODES.get(int(opcode, 16), "others")] += 1


def main() -> None:
    options = parser_for(__doc__, rounds=1).parse_args()
    set_up_network()
    for _ in range(options.rounds):
        with tempfile.TemporaryDirectory(dir=options.data_dir) as folder, ExitStack() as stack:
            setup = Setup(options.program, folder, options.base_port, yields_to_clients=False)
            mount = Onefold(stack, setup)
            work = Work(mount.at / "work", Path(folder), Sizes().scaled(options.scale))
            work.folder.mkdir()
            steps = []
            for step in EVERYDAY:
                if step in COLD:
                    mount.renew()
                with counting(mount, work.scratch / "trace") as found:
                    check = getattr(work, step)()
                check()
                steps.append(found)
        names = sorted({name for found in steps for name in found})
        rows = [[name, *(str(found[name]) for found in steps)] for name in names]
        table([f"{work.sizes.files} files", *EVERYDAY], rows)


if __name__ == "__main__":
    main()
