"""Quotas of folders, for every writer and wherever the folder goes."""

import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

from rig import (
    BASE_PORT,
    KEEPS_VERSIONS,
    PROGRAM,
    Rig,
    outcome,
    renames_folders,
    repetitions,
    run,
    tests_the_nodes,
    until,
)

MIB = 1 << 20


class Quotas(Rig):
    def setUp(self) -> None:
        super().setUp()
        (self.a / "home/ann").mkdir(parents=True)
        (self.a / "home/ann/f").write_bytes(bytes(MIB - 4096))
        (self.a / "words").write_text(" ".join(f"w{number}" for number in range(5000)))
        self.ann = self.bucket + "/home/ann"
        self.fs("quota", self.ann, "--bytes=1M")

    def refused(self, *command: str) -> None:
        done = subprocess.run([PROGRAM, *command], capture_output=True, input=bytes(4097))
        self.assertNotEqual(done.returncode, 0, command)
        self.assertIn(b"a quota is reached", done.stderr)

    def bounded(self, bucket: str, *flags: str) -> list[str]:
        return [row["folder"] for row in self.json("fs", "quota", bucket, *flags)["folders"]]

    def test_every_writer_is_refused(self) -> None:
        words = self.bucket + "/words"
        self.assertEqual(outcome((self.b / "home/ann/g").write_bytes, bytes(4097)), "EDQUOT")
        for call in [os.rename, os.link]:
            self.assertEqual(outcome(call, self.b / "words", self.b / "home/ann/w"), "EDQUOT")
        with self.assertRaisesRegex(AssertionError, "QuotaExceeded"):
            self.s3("PUT", "home/ann/h", bytes(4097))
        self.refused("fs", "put", "-", self.ann + "/h")
        if not KEEPS_VERSIONS:
            self.refused("fs", "append", self.ann + "/f")
        self.refused("fs", "mv", words, self.ann)
        self.refused("mr", "run", "sort", words, self.ann + "/out")
        self.fs("quota", self.ann, "--none")
        self.fs("mv", words, self.ann)

    @tests_the_nodes
    def test_it_stays_with_the_output_of_a_job(self) -> None:
        (self.a / "home/ann/f").unlink()
        for _ in range(2):
            run(PROGRAM, "mr", "run", "sort", "--overwrite", self.bucket + "/words", self.ann)
        self.assertEqual(self.bounded(self.bucket), ["home/ann/"])

    def test_a_reader_gets_no_zeros_for_appends_that_are_refused(self) -> None:
        log = self.a / "home/ann/log"
        log.write_bytes(b"kept")
        reader = self.open(log)
        writer = self.open(log, os.O_APPEND)

        def append() -> None:
            for _ in range(repetitions(300)):
                for _ in range(2):
                    outcome(os.write, writer, b"x" * 5000)
                self.assertEqual(outcome(os.fsync, writer), "EDQUOT")

        with ThreadPoolExecutor() as pool:
            appends = pool.submit(append)
            while not appends.done():
                self.assertIn(outcome(os.pread, reader, 20, 0), [b"kept", "EIO"])
            appends.result()
        self.assertEqual(log.read_bytes(), b"kept")

    def test_a_chmod_shows_at_once_and_outlives_refused_bytes(self) -> None:
        file = self.open(self.a / "home/ann/dump")
        for mode, length, synced in [(0o640, 10, None), (0o600, 5000, "EDQUOT")]:
            os.write(file, bytes(length))
            os.fchmod(file, mode)
            self.assertEqual(os.stat(self.mount() / "home/ann/dump").st_mode & 0o777, mode)
            self.assertEqual(outcome(os.fsync, file), synced)

    def test_a_later_descriptor_hears_of_a_loss_that_no_fsync_has_reported(self) -> None:
        writer = self.open(self.a / "home/ann/log")
        os.write(writer, bytes(5000))
        self.assertEqual(outcome(os.close, os.dup(writer)), "EDQUOT")
        for expected in ["EDQUOT", None]:
            self.assertEqual(outcome(os.fsync, self.open(self.a / "home/ann/log")), expected)
        self.assertEqual(outcome(os.fsync, writer), "EDQUOT")

    def test_a_log_can_be_cut_in_a_full_folder_and_goes_on_without_fsync(self) -> None:
        log = self.open(self.a / "home/ann/f", os.O_APPEND)
        os.write(log, bytes(5000))
        self.assertEqual(outcome(os.close, os.dup(log)), "EDQUOT")
        self.assertEqual(outcome(os.write, log, bytes(5000)), "EDQUOT")
        os.write(log, bytes(5000))
        os.truncate(self.a / "home/ann/f", 2)
        os.write(log, b"line")
        self.assertEqual(outcome(os.fsync, log), "EDQUOT")
        self.assertEqual((self.b / "home/ann/f").read_bytes(), b"\0\0line")

    def test_fallocate_takes_its_room_or_fails_and_loses_nothing(self) -> None:
        file = self.open(self.a / "home/ann/weights")
        os.write(file, b"kept")
        self.assertEqual(outcome(os.posix_fallocate, file, 0, 4097), "EDQUOT")
        self.assertEqual(outcome(os.ftruncate, file, 4097), "EDQUOT")
        os.posix_fallocate(file, 0, 4096)
        if KEEPS_VERSIONS:
            os.fsync(file)
        self.assertEqual(outcome((self.b / "home/ann/g").write_bytes, b"1"), "EDQUOT")
        self.assertEqual((self.b / "home/ann/weights").read_bytes(), b"kept".ljust(4096, b"\0"))

    def test_an_open_writer_is_stopped_in_a_bucket_with_versions(self) -> None:
        enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.s3("PUT", "?versioning=", enabled)
        file = self.open(self.a / "home/ann/log", os.O_APPEND)
        self.assertIn("EDQUOT", [outcome(os.write, file, bytes(MIB // 2)) for _ in range(10)])

    def test_a_link_in_a_full_folder_does_not_stop_the_owner(self) -> None:
        (self.a / "log").write_bytes(b"1")
        os.link(self.a / "log", self.a / "home/ann/log")
        os.truncate(self.a / "log", 5000)
        self.assertEqual(outcome(os.truncate, self.mount() / "home/ann/log", 6000), "EDQUOT")

    def test_an_owner_gets_past_no_quota_by_a_link(self) -> None:
        (self.a / "log").write_bytes(b"1")
        os.chown(self.a / "log", 1001, 1001)
        os.link(self.a / "log", self.a / "home/ann/log")
        for owner, group, mode, expected in [
            (1001, 1001, 0o500, "EDQUOT"),
            (0, 0, 0o1777, "EDQUOT"),
            (0, 100, 0o2775, "EDQUOT"),
            (1002, 1002, 0o770, None),
        ]:
            os.chown(self.a / "home/ann", owner, group)
            os.chmod(self.a / "home/ann", mode)
            self.assertEqual(outcome(os.truncate, self.a / "log", 5000), expected, owner)

    @renames_folders
    def test_the_names_of_a_file_count_once_wherever_their_folders_go(self) -> None:
        home = self.a / "home/ann"
        free = os.statvfs(home).f_bavail
        for day in range(5):
            (home / f"day{day}").mkdir()
            os.link(home / "f", home / f"day{day}/f")
        (home / "day0").rename(home / "day5")
        self.fs("rm", "-r", f"{self.ann}/day1")
        (home / "f").unlink()
        self.assertEqual(os.statvfs(home).f_bavail, free)
        self.assertEqual(outcome(os.truncate, home / "day5/f", MIB + 1), "EDQUOT")

    def test_df_and_the_command_show_it(self) -> None:
        self.fs("quota", self.ann, "--files=10")
        for at in [self.mount(source=self.ann), self.a / "home/ann/f"]:
            space = os.statvfs(at)
            self.assertEqual((space.f_blocks, space.f_bavail, space.f_ffree), (256, 1, 8))
        self.assertGreater(os.statvfs(self.a).f_blocks, MIB)
        self.assertEqual(self.json("fs", "quota", self.ann)["quota"], {"bytes": MIB, "files": 10})

    @renames_folders
    def test_renaming_a_folder_does_not_free_its_path(self) -> None:
        os.rename(self.a / "home/ann", self.a / "aside")
        (self.a / "home/ann").mkdir()
        os.rename(self.a / "home", self.a / "users")
        (self.a / "home/ann").mkdir(parents=True)
        for folder in ["aside", "users/ann", "home/ann"]:
            self.assertEqual(outcome((self.b / folder / "g").write_bytes, bytes(MIB + 1)), "EDQUOT")

    @tests_the_nodes
    @renames_folders
    def test_renames_moves_and_backups_carry_it(self) -> None:
        os.rename(self.a / "home", self.a / "users")
        self.fs("mkdir", "/far")
        former = self.group()["name"]
        other = "files" if former != "files" else "files/1"
        self.fs("groups", "--move", "/far", "--to", former)
        self.fs("groups", "--move", self.bucket, "--to", other)
        self.assertEqual(self.bounded(self.bucket), ["home/ann/", "users/ann/"])

        self.fs("snapshot", self.bucket + "/users", "/far/copy")
        self.fs("mv", self.bucket + "/users", "/far/people")
        self.assertEqual(self.bounded(self.bucket), ["home/ann/", "users/ann/"])
        self.assertEqual(self.bounded("/far"), ["people/ann/"])
        self.refused("fs", "mv", self.bucket + "/words", "/far/people/ann")

        backups = self.folder / "backups"
        run(PROGRAM, "backup", "create", backups)
        run(PROGRAM, "backup", "restore", backups, "--path", "/far", "--to", "rescued")
        self.refused("fs", "put", "-", "/rescued/people/ann/h")

        self.fs("mv", "/far/people/ann", self.bucket + "/back")
        self.assertEqual(self.bounded(self.bucket), ["back/", "home/ann/", "users/ann/"])
        self.assertEqual(self.bounded("/far"), ["people/ann/"])


@tests_the_nodes
class Standby(Rig):
    def test_it_has_the_quotas_of_its_primary(self) -> None:
        self.start(self.folder / "standby", BASE_PORT + 50, 1)
        there = f"--endpoint=127.0.0.1:{BASE_PORT + 50}"
        self.s3("PUT", "d/f", bytes(100))
        run(PROGRAM, "standby", "follow", there, "--from", self.nodes()[0]["peer"])
        until(lambda: self.bucket[1:].encode() in self.fs("ls", there))
        self.fs("quota", self.bucket + "/d", "--bytes=10")
        run(PROGRAM, "standby", "switch", there)
        self.assertEqual(outcome((self.mount(there) / "d/g").write_bytes, b"1"), "EDQUOT")
