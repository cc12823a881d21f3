"""rsync, mapped files, and other users of the machine."""

import ctypes
import mmap
import os
import stat
import tempfile
from pathlib import Path

from calls import NOISE
from rig import BASE_PORT, PROGRAM, Rig, run, until

NAMES = [b" ", b"-x", b"new\nline", b"\x01\r<&", b"\\", b"...", b"%00", b"d.", b"d0", b"\x80"]
NAMES += [b"\xff" * 255, *(it.encode() for it in ["\xe9", "e\u0301", "\uef80", "\U0010ffff"])]
# Times are compared to the nanosecond.
RSYNC = ["rsync", "-aHAXS", "--modify-window=-1", "--checksum", "--delete", "--itemize-changes"]
NOBODY = {"user": 65534, "group": 65534, "extra_groups": []}


def fill(top):
    """With every kind of name, file and attribute."""
    for name in NAMES:
        (top / os.fsdecode(name)).write_bytes(name)
    (top / "d/empty").mkdir(parents=True)
    (top / "d/sparse").write_bytes(NOISE[:70_000] + bytes(5 << 20) + b"end")
    os.link(top / "d/sparse", top / "hard")
    os.symlink(b"\xff/" * 2000, top / "soft")
    os.link(top / "soft", top / "both", follow_symlinks=False)
    os.lchown(top / "soft", 5, 6)
    for kind in [stat.S_IFIFO, stat.S_IFSOCK, stat.S_IFCHR]:
        os.mknod(top / str(kind), kind | 0o600, os.makedev(1, 3))
    for name, mtime_ns in {"hard": -(10**18), "d/empty": 2**62, ".": 1}.items():
        os.setxattr(top / name, "user.bytes", b"\0\xff")
        os.setxattr(top / name, "trusted.empty", b"")
        os.chown(top / name, 12, 4_000_000_000)
        os.chmod(top / name, 0o7751)
        os.utime(top / name, ns=(0, mtime_ns))


class Tools(Rig):
    def test_what_rsync_copies_is_kept_and_restored_in_a_new_cluster(self):
        local = Path(tempfile.mkdtemp(dir=self.folder))
        fill(local)
        run(*RSYNC, f"{local}/", self.a)
        run(PROGRAM, "backup", "create", self.folder / "backups")
        self.start(self.folder / "new", BASE_PORT + 50, 1)
        there = f"--endpoint=127.0.0.1:{BASE_PORT + 50}"
        run(PROGRAM, "backup", "restore", there, self.folder / "backups")
        for copy in [self.mount(), self.mount(there)]:
            self.assertEqual(run(*RSYNC, "--dry-run", f"{local}/", copy), b"")

    def test_a_mapping_is_written_after_its_descriptor_is_closed(self):
        # Python's own mappings keep a descriptor.
        libc, size = ctypes.CDLL(None), ctypes.c_size_t(4)
        libc.mmap.restype = ctypes.POINTER(ctypes.c_char)
        (self.a / "f").write_bytes(b"soon")
        with open(self.a / "f", "r+b") as file:
            at = libc.mmap(None, size, mmap.PROT_WRITE, mmap.MAP_SHARED, file.fileno(), None)
        ctypes.memmove(at, b"late", 4)
        self.assertEqual(libc.munmap(at, size), 0)
        until(lambda: (self.b / "f").read_bytes() == b"late")

    def mode_after(self, script):
        at = self.mount("--allow-other")
        (at / "f").write_text("program")
        (at / "f").chmod(0o6777)
        run("sh", "-ec", script, cwd=at, **NOBODY)
        return stat.S_IMODE((self.mount() / "f").stat().st_mode)

    def test_a_write_by_another_user_clears_setuid(self):
        for script in ["echo x 1<>f", ": >f", "truncate -s 1 f"]:
            self.assertEqual(self.mode_after(script), 0o777, script)

    def test_an_append_by_another_user_clears_setuid(self):
        self.assertEqual(self.mode_after("echo x >>f"), 0o777)
