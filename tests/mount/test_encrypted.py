"""Files that change in place in a bucket that encrypts."""

import os
import random
from concurrent.futures import ThreadPoolExecutor

from rig import ENCRYPTION, PROGRAM, Rig, outcome, repetitions, run, tests_the_nodes

MIB = 1 << 20


class Encrypted(Rig):
    KIND = "encrypted"

    def assert_has(self, key, data):
        self.assertTrue(self.s3("GET", key) == data)
        self.assertTrue(self.fs("cat", f"{self.bucket}/{key}") == data)
        self.assertTrue((self.b / key).read_bytes() == data)

    def stored_bytes(self):
        return sum(path.stat().st_blocks * 512 for path in self.data.glob("*/chunks/**/*"))

    def test_a_change_costs_its_own_size_also_in_a_file_that_s3_wrote(self):
        data = bytearray(random.Random(1).randbytes(24 * MIB))
        self.s3("PUT", "f", bytes(data))
        file = self.open(self.a / "f")
        for change in range(11):
            if change == 1:
                before = self.stored_bytes()
            offset = change * (2 * MIB + 1001)
            data[offset : offset + 7] = b"changed"
            os.pwrite(file, b"changed", offset)
            os.fsync(file)
        self.assertLess(self.stored_bytes() - before, len(data))
        self.assert_has("f", data)

    def test_mounts_and_commands_append_to_one_log(self):
        count = repetitions(60)

        def append(writer):
            for number in range(count):
                line = f"{writer} {number} {'secret' * number}\n".encode()
                if writer == 0:
                    self.fs("append", f"{self.bucket}/log", input=line)
                else:
                    with open([self.a, self.b][writer % 2] / "log", "ab") as log:
                        log.write(line)

        with ThreadPoolExecutor() as pool:
            list(pool.map(append, range(5)))
        lines = [line.split()[:2] for line in self.s3("GET", "log").splitlines()]
        for writer in range(5):
            numbers = [int(number) for own, number in lines if int(own) == writer]
            self.assertEqual(numbers, list(range(count)))
        stored = (outcome(path.read_bytes) for path in self.data.rglob("*") if path.is_file())
        self.assertFalse(
            any(isinstance(found, bytes) and b"secretsecret" in found for found in stored)
        )

    def test_long_writes_get_their_turn_beside_short_ones(self):
        long = b"long\n" * (4 * MIB)
        (self.a / "log").write_bytes(b"first\n")

        def append_long():
            with open(self.a / "log", "ab") as log:
                for start in range(0, len(long), 500_000):
                    os.write(log.fileno(), long[start : start + 500_000])
            self.fs("append", f"{self.bucket}/log", input=long[: 5 * MIB])

        lines = 0
        with ThreadPoolExecutor() as pool:
            appending = pool.submit(append_long)
            while not appending.done():
                with open(self.b / "log", "ab") as log:
                    log.write(b"short\n")
                lines += 1
            appending.result()
        found = self.s3("GET", "log")
        self.assertEqual((found.count(b"long\n"), found.count(b"short\n")), (5 * MIB, lines))

    def test_a_plain_file_keeps_its_records_and_holes_when_it_is_encrypted(self):
        self.s3("DELETE", "?encryption=")
        self.fs("append", "--lines", f"{self.bucket}/log", input=b"0\n1\n2\n")
        self.fs("truncate", f"{self.bucket}/log", f"--size={1 << 40}")
        self.s3("PUT", "?encryption=", ENCRYPTION)
        with open(self.a / "log", "r+b") as log:
            log.write(b"A")
        self.assertEqual(os.lseek(self.open(self.b / "log"), 0, os.SEEK_HOLE), 4096)
        os.truncate(self.a / "log", 6)
        self.assertEqual(self.fs("tail", "--from-record=1", f"{self.bucket}/log"), b"1\n2\n")

    @tests_the_nodes
    def test_commands_write_and_truncate_as_on_a_disk(self):
        draw = random.Random(2)
        data = bytearray(draw.randbytes(9000))
        self.s3("PUT", "f", bytes(data))
        for _ in range(40):
            offset = draw.choice([0, 4096, 8192, len(data), draw.randrange(40_000), 3 * MIB])
            if draw.random() < 0.4:
                data = data[:offset].ljust(offset, b"\0")
                self.fs("truncate", f"{self.bucket}/f", f"--size={offset}")
            else:
                piece = draw.randbytes(draw.choice([1, 4096, 5000, MIB + 1]))
                data = data.ljust(offset, b"\0")
                data[offset : offset + len(piece)] = piece
                self.fs("write", f"{self.bucket}/f", "--offset", str(offset), input=piece)
            self.assert_has("f", data)

    def test_holes_stay_holes(self):
        file = self.open(self.a / "sparse")
        os.pwrite(file, b"x", 0)
        os.pwrite(file, b"y", 1 << 40)
        os.fsync(file)
        other = self.open(self.b / "sparse")
        self.assertEqual(os.lseek(other, 0, os.SEEK_HOLE), 4096)
        self.assertEqual(os.lseek(other, 4096, os.SEEK_DATA), 1 << 40)
        self.assertEqual(os.pread(other, 9, (1 << 40) - 2), b"\0\0y")

    @tests_the_nodes
    def test_copies_and_backups_carry_sectors(self):
        data = random.Random(3).randbytes(5 * MIB + 3)
        for size in [5, 4064, 4065, len(data)]:
            (self.a / f"f{size}").write_bytes(data[:size])
        self.fs("snapshot", self.bucket, "/snapshot")
        run(PROGRAM, "backup", "create", self.folder / "backups")
        run(PROGRAM, "backup", "verify", self.folder / "backups")
        restore = ["restore", self.folder / "backups", "--path", self.bucket, "--to", "restored"]
        run(PROGRAM, "backup", *restore)
        for size in [5, 4064, 4065, len(data)]:
            self.fs("cp", f"{self.bucket}/f{size}", f"{self.bucket}/copy")
            with open(self.a / f"f{size}", "r+b") as file:
                file.write(b"later")
            self.assert_has("copy", data[:size])
            for bucket in ["snapshot", "restored"]:
                self.assertTrue(self.fs("cat", f"/{bucket}/f{size}") == data[:size])
        self.fs("check", self.bucket)
