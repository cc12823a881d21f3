"""From a job's file to the jobs that the cluster runs for it, one after another."""

from __future__ import annotations

from types import ModuleType
from typing import Any, NamedTuple

from .errors import JobError
from .steps import STEPS_MAX, Mapper, Step, steps_of

ROUNDS_DEFAULT = 100
TABLE_FORMATS = ("csv", "tsv", "jsonl", "parquet")
CHOICES = {
    "format": ("text", "raw", *TABLE_FORMATS),
    "header": ("keep", "skip", "none"),
    "dialect": ("standard", "spark", "mysql", "postgres", "unquoted"),
}
OPTION_TYPES = {"skip_lines": int, "union_by_name": bool}


class Input(NamedTuple):
    """One of a job's `inputs`. Beside `map`, it has the values of the flags of the same names."""

    map: Mapper
    format: str = "text"
    columns: str | None = None
    column_types: str | None = None
    union_by_name: bool | None = None
    header: str | None = None
    delimiter: str | None = None
    dialect: str | None = None
    null: str | None = None
    skip_lines: int | None = None
    encoding: str | None = None


class Stage(NamedTuple):
    """A step, and where its records come from: by default from the stage before."""

    step: Step
    # The name and the settings of the input that it maps.
    input: dict[str, Any] | None = None
    has_side_input: bool = False


def stages_of(module: ModuleType) -> list[Stage]:
    inputs = inputs_of(module)
    stages = [Stage(Step(each.map), described(name, each)) for name, each in inputs.items()]
    has_side_input = False
    for step in steps_of(module, has_inputs=bool(inputs)):
        check_flow(step)
        if step.as_side_input:
            step = step._replace(reducers=1)
        stages.append(Stage(step, has_side_input=has_side_input))
        has_side_input = step.as_side_input
    last = stages[-1].step
    if rounds_of(last):
        # Only its end tells that a round was the last, so another stage writes the result.
        writes_tables = last.map_batches is not None and last.reduce is None
        stages.append(Stage(Step(map_batches=_alone) if writes_tables else Step(_alone)))
    elif last.as_side_input:
        raise JobError("no step follows the one with as_side_input; add one, or give it rounds")
    if sum(rounds_of(stage.step) or 1 for stage in stages) > STEPS_MAX:
        raise JobError(f"its inputs, steps and rounds are more than {STEPS_MAX}")
    return stages


def _alone(record: Any) -> list[Any]:
    return [record]


def inputs_of(module: ModuleType) -> dict[str, Input]:
    """A variable `inputs` without any `Input` is the job's own."""
    inputs = vars(module).get("inputs")
    values = inputs.values() if isinstance(inputs, dict) else inputs
    if not isinstance(inputs, (dict, list)) or not any(
        type(each) is Input for each in values or ()
    ):
        return {}
    if not isinstance(inputs, dict) or not all(
        isinstance(name, str) and isinstance(each, Input) and callable(each.map)
        for name, each in inputs.items()
    ):
        raise JobError("`inputs` must be a dict from names to onefold_job.Input, each with a map")
    return inputs


def described(name: str, source: Input) -> dict[str, Any]:
    settings = {key: value for key, value in source._asdict().items() if value is not None}
    del settings["map"]
    for key, value in settings.items():
        kind = OPTION_TYPES.get(key, str)
        if type(value) is not kind or (type(value) is int and value < 0):
            raise JobError(
                f"`{key}` of the input {name} cannot be {value!r}; give a {kind.__name__}"
            )
        if key in CHOICES and value not in CHOICES[key]:
            raise JobError(f"`{key}` of the input {name} must be one of {', '.join(CHOICES[key])}")
    form = settings.pop("format", "text")
    settings["input_format"] = "raw" if form == "raw" else "text"
    settings["table"] = form if form in TABLE_FORMATS else None
    return {"name": name, "settings": settings}


def check_flow(step: Step) -> None:
    if step.as_side_input and (step.reduce is None or step.reducers not in (None, 1)):
        raise JobError("a step with as_side_input needs reduce, and has one reducer")
    if step.rounds is not None and (type(step.rounds) is not int or step.rounds < 1):
        raise JobError(f"`rounds` cannot be {step.rounds!r}; give a number from 1")
    if step.repeat_while is not None and not isinstance(step.repeat_while, str):
        raise JobError("`repeat_while` takes the name of a counter")


def rounds_of(step: Step) -> int | None:
    """The most rounds of a step that has any."""
    return step.rounds or (None if step.repeat_while is None else ROUNDS_DEFAULT)
