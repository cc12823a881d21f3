"""A mount that is the only writer of its bucket, and defers changes of names."""

import os
import random
import subprocess
import tempfile

from calls import NOISE, compare, same_trees
from rig import (
    ENCRYPTION,
    PROGRAM,
    VERSIONS,
    Rig,
    outcome,
    repetitions,
    run,
    tests_the_nodes,
    until,
)


def sync_directory(path):
    directory = os.open(path, os.O_DIRECTORY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


class Exclusive(Rig):
    FLAGS = (["--exclusive"], ["--read-only"])

    def attempt(self, *verb):
        return subprocess.run([PROGRAM, "fs", *verb], capture_output=True, input=b"theirs")

    def refused(self, reason, *verb):
        done = self.attempt(*verb)
        self.assertNotEqual(done.returncode, 0, verb)
        self.assertIn(reason, done.stderr.decode())

    def unmount(self):
        run("umount", self.a)
        self.assertEqual(self.processes[self.a].wait(), 0)

    def fill(self, name, count):
        (self.a / name).mkdir()
        files = [self.a / name / str(number) for number in range(count)]
        for file in files:
            file.write_text(file.name)
        return files

    def test_calls_do_what_they_do_on_a_local_disk(self):
        # In the third, a directory is looked up while a creation in it is deferred.
        for seed in [0, 1, 225029983, random.randrange(2, 1 << 27)]:
            (self.a / str(seed)).mkdir()
            with tempfile.TemporaryDirectory() as local:
                compare(local, self.a / str(seed), seed, repetitions(1500))
                sync_directory(self.a)
                same_trees(local, self.b / str(seed), f"seed {seed}, on the other mount")

    def test_what_is_closed_or_synced_outlives_the_mount(self):
        removed = self.fill("removed", 20)
        for file in removed:
            file.unlink()
        sync_directory(self.a / "removed")
        self.assertEqual(os.listdir(self.b / "removed"), [])
        kept = self.fill("kept", 20)
        numbers = [file.stat().st_ino for file in kept]
        (self.a / "kept/empty").write_text("")
        self.processes[self.a].kill()
        self.processes[self.a].wait()
        self.mount("--exclusive", at=self.a)
        self.assertEqual([file.read_text() for file in kept], [file.name for file in kept])
        self.assertEqual([file.stat().st_ino for file in kept], numbers)
        self.assertEqual((self.a / "kept/empty").read_text(), "")

    @tests_the_nodes
    def test_a_file_takes_fewer_than_three_commands_to_come_and_go(self):
        before = self.metric("mount_changes")
        for file in self.fill("d", 200):
            file.unlink()
        sync_directory(self.a / "d")
        self.assertIn(self.metric("mount_changes") - before, range(200, 3 * 200))

    @tests_the_nodes
    def test_every_other_writer_is_refused_until_it_ends(self):
        with self.assertRaisesRegex(AssertionError, "only the exclusive mount"):
            self.s3("DELETE", "")
        self.fill("d", 1)
        file, other = self.bucket + "/d/0", self.bucket + "-other"
        self.fs("mkdir", other)
        self.fs("cp", file, other + "/f")
        mount = ["mount", "--background", self.bucket, tempfile.mkdtemp(dir=self.folder)]
        for verb in [
            ["put", "-", file],
            ["append", file],
            ["rm", file],
            ["mv", file, other + "/g"],
            ["mv", other + "/f", self.bucket + "/f"],
            mount,
        ]:
            self.refused("only the exclusive mount", *verb)
        with self.assertRaisesRegex(AssertionError, "AccessDenied"):
            self.s3("PUT", "new")
        listed = [row for row in self.json("fs", "mounts") if row["source"] == self.bucket + "/"]
        self.assertEqual([row["read_only"] for row in listed if row["exclusive"]], [False])

        self.unmount()
        self.s3("PUT", "new")
        self.mount()
        self.refused("writes to the bucket too", *mount, "--exclusive")
        self.refused("only a whole bucket", "mount", "--exclusive", self.bucket + "/d", self.a)

    @tests_the_nodes
    def test_what_a_frozen_mount_has_deferred_spares_later_writes(self):
        self.unmount()
        self.mount("--exclusive", "--lease-seconds=2", at=self.a)
        files = self.fill("d", 5)
        for file in files:
            file.unlink()
        with self.frozen(self.processes[self.a].pid):
            until(lambda: self.attempt("put", "-", self.bucket + "/d/4").returncode == 0)
        until(lambda: outcome((self.a / "d/next").write_text, "x") == 1)
        self.assertEqual(files[4].read_text(), "theirs")

    @tests_the_nodes
    def test_a_creation_that_is_refused_late_fails_its_close(self):
        self.fill("d", 1)
        self.fs("quota", self.bucket + "/d", "--files=5")
        names = [f"f{number}" for number in range(8)]
        found = {name: outcome((self.a / "d" / name).write_text, "x") for name in names}
        self.assertEqual(set(found.values()), {1, "EDQUOT"})
        stored = ["0", *(name for name in names if found[name] == 1)]
        self.assertEqual(sorted(os.listdir(self.b / "d")), stored)
        self.assertEqual(sorted(os.listdir(self.a / "d")), stored)
        self.fs("quota", self.bucket + "/d", "--none")
        for name in names:
            (self.a / "d" / name).write_text("x")

    @tests_the_nodes
    def test_versions_and_encryption_hold_from_when_they_are_set(self):
        self.s3("PUT", "?versioning=", VERSIONS)
        self.fill("d", 3)
        self.assertEqual(self.s3("GET", "?versions=").count(b"<Key>d/2</Key>"), 1)
        self.s3("PUT", "?encryption=", ENCRYPTION)
        for size in [10, 5000, 70_000]:
            (self.a / f"d/{size}").write_bytes(NOISE[:size])
            answer = self.s3("GET", f"d/{size}", flags=["-i"])
            self.assertIn(b"x-amz-server-side-encryption", answer)
            self.assertTrue(answer.endswith(NOISE[:size]))
