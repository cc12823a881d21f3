"""Random system calls in two folders, which must give the same results, errors and trees.

calls.py LOCAL MOUNTED SEED STEPS
"""

import ctypes
import fcntl
import hashlib
import mmap
import os
import random
import re
import stat
import struct
import sys

from rig import KEEPS_VERSIONS, outcome

NAMES = [b"a", b"b", b"c", "ä ö".encode(), b"\xff\xfe"]
SIZES = [0, 1, 100, 4095, 4096, 4097, 9000, 70_000, 1_100_000, 5_000_000]
NOISE = random.Random(0).randbytes(2 * max(SIZES))
# Only times before this one were set by the test, and so are the same in both folders.
SET_TIME_MAX_NS = 10**18
PUNCH_HOLE = 3
# An older Linux gives no shared mapping to a descriptor of a mount that appends.
MAPS_APPENDERS = tuple(map(int, re.findall(r"\d+", os.uname().release))) >= (6, 6)
LIBC = ctypes.CDLL(None, use_errno=True)


def libc(name, *arguments):
    if getattr(LIBC, name)(*arguments):
        raise OSError(ctypes.get_errno(), name)


def digest(data):
    return len(data), hashlib.sha1(data).hexdigest()


def described(found):
    """File systems differ in the size of a directory and in its links."""
    own = None if stat.S_ISDIR(found.st_mode) else (found.st_size, found.st_nlink, found.st_rdev)
    time = min(found.st_mtime_ns, SET_TIME_MAX_NS)
    return oct(found.st_mode), found.st_uid, found.st_gid, time, own


def tree(top):
    """All below a folder. An inode is told by the first of its names."""
    top, entries, first_names = os.fsencode(top), {}, {}
    paths = [os.path.join(at, it) for at, folders, files in os.walk(top) for it in folders + files]
    for path in sorted(paths):
        name, found, content = path[len(top) :], os.lstat(path), None
        if stat.S_ISLNK(found.st_mode):
            content = os.readlink(path)
        elif stat.S_ISREG(found.st_mode):
            with open(path, "rb") as file:
                content = digest(file.read())
        xattrs = {it: os.getxattr(path, it) for it in os.listxattr(path, follow_symlinks=False)}
        entries[name] = (
            described(found),
            content,
            xattrs,
            first_names.setdefault(found.st_ino, name),
        )
    return entries


