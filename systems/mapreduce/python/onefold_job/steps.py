"""From a job's file to its steps."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterable, Iterator
from types import CodeType, FunctionType, ModuleType
from typing import Any, Callable, NamedTuple, Optional

from .errors import JobError

Mapper = Callable[[Any], Optional[Iterable[Any]]]
Hook = Callable[[], Any]
Reducer = Callable[[Any, Iterator[Any]], Optional[Iterable[Any]]]

FUNCTIONS = ("map", "combine", "reduce", "map_batches")
# What mrjob calls the functions that a job may lack.
MRJOB_NAMES = {"combine": "combiner", "reduce": "reducer"}
# The further functions that a step may have, with mrjob's or another name for each.
HOOKS = {
    "map_init": "mapper_init",
    "map_final": "mapper_final",
    "reduce_init": "reducer_init",
    "reduce_final": "reducer_final",
    "partitioner": "get_partition",
    "sort_values_by": "secondary_sort",
}
# What Hadoop or mrjob would call, and what to do instead.
NEVER_CALLED = {
    "setup": "call it `map_init` or `reduce_init`",
    "cleanup": "call it `map_final` or `reduce_final`",
    "combiner_init": "do that at the top level",
    "combiner_final": "do that in `reduce_final`",
    "mapper_raw": "call it `map`, with --input-format raw",
}
STEPS_MAX = 1000
# Pickle finds a job's classes by the name of their module, which must not be that of a library.
MODULE_NAME = "__job__"
# Tells `__job__.py` where the job is.
PATH_VARIABLE = "ONEFOLD_JOB_FILE"


class Step(NamedTuple):
    """One map and reduce. Its records are what the step before has yielded.

    Without `map`, those records are its pairs. `reducers` takes the place of `--reducers`.
    It runs `rounds` times, or until a round leaves the counter `repeat_while` at 0. With
    `as_side_input`, the next round or step reads the same records, and gets its result from
    `side_input()`.
    """

    map: Mapper | None = None
    combine: Reducer | None = None
    reduce: Reducer | None = None
    map_batches: Callable[[Any], Any] | None = None
    reducers: int | None = None
    map_init: Hook | None = None
    map_final: Hook | None = None
    reduce_init: Hook | None = None
    reduce_final: Hook | None = None
    partitioner: Callable[[Any, int], int] | None = None
    sort_values_by: Callable[[Any], Any] | None = None
    as_side_input: bool = False
    rounds: int | None = None
    repeat_while: str | None = None


def functions_of(step: Step) -> list[str]:
    return [name for name in (*FUNCTIONS, *HOOKS) if getattr(step, name) is not None]


def load(path: str) -> ModuleType:
    """Runs the top level of a job's file."""
    module = ModuleType(MODULE_NAME)
    module.__file__ = path
    sys.modules[MODULE_NAME] = module
    with open(path, "rb") as file:
        code = compile(file.read(), path, "exec", dont_inherit=True)
    exec(code, vars(module))
    return module


def steps_of(module: ModuleType, has_inputs: bool) -> list[Step]:
    names = vars(module)
    steps = names.get("steps")
    if steps is None:
        own = {name: names[name] for name in FUNCTIONS if name in names}
        if getattr(own.get("reduce"), "__module__", "") == "_functools":
            del own["reduce"]
        for name, other in MRJOB_NAMES.items():
            if name not in own and is_unused_function(module, other):
                raise JobError(f"`{other}` would never run; call it `{name}`, or remove it")
        steps = [Step(**own, **hooks_of(module))]
    elif hooks := hooks_of(module):
        unused = ", ".join(f"`{name}`" for name in hooks)
        raise JobError(f"{unused} would never run; give that to one of the steps, or remove it")
    else:
        for name in FUNCTIONS:
            if is_unused_function(module, name):
                print(f"warning: no step has `{name}`, so it never runs", file=sys.stderr)
    is_list = isinstance(steps, (list, tuple)) and all(isinstance(step, Step) for step in steps)
    if not is_list or not 1 <= len(steps) <= STEPS_MAX:
        raise JobError(f"`steps` must be a list of 1 to {STEPS_MAX} onefold_job.Step")
    for index, step in enumerate(steps):
        check_functions(functions_of(step), index, has_inputs)
        for name in functions_of(step):
            if not callable(getattr(step, name)):
                raise JobError(f"`{name}` is not a function; give that variable another name")
        if step.reducers is not None:
            if not step.reduce or type(step.reducers) is not int or step.reducers < 1:
                raise JobError(f"`reducers` of step {index + 1} needs reduce and a number from 1")
    return list(steps)


