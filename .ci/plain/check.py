"""Holds new code to the plain style, while old code stays as it is.

Reads the output of `cargo clippy --message-format json` in the workspace's folder, and prints
ordinary diagnostics as cargo would. Dense forms are counted instead: it fails when a crate has
more of a kind than allowed.txt says. Counts go by crate, so moving code inside one is free.
"""

import argparse
import functools
import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ALLOWED = Path(".ci/plain/allowed.txt")
HEADER = "# Dense forms that each crate may have. `bash .ci/lint --record` writes this file.\n"

TUPLE = "joined_bindings"
# The kinds, and what to write instead. All but the last are lints of clippy.
REMEDIES = {
    "disallowed_methods": "write `for` or `if let`, not `for_each` or an Option's `inspect`",
    "disallowed_names": "name what `it` is",
    "match_bool": "write `if`, not `match` on a bool",
    "single_match_else": "write `if let` or `let else`, not `match` with one pattern",
    TUPLE: "give each binding a `let` of its own",
}

# Comments and literals, in which brackets mean nothing.
NOT_CODE = re.compile(
    r"""
      //[^\n]*
    | /\*.*?\*/
    | \b[bc]?r(\#*)".*?"\1
    | "(?:\\.|[^"\\])*"
    | '(?:\\.|[^'\\])'
    """,
    re.VERBOSE | re.DOTALL,
)
LET_TUPLE = re.compile(r"\blet\s*\([^=;]*\)\s*=\s*(\(|Default::default\()")
STATEMENT_END = re.compile(r"\s*;")
HUNK = re.compile(r"@@ \S+ \+(\d+)(?:,(\d+))? @@")


@dataclass(frozen=True, order=True)
class Finding:
    crate: str
    kind: str
    file: str
    line: int
    column: int


@dataclass
class Build:
    # A set, since cargo checks most files twice: in a library, and in its tests.
    findings: set[Finding]
    crates: set[str]
    succeeded: bool


def git(*arguments: str) -> list[str]:
    command = ["git", "-c", "core.quotePath=false", *arguments]
    output = subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout
    return output.decode(errors="replace").splitlines()


def folder_of(message: dict[str, Any]) -> str | None:
    """The folder of the crate that a message of cargo is about, if it is the workspace's."""
    folder = Path(message["manifest_path"]).resolve().parent
    if not message["package_id"].startswith("path+") or not folder.is_relative_to(Path.cwd()):
        return None
    return str(folder.relative_to(Path.cwd()))


def kind_of(diagnostic: dict[str, Any]) -> str | None:
    if diagnostic["code"] is None:
        return None
    lint: str = diagnostic["code"]["code"].removeprefix("clippy::")
    return lint if lint in REMEDIES else None


def read_build(lines: Iterable[str], sources: set[str]) -> Build:
    """Prints the ordinary diagnostics, and keeps the others."""
    build = Build(findings=set(), crates=set(), succeeded=False)
    printed: set[str] = set()
    for line in lines:
        if not line.startswith("{"):
            print(line, end="")
            continue
        message = json.loads(line)
        if message["reason"] == "build-finished":
            build.succeeded = message["success"]
        if message["reason"] not in ("compiler-artifact", "compiler-message"):
            continue
        crate = folder_of(message)
        if crate is not None:
            build.crates.add(crate)
        if message["reason"] == "compiler-artifact":
            continue
        diagnostic = message["message"]
        kind = kind_of(diagnostic)
        if kind is None:
            if diagnostic["rendered"] not in printed:
                printed.add(diagnostic["rendered"])
                print(diagnostic["rendered"], end="", file=sys.stderr)
            continue
        span = next(span for span in diagnostic["spans"] if span["is_primary"])
        # `--force-warn` also reaches generated code and the macros of other crates.
        file = os.path.normpath(span["file_name"])
        if crate is not None and file in sources:
            build.findings.add(Finding(crate, kind, file, span["line_start"], span["column_start"]))
    return build


