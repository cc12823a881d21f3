"""copy_file_range(2), and what `fs put` and S3 do to modes and links."""

import hashlib
import os
import random
import subprocess
import tempfile
from pathlib import Path

from rig import (
    ENCRYPTION,
    PROGRAM,
    VERSIONS,
    Rig,
    changes_files_by_command,
    needs_plain_bytes,
    outcome,
    repetitions,
    run,
    tests_the_nodes,
)

SIZE = 9_000_000


class Copies(Rig):
    def stored(self) -> int:
        """The bytes in all chunk files."""
        return sum(file.stat().st_size for file in self.data.glob("**/*.chunk"))

    def source(self) -> bytes:
        data = os.urandom(SIZE)
        (self.a / "f").write_bytes(data)
        return data

    def etag(self, name: str) -> str:
        return self.json("fs", "stat", f"{self.bucket}/{name}")["etag"]

    @needs_plain_bytes
    def test_cp_stores_nothing_and_the_copy_outlives_its_source(self) -> None:
        data = self.source()
        before = self.stored()
        self.assertGreater(before, SIZE)
        run("cp", self.b / "f", self.b / "g")
        self.assertLess(self.stored() - before, SIZE // 100)
        self.assertEqual(self.etag("g"), hashlib.md5(data).hexdigest())
        with open(self.a / "f", "r+b") as file:
            file.write(b"changed")
        self.fs("rm", "--for-good", self.bucket + "/f")
        self.assertTrue(self.s3("GET", "g") == data)

    @needs_plain_bytes
    def test_a_copy_that_differs_has_another_etag(self) -> None:
        self.source()
        source = self.open(self.b / "f")
        for name, patch, length in [("part", b"", SIZE - 1), ("patched", b"patch", SIZE)]:
            target = self.open(self.b / name)
            os.copy_file_range(source, target, 100_000, 0, 0)
            os.pwrite(target, patch, 9)
            os.copy_file_range(source, target, length - 100_000, 100_000, 100_000)
            os.fsync(target)
            self.assertIn("-", self.etag(name))

    def test_copies_among_unflushed_writes_do_what_they_do_on_a_disk(self) -> None:
        for seed in [0, random.randrange(1, 1 << 32)]:
            local = Path(tempfile.mkdtemp(dir=self.folder))
            (self.a / str(seed)).mkdir()
            self.assertEqual(self.play(local, seed), self.play(self.a / str(seed), seed), seed)
            run("diff", "-r", local, self.b / str(seed))

    def play(self, folder: Path, seed: int) -> list[object]:
        dice = random.Random(seed)
        names = [folder / name for name in "xyz"]
        files = [self.open(name) for name in names]
        seen = []

        def number() -> int:
            return dice.randrange(dice.choice([1, 100, 5000, 200_000, 1_500_000]))

        for _ in range(repetitions(500)):
            file = dice.choice(files)
            step = dice.choice(["write", "append", "cut", "sync", "read", "copy", "copy", "copy"])
            if step == "write":
                os.pwrite(file, dice.randbytes(number()), number())
            elif step == "append":
                with open(dice.choice(names), "ab") as appended:
                    appended.write(dice.randbytes(dice.randrange(3000)))
            elif step == "cut":
                os.ftruncate(file, number())
            elif step == "sync":
                os.fsync(file)
            elif step == "read":
                seen.append(hashlib.md5(os.pread(file, number(), number())).digest())
            else:
                ranges = [number(), number(), number()]
                seen.append(outcome(os.copy_file_range, dice.choice(files), file, *ranges))
        for file in files:
            os.fsync(file)
        return seen

    def test_a_large_sparse_copy_makes_one_version(self) -> None:
        self.s3("PUT", "?versioning=", VERSIONS)
        with open(self.a / "f", "wb") as file:
            os.pwrite(file.fileno(), b"end", 20 << 30)
        run("cp", self.a / "f", self.a / "g")
        self.assertEqual(self.s3("GET", "?prefix=g&versions=").count(b"<Version>"), 1)
        self.assertEqual(os.pread(self.open(self.b / "g"), 9, (20 << 30) - 1), b"\0end")

    def test_a_synchronous_copy_is_committed_when_it_returns(self) -> None:
        # With versions, nothing is committed by the clock.
        self.s3("PUT", "?versioning=", VERSIONS)
        self.source()
        for name, at, flags in [("g", self.a, os.O_SYNC), ("h", self.mount("--sync"), 0)]:
            os.copy_file_range(self.open(at / "f"), self.open(at / name, flags), SIZE)
            self.assertEqual((self.b / name).stat().st_size, SIZE)

    def test_encrypted_bytes_are_copied_in_the_ordinary_way(self) -> None:
        data = self.source()
        self.s3("PUT", "?encryption=", ENCRYPTION)
        run("cp", self.a / "f", self.a / "secret")
        self.assertIn(b"AES256", self.s3("GET", "secret", flags=["-i", "-r", "0-0"]))
        self.s3("DELETE", "?encryption=")
        run("cp", self.a / "secret", self.a / "plain")
        self.assertTrue(self.s3("GET", "plain") == data)

    def test_a_copy_counts_in_a_quota(self) -> None:
        self.source()
        self.fs("quota", self.bucket, f"--bytes={2 * SIZE - 1}")
        refused = subprocess.run(["cp", self.a / "f", self.a / "g"], capture_output=True)
        self.assertIn(b"quota", refused.stderr)

    @tests_the_nodes
    @needs_plain_bytes
    def test_a_restore_stores_shared_bytes_once(self) -> None:
        self.s3("PUT", "?versioning=", VERSIONS)
        self.source()
        run("sh", "-ec", "for n in 1 2 3 4; do echo $n >>f; cp f g$n; done", cwd=self.a)
        backups = self.folder / "backups"
        run(PROGRAM, "backup", "create", backups)
        before = self.stored()
        run(PROGRAM, "backup", "restore", backups, "--path", self.bucket, "--to", "rescued")
        self.assertLess(self.stored() - before, 1.5 * SIZE * self.NODES)
        run("diff", "-r", self.a, self.mount(source="/rescued"))


class Puts(Rig):
    NODES = 1

    def local(self) -> Path:
        folder = Path(tempfile.mkdtemp(dir=self.folder))
        script = """mkdir -m 750 d d/empty; echo one >d/private; echo two >tool; ln -s d/private link
            chmod 600 d/private; chmod 775 tool"""
        run("sh", "-ec", script, cwd=folder)
        return folder

    @staticmethod
    def modes(folder: Path) -> list[bytes]:
        return sorted(run("find", folder, "-printf", "%P %M %l\\n").splitlines())

    def test_an_archive_has_the_modes_and_links_of_its_source(self) -> None:
        local = self.local()
        (local / "dangling").symlink_to("/nowhere")
        self.fs("put", "-a", local, self.bucket + "/plain")
        self.s3("PUT", "?encryption=", ENCRYPTION)
        self.fs("put", "-a", local, self.bucket + "/secret")
        for name in ["plain", "secret"]:
            self.assertEqual(self.modes(self.a / name), self.modes(local))
            self.assertEqual(self.fs("tail", f"{self.bucket}/{name}/link"), b"one\n")

    @changes_files_by_command
    def test_changes_in_place_follow_a_link(self) -> None:
        (self.a / "file").write_text("one")
        (self.a / "link").symlink_to("file")
        link = self.bucket + "/link"
        self.fs("append", link, input=b" two three")
        self.fs("write", link, "--offset=0", input=b"O")
        self.fs("truncate", link, "--size=7")
        self.assertEqual((self.b / "file").read_text(), "One two")
        self.assertEqual(os.readlink(self.b / "link"), "file")

    def test_private_files_stay_private(self) -> None:
        self.fs("put", "-r", self.local(), self.bucket)
        os.chown(self.a / "d/private", 7, 8)
        self.s3("PUT", "d/private", b"new")
        self.fs("put", "-", self.bucket + "/tool", input=b"new")
        shown = run("stat", "-c", "%a %u %s", "d/private", "link", "tool", cwd=self.b)
        self.assertEqual(shown.splitlines(), [b"600 7 3", b"600 0 4", b"755 0 3"])

    def test_the_content_type_follows_the_extension(self) -> None:
        run("sh", "-ec", "echo text >new; cp new copy.html; mv new moved.html", cwd=self.a)
        self.fs("put", self.local() / "tool", self.bucket + "/put.html")
        for name in ["copy.html", "moved.html", "put.html"]:
            self.assertIn(b"content-type: text/html", self.s3("GET", name, flags=["-i"]).lower())
