"""The cache on the local disk."""

import os
import tempfile
from pathlib import Path

from rig import ENCRYPTION, Rig, needs_plain_bytes, outcome, run

SIZE = 5_000_000


class Cache(Rig):
    NODES = 1

    def setUp(self) -> None:
        super().setUp()
        self.cache = Path(tempfile.mkdtemp(dir=self.folder))

    def cached(self, *flags: str) -> Path:
        return self.mount("--cache-dir", self.cache, *flags)

    def kill(self, at: Path) -> None:
        self.processes[at].kill()
        self.processes[at].wait()

    def blocks(self) -> list[Path]:
        return list(self.cache.glob("onefold-blocks/*"))

    def test_direct_reads_leave_no_pages(self) -> None:
        data = os.urandom(SIZE)
        self.s3("PUT", "f", data)
        file = self.cached("--direct-reads") / "f"
        self.assertTrue(file.read_bytes() == data)
        for block in self.blocks():
            block.unlink()
        before = self.metric("reads_total")
        self.assertTrue(file.read_bytes() == data)
        self.assertGreater(self.metric("reads_total"), before)

    @needs_plain_bytes
    def test_the_next_mount_fetches_only_what_is_damaged(self) -> None:
        data = os.urandom(SIZE)
        self.s3("PUT", "f", data)
        at = self.cached()
        self.assertTrue((at / "f").read_bytes() == data)
        self.kill(at)

        before = self.metric("reads_total")
        at = self.cached()
        self.assertTrue((at / "f").read_bytes() == data)
        self.assertEqual(self.metric("reads_total"), before)
        self.kill(at)

        os.truncate(self.blocks()[0], 1000)
        self.assertTrue((self.cached() / "f").read_bytes() == data)
        self.assertGreater(self.metric("reads_total"), before)

    def test_a_mount_starts_without_a_disk_that_has_failed(self) -> None:
        run("mount", "-t", "tmpfs", "-o", "ro", "none", self.cache)
        self.addCleanup(run, "umount", "-l", self.cache)
        (self.a / "f").write_text("text")
        self.assertEqual((self.cached() / "f").read_text(), "text")

    def test_no_change_is_hidden_by_it(self) -> None:
        at = self.cached()
        for _ in range(2):
            data = os.urandom(SIZE)
            self.s3("PUT", "f", data)
            self.assertTrue((at / "f").read_bytes() == data)
        for writer in (self.a, at):
            patch = os.urandom(9)
            with open(writer / "f", "r+b") as file:
                os.pwrite(file.fileno(), patch, 2_000_000)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            data = data[:2_000_000] + patch + data[2_000_009:]
            self.assertTrue((at / "f").read_bytes() == data)
        (self.a / "f").unlink()
        self.assertEqual(outcome((at / "f").read_bytes), "ENOENT")

    def test_it_has_no_plaintext_of_encrypted_files_unasked(self) -> None:
        self.s3("PUT", "?encryption=", ENCRYPTION)
        data = os.urandom(SIZE)
        self.s3("PUT", "f", data)
        at = self.cached()
        self.assertTrue((at / "f").read_bytes() == data)
        self.assertEqual(self.blocks(), [])
        self.kill(at)

        self.assertTrue((self.cached("--cache-encrypted") / "f").read_bytes() == data)
        self.assertEqual(len(self.blocks()), 5)
