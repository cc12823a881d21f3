"""What a job of `onefold mr run job.py` may import, and what its tests run it with.

The modules of this package are internal.
"""

from .context import count, counters, input_file, round_number, side_input
from .errors import JobError
from .stages import Input
from .steps import Step
from .testing import run

__all__ = [
    "Input",
    "JobError",
    "Step",
    "count",
    "counters",
    "input_file",
    "round_number",
    "run",
    "side_input",
]
