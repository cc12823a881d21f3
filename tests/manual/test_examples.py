"""Every page opens with an example, and the runner finds examples that are wrong."""

import re
import tempfile
import unittest
from pathlib import Path

from examples import ROOT, check, examples_of

# The pages for users that do not open with an example for the runner, each with the reason.
# Examples have no network, so those that build with cargo are run by tests in crates/cli/tests.
WITHOUT_EXAMPLE = {
    "client.md": "needs cargo; cluster/dev.rs runs its program",
    "mapreduce/rust.md": "needs cargo; cluster/job_modules.rs runs its commands",
    "services.md": "needs pip; tests/services/test_frameworks.py deploys its application",
    "services/frameworks.md": "needs pip and npm; tests/services/test_frameworks.py does the same",
    "services/programming.md": "needs cargo; cluster/services_page.rs runs its commands",
    "compose.md": "needs Docker; tests/packaging/compose.py runs its nodes as processes",
    "deploy.md": "needs three machines with systemd",
    "flags.md": "generated from --help",
    "glossary.md": "a list for look-up",
    "kv/compatibility.md": "a list for look-up",
    "limits.md": "a list for look-up",
    "s3/compatibility.md": "a list for look-up",
    "sizing.md": "tables for planning, before a cluster exists",
    "hardware.md": "advice for buying, before a cluster exists",
    "recovery.md": "steps for a cluster that is damaged",
}


def check_text(text: str, long: bool = False) -> list[str] | None:
    with tempfile.TemporaryDirectory() as folder:
        page = Path(folder) / "page.md"
        page.write_text(f"# A page\n{text}")
        return check(Path("/usr/bin/echo"), page, update=False, long=long)


def console(example: str, mark: str) -> str:
    return f"<!-- tested: {mark} -->\n```console\n{example}\n```\n"


def faults(example: str, mark: str = "own cluster") -> list[str]:
    found = check_text(console(example, mark))
    assert found is not None
    return found


def opens_with_example(page: Path) -> bool:
    """Whether an example stands before the page's second section."""
    opening = "\n## ".join(page.read_text().split("\n## ")[:2])
    return bool(examples_of(opening, long=False) or examples_of(opening, long=True))


class Pages(unittest.TestCase):
    def test_each_page_opens_with_an_example_or_has_a_reason(self) -> None:
        docs = ROOT / "docs"
        for_users = (docs / "SUMMARY.md").read_text()
        names = re.findall(r"\]\((\w\S*\.md)\)", for_users)
        without = {name for name in names if not opens_with_example(docs / name)}
        self.assertEqual(without, set(WITHOUT_EXAMPLE))


class Runner(unittest.TestCase):
    def test_true_examples_pass(self) -> None:
        self.assertEqual(faults("$ word=blue\n$ onefold $word\nblue\n$ seq 5\n1\n…"), [])
        self.assertEqual(faults("$ cat <<'EOF'\n$ a\nEOF\n…a\n$ echo took 2.5 s\ntook 80 ms"), [])
        self.assertEqual(faults("$ echo error: no >&2; false\nerror: no"), [])
        self.assertEqual(faults("$ echo mapping: 5 of 100; echo done\ndone"), [])
        self.assertEqual(faults("$ echo node 2\nnode 3", "own cluster, numbers vary"), [])

    def test_wrong_examples_fail(self) -> None:
        for example in ["$ echo 2\n3", "$ echo a", "$ true\na", "$ false", "$ exit 0\n$ true"]:
            self.assertEqual(len(faults(example)), 1, example)
        self.assertEqual(len(faults("$ true", "own clutser")), 1)

    def test_long_examples_run_only_on_request_and_after_the_others(self) -> None:
        short = console("$ word=blue", "own cluster")
        self.assertIsNone(check_text(short, long=True))
        self.assertEqual(check_text(short + console("$ false", "long")), [])
        self.assertTrue(check_text(short + console("$ false", "long"), long=True))
        self.assertEqual(check_text(short + console("$ echo $word\nblue", "long"), long=True), [])

    def test_a_script_finds_its_files_and_stops_at_a_failure(self) -> None:
        page = "<!-- file: a.c -->\n```c\n'$a'\n```\n"
        page += "<!-- tested: own cluster -->\n```sh\n{}\n```\n\n```text\n'$a'\n```\n"
        self.assertEqual(check_text(page.format("cat a.c")), [])
        self.assertTrue(check_text(page.format("false\ncat a.c")))
        self.assertTrue(check_text(page.format("echo other")))


if __name__ == "__main__":
    unittest.main()
