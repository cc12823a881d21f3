"""The kernel's caches, and calls that meet those of another mount."""

import ctypes
import fcntl
import mmap
import os
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from calls import LIBC, NOISE, PUNCH_HOLE, libc
from rig import PATIENCE_S, Rig, changes_files_by_command, outcome, repetitions, run, until

RWF_NOAPPEND = 0x20
AT_ONCE = fcntl.LOCK_EX | fcntl.LOCK_NB
# Longer than a mount takes to look at its open files, or at a caller that waits.
LOOK_S = 1.5


def at_once(*works):
    """Runs the first, and the others again and again until it has ended."""
    done = threading.Event()

    def repeat(work):
        while not done.is_set():
            work()

    with ThreadPoolExecutor(len(works)) as pool:
        others = [pool.submit(repeat, it) for it in works[1:]]
        try:
            result = works[0]()
        finally:
            done.set()
        for it in others:
            it.result()
    return result


class Follower:
    """Reads as `tail -f` does."""

    def __init__(self, file):
        self.file, self.bytes, self.sizes = file, b"", []

    def read(self):
        self.sizes.append(os.fstat(self.file).st_size)
        self.bytes += os.read(self.file, 1 << 20)
        time.sleep(0.001)
        return len(self.bytes)


class Races(Rig):
    NODES = 1

    def test_what_is_appended_is_read_from_a_page_that_was_cached(self):
        appender, reader = self.open(self.a / "f", os.O_APPEND), self.open(self.a / "f")
        wanted = b""
        for size in [4, 4, 4088, 1, 9000, 3]:
            more = NOISE[len(wanted) :][:size]
            os.write(appender, more)
            wanted += more
            self.assertEqual(os.pread(reader, 1 << 20, 0), wanted)
        script = "echo one >>g; cat g; echo two >>g; sed -i s/one/1/ g"
        run("sh", "-ec", script, cwd=self.a)
        self.assertEqual((self.b / "g").read_bytes(), b"1\ntwo\n")

    def test_open_sees_the_synced_end_while_its_own_mount_writes(self):
        (self.a / "f").write_bytes(b"x")
        far, near = self.open(self.a / "f"), self.open(self.b / "f")
        synced = 1

        def extend():
            nonlocal synced
            for _ in range(repetitions(300)):
                os.pwrite(far, b"x" * 100, synced)
                os.fsync(far)
                synced += 100

        def read():
            wanted = synced
            with open(self.b / "f", "rb", buffering=0) as file:
                found = b"".join(iter(lambda: file.read(1 << 20), b""))
            self.assertGreaterEqual(len(found), wanted)
            self.assertNotIn(0, found)

        at_once(extend, read, lambda: os.pwrite(near, b"x", 0))

    def test_open_sees_a_truncation_while_its_own_mount_writes(self):
        far, near = self.open(self.a / "f"), self.open(self.b / "f")

        def resize():
            for _ in range(repetitions(100)):
                os.pwrite(far, b"x" * 9000, 0)
                for size in (9000, 100):
                    os.ftruncate(far, size)
                    self.assertEqual((self.b / "f").read_bytes(), b"x" * size)

        at_once(resize, lambda: os.pwrite(near, b"x", 0))

    def test_a_writer_that_opens_or_locks_sees_a_truncation_beside_another_writer(self) -> None:
        far = self.open(self.a / "f")
        near, locked = self.open(self.b / "f"), self.open(self.b / "f")

        def open_and_read() -> bytes:
            with open(self.b / "f", "r+b", buffering=0) as file:
                return file.read(9000)

        def lock_and_read() -> bytes:
            fcntl.flock(locked, fcntl.LOCK_EX)
            found = os.pread(locked, 9000, 0)
            fcntl.flock(locked, fcntl.LOCK_UN)
            return found

        def resize() -> None:
            for read in [open_and_read, lock_and_read] * repetitions(40):
                for size in (9000, 100):
                    fcntl.flock(far, fcntl.LOCK_EX)
                    os.pwrite(far, b"x" * size, 0)
                    os.ftruncate(far, size)
                    fcntl.flock(far, fcntl.LOCK_UN)
                    self.assertEqual(read(), b"x" * size)

        at_once(resize, lambda: os.pwrite(near, b"x", 0))

    def read_beside_truncations(self, top: Path, rounds: int) -> None:
        """One descriptor of a mount reads and one writes, while another mount cuts and extends."""
        for name, flags in {"written": 0, "appended": os.O_APPEND}.items():
            far = self.open(self.a / name)
            near, reader = self.open(top / name, flags), self.open(top / name)

            def resize() -> None:
                for _ in range(repetitions(rounds)):
                    os.pwrite(far, b"x" * 9000, 0)
                    for size in (9000, 100):
                        os.ftruncate(far, size)
                        # The other mount hears of it now, and not within half a second.
                        os.close(os.open(top / name, os.O_RDONLY))

            def read() -> None:
                self.assertEqual(os.pread(reader, 9000, 0).count(0), 0, name)

            at_once(resize, read, lambda: os.pwrite(near, b"x", 0))

    def test_an_open_descriptor_reads_no_zeros_after_a_truncation_beside_a_writer(self) -> None:
        self.read_beside_truncations(self.b, 60)

    def test_a_covered_or_detached_mount_shows_no_zeros_either(self) -> None:
        top = os.open(self.b, os.O_PATH)
        self.addCleanup(os.close, top)
        hidden = Path(f"/proc/self/fd/{top}")
        run("mount", "-t", "tmpfs", "cover", self.b)
        try:
            self.read_beside_truncations(hidden, 10)
        finally:
            run("umount", self.b)
        run("umount", "-l", self.b)
        self.read_beside_truncations(hidden, 10)

    def test_a_truncation_that_waits_for_the_cluster_shows_no_zeros(self) -> None:
        (self.a / "f").write_bytes(b"x" * 1000)
        file = self.open(self.b / "f")
        with ThreadPoolExecutor() as pool, self.frozen(self.nodes()[0]["pid"]):
            pool.submit(os.ftruncate, file, 10)
            time.sleep(LOOK_S)
            self.assertEqual(os.pread(file, 1000, 0), b"x" * 1000)
        os.pwrite(file, b"y", 12)
        self.assertEqual(os.pread(file, 1000, 0), b"x" * 10 + b"\0\0y")

    def test_showing_a_truncation_changes_nothing_and_needs_no_right_to_write(self) -> None:
        for top in (self.b, self.mount("--read-only"), self.mount("--root-squash")):
            (self.a / "f").write_bytes(NOISE[:9000])
            (self.a / "f").chmod(0o4755)
            with open(top / "f", "rb", buffering=0) as file:
                os.truncate(self.a / "f", 100)
                before = (self.a / "f").stat()
                self.assertEqual((top / "f").read_bytes(), NOISE[:100])
                self.assertEqual(file.read(9000), NOISE[:100])
                after = os.fstat(file.fileno())
            self.assertEqual(after.st_mode, before.st_mode)
            self.assertEqual(after.st_ctime_ns, before.st_ctime_ns)
            self.assertFalse((top / f"%file%%inode{after.st_ino}").exists())

    def test_exclusive_creations_in_a_row_meet_the_names_of_another_mount(self):
        (self.b / "file").write_text("kept")
        (self.b / "link").symlink_to("nowhere")
        for name in ("taken", "passed"):
            (self.b / name).mkdir()
        self.open(self.a / "first", os.O_EXCL)
        for name in ("file", "link", "taken"):
            self.assertEqual(outcome(self.open, self.a / name, os.O_EXCL), "EEXIST")
            self.assertTrue(os.path.lexists(self.a / name))
        self.open(self.a / "passed/passed", os.O_EXCL)
        self.assertEqual((self.a / "file").read_text(), "kept")

    def test_what_is_appended_shows_in_a_mapping_and_outlives_its_dirty_page(self):
        (self.a / "f").write_bytes(b"head")
        file = self.open(self.a / "f")
        with mmap.mmap(file, 4) as pages:
            pages[:1] = b"H"
            os.write(self.open(self.a / "f", os.O_APPEND), b"tail")
            pages[1:2] = b"E"
            pages.flush()
        os.fsync(file)
        self.assertEqual((self.b / "f").read_bytes(), b"HEadtail")

    def test_a_descriptor_may_begin_and_cease_to_append(self):
        (self.a / "f").write_bytes(b"0123")
        reader, plain = self.open(self.a / "f"), self.open(self.a / "f")
        appender = self.open(self.a / "f", os.O_APPEND)
        fcntl.fcntl(plain, fcntl.F_SETFL, os.O_APPEND)
        os.write(plain, b"45")
        self.assertEqual(os.pread(reader, 9, 0), b"012345")
        if outcome(os.pwritev, appender, [b"a"], 0, RWF_NOAPPEND) != 1:
            # Linux knows the flag from 6.9 on.
            os.pwrite(reader, b"a", 0)
        fcntl.fcntl(appender, fcntl.F_SETFL, 0)
        os.pwrite(appender, b"b", 1)
        self.assertEqual(os.pread(reader, 9, 0), b"ab2345")

    def test_followers_of_two_appenders_read_the_file(self):
        files = [self.open(top / "log", os.O_APPEND) for top in (self.a, self.b)]
        followers = [Follower(self.open(top / "log")) for top in (self.a, self.a, self.b)]
        lines = [f"{number} {'x' * (number * 7 % 300)}\n".encode() for number in range(200)]

        def append():
            for number, line in enumerate(lines):
                os.write(files[number % 2], line)
                if number % 5 == 0:
                    os.fsync(files[number % 2])
                time.sleep(0.01)
            for file in files:
                os.fsync(file)

        at_once(append, *(it.read for it in followers))
        whole = self.s3("GET", "log")
        self.assertEqual(sorted(whole.splitlines(keepends=True)), sorted(lines))
        for follower in followers:
            until(lambda: follower.read() >= len(whole))
            self.assertEqual(follower.bytes, whole)
            self.assertEqual(follower.sizes, sorted(follower.sizes))

    def test_appends_by_a_flag_of_the_call_all_stay(self):
        files = [self.open(top / "log") for top in (self.a, self.b)]
        lines = [f"line {number}\n".encode() for number in range(40)]
        for number, line in enumerate(lines):
            os.pwritev(files[number % 2], [line], 0, os.RWF_APPEND)
            os.fsync(files[number % 2])
        self.assertEqual(self.s3("GET", "log"), b"".join(lines))

    def test_what_removes_bytes_spares_those_that_are_written_later(self):
        def punch(file):
            libc("fallocate", file, PUNCH_HOLE, ctypes.c_int64(0), ctypes.c_int64(8))

        removals = {
            "ftruncate": (lambda path, file: os.ftruncate(file, 2), b"ol\0\0new"),
            "O_TRUNC": (lambda path, file: self.open(path, os.O_TRUNC), b"\0\0\0\0new"),
            "hole": (lambda path, file: punch(file), b"\0\0\0\0new\0s"),
        }
        for name, (remove, wanted) in removals.items():
            (self.a / name).write_bytes(b"old bytes")
            first = self.open(self.a / name)
            remove(self.a / name, first)
            second = self.open(self.b / name)
            os.pwrite(second, b"new", 4)
            os.fsync(second)
            os.fsync(first)
            self.assertEqual(self.s3("GET", name), wanted, name)

    @changes_files_by_command
    def test_a_removed_file_has_the_bytes_that_its_size_has_shown(self):
        (self.a / "f").write_bytes(NOISE[:10])
        reader = self.open(self.b / "f")
        self.fs("append", self.bucket + "/f", input=NOISE[10:50_000])
        until(lambda: os.fstat(reader).st_size == 50_000)
        (self.a / "f").unlink()
        until(lambda: os.fstat(reader).st_nlink == 0)
        self.assertEqual(os.fstat(reader).st_size, 50_000)
        self.assertEqual(os.read(reader, 1 << 20), NOISE[:50_000])

    def test_a_copy_onto_itself_leaves_an_open_file_its_name(self):
        self.s3("PUT", "put", b"old")
        (self.a / "made").write_bytes(b"old")
        (self.a / "made").chmod(0o600)
        for name in ["put", "made"]:
            file = self.open(self.a / name)
            mode = os.fstat(file).st_mode
            headers = [f"x-amz-copy-source: {self.bucket}/{name}", "content-type: text/html"]
            headers.append("x-amz-metadata-directive: REPLACE")
            self.s3("PUT", name, flags=[word for it in headers for word in ("-H", it)])
            os.write(file, b"new")
            os.fsync(file)
            answer = self.s3("GET", name, flags=["-i"])
            self.assertTrue(b"text/html" in answer and answer.endswith(b"new"), answer)
            self.assertEqual((self.b / name).stat().st_mode, mode)

    def test_a_position_in_a_directory_outlives_the_entries_before_it(self):
        local = self.folder / "many"
        local.mkdir()
        run("touch", *(f"{it:04}" for it in range(1100)), cwd=local)
        self.fs("sync", local, self.bucket)
        LIBC.opendir.restype = LIBC.readdir.restype = ctypes.c_void_p
        LIBC.telldir.restype = ctypes.c_long
        stream = ctypes.c_void_p(LIBC.opendir(bytes(self.a)))
        self.addCleanup(LIBC.closedir, stream)

        def entries():
            """Each name, and the position behind it. The name is at this offset of a `dirent`."""
            while entry := LIBC.readdir(stream):
                yield ctypes.string_at(entry + 19).decode(), LIBC.telldir(stream)

        positions = dict(entries())
        for name in ["0001", "0002", "0005"]:
            (self.b / name).unlink()
        LIBC.seekdir(stream, ctypes.c_long(positions["0005"]))
        self.assertEqual([name for name, _ in entries()], [f"{it:04}" for it in range(6, 1100)])

    def test_a_name_that_is_replaced_again_and_again_is_always_there(self):
        def save(name):
            (self.a / name).write_bytes(b"whole")
            os.rename(self.a / name, self.a / "file")
            os.symlink("file", self.a / name)
            os.rename(self.a / name, self.a / "link")

        def use(top):
            self.assertEqual((top / "file").read_bytes(), b"whole")
            self.assertEqual((top / "file").stat().st_size, 5)
            self.assertEqual(os.readlink(top / "link"), "file")
            (top / "file").chmod(0o644)

        def use_often():
            for _ in range(repetitions(100)):
                use(self.b)

        save("first")
        at_once(use_often, lambda: use(self.a), lambda: save("one"), lambda: save("two"))

    def test_a_name_that_others_create_and_remove_can_always_be_created(self):
        def cycle(top, flags):
            os.close(os.open(top / "lock", os.O_CREAT | flags))
            self.assertIn(outcome(os.unlink, top / "lock"), [None, "ENOENT"])

        def cycle_often():
            for _ in range(repetitions(150)):
                cycle(self.a, os.O_RDWR)

        at_once(
            cycle_often,
            lambda: cycle(self.a, os.O_RDONLY),
            lambda: cycle(self.b, os.O_RDWR),
            lambda: cycle(self.b, os.O_WRONLY | os.O_TRUNC),
        )

    def test_a_mount_that_is_killed_while_the_kernel_forgets_pages_ends(self):
        (self.a / "f").write_bytes(NOISE[:100_000])
        writer, reader = self.open(self.a / "f", os.O_APPEND), self.open(self.a / "f")
        # Its writes still pass the pages by.
        fcntl.fcntl(writer, fcntl.F_SETFL, 0)
        os.posix_fadvise(reader, 0, 0, os.POSIX_FADV_DONTNEED)
        mount = self.processes[self.a]
        with ThreadPoolExecutor() as pool, self.frozen(self.nodes()[0]["pid"]):
            # The read keeps the last page locked, for which the mount then waits.
            read = pool.submit(outcome, os.pread, reader, 1, 99_999)
            time.sleep(LOOK_S)
            pool.submit(outcome, os.pwrite, writer, b"new", 0)
            time.sleep(LOOK_S)
            mount.kill()
            try:
                mount.wait(PATIENCE_S)
            finally:
                subprocess.run(["umount", "-cf", self.a], capture_output=True)
        self.assertIn(read.result(), ["ENOTCONN", "ECONNABORTED", "EIO"])

    def test_a_waiter_that_is_killed_wins_no_lock(self):
        for call in ["flock", "lockf"]:
            holder, lock = self.open(self.a / call), getattr(fcntl, call)
            lock(holder, AT_ONCE)
            script = f"import fcntl; f = open('{call}', 'w'); print(flush=True); fcntl.{call}(f, 2)"
            waiter = subprocess.Popen(
                [sys.executable, "-c", script], cwd=self.b, stdout=subprocess.PIPE
            )
            waiter.stdout.readline()
            time.sleep(LOOK_S)
            # Its next attempt reaches the cluster only after it has died.
            with self.frozen(self.nodes()[0]["pid"]):
                time.sleep(LOOK_S)
                release = threading.Thread(target=lock, args=(holder, fcntl.LOCK_UN))
                release.start()
                waiter.kill()
                waiter.communicate()
            release.join()
            time.sleep(LOOK_S)
            until(lambda: outcome(lock, holder, AT_ONCE) is None)

    def program(self, before, after):
        """A process that has opened the file as `f` and done the first, and waits to do the second."""
        script = f"import mmap, os; f = os.open('f', os.O_RDWR); {before}; print(flush=True); input(); {after}"
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        process = subprocess.Popen([sys.executable, "-c", script], cwd=self.a, bufsize=0, **pipes)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        process.stdout.readline()
        return process

    def go_on_and_kill(self, process):
        process.stdin.write(b"\n")
        time.sleep(LOOK_S)
        process.kill()
        # Well before the mount's timeout would free it.
        process.wait(PATIENCE_S / 4)

    def test_a_process_with_dirty_pages_can_be_killed_behind_a_call_that_waits(self):
        (self.a / "f").write_bytes(b"old")
        file = self.open(self.a / "f")
        locker = self.program("pass", "os.lockf(f, os.F_LOCK, 0)")
        mapper = self.program("m = mmap.mmap(f, 3); m[:] = b'new'", "m.flush()")
        with self.frozen(self.nodes()[0]["pid"]):
            locker.stdin.write(b"\n")
            time.sleep(LOOK_S)
            # This starts to write the page back, as the kernel's flusher would.
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
            self.go_on_and_kill(mapper)
        until(lambda: self.s3("GET", "f") == b"new")

    def test_a_writer_can_be_killed_behind_what_a_dead_process_reads_ahead(self):
        self.s3("PUT", "f", NOISE[:100_000])
        # With a descriptor that only reads, it ends before the mount has looked at it.
        reopen = "os.close(f); f = os.open('f', os.O_RDONLY)"
        reader = self.program(reopen, "os.posix_fadvise(f, 0, 0, os.POSIX_FADV_WILLNEED)")
        writer = self.program("pass", "os.write(f, b'new'); os.fsync(f)")
        with self.frozen(self.nodes()[0]["pid"]):
            self.go_on_and_kill(reader)
            self.go_on_and_kill(writer)
