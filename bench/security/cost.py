"""Compares three clusters: plain, with TLS, and encrypted at rest too."""

import argparse
import os
import tempfile
from contextlib import ExitStack
from pathlib import Path

from turns import Cluster, compare


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--data-dir")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=3)
    parser.add_argument("--only", default="", help="the beginning of a load's name, such as put")
    parser.add_argument("--base-port", type=int, default=17000)
    given = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=given.data_dir)))
        key = folder / "key"
        key.touch(0o600)
        key.write_bytes(os.urandom(32))
        kinds = {
            "plain": [],
            "TLS": ["--tls"],
            "TLS and at rest": ["--tls", f"--encryption-key-file={key}"],
        }
        clusters = {
            name: Cluster(
                stack,
                given.program,
                given.program,
                folder / str(at),
                given.base_port + 100 * at,
                flags,
            )
            for at, (name, flags) in enumerate(kinds.items())
        }
        compare(clusters, folder, given.rounds, given.seconds, given.only)


if __name__ == "__main__":
    main()
