"""Holds each node to a part of a core, with the CPU controller of cgroups, version 1 or 2."""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

ROOT = Path("/sys/fs/cgroup")
# Short, so that a throttled node misses no beat. The kernel takes no quota below a millisecond.
PERIOD_US = 20_000
CORES_MIN = 1_000 / PERIOD_US
# The rest of the machine is for the clients and the kernel.
MACHINE_SHARE_MAX = 0.75
REMEDY = "run as root where the cgroups' CPU controller is writable, or use the method cpu"


def own_cgroup() -> tuple[Path, bool]:
    """This process's cgroup of the CPU controller, and whether that is of version 1."""
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    for _, controllers, path in lines:
        if "cpu" in controllers.split(","):
            return ROOT / "cpu" / path.lstrip("/"), True
    return ROOT / lines[-1][2].lstrip("/"), False


@contextmanager
def cgroup(name: str, cores: float) -> Iterator[Path]:
    own, is_first_version = own_cgroup()
    # In version 2 a cgroup that has processes can have no children with a controller.
    path = (own if is_first_version else ROOT) / f"onefold-scale-{os.getpid()}-{name}"
    quota_us = round(cores * PERIOD_US)
    path.mkdir()
    try:
        if is_first_version:
            (path / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (path / "cpu.cfs_quota_us").write_text(str(quota_us))
        else:
            (path / "cpu.max").write_text(f"{quota_us} {PERIOD_US}")
        yield path
    finally:
        for pid in (path / "cgroup.procs").read_text().split():
            with suppress(ProcessLookupError):
                (own / "cgroup.procs").write_text(pid)
        path.rmdir()


def check(cores: float, nodes: int) -> None:
    """Ends the program unless so many nodes can each be given that part of a core."""
    available = MACHINE_SHARE_MAX * len(os.sched_getaffinity(0))
    if cores < CORES_MIN:
        raise SystemExit(f"the kernel takes no quota below {CORES_MIN} cores; raise --quota")
    if cores * nodes > available:
        raise SystemExit(
            f"{nodes} nodes of {cores} cores need more than the {available} that the clients leave,"
            " so the machine would be measured; lower --quota or --nodes, or use the method cpu"
        )
    try:
        with cgroup("trial", cores):
            pass
    except OSError as error:
        raise SystemExit(f"no CPU quota can be set ({error}); {REMEDY}") from None


@contextmanager
def limited(pids: list[int], cores: float) -> Iterator[None]:
    with ExitStack() as stack:
        for pid in pids:
            path = stack.enter_context(cgroup(str(pid), cores))
            (path / "cgroup.procs").write_text(str(pid))
        yield
