"""Errors as the author of a job reads them."""

from __future__ import annotations

import os
import sys
from functools import cache

SHOWN_CHARACTERS_MAX = 300
# The reason of a failure has 4 KiB.
TRACEBACK_CHARACTERS_MAX = 3000


class JobError(Exception):
    """A job breaks a rule. The message says which, and what to do."""


def shown(value: object) -> str:
    """The beginning of a value, on one line."""
    text = repr(value).replace("\n", " ")
    return text if len(text) <= SHOWN_CHARACTERS_MAX else text[:SHOWN_CHARACTERS_MAX] + "…"


def explain(error: BaseException) -> str:
    """The traceback without this package's frames, and a remedy if one is known."""
    import traceback  # Slow to import, and most tasks do not fail.

    if isinstance(error, JobError):
        return str(error)
    if isinstance(error, RuntimeError) and isinstance(error.__cause__, StopIteration):
        # Python wraps one that leaves a generator, which may be this package's.
        error = error.__cause__
    report = traceback.TracebackException.from_exception(error)
    internal = (os.path.dirname(__file__), "<frozen ")
    frames = [frame for frame in report.stack if not frame.filename.startswith(internal)]
    report.stack[:] = [] if isinstance(error, SyntaxError) else frames
    text = "".join(report.format()).replace(os.getcwd() + "/", "").rstrip()
    if len(text) > TRACEBACK_CHARACTERS_MAX:
        half = TRACEBACK_CHARACTERS_MAX // 2
        text = f"{text[:half]}\n…\n{text[-half:]}"
    if isinstance(error, ModuleNotFoundError):
        text += (
            "; install the package where the job runs, or send it along with --python-env;"
            " send a module of your own with --file"
        )
    elif isinstance(error, FileNotFoundError):
        text += "; a job finds only the files that are sent along with --file"
    elif isinstance(error, TypeError) and "'Values'" in str(error):
        text += "; the values are an iterator, so begin with `values = list(values)`"
    return text


@cache
def warn_once(text: str) -> None:
    print(f"warning: {text}", file=sys.stderr)
