"""Checks the simulation of whole nodes itself: which bugs it finds, and which lines it runs."""

import argparse
import sys
from pathlib import Path

import bugs
import lines
from program import ROOT, Program


def absolute(path: str) -> Path:
    return Path(path).resolve()


def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--folder", type=absolute, default=ROOT / "target/simulation")
    steps = parser.add_subparsers(dest="step", required=True)
    steps.add_parser("build", help="build the program that the other steps run")

    planted = steps.add_parser("planted", help="fail unless the explorer finds each planted bug")
    planted.add_argument("explorer", type=absolute)
    planted.add_argument("bug", nargs="*", help=f"any of {', '.join(bugs.BUGS)}; by default all")
    planted.add_argument("--seconds", type=int, help="how long each bug is searched for")

    coverage = steps.add_parser("coverage", help="fail unless enough of a node's lines run")
    coverage.add_argument("explorer", type=absolute)
    coverage.add_argument("tests", type=absolute, help="the program of the tests `cluster`")
    coverage.add_argument("--all", action="store_true", help="go on when enough lines have run")

    arguments = parser.parse_args()
    program = Program(arguments.folder)
    if arguments.step == "build":
        program.build()
        return True
    if not program.path.exists():
        parser.error(f"there is no {program.path}; run the step `build` first")
    if arguments.step == "coverage":
        return lines.check(program, arguments.explorer, arguments.tests, arguments.all)
    for name in set(arguments.bug) - set(bugs.BUGS):
        parser.error(f"there is no bug {name}; choose from: {', '.join(bugs.BUGS)}")
    return bugs.check(program, arguments.explorer, arguments.bug, arguments.seconds)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
