"""Tests of limit.py, with a shell that prints what Rust's test harness would."""

import subprocess
import sys
import unittest
from pathlib import Path

SLOW = "echo 'test a::b has been running for over 60 seconds'"


def run(seconds: int, script: str) -> subprocess.CompletedProcess[str]:
    limit = Path(__file__).with_name("limit.py")
    command = [sys.executable, str(limit), str(seconds), "sh", "-c", script]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)


class Limit(unittest.TestCase):
    def test_a_test_that_hangs_is_named_and_killed(self) -> None:
        done = run(61, f"{SLOW}; echo 'test a::bc ... ok'; sleep 600")
        self.assertEqual(done.returncode, 1)
        self.assertIn("still running after 61 s: a::b\n", done.stderr)

    def test_a_slow_test_that_has_ended_is_forgotten(self) -> None:
        both = "test a::b has been running for over 60 seconds\\ntest a::b ... ok\\n"
        done = run(61, f"printf '{both}'; sleep 3; exit 7")
        self.assertEqual((done.returncode, done.stderr), (7, ""))
        self.assertTrue(done.stdout.endswith("test a::b ... ok\n"))


if __name__ == "__main__":
    unittest.main()
