"""The file systems that are compared: each starts its servers and mounts them, until a stack is closed."""

import os
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

from ceph import start_ceph
from nodes import Cluster, Setup, running, wait_until

# MooseFS refuses a master at 127.0.0.1, so the namespace's loopback device gets this address too.
ADDRESS = "192.0.2.1"
BUCKET = "work"
WEED = os.environ.get("BENCH_SEAWEEDFS") or "weed"
UNMOUNT_SECONDS_MAX = 30
SEAWEEDFS_WARM_UP_SECONDS = 20
ENCRYPTION = """<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>
<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>
</ServerSideEncryptionConfiguration>"""


def set_up_network() -> None:
    if subprocess.check_output(["ip", "link", "show", "up"]):
        raise SystemExit("this needs a network namespace of its own; start it with run.sh")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", ADDRESS, "dev", "lo"], check=True)


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((ADDRESS, port)) == 0


def variables(setup: Setup) -> dict[str, str]:
    """An environment without the user's keys, proxies and settings."""
    return {"PATH": os.environ["PATH"], "HOME": setup.data_dir, "TMPDIR": setup.data_dir}


def start(stack: ExitStack, setup: Setup, *command: str) -> subprocess.Popen[bytes]:
    with Path(setup.data_dir, "log").open("ab") as log:
        process = subprocess.Popen(command, env=variables(setup), stdout=log, stderr=log)
    stack.enter_context(process)
    stack.callback(process.kill)
    return process


class Mount:
    """`command` takes the directory as its last word, and stays in the foreground."""

    def __init__(
        self, stack: ExitStack, setup: Setup, command: list[str], servers: list[int]
    ) -> None:
        self.setup, self.command, self.servers = setup, command, servers
        self.at = Path(setup.data_dir, "mount")
        self.at.mkdir()
        self.stack = stack.enter_context(ExitStack())
        self.renew()

    def renew(self) -> None:
        """Mounts with a new process, so that neither it nor the kernel has anything cached."""
        self.stack.close()
        self.process = start(self.stack, self.setup, *self.command, str(self.at))
        self.stack.callback(self.unmount)
        wait_until("it is mounted", lambda: self.has_ended() or self.at.is_mount())
        if self.has_ended():
            said = Path(self.setup.data_dir, "log").read_text()[-2000:]
            raise SystemExit(f"{self.command[0]} does not mount: {said}")

    def has_ended(self) -> bool:
        return self.process.poll() is not None

    def unmount(self) -> None:
        subprocess.run(["umount", "--lazy", self.at], check=False, capture_output=True)
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(UNMOUNT_SECONDS_MAX)

    def watched(self) -> dict[str, list[int]]:
        return {"system": [self.process.pid, *self.servers]}


def three_nodes(stack: ExitStack, setup: Setup) -> Cluster:
    cluster = stack.enter_context(running(setup, 3))
    cluster.settle()
    cluster.run("fs", "mkdir", f"/{BUCKET}")
    return cluster


class Onefold(Mount):
    def __init__(self, stack: ExitStack, setup: Setup, *flags: str) -> None:
        self.cluster = three_nodes(stack, setup)
        self.nodes = self.cluster.nodes
        self.fs = [setup.program, "--login=none", f"--endpoint={self.nodes[0].peer}", "fs"]
        command = [*self.fs, "mount", *flags, f"/{BUCKET}"]
        super().__init__(stack, setup, command, [node.pid for node in self.nodes])


def exclusive(stack: ExitStack, setup: Setup) -> Mount:
    return Onefold(stack, setup, "--exclusive")


def encrypted(stack: ExitStack, setup: Setup) -> Mount:
    """In a bucket with SSE-S3 as its default, which the key of `onefold dev` sets."""
    mount = Onefold(stack, setup)
    sign = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "onefold:onefold-secret"]
    sign += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    url = f"http://{mount.nodes[0].s3}/{BUCKET}?encryption="
    put = ["curl", "--silent", "--fail", "--request", "PUT", "--data-binary", ENCRYPTION]
    subprocess.run([*put, *sign, url], env=variables(setup), check=True)
    return mount


def s3fs(stack: ExitStack, setup: Setup) -> Mount:
    """On the S3 gateway of Onefold, with the key of `onefold dev`."""
    nodes, key = three_nodes(stack, setup).nodes, Path(setup.data_dir, "key")
    key.touch(0o600)
    key.write_text("onefold:onefold-secret\n")
    options = f"url=http://{nodes[0].s3},use_path_request_style,passwd_file={key}"
    command = ["s3fs", "-f", "-o", f"{options},tmpdir={setup.data_dir}", BUCKET]
    return Mount(stack, setup, command, [it.pid for it in nodes])


