"""The steps of work.py on Onefold and on MooseFS, in turns. Runs in a network namespace of its own."""

import argparse
import json
import socket
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from nodes import Setup, running, wait_until

# MooseFS refuses a master at 127.0.0.1, so the namespace's loopback device gets this address too.
ADDRESS = "192.0.2.1"


def start(stack: ExitStack, *command: str) -> int:
    quiet = subprocess.DEVNULL
    process = stack.enter_context(subprocess.Popen(command, stdout=quiet, stderr=quiet))
    stack.callback(process.terminate)
    return process.pid


def mount(stack: ExitStack, at: Path, *command: str) -> int:
    at.mkdir()
    pid = start(stack, *command, str(at))
    wait_until(f"{at.name} is mounted", at.is_mount)
    stack.callback(lambda: subprocess.run(["umount", at], check=False))
    return pid


def onefold(stack: ExitStack, at: Path, setup: Setup) -> list[int]:
    cluster = stack.enter_context(running(setup, 3))
    cluster.run("fs", "mkdir", "/work")
    reach = ["--login=none", f"--endpoint={cluster.nodes[0].peer}"]
    pid = mount(stack, at, setup.program, *reach, "fs", "mount", "/work")
    return [pid, *(node.pid for node in cluster.nodes)]


def moosefs(stack: ExitStack, at: Path, port: int) -> list[int]:
    """One master, and three chunkservers that each sync a copy."""

    def serve(program: str, home: Path, **settings: object) -> int:
        settings.update(WORKING_USER="root", WORKING_GROUP="root", DATA_PATH=home, NICE_LEVEL=0)
        (home / "cfg").write_text("".join(f"{name} = {it}\n" for name, it in settings.items()))
        return start(stack, program, "-f", "-c", str(home / "cfg"))

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((ADDRESS, port + 2)) == 0

    home = at.with_name("master")
    home.mkdir()
    (home / "metadata.mfs").write_text("MFSM NEW")
    (home / "exports").write_text("* / rw,alldirs,admin,maproot=0:0\n")
    ports = {f"MATO{it}_LISTEN_PORT": port + n for n, it in enumerate(["ML", "CS", "CL"])}
    pids = [serve("mfsmaster", home, EXPORTS_FILENAME=home / "exports", **ports)]
    wait_until("the master listens", listens)
    for number in range(3):
        home = at.with_name(f"chunkserver{number}")
        (home / "disk").mkdir(parents=True)
        (home / "disks").write_text(f"{home}/disk\n")
        own = {"CSSERV_LISTEN_PORT": port + 3 + number, "HDD_CONF_FILENAME": home / "disks"}
        pids.append(
            serve(
                "mfschunkserver",
                home,
                MASTER_HOST=ADDRESS,
                MASTER_PORT=port + 1,
                HDD_FSYNC_BEFORE_CLOSE=1,
                **own,
            )
        )
    pids.append(
        mount(stack, at, "mfsmount", "-f", "-H", ADDRESS, "-P", str(port + 2), "-o", "mfsnice=0")
    )
    subprocess.run(["mfssetgoal", "3", at], check=True, capture_output=True)

    def has_three_copies() -> bool:
        (at / "probe").write_text("probe")
        return b"copy 3" in subprocess.check_output(["mfsfileinfo", at / "probe"])

    wait_until("all chunkservers serve", has_three_copies)
    return pids


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--data-dir", required=True)
    parser.add_argument("--base-port", type=int, default=23000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", default="1", help="a part of all counts and sizes")
    options = parser.parse_args()
    if subprocess.check_output(["ip", "link", "show", "up"]):
        raise SystemExit("this needs a network namespace of its own; start it with run.sh")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", ADDRESS, "dev", "lo"], check=True)

    figures: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with tempfile.TemporaryDirectory(dir=options.data_dir) as folder, ExitStack() as stack:
        setup = Setup(options.program, folder, options.base_port, yields_to_clients=False)
        systems = {
            "Onefold": onefold(stack, Path(folder, "Onefold"), setup),
            "MooseFS": moosefs(stack, Path(folder, "MooseFS"), options.base_port + 500),
        }
        for name, pids in list(systems.items()) * options.rounds:
            flags = [
                "--json",
                f"--scale={options.scale}",
                f"--watch=all={','.join(map(str, pids))}",
            ]
            work = Path(__file__).with_name("work.py")
            lines = subprocess.check_output([sys.executable, work, Path(folder, name), *flags])
            for result in map(json.loads, lines.splitlines()):
                figures[result["step"]][f"{name} s"].append(result["seconds"])
                figures[result["step"]][f"{name} CPU s"].append(result["cpu_seconds"]["all"])
    print(f"{'medians':14}", *(f"{column:>14}" for column in figures["untar"]))
    for step, columns in figures.items():
        print(f"{step:14}", *(f"{statistics.median(it):14.3f}" for it in columns.values()))


if __name__ == "__main__":
    main()