class Player:
    """Makes the calls of a seed in one folder."""

    def __init__(self, top, seed):
        self.top, self.chance, self.files = os.fsencode(top), random.Random(seed), []

    def path(self):
        names = self.chance.choices(NAMES, k=self.chance.choice([1, 1, 1, 2, 2, 3]))
        return os.path.join(self.top, *names, *[b"n" * 256] * (self.chance.random() < 0.01))

    def size(self):
        size = self.chance.choice(SIZES)
        return self.chance.choice([size, self.chance.randint(0, size), size % 5000])

    def open(self, path, flags, mode):
        self.files.append(os.open(path, flags | os.O_NONBLOCK, mode))
        if len(self.files) > 6:
            os.close(self.files.pop(0))
        if not stat.S_ISREG(os.fstat(self.files[-1]).st_mode):
            os.close(self.files.pop())

    def on_path(self):
        pick, path, other = self.chance.choice, self.path(), self.path()
        # A folder with versions takes no other name.
        new = path if KEEPS_VERSIONS and os.path.isdir(path) else other
        mode, size, name = self.chance.randrange(0o10000), self.size(), pick(["user.a", "user.b"])
        flags = pick([os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_RDWR]) | pick(
            [0, os.O_CREAT, os.O_CREAT]
        )
        flags |= pick([0, 0, 0, os.O_EXCL, os.O_TRUNC, os.O_APPEND, os.O_NOFOLLOW])
        time, owner = self.chance.randrange(-(10**17), SET_TIME_MAX_NS), pick([-1, 0, 7])
        return pick(
            [("open", self.open, path, flags, mode)] * 6
            + [("mkdir", os.mkdir, path, mode), ("rename", os.rename, path, new)] * 3
            + [
                ("unlink", os.unlink, path),
                ("rmdir", os.rmdir, path),
                ("link", os.link, path, other),
            ]
            * 2
            + [
                ("rename to a new name", libc, "renameat2", 0, path, 0, new, 1),
                ("symlink", os.symlink, pick(NAMES), path),
                ("mknod", os.mknod, path, pick([stat.S_IFIFO, stat.S_IFSOCK, stat.S_IFREG]) | mode),
                ("readlink", os.readlink, path),
                ("chmod", os.chmod, path, mode),
                ("lchown", os.lchown, path, owner, pick([0, 8])),
                ("utime", lambda it: os.utime(it, ns=(time, time), follow_symlinks=False), path),
                ("truncate", lambda it: (os.truncate(it, size), os.utime(it)), path),
                ("lstat", lambda it: described(os.lstat(it)), path),
                ("listdir", lambda it: sorted(os.listdir(it)), path),
                ("setxattr", os.setxattr, path, name, NOISE[: size % 200], pick([0, 1, 2])),
                ("getxattr", os.getxattr, path, name),
                ("removexattr", os.removexattr, path, name),
            ]
        )

    def on_file(self):
        pick, at, size = self.chance.choice, self.size(), self.size()
        file, start = pick(self.files), self.chance.randrange(max(SIZES))
        data, long = NOISE[start : start + size], ctypes.c_int64
        kind = pick([fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK])
        lock = struct.pack("hhqqi4x", kind, os.SEEK_SET, at % 20, size % 20, 0)

        def mapped():
            length = os.fstat(file).st_size
            appends = fcntl.fcntl(file, fcntl.F_GETFL) & os.O_APPEND
            if length > at and size and (MAPS_APPENDERS or not appends):
                with mmap.mmap(file, length) as pages:
                    pages[at : at + size] = data[: length - at]
                    pages.flush()
                    return digest(pages), os.utime(file)

        def allocate(mode):
            libc("fallocate", file, mode, long(at), long(size))
            os.utime(file)

        return pick(
            [
                ("write", lambda: os.write(file, data)),
                ("pwrite", lambda: os.pwrite(file, data, at)),
                ("pread", lambda: digest(os.pread(file, size, at))),
            ]
            * 3
            + [
                ("fstat", lambda: described(os.fstat(file))),
                ("ftruncate", os.ftruncate, file, size),
                ("fsync", os.fsync, file),
                ("fchmod", os.fchmod, file, size % 0o1000),
                ("mmap", mapped),
                ("fallocate", allocate, pick([0, PUNCH_HOLE])),
                ("forget pages", os.posix_fadvise, file, 0, 0, os.POSIX_FADV_DONTNEED),
                (
                    "flock",
                    fcntl.flock,
                    file,
                    pick([fcntl.LOCK_SH, fcntl.LOCK_EX, fcntl.LOCK_UN]) | fcntl.LOCK_NB,
                ),
                ("lock a range", fcntl.fcntl, file, fcntl.F_OFD_SETLK, lock),
                ("close", lambda: os.close(self.files.pop())),
            ]
        )

    def step(self):
        has_file = self.files and self.chance.random() < 0.4
        name, *call = self.on_file() if has_file else self.on_path()
        return (name, *call[1:]), outcome(*call)


def compare(local, mounted, seed, steps):
    players = Player(local, seed), Player(mounted, seed)
    try:
        for number in range(1, steps + 1):
            (_, wanted), (call, found) = (player.step() for player in players)
            assert found == wanted, f"seed {seed}, step {number}: {call} gave {found}, not {wanted}"
            if number % 250 == 0:
                same_trees(local, mounted, f"seed {seed}, step {number}")
    finally:
        for file in players[0].files + players[1].files:
            os.close(file)


def same_trees(local, mounted, when):
    wanted, found = tree(local), tree(mounted)
    for name in sorted({*wanted, *found}):
        assert found.get(name) == wanted.get(name), (
            f"{when}: {name} is {found.get(name)}, not {wanted.get(name)}"
        )


if __name__ == "__main__":
    compare(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]))
