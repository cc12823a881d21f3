"""Runs the manual's examples as they stand, and compares what they print with what the pages show.

    python3 tests/manual/examples.py PROGRAM [--long] [--update] [PAGE...]

An example is a `console` block below the line `<!-- tested -->`. The examples of a page run in one
shell, in an empty directory, beside a new `onefold dev --data-dir /tmp/onefold`. Each page has a
network, a /tmp and process ids of its own, so it uses the default ports and leaves nothing behind.
docs/testing.md has the other forms, the options of the mark, and the differences that are allowed.
"""

import argparse
import difflib
import os
import re
import shlex
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TOOLS = ROOT / "target/tools"
PAGES_AT_ONCE = 3
PAGE_SECONDS_MAX = 300
LONG_PAGE_SECONDS_MAX = 1200
BLOCK = re.compile(
    r"^<!-- tested(?P<options>[^>]*)-->\n"
    r"(```console\n|```sh\n(?P<script>[^`]*)```\n\n```text\n)(?P<shown>.*?)^```$",
    re.DOTALL | re.MULTILINE,
)
FILE = re.compile(r"^<!-- file: (\S+) -->\n```\w+\n(.*?)^```$", re.DOTALL | re.MULTILINE)
OPTIONS = {"own cluster", "numbers vary", "long", "in a clone", "keycloak", "python clients"}
END = "\x1e"
# Times, durations, rates, and what is random or hashed: ids, keys and tokens.
VARYING = re.compile(
    r"\d{4}-\d\d-\d\d([ T]\d\d:\d\d(:\d\d)?[.\d]*Z?)?|\b[\d.]+ ?(ms|s|[KMG]?i?B/s)\b"
    r"|\b(?=[a-z]*[A-Z\d])[A-Za-z\d]{16,}\b|onefold1_\S+|\d{8}T[\d.]+Z"
)
# Whether a command is slow enough to report its progress depends on the machine.
PROGRESS = re.compile(r"[^:]+: [\d.]+( \w*B)? of [\d.]+( \w*B)?|compiling .* on node \d+: \d+ s")
NUMBER = re.compile(r"\d+(\.\d+)?( ([KMGT]i)?B\b)?")

# The program and the repository may be below /tmp, so they are opened before it is covered.
PRELUDE = """set -e
ip link set lo up
exec 3<{program} 4<"$ROOT"
mount -t tmpfs none /tmp
mkdir /tmp/bin /tmp/home
touch /tmp/bin/onefold
mount --no-canonicalize --bind /proc/self/fd/3 /tmp/bin/onefold
[ -d "$ROOT" ] || mount --no-canonicalize --rbind -o X-mount.mkdir /proc/self/fd/4 "$ROOT"
exec 3<&- 4<&-
cd /tmp/home
"""
CLUSTER = """onefold dev --data-dir /tmp/onefold >/tmp/dev.log 2>&1 &
until [ -e /tmp/onefold/dev.json ]; do kill -0 $! || { cat /tmp/dev.log; exit 1; }; sleep 0.1; done
export AWS_ACCESS_KEY_ID=onefold AWS_SECRET_ACCESS_KEY=onefold-secret AWS_DEFAULT_REGION=us-east-1
"""
# What a page with this option tells its reader to have at hand.
SUPPLIES = {
    "in a clone": 'ln -s "$ROOT"/{crates,examples,packaging} .\n',
    "keycloak": """ln -s "$ROOT"/examples/sign-on/corp-realm.json .
ln -s "$ROOT"/target/tools/keycloak/*.tar.gz keycloak-26.tar.gz
""",
    "python clients": '. "$ROOT"/target/tools/recipes/bin/activate\n',
}
# The reader opens the link that `onefold login --provider` prints, and signs in as Ann.
SIGN_IN = """ 2>&1 | while read -r verb link rest; do
  echo "$verb $link $rest"
  [ "$verb" != open ] || "$NODE" "$ROOT"/tests/console/keycloak.js device "$link" ann </dev/null
done"""


@dataclass
class Step:
    command: str
    shown: list[str]
    numbers_vary: bool

    def agrees(self, printed: list[str]) -> bool:
        def plain(lines: list[str]) -> str:
            text = VARYING.sub("#", "\n".join(" ".join(line.split()) for line in lines))
            return NUMBER.sub("#", text) if self.numbers_vary else text

        pattern = ".*".join(map(re.escape, plain(self.shown).split("…")))
        return re.fullmatch(pattern, plain(printed), re.DOTALL) is not None

    def script(self) -> str:
        reader = SIGN_IN if self.command.startswith("onefold login --provider") else ""
        return f"{self.command}{reader}\nprintf '{END}%s{END}' $?\n"

    def may_fail(self) -> bool:
        return any(line.startswith(("error:", "denied:")) for line in self.shown)


def options_of(block: re.Match[str]) -> set[str]:
    options = {word.strip() for word in block["options"].strip(": ").split(",")} - {""}
    if not options <= OPTIONS:
        raise ValueError(f"an example has the options {options}; there are only {OPTIONS}")
    return options


def steps_of(block: re.Match[str]) -> list[Step]:
    numbers_vary = "numbers vary" in options_of(block)
    lines = iter(block["shown"].splitlines())
    if block["script"]:
        return [Step(f"(set -e\n{block['script']})", list(lines), numbers_vary)]
    steps: list[Step] = []
    for line in lines:
        if not line.startswith("$ "):
            steps[-1].shown.append(line)
            continue
        command = [line[2:]]
        has_document = "<<'EOF'" in line
        while command[-1].endswith("\\") or has_document and command[-1] != "EOF":
            command.append(next(lines))
        steps.append(Step("\n".join(command), [], numbers_vary))
    return steps