def hooks_of(module: ModuleType) -> dict[str, Any]:
    """A function of such a name that the job calls itself is none."""
    for name, advice in NEVER_CALLED.items():
        if is_unused_function(module, name):
            raise JobError(f"`{name}` would never run; {advice}, or remove it")
    hooks = {}
    for name, other in HOOKS.items():
        found = [each for each in (name, other) if is_hook(module, each)]
        if len(found) > 1:
            raise JobError(f"it has both `{name}` and `{other}`; keep one")
        if found:
            hooks[name] = getattr(module, found[0])
    return hooks


def is_hook(module: ModuleType, name: str) -> bool:
    """Whatever can be called is one, unless the job uses it, as one for an older release may."""
    found = vars(module).get(name)
    if not callable(found) or isinstance(found, type):
        return False
    if not is_used(module, name):
        return True
    if "steps" not in vars(module):
        warn_of_used_hook(name)
    return False


def warn_of_used_hook(name: str) -> None:
    advice = "if it is meant as a hook, list a Step that has it"
    print(f"warning: the job uses `{name}`, so nothing else calls it; {advice}", file=sys.stderr)


def is_unused_function(module: ModuleType, name: str) -> bool:
    """Whether the job defines a function of this name, which none of its code names."""
    found = vars(module).get(name)
    is_own = isinstance(found, FunctionType) and found.__module__ == module.__name__
    return is_own and not is_used(module, name)


def is_used(module: ModuleType, name: str) -> bool:
    functions = [value for value in vars(module).values() if isinstance(value, FunctionType)]
    own = [function for function in functions if function.__module__ == module.__name__]
    is_named = any(has_name(function.__code__, name) for function in own)
    return is_named or is_read_in_file(module, name)


def is_read_in_file(module: ModuleType, name: str) -> bool:
    """The top level and the methods of classes can call a function too."""
    import ast  # Slow to import, and few jobs come here.

    path = getattr(module, "__file__", None)
    if path is None:
        return False
    with open(path, "rb") as file:
        nodes = ast.walk(ast.parse(file.read()))
    names = (node for node in nodes if isinstance(node, ast.Name))
    return any(node.id == name and isinstance(node.ctx, ast.Load) for node in names)


def has_name(code: CodeType, name: str) -> bool:
    inner = (constant for constant in code.co_consts if isinstance(constant, CodeType))
    return name in code.co_names or any(has_name(nested, name) for nested in inner)


def check_functions(names: Collection[str], index: int, has_inputs: bool = False) -> None:
    subject = f"step {index + 1}" if index else "it"
    if "map" in names and "map_batches" in names:
        raise JobError(f"{subject} has both map and map_batches; keep one, or list two steps")
    gets_pairs = index > 0 or has_inputs
    if "map" not in names and "map_batches" not in names and not (gets_pairs and names):
        raise JobError(f"{subject} has no map; define map(record) or map_batches(table)")
    if "combine" in names and "reduce" not in names:
        raise JobError(f"{subject} has combine, which may never run, but no reduce; add one")
    for name in ("reduce_init", "reduce_final", "partitioner", "sort_values_by"):
        if name in names and "reduce" not in names:
            raise JobError(f"{subject} has {name}, which would never run without reduce; add one")
    if "combine" in names and "sort_values_by" in names:
        raise JobError(f"{subject} has combine, which would undo sort_values_by; keep one")
