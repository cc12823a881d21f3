"""Everyday work and a build on a mount, while nodes are killed. Slow.

$SCALE is a part of the work's counts and sizes. The build needs the crates that Cargo has cached.
"""

import itertools
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from calls import same_trees
from rig import FILES_GROUP, PROGRAM, Rig, renames_folders, run, until

REPOSITORY = Path(__file__).resolve().parents[2]
DOWN_S, UP_S = 3, 4


class Work(Rig):
    @contextmanager
    def dying_nodes(self):
        """One at a time: the leader of the bucket's names, that of the chunks, and neither."""
        groups, done = [self.group()["group"], FILES_GROUP], threading.Event()

        def kill():
            for count in itertools.count():
                leaders = [self.leader(it) for it in groups]
                other = next(it["id"] for it in self.nodes() if it["id"] not in leaders)
                victim = [*leaders, other][count % 3]
                self.node("kill", victim)
                done.wait(DOWN_S)
                self.node("start", victim)
                until(
                    lambda: subprocess.run([PROGRAM, "status"], capture_output=True).returncode == 0
                )
                if done.wait(UP_S):
                    return count + 1

        with ThreadPoolExecutor() as pool:
            killer = pool.submit(kill)
            try:
                yield
            finally:
                done.set()
                print(f"{killer.result()} nodes were killed", file=sys.stderr)

    def test_everyday_work_is_right(self):
        flags = ["--scale", os.environ.get("SCALE", "1"), "--patience=900"]
        with self.dying_nodes():
            run(sys.executable, REPOSITORY / "bench/mount/work.py", self.a, *flags)
        self.assertEqual(os.listdir(self.b), [])

    @renames_folders
    def test_this_repository_is_cloned_and_a_crate_built(self):
        clone, seen = self.a / "clone", self.b / "clone"
        build = ["cargo", "build", "--offline", "-p", "onefold-types", "--target-dir=target"]
        with self.dying_nodes():
            run("git", "clone", "--no-local", REPOSITORY, clone)
            run(*build, cwd=clone)
        self.assertEqual((seen / "target/debug/libonefold_types.rlib").read_bytes()[:7], b"!<arch>")
        same_trees(clone, seen, "on the other mount")
        run("git", "fsck", cwd=seen)
        self.assertEqual(run("git", "status", "--porcelain", cwd=seen), b"")