def text_of(block: re.Match[str], steps: list[Step]) -> str:
    """What the page shows of an example with these steps."""
    lines = []
    for step in steps:
        lines += step.shown if block["script"] else [f"$ {step.command}", *step.shown]
    return "\n".join(lines) + "\n"


def setup_of(text: str, options: set[str]) -> str:
    """The commands that come before a page's examples."""
    script = "" if "own cluster" in options else CLUSTER
    script += "".join(SUPPLIES.get(option, "") for option in sorted(options))
    for name, content in FILE.findall(text):
        script += f"printf %s {shlex.quote(content)} >{shlex.quote(name)}\n"
    return script


def examples_of(text: str, long: bool) -> list[re.Match[str]]:
    """A long run takes all examples of the pages that have a long one. Others leave those out."""
    blocks = list(BLOCK.finditer(text))
    if len(blocks) != text.count("\n<!-- tested"):
        raise ValueError("a mark <!-- tested --> does not stand directly above an example")
    short = [block for block in blocks if "long" not in options_of(block)]
    if not long:
        return short
    return blocks if short != blocks else []


def lines_of(text: str) -> list[str]:
    # As on a terminal, a carriage return lets the rest of a line replace its beginning.
    lines = [line.rstrip().rpartition("\r")[2] for line in text.removesuffix("\n").split("\n")]
    return [line for line in lines if not PROGRESS.fullmatch(line)] if text else []


def run(program: Path, setup: str, steps: list[Step], long: bool) -> list[tuple[list[str], int]]:
    """The lines and the exit code of each step."""
    script = "exec 2>&1\n" + PRELUDE.format(program=shlex.quote(str(program)))
    script += setup + "set +e\n"
    script += "".join(step.script() for step in steps)
    isolated = "unshare --net --mount --pid --mount-proc --kill-child".split()
    isolated += ["--map-root-user"] if os.getuid() else []
    limited = ["timeout", "--signal=KILL", str(LONG_PAGE_SECONDS_MAX if long else PAGE_SECONDS_MAX)]
    path = f"/tmp/bin:/usr/bin:/usr/sbin:{TOOLS}/nginx/bin:{TOOLS}/bin"
    environment = {"PATH": path, "HOME": "/tmp/home", "LANG": "C.UTF-8", "ROOT": str(ROOT)}
    environment |= {"NODE": shutil.which("node") or "node", "AWS_EC2_METADATA_DISABLED": "true"}
    # The first tier of Java's compiler is enough for Keycloak's short life.
    environment |= {"JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1", "MINIO_UPDATE": "off"}
    # Hashing a password is slow in a debug build on a busy machine.
    environment |= {"ETCDCTL_DIAL_TIMEOUT": "60s", "ETCDCTL_COMMAND_TIMEOUT": "60s"}
    command = [*limited, *isolated, "bash", "-c", script]
    shell = subprocess.run(command, env=environment, input=b"", capture_output=True)
    *parts, rest = (shell.stdout + shell.stderr).decode().split(END)
    if len(parts) < 2 * len(steps):
        raise ValueError(f"the shell ended at or before {steps[len(parts) // 2].command}\n{rest}")
    outputs = [lines_of(text) for text in parts[::2]]
    return list(zip(outputs, map(int, parts[1::2])))


def check(program: Path, page: Path, update: bool, long: bool = False) -> list[str] | None:
    """What is wrong with the page, or None if it has nothing to run.

    With `update`, the page gets the output that differs.
    """
    text = page.read_text()
    try:
        blocks = examples_of(text, long)
        if not blocks:
            return None
        options = {option for block in blocks for option in options_of(block)}
        examples = [steps_of(block) for block in blocks]
        steps = [step for example in examples for step in example]
        results = run(program, setup_of(text, options), steps, long)
    except ValueError as error:
        return [str(error)]

    faults = []
    for step, (printed, code) in zip(steps, results):
        if code and not step.may_fail():
            faults.append("\n".join([f"$ {step.command}", *printed, f"exit code {code}"]))
        elif update and not step.agrees(printed):
            step.shown = printed
        elif not step.agrees(printed):
            faults.append("\n".join([f"$ {step.command}", *difflib.ndiff(step.shown, printed)]))
    if update:
        for block, example in reversed(list(zip(blocks, examples))):
            start, end = block.span("shown")
            text = text[:start] + text_of(block, example) + text[end:]
        page.write_text(text)
    return faults


def main() -> None:
    parser = argparse.ArgumentParser(description="Runs the manual's examples.")
    parser.add_argument("program", type=Path)
    parser.add_argument("pages", type=Path, nargs="*", help="by default all that have examples")
    parser.add_argument(
        "--update", action="store_true", help="write output that differs into pages"
    )
    parser.add_argument("--long", action="store_true", help="run the pages with long examples")
    arguments = parser.parse_intermixed_args()
    pages = arguments.pages or sorted((ROOT / "docs").rglob("*.md"))
    # Pages with their own cluster take longest.
    pages.sort(key=lambda page: "own cluster" not in page.read_text())
    program = arguments.program.resolve(strict=True)
    with ThreadPoolExecutor(PAGES_AT_ONCE) as pool:
        results = pool.map(
            lambda page: check(program, page, arguments.update, arguments.long), pages
        )
    found = {page: faults for page, faults in zip(pages, results) if faults is not None}
    if not found:
        sys.exit("no page has an example for this run; long examples need --long")
    for page, faults in found.items():
        for fault in faults:
            print(f"{page}: {fault}\n")
    if any(found.values()):
        sys.exit("examples differ; if the program is right, run this again with --update")
    print(f"the examples of {len(found)} pages print what they show")


if __name__ == "__main__":
    main()