def behind_closing(code: str, start: int) -> int:
    """The position behind the parenthesis that closes the one which ends at `start`."""
    depth = 1
    for position in range(start, len(code)):
        if code[position] == "(":
            depth += 1
        elif code[position] == ")":
            depth -= 1
        if depth == 0:
            return position + 1
    return len(code)


def joined_bindings(source: str) -> Iterator[tuple[int, int]]:
    """Line and column of each `let (a, b) = (x, y);` and `let (a, b) = Default::default();`.

    Under `if`, `while` or `else` the parts are matched together, so those are not counted.
    """
    code = NOT_CODE.sub(lambda match: re.sub(r"[^\n]", "_", match[0]), source)
    for match in LET_TUPLE.finditer(code):
        if STATEMENT_END.match(code, behind_closing(code, match.end())):
            line = code.count("\n", 0, match.start()) + 1
            column = match.start() - code.rfind("\n", 0, match.start())
            yield line, column


def find_tuples(crates: set[str], sources: set[str]) -> Iterator[Finding]:
    for file in sources:
        crate = next((str(folder) for folder in Path(file).parents if str(folder) in crates), None)
        if crate is None:
            continue
        for line, column in joined_bindings(Path(file).read_text(encoding="utf-8")):
            yield Finding(crate, TUPLE, file, line, column)


def read_allowed() -> dict[tuple[str, str], int]:
    allowed = {}
    for line in ALLOWED.read_text().splitlines():
        if line and not line.startswith("#"):
            crate, kind, count = line.split()
            allowed[crate, kind] = int(count)
    return allowed


@functools.cache
def changed_lines() -> set[tuple[str, int]]:
    """The lines that were written since the list was last committed."""
    base = git("log", "-1", "--format=%H", "--", str(ALLOWED))
    if not base:
        return set()
    changed: set[tuple[str, int]] = set()
    file = ""
    for line in git("diff", "--no-color", "--no-prefix", "-M", "-U0", base[0], "--", "*.rs"):
        if line.startswith("+++ "):
            file = line.removeprefix("+++ ").rstrip("\t")
        elif hunk := HUNK.match(line):
            first = int(hunk[1])
            changed.update((file, first + offset) for offset in range(int(hunk[2] or 1)))
    return changed


def show(findings: list[Finding], allowed: int) -> None:
    """Shows the findings of one crate and kind that are new, or all if none is known to be."""
    crate = findings[0].crate
    kind = findings[0].kind
    print(f"error: {crate} has {len(findings)} of {kind}, and may have {allowed}: {REMEDIES[kind]}")
    changed = changed_lines()
    untracked = git("ls-files", "--others", "--exclude-standard", "*.rs")
    new = [
        finding
        for finding in findings
        if finding.file in untracked or (finding.file, finding.line) in changed
    ]
    for finding in new or findings:
        text = Path(finding.file).read_text(encoding="utf-8").split("\n")[finding.line - 1]
        print(f"  {finding.file}:{finding.line}:{finding.column}: {text.strip()}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--record", action="store_true", help=f"write the counts to {ALLOWED}")
    arguments = parser.parse_args()

    listed = git("ls-files", "--cached", "--others", "--exclude-standard", "*.rs")
    sources = {file for file in listed if Path(file).exists()}
    build = read_build(sys.stdin, sources)
    if not build.succeeded:
        print("error: clippy has failed, so dense forms were not counted", file=sys.stderr)
        return 1

    groups: dict[tuple[str, str], list[Finding]] = defaultdict(list)
    for finding in sorted(build.findings.union(find_tuples(build.crates, sources))):
        groups[finding.crate, finding.kind].append(finding)
    if arguments.record:
        rows = [f"{crate} {kind} {len(findings)}\n" for (crate, kind), findings in groups.items()]
        ALLOWED.write_text(HEADER + "".join(rows))
        return 0

    allowed = read_allowed()
    exceeded = [key for key, findings in groups.items() if len(findings) > allowed.get(key, 0)]
    for key in exceeded:
        show(groups[key], allowed.get(key, 0))
    if exceeded:
        print("If this code has only moved from another crate, run `bash .ci/lint --record`.")
    return 1 if exceeded else 0


if __name__ == "__main__":
    sys.exit(main())
