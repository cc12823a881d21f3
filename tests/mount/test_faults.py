"""Nodes and mounts that die or hang."""

import fcntl
import mmap
import os
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from calls import same_trees, tree
from rig import (
    BASE_PORT,
    FILES_GROUP,
    PATIENCE_S,
    PROGRAM,
    Rig,
    outcome,
    renames_folders,
    run,
    until,
)

Process = subprocess.Popen[bytes]

# Counts in one row and adds another, until the file `stop` is there; then says how often.
LEDGER = """
import os, sqlite3, sys, time
database, count = sqlite3.connect(sys.argv[1], timeout=300, isolation_level=None), 0
while count < 20 or not os.path.exists(sys.argv[2]):
    database.executescript('''begin immediate; update total set n = n + 1;
        insert into rows select n, randomblob(900) from total; commit''')
    count += 1
    time.sleep(0.05)
print(count)
"""


# Opens the file `f`, and runs the line that it is given.
CALLER = """
import os
file = os.open("f", os.O_RDWR | os.O_CREAT)
print(flush=True)
exec(input())
"""


def tell(caller: Process, line: str, quiet_s: float = 0.3) -> None:
    """Returns once the caller has not run for a while."""
    caller.stdin.write(line.encode())
    caller.stdin.close()
    status = Path(f"/proc/{caller.pid}/status")

    def is_asleep():
        before = status.read_text()
        time.sleep(quiet_s)
        return "(running)" not in before and status.read_text() == before

    until(is_asleep)


class Outage(Rig):
    NODES = 1

    def caller(self, at):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        caller = subprocess.Popen([sys.executable, "-c", CALLER], cwd=at, **pipes)
        self.addCleanup(caller.wait)
        self.addCleanup(caller.kill)
        with caller.stdout:
            caller.stdout.readline()
        return caller

    def test_a_process_exits_and_its_unsynced_bytes_arrive_later(self):
        boxes = [(), ["unshare", "--pid", "--kill-child"]]
        mounts = [self.mount("--timeout-seconds=3000", under=box) for box in boxes]
        writers = [self.caller(at) for at in mounts]
        bystander = self.caller(mounts[0])
        with self.frozen(self.nodes()[0]["pid"]):
            for offset, writer in enumerate(writers):
                tell(writer, f"os.pwrite(file, b'x', {offset}); os._exit(7)")
            tell(bystander, "os.mkdir('d')")
            for writer in writers:
                self.assertEqual(writer.wait(PATIENCE_S), 7)
        self.assertEqual(bystander.wait(PATIENCE_S), 0)
        until(lambda: (self.b / "f").read_bytes() == b"xx")

    def test_a_process_that_is_queued_behind_a_living_one_can_be_killed(self):
        at = self.mount("--timeout-seconds=3000")
        living, writer, exiting = (self.caller(at) for _ in range(3))
        with self.frozen(self.nodes()[0]["pid"]):
            # fsync(2) holds the file's lock. A write takes it too, and so does closing on Linux 6.1.
            tell(living, "os.write(file, b'x'); os.fsync(file)")
            tell(writer, "os.write(file, b'y')")
            tell(exiting, "os._exit(7)")
            writer.kill()
            self.assertEqual(writer.wait(PATIENCE_S), -signal.SIGKILL)
            self.assertEqual(exiting.wait(PATIENCE_S), 7)
        # Its call was failed to free the others, unless the kernel has let them end by itself.
        self.assertIn(living.wait(PATIENCE_S), (0, 1))
        until(lambda: outcome((at / "again").write_text, "text") == 4)

    def queue_up(self, at: Path, first: str, second: str) -> tuple[Process, Process]:
        """Freezes the node while the kernel has the names of `at`, so that one call waits behind another."""
        pid = self.nodes()[0]["pid"]
        for _ in range(20):
            living, queued = self.caller(at), self.caller(at)
            self.addCleanup(os.kill, pid, signal.SIGCONT)
            # Once they have expired, all names on the path are cached anew for a whole second.
            time.sleep(1)
            (at / "old").touch()
            os.utime(at)
            os.kill(pid, signal.SIGSTOP)
            until(lambda: "(stopped)" in Path(f"/proc/{pid}/status").read_text())
            tell(living, first, 0.1)
            tell(queued, second)
            if "(disk sleep)" in Path(f"/proc/{queued.pid}/status").read_text():
                return living, queued
            # The names had expired, and both wait without a lock.
            os.kill(pid, signal.SIGCONT)
            living.wait()
            queued.wait()
        self.fail("the kernel has not queued the second call")

    def test_a_lookup_makes_way_for_a_killed_process_and_goes_on(self) -> None:
        box = ["unshare", "--pid", "--kill-child"]
        mkdir, create = "os.mkdir(str(os.getpid()))", "open(str(os.getpid()), 'x')"
        for under, call in [((), mkdir), (box, mkdir), ((), create)]:
            at = self.mount("--timeout-seconds=3000", under=under)
            living, queued = self.queue_up(at, call, "os.stat('none')")
            queued.kill()
            self.assertEqual(queued.wait(PATIENCE_S), -signal.SIGKILL)
            os.kill(self.nodes()[0]["pid"], signal.SIGCONT)
            self.assertEqual(living.wait(PATIENCE_S), 0)
            self.assertTrue((self.b / str(living.pid)).exists())

    def test_a_process_that_is_queued_by_its_path_can_be_killed(self) -> None:
        at = self.mount("--timeout-seconds=3000")
        # The path enters the mount by one symbolic link, and reaches the directory by another.
        (at / "d").mkdir()
        (at / "inner").symlink_to("d")
        link = at.with_suffix(".link")
        link.symlink_to(f"{at.name}/inner")
        stat = f"os.chdir('/'); os.stat('{link}/none')"
        _, queued = self.queue_up(link, "os.unlink('old')", stat)
        queued.kill()
        self.assertEqual(queued.wait(PATIENCE_S), -signal.SIGKILL)

    def test_a_killed_process_fails_no_call_on_other_files_or_mounts(self) -> None:
        at, other = (self.mount("--timeout-seconds=3000") for _ in range(2))
        (at / "d").mkdir()
        living, queued = self.caller(at), self.caller(at)
        bystanders = [self.caller(other), self.caller(at / "d")]
        with self.frozen(self.nodes()[0]["pid"]):
            for caller in (*bystanders, living):
                tell(caller, "os.write(file, b'x'); os.fsync(file)")
                # The other mount's outage begins first, so it sees the killed process for long enough.
                time.sleep(2)
            tell(queued, "os.write(file, b'y')")
            queued.kill()
            self.assertEqual(queued.wait(PATIENCE_S), -signal.SIGKILL)
        self.assertEqual([caller.wait(PATIENCE_S) for caller in bystanders], [0, 0])


