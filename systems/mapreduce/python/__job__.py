"""The job's module, for a process that a task has spawned and that unpickles one of its functions."""

import os

from onefold_job.steps import PATH_VARIABLE, load

load(os.environ[PATH_VARIABLE])
