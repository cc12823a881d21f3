"""From a job's file to its steps."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterable, Iterator
from types import CodeType, FunctionType, ModuleType
from typing import Any, Callable, NamedTuple, Optional

from .errors import JobError

Mapper = Callable[[Any], Optional[Iterable[Any]]]
Reducer = Callable[[Any, Iterator[Any]], Optional[Iterable[Any]]]

FUNCTIONS = ("map", "combine", "reduce", "map_batches")
# What mrjob calls the functions that a job may lack.
MRJOB_NAMES = {"combine": "combiner", "reduce": "reducer"}
STEPS_MAX = 1000
# Pickle finds a job's classes by the name of their module, which must not be that of a library.
MODULE_NAME = "__job__"


class Step(NamedTuple):
    """One round of MapReduce. Its records are what the step before has yielded.

    Without `map`, those records are its pairs. `reducers` takes the place of `--reducers`.
    """

    map: Mapper | None = None
    combine: Reducer | None = None
    reduce: Reducer | None = None
    map_batches: Callable[[Any], Any] | None = None
    reducers: int | None = None


def functions_of(step: Step) -> list[str]:
    return [name for name in FUNCTIONS if getattr(step, name) is not None]


def load(path: str) -> ModuleType:
    """Runs the top level of a job's file."""
    module = ModuleType(MODULE_NAME)
    module.__file__ = path
    sys.modules[MODULE_NAME] = module
    with open(path, "rb") as file:
        code = compile(file.read(), path, "exec", dont_inherit=True)
    exec(code, vars(module))
    return module


def steps_of(module: ModuleType) -> list[Step]:
    names = vars(module)
    steps = names.get("steps")
    if steps is None:
        own = {name: names[name] for name in FUNCTIONS if name in names}
        if getattr(own.get("reduce"), "__module__", "") == "_functools":
            del own["reduce"]
        for name, other in MRJOB_NAMES.items():
            if name not in own and is_unused_function(module, other):
                raise JobError(f"`{other}` would never run; call it `{name}`, or remove it")
        steps = [Step(**own)]
    is_list = isinstance(steps, (list, tuple)) and all(isinstance(step, Step) for step in steps)
    if not is_list or not 1 <= len(steps) <= STEPS_MAX:
        raise JobError(f"`steps` must be a list of 1 to {STEPS_MAX} onefold_job.Step")
    for index, step in enumerate(steps):
        check_functions(functions_of(step), index)
        for name in functions_of(step):
            if not callable(getattr(step, name)):
                raise JobError(f"`{name}` is not a function; give that variable another name")
        if step.reducers is not None:
            if not step.reduce or type(step.reducers) is not int or step.reducers < 1:
                raise JobError(f"`reducers` of step {index + 1} needs reduce and a number from 1")
    return list(steps)


def is_unused_function(module: ModuleType, name: str) -> bool:
    """Whether the job has a function of this name, which none of its functions names."""
    functions = {
        key: value for key, value in vars(module).items() if isinstance(value, FunctionType)
    }
    if name not in functions or functions[name].__module__ != module.__name__:
        return False
    return not any(has_name(function.__code__, name) for function in functions.values())


def has_name(code: CodeType, name: str) -> bool:
    inner = (constant for constant in code.co_consts if isinstance(constant, CodeType))
    return name in code.co_names or any(has_name(nested, name) for nested in inner)


def check_functions(names: Collection[str], index: int) -> None:
    subject = f"step {index + 1}" if index else "it"
    if "map" in names and "map_batches" in names:
        raise JobError(f"{subject} has both map and map_batches; keep one, or list two steps")
    if "map" not in names and "map_batches" not in names and (index == 0 or not names):
        raise JobError(f"{subject} has no map; define map(record) or map_batches(table)")
    if "combine" in names and "reduce" not in names:
        raise JobError(f"{subject} has combine, which may never run, but no reduce; add one")