def moosefs(stack: ExitStack, setup: Setup) -> Mount:
    """One master, and three chunkservers that each sync a copy."""
    port = setup.base_port + 500

    def serve(program: str, home: Path, **settings: object) -> int:
        settings.update(WORKING_USER="root", WORKING_GROUP="root", DATA_PATH=home, NICE_LEVEL=0)
        (home / "cfg").write_text("".join(f"{name} = {it}\n" for name, it in settings.items()))
        return start(stack, setup, program, "-f", "-c", str(home / "cfg")).pid

    home = Path(setup.data_dir, "master")
    home.mkdir()
    (home / "metadata.mfs").write_text("MFSM NEW")
    (home / "exports").write_text("* / rw,alldirs,admin,maproot=0:0\n")
    ports = {f"MATO{it}_LISTEN_PORT": port + n for n, it in enumerate(["ML", "CS", "CL"])}
    pids = [serve("mfsmaster", home, EXPORTS_FILENAME=home / "exports", **ports)]
    wait_until("the master listens", lambda: listens(port + 2))
    for number in range(3):
        home = Path(setup.data_dir, f"chunkserver{number}")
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
    command = ["mfsmount", "-f", "-H", ADDRESS, "-P", str(port + 2), "-o", "mfsnice=0"]
    mount = Mount(stack, setup, command, pids)
    at = mount.at
    subprocess.run(["mfssetgoal", "3", at], check=True, capture_output=True)

    def has_three_copies() -> bool:
        (at / "probe").write_text("probe")
        return b"copy 3" in subprocess.check_output(["mfsfileinfo", at / "probe"])

    wait_until("all chunkservers serve", has_three_copies)
    return mount


def cephfs(stack: ExitStack, setup: Setup, *, syncs_names: bool = False) -> Mount:
    """Through ceph-fuse. Three stores each sync a copy of the bytes, and of the journal of names."""
    settings = Path(setup.data_dir, "ceph", "ceph.conf")
    settings.parent.mkdir()

    def serve(*command: str) -> int:
        return start(stack, setup, *command).pid

    pids = start_ceph(settings, ADDRESS, setup.base_port + 700, serve, syncs_names=syncs_names)
    return Mount(stack, setup, ["ceph-fuse", f"--conf={settings}", "-f"], pids)


def seaweedfs(stack: ExitStack, setup: Setup) -> Mount:
    """One master, one filer and three volume servers, which are told to sync a copy each."""
    port, weed = setup.base_port + 600, [WEED, "-logtostderr"]
    master, filer = (f"{ADDRESS}:{it}.{it + 1}" for it in (port, port + 2))

    def serve(part: str, port: int, folder_flag: str, *flags: str) -> int:
        home = Path(setup.data_dir, f"{part}{port}")
        home.mkdir()
        own = [f"-ip={ADDRESS}", f"-port={port}", f"-port.grpc={port + 1}", f"{folder_flag}={home}"]
        pid = start(stack, setup, *weed, part, *own, *flags).pid
        wait_until(f"the {part} listens", lambda: listens(port + 1))
        return pid

    def shell(line: str) -> str:
        command = [*weed, "shell", f"-master={master}", f"-filer={filer}"]
        return subprocess.check_output(
            command, input=line + "\n", env=variables(setup), text=True, stderr=subprocess.STDOUT
        )

    sockets = f"-localSocket={setup.data_dir}"
    pids = [
        serve(
            "master", port, "-mdir", "-peers=none", "-defaultReplication=002", "-telemetry=false"
        ),
        *(serve("volume", port + it, "-dir", f"-mserver={master}") for it in (4, 6, 8)),
        serve("filer", port + 2, "-defaultStoreDir", f"-master={master}", f"{sockets}/filer.sock"),
    ]
    shell("fs.configure -locationPrefix=/ -replication=002 -fsync -apply")
    flags = [f"-filer={filer}", "-replication=002", f"{sockets}/mount.sock"]
    # Its cache of chunks is on disk, and would outlive the process.
    flags += [f"-cacheDir={setup.data_dir}", "-cacheCapacityMB=0"]
    mount = Mount(stack, setup, [*weed, "mount", *flags, "-dir"], pids)

    def has_three_copies() -> bool:
        with suppress(OSError):
            (mount.at / "probe").write_text("a probe's bytes")
        volumes = Path(setup.data_dir).glob("volume*/*.dat")
        return len({it.parent for it in volumes if b"a probe's bytes" in it.read_bytes()}) == 3

    wait_until("all volume servers serve", has_three_copies)
    # A new master holds writes up for some seconds, when it first wants more volumes.
    warm = time.monotonic() + SEAWEEDFS_WARM_UP_SECONDS
    wait_until("it is warm", lambda: has_three_copies() and time.monotonic() > warm)
    return mount


SYSTEMS: dict[str, Callable[[ExitStack, Setup], Mount]] = {
    "onefold": Onefold,
    "exclusive": exclusive,
    "encrypted": encrypted,
    "moosefs": moosefs,
    "cephfs": cephfs,
    "cephfs-synced": partial(cephfs, syncs_names=True),
    "seaweedfs": seaweedfs,
    "s3fs": s3fs,
}
PROGRAMS = {
    "moosefs": "mfsmaster",
    "cephfs": "ceph-fuse",
    "cephfs-synced": "ceph-fuse",
    "seaweedfs": WEED,
    "s3fs": "s3fs",
}