class Faults(Rig):
    def test_dying_leaders_are_a_pause(self):
        tables = "create table total as select 0 n; create table rows(n primary key, filler)"
        run("sqlite3", self.a / "db", tables)
        stop, groups = self.folder / "stop", [self.group()["group"], FILES_GROUP]
        (self.a / "calls").mkdir()
        with tempfile.TemporaryDirectory() as local, ThreadPoolExecutor() as pool:
            writers = [
                pool.submit(run, sys.executable, "-c", LEDGER, it / "db", stop)
                for it in (self.a, self.b)
            ]
            # In a process of its own: children of this one would share its open files and their locks.
            calls = pool.submit(
                run,
                sys.executable,
                Path(__file__).with_name("calls.py"),
                local,
                self.a / "calls",
                "4",
                "3000",
            )
            try:
                for group in groups * 2:
                    leader = self.leader(group)
                    self.node("kill", leader)
                    time.sleep(3)
                    self.node("start", leader)
                    time.sleep(2)
            finally:
                stop.touch()
            calls.result()
            same_trees(local, self.b / "calls", "in the end")
        count = sum(int(it.result()) for it in writers)
        found = run(
            "sqlite3", self.b / "db", "pragma integrity_check; select count(*), max(n) from rows"
        )
        self.assertEqual(found.decode(), f"ok\n{count}|{count}\n")

    def test_a_killed_mount_loses_its_locks_and_is_mounted_again(self):
        at = self.mount("--lease-seconds=2")
        file = self.open(at / "f")
        fcntl.flock(file, fcntl.LOCK_EX)
        os.write(file, b"synced")
        os.fsync(file)
        self.processes[at].kill()
        self.processes[at].wait()
        file = self.open(self.mount(at=at) / "f")
        fcntl.flock(file, fcntl.LOCK_EX)
        self.assertEqual(os.read(file, 9), b"synced")

    def test_a_mount_that_is_stopped_commits_what_is_open(self):
        os.write(self.open(self.a / "f"), b"written")
        self.processes[self.a].terminate()
        self.assertEqual(self.processes[self.a].wait(), 0)
        self.assertEqual((os.listdir(self.a), self.s3("GET", "f")), ([], b"written"))

    def test_a_mount_that_is_stopped_loses_no_accepted_write(self):
        mapped, log = self.open(self.a / "mapped"), self.open(self.a / "log", os.O_APPEND)
        os.write(mapped, b"old")
        with mmap.mmap(mapped, 3) as pages:
            pages[:] = b"new"
            self.processes[self.a].terminate()
            accepted = 0
            while outcome(os.write, log, b"1") == 1:
                accepted += 1
            self.assertEqual(self.processes[self.a].wait(), 0)
        self.assertEqual((len(self.s3("GET", "log")), self.s3("GET", "mapped")), (accepted, b"new"))

    def test_a_mount_that_wakes_after_its_lease_writes_nothing(self):
        at = self.mount("--lease-seconds=2")
        late, file = self.open(at / "f"), self.open(self.a / "f")
        fcntl.flock(late, fcntl.LOCK_EX)
        with self.frozen(self.processes[at].pid):
            fcntl.flock(file, fcntl.LOCK_EX)
            os.write(file, b"next")
            os.fsync(file)
        self.assertIn("EIO", [outcome(os.write, late, b"late"), outcome(os.fsync, late)])
        self.assertEqual(outcome(os.unlink, at / "f"), "EIO")
        fcntl.flock(late, fcntl.LOCK_UN)
        (at / "g").write_bytes((at / "f").read_bytes())
        self.assertEqual(self.s3("GET", "g"), b"next")

    def test_an_idle_lock_outlasts_a_change_that_timed_out(self):
        at = self.mount("--timeout-seconds=2", "--lease-seconds=8")
        fcntl.flock(self.open(at / "idle"), fcntl.LOCK_EX)
        file = self.open(at / "notes")
        with self.frozen(*(node["pid"] for node in self.nodes())):
            self.assertIn("EIO", [outcome(os.write, file, b"text"), outcome(os.fsync, file)])
        until(lambda: outcome(os.mkdir, at / "later") in [None, "EEXIST"])
        other = self.open(self.b / "idle")
        self.assertEqual(outcome(fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB), "EAGAIN")

    def test_a_hangup_ends_a_mount_only_in_the_foreground(self):
        at = tempfile.mkdtemp(dir=self.folder)
        self.addCleanup(subprocess.run, ["umount", "-l", at], capture_output=True)
        pid = self.json("fs", "mount", "--background", self.bucket, at)["pid"]
        self.assertEqual((os.getsid(pid), os.readlink(f"/proc/{pid}/cwd")), (pid, "/"))
        for process in [pid, self.processes[self.a].pid]:
            os.kill(process, signal.SIGHUP)
        self.assertEqual(self.processes[self.a].wait(), 0)
        Path(at, "f").write_bytes(b"served")
        self.assertEqual(os.listdir(self.a), [])

    def test_an_evicted_mount_stays_out(self):
        fcntl.flock(self.open(self.a / "f"), fcntl.LOCK_EX)
        (mount,) = (it for it in self.json("status")["mounts"] if it["at"].endswith(str(self.a)))
        self.fs("mounts", "--evict", mount["mount"])
        fcntl.flock(self.open(self.b / "f"), fcntl.LOCK_EX | fcntl.LOCK_NB)
        self.assertEqual(
            [outcome(os.mkdir, self.a / "d"), outcome(os.listdir, self.a)], ["EIO"] * 2
        )

    def test_a_lost_cluster_gives_errors_and_holds_no_process(self):
        hasty, patient = self.mount("--timeout-seconds=2"), self.mount("--timeout-seconds=3000")
        script = "exec 3>f; echo dirty >&3; echo; read line; echo more >&3; : <other"
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen(["sh", "-c", script], cwd=patient, **pipes) as waiter:
            waiter.stdout.readline()
            with self.frozen(*(node["pid"] for node in self.nodes())):
                waiter.stdin.close()
                self.assertEqual(outcome(os.mkdir, hasty / "d"), "EIO")
                waiter.terminate()
                self.assertEqual(waiter.wait(PATIENCE_S), -signal.SIGTERM)
        until(lambda: outcome((hasty / "again").write_text, "text") == 4)

    def test_a_mount_in_a_container_holds_no_process_outside_of_it(self):
        boxed = self.mount("--timeout-seconds=3000", under=["unshare", "--pid", "--kill-child"])
        # Only a request that the mount has taken keeps its caller from dying.
        with self.frozen(*(node["pid"] for node in self.nodes())):
            callers = [subprocess.Popen([verb, boxed / verb]) for verb in ("stat", "mkdir")]
            time.sleep(2)
            for caller in callers:
                caller.kill()
                self.assertEqual(caller.wait(PATIENCE_S), -signal.SIGKILL)
        until(lambda: outcome((boxed / "again").write_text, "text") == 4)


