"""What a job of `onefold mr run job.py` may import, and what its tests run it with.

The modules of this package are internal.
"""

from .context import count, counters, input_file
from .errors import JobError
from .steps import Step
from .testing import run

__all__ = ["JobError", "Step", "count", "counters", "input_file", "run"]
