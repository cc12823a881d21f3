"""Builds the module that runs WSGI and ASGI applications: Python, its library, and an adapter.

An application is no part of the module. It comes with `onefold service deploy --files`.
"""

import argparse
import shutil
import subprocess
import sysconfig
import tempfile
from pathlib import Path

HERE = Path(__file__).parent


def componentize_py(*words: str | Path) -> int:
    program = shutil.which("componentize-py", path=sysconfig.get_path("scripts"))
    command = [program or "componentize-py", "--quiet", "--wit-path", HERE / "wit", *words]
    return subprocess.run(command, check=False).returncode


def main() -> int:
    parser = argparse.ArgumentParser(prog="onefold-python", description=__doc__)
    parser.add_argument("output", type=Path, help="the module to write, such as python.wasm")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        # componentize-py writes bytecode beside the sources, which may be read-only.
        runtime = shutil.copytree(HERE / "runtime", Path(scratch, "runtime"))
        return componentize_py(
            "componentize", "-p", runtime, "onefold_runtime", "-o", options.output
        )