class ChangingNodes(Rig):
    NODES = 1

    def test_a_mount_waits_for_its_cluster_and_outlives_its_first_node(self):
        self.node("stop", 1)
        with ThreadPoolExecutor() as pool:
            mounting = pool.submit(self.mount, "--wait")
            time.sleep(3)
            self.node("start", 1)
            at = mounting.result()
        (at / "f").write_bytes(b"before")
        for _ in range(2):
            run(PROGRAM, "dev", "node", "add", "--data-dir", self.data)
        # A mount asks for the members every five seconds.
        time.sleep(12)
        first = self.nodes()[0]["peer"]
        self.node("remove", 1)
        self.assertEqual((at / "f").read_bytes(), b"before")
        after_boot = self.mount("--wait", "--endpoint", first)
        self.assertEqual((after_boot / "f").read_bytes(), b"before")


class SecondSite(Rig):
    @renames_folders
    def test_a_standby_has_attributes_and_links(self):
        self.start(self.folder / "standby", BASE_PORT + 50, 1)
        there = f"--endpoint=127.0.0.1:{BASE_PORT + 50}"
        run(PROGRAM, "standby", "follow", there, "--from", self.nodes()[0]["peer"])
        until(lambda: self.bucket[1:].encode() in self.fs("ls", there))
        copy = self.mount(there, "--read-only")
        for change in ["mkdir d; echo one >d/f; ln d/f g", "chmod 600 g", "mv d e; echo two >g"]:
            run("sh", "-ec", change, cwd=self.a)
            until(lambda: outcome(tree, copy) == tree(self.a))
        run(PROGRAM, "standby", "switch", there)
        self.assertEqual(outcome(os.mkdir, self.a / "late"), "EROFS")
        (self.mount(there) / "g").write_text("three")
        self.assertEqual(self.fs("cat", there, self.bucket + "/e/f"), b"three")


class SwitchedSites(Rig):
    NODES = 1

    def test_no_lock_outlives_a_switch_and_a_promoted_site_knows_its_readers(self):
        self.start(self.folder / "standby", BASE_PORT + 50, 1)
        there = f"--endpoint=127.0.0.1:{BASE_PORT + 50}"
        (self.a / "counter").write_text("1")
        run(PROGRAM, "standby", "follow", there, "--from", self.nodes()[0]["peer"])
        until(lambda: self.bucket[1:].encode() in self.fs("ls", there))
        self.mount(there, "--read-only", "--lease-seconds=2")
        # It renews its lease too seldom to notice anything.
        counter = self.open(self.mount("--lease-seconds=3600") / "counter")
        fcntl.flock(counter, fcntl.LOCK_EX)
        run(PROGRAM, "standby", "switch", there)
        until(lambda: self.json("fs", "mounts", there))
        until(lambda: not subprocess.run([PROGRAM, "standby", "switch"], check=False).returncode)
        outcome(os.pwrite, counter, b"2", 0)
        self.assertEqual(outcome(os.fsync, counter), "EIO")
        self.assertEqual(self.s3("GET", "counter"), b"1")
