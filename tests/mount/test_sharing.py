"""Two mounts, S3 and `onefold fs` on the same files."""

import fcntl
import hashlib
import os
import random
import signal
import tempfile
from concurrent.futures import ThreadPoolExecutor

from calls import NOISE, compare, same_trees, tree
from rig import (
    ENCRYPTION,
    KEEPS_VERSIONS,
    PROGRAM,
    VERSIONS,
    Rig,
    needs_commits_by_the_clock,
    needs_no_older_versions,
    outcome,
    renames_folders,
    repetitions,
    run,
    tests_the_nodes,
    until,
)

AT_ONCE = fcntl.LOCK_EX | fcntl.LOCK_NB


def read(file):
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    return os.pread(file, len(NOISE), 0)


class Sharing(Rig):
    def test_sendfile_gets_what_another_mount_appends(self):
        (self.a / "log").write_bytes(b"early\n" * 2000)
        log = self.open(self.b / "log")
        with tempfile.TemporaryFile() as shipped:
            self.assertEqual(os.sendfile(shipped.fileno(), log, None, 1 << 20), 12_000)
            os.write(self.open(self.a / "log", os.O_APPEND | os.O_SYNC), b"later\n")
            until(lambda: os.sendfile(shipped.fileno(), log, None, 1 << 20))
            self.assertEqual(os.pread(shipped.fileno(), 99, 12_000), b"later\n")

    def test_holes_are_found_before_and_after_a_commit(self):
        mib = 1 << 20
        written = self.open(self.a / "sparse")
        for offset in [0, 5 * mib]:
            os.pwrite(written, b"x" * mib, offset)
        os.ftruncate(written, 9 * mib)
        os.pwrite(written, b"x", 8 * mib)
        for is_committed in [False, True]:
            if is_committed:
                os.fsync(written)
            file = self.open(self.b / "sparse") if is_committed else written
            for whence, offset, found in [
                (os.SEEK_HOLE, 0, mib),
                (os.SEEK_DATA, 7, 7),
                (os.SEEK_DATA, mib, 5 * mib),
                (os.SEEK_HOLE, 5 * mib, 6 * mib),
                (os.SEEK_DATA, 6 * mib, 8 * mib),
                (os.SEEK_DATA, 8 * mib + 4096, "ENXIO"),
                (os.SEEK_HOLE, 9 * mib, "ENXIO"),
            ]:
                self.assertEqual(outcome(os.lseek, file, offset, whence), found)
        (self.a / "dense").write_bytes(b"x" * 100)
        self.assertEqual(os.lseek(self.open(self.b / "dense"), 0, os.SEEK_HOLE), 100)

    def play(self, seed, steps):
        name = str(seed)
        (self.a / name).mkdir()
        with tempfile.TemporaryDirectory() as local:
            compare(local, self.a / name, seed, repetitions(steps))
            same_trees(local, self.b / name, f"seed {seed}, on the other mount")

    def test_calls_do_what_they_do_on_a_local_disk(self):
        for seed in [0, 1, random.randrange(2, 1 << 32)]:
            self.play(seed, 1500)

    def test_what_is_closed_is_seen_at_once(self):
        for size in [0, 10, 10, 5000, 9_000_000, 3]:
            data = NOISE[random.randrange(1000) :][:size]
            (self.a / "f").write_bytes(data)
            self.assertTrue((self.b / "f").read_bytes() == data == self.s3("GET", "f"))
            self.assertIn(
                hashlib.md5(data).hexdigest().encode(), self.fs("stat", self.bucket + "/f")
            )
            (self.b / "f").write_bytes(data[::-1])
            self.assertTrue((self.a / "f").read_bytes() == data[::-1])
            self.s3("PUT", "f", data)
            self.assertTrue((self.b / "f").read_bytes() == data)
        os.utime(self.a / "f", ns=(0, 1_500_000_000))
        self.assertIn(b"x-amz-meta-mtime: 1.500000000", self.s3("GET", "f", flags=["-i"]))

    @tests_the_nodes
    def test_a_close_brings_no_former_rights_back(self):
        for mode in (0o640, 0o644):
            name = f"notes-{mode:o}"
            file = os.open(self.a / name, os.O_CREAT | os.O_WRONLY, 0o640)
            os.write(file, b"one")
            os.fchmod(file, mode)
            os.fchown(file, 0, 1001)
            os.chmod(self.b / name, 0o600)
            os.chown(self.b / name, 1002, 1002)
            os.write(file, b"secret")
            os.close(file)
            stat = os.stat(self.mount() / name)
            self.assertEqual((stat.st_mode & 0o777, stat.st_uid, stat.st_gid), (0o600, 1002, 1002))

    def test_a_copy_onto_itself_that_encrypts_a_file_loses_no_write(self):
        older = self.open(self.a / "older")
        os.write(older, b"one")
        os.fsync(older)
        self.s3("PUT", "put", b"one")
        put = self.open(self.a / "put")
        os.lseek(put, 0, os.SEEK_END)
        self.s3("PUT", "?encryption=", ENCRYPTION)
        new = self.open(self.a / "new")
        os.write(new, b"one")
        for name, file in {"older": older, "put": put, "new": new}.items():
            flags = ["-H", f"x-amz-copy-source: {self.bucket}/{name}"]
            self.s3("PUT", name, flags=[*flags, "-H", "x-amz-metadata-directive: REPLACE"])
            os.write(file, b"two")
            os.fsync(file)
            self.assertEqual(self.s3("GET", name), b"onetwo")

    def test_a_directory_that_another_mount_has_replaced_is_not_stale(self):
        for call, name in [(os.listdir, "d"), (os.mkdir, "d/new")]:
            (self.a / "d").mkdir(exist_ok=True)
            os.listdir(self.b / "d")
            (self.a / "d").rmdir()
            (self.a / "d").mkdir()
            call(self.b / name)
        os.listdir(self.b / "d/new")
        (self.a / "d/new").rmdir()
        self.assertEqual(outcome(os.listdir, self.b / "d/new"), "ENOENT")

    @tests_the_nodes
    def test_a_private_folder_stays_private_when_it_is_put_or_synced(self):
        local = self.folder / "local"
        local.mkdir(0o755)
        for name in ["private", "private/empty"]:
            (local / name).mkdir(0o700)
        (local / "private/f").write_text("secret")
        self.fs("put", "-r", local, self.bucket + "/put")
        self.fs("sync", local, self.bucket + "/synced")
        self.fs("sync", self.bucket + "/put", self.bucket + "/copied")
        for top in ["put", "synced", "copied"]:
            folders = [self.a / top / name for name in ["", "private", "private/empty"]]
            modes = [folder.stat().st_mode & 0o777 for folder in folders]
            self.assertEqual(modes, [0o755, 0o700, 0o700], top)

        (self.a / "link").symlink_to("put/private")
        if KEEPS_VERSIONS:
            (self.a / "link/f").write_text("secrets")
        else:
            self.fs("append", self.bucket + "/link/f", input=b"s")
        for verb in ["cat", "tail"]:
            self.assertEqual(self.fs(verb, self.bucket + "/link/f"), b"secrets")

    @needs_commits_by_the_clock
    def test_a_file_that_stays_open_shows_what_others_write(self):
        (self.a / "f").write_bytes(b"old")
        writer, reader = self.open(self.a / "f"), self.open(self.b / "f")
        self.assertEqual(os.pread(reader, 9, 0), b"old")
        os.write(writer, b"new")
        until(lambda: os.pread(reader, 9, 0) == b"new")
        self.fs("append", self.bucket + "/f", input=b"er")
        until(lambda: os.pread(reader, 9, 0) == b"newer")

    @renames_folders
    def test_an_open_file_follows_renames_and_outlives_its_name(self):
        self.s3("PUT", "d/e/f", NOISE[:9000])
        file = self.open(self.a / "d/e/f")
        number = os.fstat(file).st_ino
        self.fs("mv", self.bucket + "/d", self.bucket + "/x")
        os.rename(self.b / "x/e/f", self.b / "x/g")
        os.write(file, b"one")
        os.fsync(file)
        self.assertEqual(self.s3("GET", "x/g"), b"one" + NOISE[3:9000])
        self.assertEqual((self.mount() / "x/g").stat().st_ino, number)
        self.s3("PUT", "x/g", b"other")
        os.write(file, b"two")
        os.fsync(file)
        self.assertEqual(read(file), b"onetwo" + NOISE[6:9000])
        self.assertEqual((self.a / "x/g").read_bytes(), b"other")
        self.assertEqual(os.listdir(self.a / "x/e"), [])

    @tests_the_nodes
    def test_scattered_writes_stay_right_while_they_are_joined(self):
        wanted, chance = bytearray(NOISE[: 4 << 20]), random.Random(0)
        file = self.open(self.a / "f")
        joined = self.metric("joined_bytes_total")
        os.write(file, wanted)
        for number in range(1, 3001):
            at = chance.randrange(len(wanted) - 4096)
            wanted[at : at + 4096] = page = NOISE[number : number + 4096]
            os.pwrite(file, page, at)
            if number % 100 == 0:
                os.fsync(file)
        self.assertTrue(read(file) == wanted == self.s3("GET", "f"))
        until(lambda: self.metric("joined_bytes_total") > joined + (3 << 20))
        self.assertTrue(read(file) == wanted == (self.b / "f").read_bytes())

    def test_appends_stay_whole(self):
        def lines(name):
            return [
                f"{name} {it} {'x' * (it * 37 % 6000)}\n".encode() for it in range(repetitions(300))
            ]

        def append(top):
            file = self.open(top / "log", os.O_APPEND)
            for number, line in enumerate(lines(top.name), 1):
                os.write(file, line)
                if number % 3 == 0:
                    os.fsync(file)

        with ThreadPoolExecutor() as pool:
            list(pool.map(append, [self.a, self.b]))
        found = (self.a / "log").read_bytes().splitlines(keepends=True)
        self.assertTrue(sorted(found) == sorted(lines(self.a.name) + lines(self.b.name)))

    def test_locks_hold_across_mounts_and_a_signal_ends_the_wait(self):
        one, other = self.open(self.a / "f"), self.open(self.b / "f")
        fcntl.lockf(one, AT_ONCE, 10, 0)
        self.assertEqual(outcome(fcntl.lockf, other, AT_ONCE, 10, 9), "EAGAIN")
        fcntl.lockf(other, AT_ONCE, 10, 10)
        fcntl.flock(other, AT_ONCE)
        signal.signal(signal.SIGALRM, signal.default_int_handler)
        signal.alarm(1)
        self.assertRaises(KeyboardInterrupt, fcntl.flock, one, fcntl.LOCK_SH)
        os.write(other, b"under the lock")
        fcntl.flock(other, fcntl.LOCK_UN)
        fcntl.flock(one, AT_ONCE)
        self.assertEqual(os.read(one, 99), b"under the lock")

    @needs_no_older_versions
    def test_every_key_has_a_name(self):
        names = {"a": "%file%a", "a/b": "a/b", "a//c": "a/%dir%/c", "a/..": "a/%file%.."}
        names.update({"d/": "d/%file%", "n%00": "%file%n%00", "l" * 900: "l" * 900})
        for key in names:
            self.s3("PUT", key, key.encode())
        found = {
            it.read_text(): str(it.relative_to(self.a)) for it in self.a.rglob("*") if it.is_file()
        }
        self.assertEqual(found, names)
        for name in reversed(names.values()):
            (self.a / name).unlink()
        run("rm", "-r", *self.a.iterdir())
        self.fs("rm", "-r", self.bucket)
        self.assertEqual(outcome(os.listdir, self.a), "ESTALE")

    @tests_the_nodes
    def test_a_large_directory_is_listed_once(self):
        with tempfile.TemporaryDirectory() as local:
            run("touch", *map(str, range(2100)), cwd=local)
            self.fs("sync", local, self.bucket)
            self.assertEqual(sorted(os.listdir(self.a)), sorted(os.listdir(local)))

    def test_each_close_makes_one_version(self):
        self.s3("PUT", "?versioning=", VERSIONS)
        run("sh", "-ec", "echo one >f; echo two >f; echo three >>f; chmod 600 f; cat f", cwd=self.a)
        self.assertEqual(self.s3("GET", "?versions=").count(b"<Version>"), 3)
        run("sh", "-ec", "mkdir d; mv f d; mv d e", cwd=self.a)
        self.assertEqual(outcome(os.rename, self.a / "e", self.a / "d"), "EXDEV")
        self.assertEqual((self.b / "e/f").read_text(), "two\nthree\n")

    @tests_the_nodes
    def test_a_bucket_that_encrypts_gets_no_plain_bytes(self):
        self.s3("PUT", "?encryption=", ENCRYPTION)
        data = b"a well-kept secret" * 500_000
        (self.a / "f").write_bytes(data)
        with open(self.b / "f", "ab") as file:
            file.write(b"!")
        self.assertTrue(self.s3("GET", "f") == data + b"!")
        stored = (outcome(it.read_bytes) for it in self.data.rglob("*") if it.is_file())
        self.assertFalse(any(isinstance(it, bytes) and data[:18] in it for it in stored))
        self.play(2, 500)

    @tests_the_nodes
    @renames_folders
    def test_moves_backups_snapshots_and_undelete_carry_attributes(self):
        self.play(3, 500)
        run("sh", "-ec", "mkdir -m 700 d; echo one >d/f; ln d/f g; mv d e", cwd=self.a)
        before, file = tree(self.a), self.open(self.a / "g")
        fcntl.flock(file, AT_ONCE)
        other = "files" if self.group()["name"] != "files" else "files/1"
        self.fs("groups", "--move", self.bucket, "--to", other)
        self.assertEqual(tree(self.mount()), before)
        self.assertEqual(outcome(fcntl.flock, self.open(self.b / "e/f"), AT_ONCE), "EAGAIN")

        run(PROGRAM, "backup", "create", self.folder / "backups")
        run(
            PROGRAM,
            "backup",
            "restore",
            self.folder / "backups",
            "--path",
            self.bucket,
            "--to",
            "rescued",
        )
        self.assertEqual(tree(self.mount(source="/rescued")), before)

        self.fs("snapshot", self.bucket + "/e", self.bucket + "/then")
        os.write(file, b"two")
        os.fsync(file)
        self.assertEqual(
            [(self.b / it).read_text() for it in ("then/f", "e/f")], ["one\n", "two\n"]
        )
        self.assertEqual((self.b / "then").stat().st_mode, 0o40700)
        (self.a / "then/f").chmod(0o400)
        (self.a / "then/f").unlink()
        self.fs("undelete", self.bucket + "/then/f")
        self.assertEqual((self.a / "then/f").stat().st_mode, 0o100400)

    def test_a_file_comes_back_in_its_private_folders(self):
        script = "mkdir -m 700 d d/e; echo secret >d/e/f; touch d/other; chown -R 1001 d"
        run("sh", "-ec", script, cwd=self.a)
        backups = self.folder / "private-backups"
        run(PROGRAM, "backup", "create", backups)
        run(PROGRAM, "backup", "restore", backups, "--path", self.bucket + "/d/e/f", "--to", "one")
        places = [self.mount(source="/one")]
        if not KEEPS_VERSIONS:
            run("rm", "-r", self.a / "d")
            self.fs("undelete", self.bucket + "/d/e/f")
            places.append(self.mount())
        for at in places:
            self.assertEqual(
                (os.listdir(at / "d"), (at / "d/e/f").read_text()), (["e"], "secret\n")
            )
            for stat in ((at / "d").stat(), (at / "d/e").stat()):
                self.assertEqual((stat.st_mode, stat.st_uid), (0o40700, 1001))

    @needs_no_older_versions
    def test_a_quota_is_shown_and_kept(self):
        self.fs("quota", self.bucket, "--bytes=1M", "--files=1")
        file = self.open(self.a / "f")
        os.write(file, NOISE[:8192])
        os.fsync(file)
        space = os.statvfs(self.b)
        self.assertEqual((space.f_blocks, space.f_bavail, space.f_ffree), (256, 254, 0))
        self.assertEqual(outcome(os.mkdir, self.a / "d"), "EDQUOT")
        os.pwrite(file, b"x", 1 << 20)
        self.assertEqual(outcome(os.fsync, file), "EDQUOT")
        os.write(file, NOISE[8192:9000])
        os.fsync(file)
        self.assertEqual(self.s3("GET", "f"), NOISE[:9000])

    @needs_no_older_versions
    def test_a_full_quota_allows_a_rename(self):
        self.s3("PUT", "d/f", b"text")
        self.fs("quota", self.bucket, "--files=1")
        os.rename(self.a / "d/f", self.a / "d/g")
        self.assertEqual(self.s3("GET", "d/g"), b"text")

    def test_a_synchronous_mount_commits_each_write(self):
        # A bucket with versions commits nothing by the clock.
        self.s3("PUT", "?versioning=", VERSIONS)
        at = self.mount("--sync")
        for name, flags in [("plain", 0), ("appended", os.O_APPEND)]:
            os.write(self.open(at / name, flags), b"text")
            self.assertEqual(self.s3("GET", name), b"text")

    def test_it_is_the_helper_of_mount(self):
        self.s3("PUT", "d/f", b"text")
        at = tempfile.mkdtemp(dir=self.folder)
        options = "rw,ro,_netdev,relatime,uid=7"
        run("mount.onefold", self.bucket + "/d", at, "-o", options, executable=PROGRAM)
        try:
            self.assertEqual(os.stat(at + "/f").st_uid, 7)
            self.assertEqual(run("cat", at + "/f"), b"text")
            self.assertEqual(outcome(os.unlink, at + "/f"), "EROFS")
            self.assertRaisesRegex(
                AssertionError, "mounted already", self.fs, "mount", self.bucket, at
            )
        finally:
            run("umount", at)
        missing = ("mount", "--background", self.bucket + "/none", at)
        self.assertRaisesRegex(AssertionError, "there is no folder", self.fs, *missing)
        until(lambda: at not in str(self.json("fs", "mounts")))
