"""Tells the command line which steps a job has, before anything is submitted."""

from __future__ import annotations

import ast
import json
import os
import sys

from . import pipe
from .errors import explain
from .stages import Stage, rounds_of, stages_of
from .steps import (
    FUNCTIONS,
    HOOKS,
    PATH_VARIABLE,
    check_functions,
    functions_of,
    load,
    warn_of_used_hook,
)

HOOK_NAMES = {*HOOKS, *HOOKS.values()}


def plain_functions(path: str) -> set[str] | None:
    """The job's functions, if they can be told without running its file.

    Its packages and side files may exist only on the nodes.
    """
    with open(path, "rb") as file:
        tree = ast.parse(file.read(), path)
    compile(tree, path, "exec", dont_inherit=True)
    names = [node for node in ast.walk(tree) if isinstance(node, ast.Name)]
    used = {node.id for node in names if isinstance(node.ctx, ast.Load)}
    defined: set[str] = set()
    for statement in tree.body:
        if isinstance(statement, (ast.FunctionDef, ast.ClassDef)):
            defined.add(statement.name)
            continue
        bound = {bound_name(node) for node in ast.walk(statement)}
        if isinstance(statement, ast.Assign) and getattr(statement.value, "id", "") in defined:
            defined |= bound
        elif bound & {"*", "steps", *FUNCTIONS, *(HOOK_NAMES - used)}:
            return None
    attributes = {node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute)}
    if "inputs" in map(bound_name, ast.walk(tree)) and "Input" in used | attributes:
        return None
    for name in sorted(HOOK_NAMES & defined & used):
        warn_of_used_hook(name)
    hooks = {name for name, other in HOOKS.items() if {name, other} & (defined - used)}
    return defined & set(FUNCTIONS) | hooks


def bound_name(node: ast.AST) -> str:
    if isinstance(node, ast.Name) and not isinstance(node.ctx, ast.Load):
        return node.id
    if isinstance(node, ast.alias):
        return node.asname or node.name
    return node.name if isinstance(node, ast.FunctionDef) else ""


def describe(path: str) -> list[dict[str, object]]:
    functions = plain_functions(path)
    if functions is not None:
        check_functions(functions, 0)
        return [{"functions": sorted(functions)}]
    return [describe_stage(stage) for stage in stages_of(load(path))]


def describe_stage(stage: Stage) -> dict[str, object]:
    step = stage.step
    rounds = {
        "count_max": rounds_of(step),
        "while_counter": step.repeat_while,
        "keeps_input": bool(step.as_side_input),
    }
    return {
        "functions": functions_of(step),
        "reducers": step.reducers,
        "input": stage.input,
        "has_side_input": bool(stage.has_side_input),
        "rounds": rounds if rounds_of(step) else None,
    }


def main(path: str) -> None:
    _, output = pipe.take_standard_streams()
    sys.path.insert(1, "")
    sys.argv = [path]
    os.environ[PATH_VARIABLE] = os.path.abspath(path)
    answer: dict[str, object]
    try:
        answer = {"Ok": describe(path)}
    except (Exception, SystemExit) as error:
        answer = {"Err": explain(error)}
    with output:
        output.write(json.dumps(answer).encode())
