"""Builds the program that has the planted bugs and counts its lines, and runs the explorer on it."""

import os
import re
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent

# The hypervisor's last line, which a run lacks that it could not finish.
OUTCOME = re.compile(r"simulated seconds, \d+ calls, trace \w+\n\Z")


@dataclass(frozen=True)
class Run:
    """What the explorer has said about one seed."""

    episodes: list[str]
    violation: str | None
    replay: str


@dataclass(frozen=True)
class Program:
    """The folder has the patched sources, their build, and the counters."""

    folder: Path

    @property
    def source(self) -> Path:
        return self.folder / "source"

    @property
    def path(self) -> Path:
        return self.folder / "build/release/onefold"

    def build(self) -> None:
        with tempfile.TemporaryDirectory() as patched:
            copy_patched_sources(Path(patched))
            update(self.source, Path(patched))
        # Other people's crates are compiled as for the release.
        release = ROOT / "target/release"
        if release.exists() and not self.path.parent.exists():
            shutil.copytree(release, self.path.parent, ignore=shutil.ignore_patterns("*onefold*"))
        variables = {
            "CARGO_TARGET_DIR": str(self.folder / "build"),
            "RUSTC_WORKSPACE_WRAPPER": str(HERE / "rustc.sh"),
        }
        command = "cargo build --locked --release --package onefold-cli --bin onefold"
        subprocess.run(command.split(), cwd=self.source, env=os.environ | variables, check=True)

    def reset_counters(self, name: str) -> dict[str, str]:
        """Returns the variable with which processes count into the new folder of this name."""
        folder = self.folder / name
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        # All processes map one file, so one that is killed loses no count.
        variables = {"LLVM_PROFILE_FILE": f"{folder}/%c%m.profraw"}
        subprocess.run([self.path, "--version"], env=variables, capture_output=True, check=True)
        return variables

    def explore(self, explorer: Path, variables: dict[str, str], *flags: str) -> Run:
        command = [str(explorer), f"--program={self.path}", *flags]
        ended = subprocess.run(command, env=variables, capture_output=True, text=True)
        replay = " ".join(["env -i", *map("=".join, variables.items()), *command])
        if not OUTCOME.search(ended.stderr):
            raise SystemExit(f"{ended.stderr[-2000:]}\nThe hypervisor has failed: {replay}")
        episodes = re.findall(r"^ *[\d.]+ == (\S+)$", ended.stderr, re.MULTILINE)
        if ended.returncode == 0:
            return Run(episodes, None, replay)
        error = ended.stderr.rpartition("\nError: ")[2].splitlines()[:-1]
        return Run(episodes, "\n".join(line for line in error if line), replay)


def copy_patched_sources(target: Path) -> None:
    command = "git ls-files -z --cached --others --exclude-standard"
    names = subprocess.check_output(command.split(), cwd=ROOT, text=True).split("\0")
    for name in names:
        if (ROOT / name).is_file():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, target / name)
    subprocess.run(["git", "apply", HERE / "planted.patch"], cwd=target, check=True)


def update(target: Path, source: Path) -> None:
    """Makes one folder equal to another. Equal files keep their times, so cargo skips them."""
    for old in list(target.rglob("*")):
        if old.is_file() and not (source / old.relative_to(target)).is_file():
            old.unlink()
    for new in source.rglob("*"):
        old = target / new.relative_to(source)
        if new.is_file() and not (old.is_file() and old.read_bytes() == new.read_bytes()):
            old.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(new, old)
