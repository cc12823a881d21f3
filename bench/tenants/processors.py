"""Divides the processors between the nodes and their clients, as if each side had a machine."""

import os
from contextlib import suppress
from pathlib import Path


def confine(pid: int, processors: list[int]) -> None:
    """Moves all threads of a process, and of its descendants."""
    for thread in Path(f"/proc/{pid}/task").iterdir():
        # It may have ended meanwhile.
        with suppress(ProcessLookupError, FileNotFoundError):
            os.sched_setaffinity(int(thread.name), processors)
            for child in (thread / "children").read_text().split():
                confine(int(child), processors)


def separate(node_pids: list[int]) -> None:
    """The nodes get one half. This process and all else that it has started get the other."""
    processors = sorted(os.sched_getaffinity(0))
    half = len(processors) // 2
    if not half:
        raise SystemExit("one processor cannot be divided; give --shared-processors")
    confine(os.getpid(), processors[:half])
    for pid in node_pids:
        confine(pid, processors[half:])


class Usage:
    """How busy some processors have been since this was made."""

    def __init__(self, processors: set[int]) -> None:
        self.names = {f"cpu{number}" for number in processors}
        self.idle_before, self.all_before = self.ticks()

    def ticks(self) -> tuple[int, int]:
        """Those without work, which include waits for a disk, and all."""
        idle = total = 0
        for line in Path("/proc/stat").read_text().splitlines():
            name, *fields = line.split()
            if name in self.names:
                idle += sum(map(int, fields[3:5]))
                total += sum(map(int, fields[:8]))
        return idle, total

    def busy_share(self) -> float:
        idle, total = self.ticks()
        return 1 - (idle - self.idle_before) / (total - self.all_before)
