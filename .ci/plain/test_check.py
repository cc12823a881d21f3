"""Runs check.py in a small repository, on messages like cargo's."""

import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import check

LIBRARY = "a/src/lib.rs"


class Tuples(unittest.TestCase):
    def test_joined_bindings_are_found(self) -> None:
        for source in [
            "let (a, b) = (x, y);",
            "let ((a, b), mut c) =\n    (f(')', '\\''), g(\")\"));",
            'let (a, b): (u8, &\'static str) = (1, r#"")"#);',
            "let (a, b) = Default::default();",
        ]:
            self.assertEqual(list(check.joined_bindings(f"{{\n  {source}\n}}")), [(2, 3)], source)

    def test_parts_that_belong_together_are_left(self) -> None:
        for source in [
            "let (a, b) = channel();",
            "let (a, b) = (x + y).split();",
            "let (Some(a), Some(b)) = (x, y) else { return };",
            "if let (Some(a), Some(b)) = (x, y) {}",
            "// let (a, b) = (x, y);",
            'f("let (a, b) = (x, y);");',
        ]:
            self.assertEqual(list(check.joined_bindings(source)), [], source)


class Counts(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = Path(folder.name)
        (self.root / "a/src").mkdir(parents=True)
        (self.root / check.ALLOWED).parent.mkdir(parents=True)
        (self.root / LIBRARY).write_text("old\n")
        self.git("init")
        self.run_check([self.warning(1)], "--record")
        self.git("add", ".")
        self.git("-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-m", "Record")

    def git(self, *arguments: str) -> None:
        subprocess.run(["git", *arguments], cwd=self.root, check=True, capture_output=True)

    def message(self, reason: str, **fields: object) -> str:
        manifest = str(self.root / "a/Cargo.toml")
        crate = {"package_id": "path+file:///a#0.1.0", "manifest_path": manifest}
        return json.dumps({"reason": reason, **crate, **fields})

    def warning(self, line: int, lint: str = "clippy::match_bool", file: str = LIBRARY) -> str:
        span = {"is_primary": True, "file_name": file, "line_start": line, "column_start": 1}
        diagnostic = {"code": {"code": lint}, "spans": [span], "rendered": f"rendered {lint}\n"}
        return self.message("compiler-message", message=diagnostic)

    def run_check(
        self, warnings: list[str], *flags: str, success: bool = True
    ) -> subprocess.CompletedProcess[str]:
        end = json.dumps({"reason": "build-finished", "success": success})
        return subprocess.run(
            [sys.executable, check.__file__, *flags],
            input="\n".join([*warnings, self.message("compiler-artifact"), end]),
            cwd=self.root,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def test_as_many_or_fewer_pass_in_silence(self) -> None:
        generated = self.warning(1, file="target/debug/build/a/out/a.rs")
        for warnings in [[], [self.warning(1), self.warning(1), generated]]:
            outcome = self.run_check(warnings)
            self.assertEqual((outcome.returncode, outcome.stdout), (0, ""))

    def test_one_more_fails_and_the_new_one_is_shown(self) -> None:
        (self.root / LIBRARY).write_text("new\nold\n")
        outcome = self.run_check([self.warning(1), self.warning(2)])
        self.assertEqual(outcome.returncode, 1)
        self.assertIn("a has 2 of match_bool, and may have 1", outcome.stdout)
        self.assertIn(f"{LIBRARY}:1:1: new", outcome.stdout)
        self.assertNotIn(f"{LIBRARY}:2", outcome.stdout)

    def test_all_are_shown_when_no_line_has_changed(self) -> None:
        outcome = self.run_check([self.warning(1, "clippy::disallowed_names")])
        self.assertEqual(outcome.returncode, 1)
        self.assertIn(f"{LIBRARY}:1:1: old", outcome.stdout)

    def test_a_tuple_in_a_new_file_fails(self) -> None:
        (self.root / "a/src/new.rs").write_text("let (a, b) = (1, 2);\n")
        outcome = self.run_check([])
        self.assertEqual(outcome.returncode, 1)
        self.assertIn("a/src/new.rs:1:1: let", outcome.stdout)

    def test_a_failed_build_shows_its_errors_once_and_records_nothing(self) -> None:
        error = self.warning(1, "E0308")
        outcome = self.run_check([error, error], "--record", success=False)
        self.assertEqual(outcome.returncode, 1)
        self.assertEqual(outcome.stdout.count("rendered E0308"), 1)
        self.assertIn("a match_bool 1", (self.root / check.ALLOWED).read_text())


if __name__ == "__main__":
    unittest.main()
