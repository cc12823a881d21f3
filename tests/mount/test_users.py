"""The users of a machine: who gets in, and whose the files are."""

import subprocess
from pathlib import Path

from rig import Rig, run


def as_user(number: int) -> list[str]:
    return ["setpriv", f"--reuid={number}", f"--regid={number}", "--clear-groups"]


def may(script: str, at: Path, user: int = 0) -> bool:
    command = [*as_user(user), "sh", "-ec", script]
    return subprocess.run(command, cwd=at, capture_output=True, check=False).returncode == 0


class Users(Rig):
    NODES = 1

    def test_another_user_writes_what_was_opened_for_it_and_nothing_else(self) -> None:
        script = '"$@" env echo dump >dump'
        run("sh", "-ec", script, "sh", *as_user(65534), cwd=self.a)
        self.assertEqual((self.b / "dump").read_text(), "dump\n")
        self.assertTrue(may("cat dump", self.a))
        self.assertFalse(may("cat dump", self.a, 65534))
