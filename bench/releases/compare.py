"""Compares a cluster of this build with one of an earlier build. This build is the client of both."""

import argparse
import tempfile
from contextlib import ExitStack
from pathlib import Path

from turns import Cluster, compare


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("earlier")
    parser.add_argument("--data-dir")
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--seconds", type=int, default=3)
    given = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=given.data_dir)))
        programs = {"earlier": given.earlier, "this build": given.program}
        clusters = {
            name: Cluster(stack, program, given.program, folder / str(at), 17000 + 100 * at, [])
            for at, (name, program) in enumerate(programs.items())
        }
        compare(clusters, folder, given.rounds, given.seconds)


if __name__ == "__main__":
    main()
