"""Makes the planned columns of those that pyarrow decodes from one file."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

import pyarrow as pa

from .arrays import widened
from .context import position
from .errors import JobError, warn_once

# A column's name in the file or its folders, and then those of the fields within structs.
Route = list[str]


class Selection:
    """`wanted` is --columns. Without it, the `planned` columns come first, and then any others."""

    def __init__(
        self,
        schema: pa.Schema,
        folders: list[tuple[str, str | None]],
        wanted: str | None,
        planned: dict[str, Any],
    ) -> None:
        stored = distinct(schema.names)
        self._planned = planned
        self._types = dict(zip(stored, schema.types))
        self._folders = {name: value for name, value in folders if _find(name, stored) is None}
        names = [*stored, *self._folders]
        if wanted:
            self._routes = [self._route(name.strip(), names) for name in wanted.split(",")]
        else:
            self._routes = [[name] for name in _in_order(names, list(planned))]
        used = {route[0] for route in self._routes}
        # pyarrow finds columns by their names, and gives all that have one.
        self.decoded = list(
            dict.fromkeys(name for name, own in zip(schema.names, stored) if own in used)
        )
        places = {name: at for at, name in enumerate(self.decoded)}
        twins = [pair for pair in zip(schema.names, stored) if pair[0] in places]
        self._decoded_as = [own for _, own in sorted(twins, key=lambda pair: places[pair[0]])]
        own, usual = frozenset(map(_folded, names)), frozenset(map(_folded, planned))
        is_unusual = not wanted and own - usual and usual - own
        position.unusual_columns = own if is_unusual else frozenset()
        for name in used:
            if planned.get(name, {}).get("type") == "interval":
                warn_once(
                    f"pyarrow reads the INTERVAL {name} as 12 bytes, and would write it as binary;"
                    " `convert` and `map` keep it"
                )

    def _route(self, wanted: str, names: list[str]) -> Route:
        numbered = {str(number): name for number, name in enumerate(names, 1)}
        found = _find(wanted, names) or numbered.get(wanted)
        if found is not None:
            return [found]
        route = _route_within(wanted, self._types)
        if route is None:
            raise JobError(f"it has no column {wanted!r}; its columns are {', '.join(names)}")
        return route

    def table_of(self, decoded: pa.Table) -> pa.Table:
        """What the job gets for a table of the `decoded` columns."""
        places = {name: at for at, name in enumerate(self._decoded_as)}
        fields, columns = [], []
        for name, *inner in self._routes:
            if name in self._folders:
                column = pa.repeat(pa.scalar(self._folders[name], pa.string()), decoded.num_rows)
                field = pa.field(name, pa.string())
            else:
                column = decoded.column(places[name])
                field = decoded.field(places[name]).with_name(name)
            for member in inner:
                column = column.flatten()[column.type.get_field_index(member)]
                field = pa.field(f"{field.name}.{member}", column.type)
            fields.append(field)
            columns.append(column)
        schema = pa.schema(fields, decoded.schema.metadata)
        return _as_planned(pa.Table.from_arrays(columns, schema=schema), self._planned)


def check_for_reduce(table: pa.Table) -> None:
    """Keys and values are taken by their places, which differ in a file with other columns."""
    unusual = position.unusual_columns
    if unusual and unusual <= set(map(_folded, table.column_names)):
        raise JobError(
            f"its columns ({', '.join(table.column_names)}) are not those of the first file;"
            " choose some with --columns, or give --union-by-name"
        )


def _route_within(wanted: str, types: dict[str, pa.DataType]) -> Route | None:
    """For `a.b`, the field `b` of the struct `a`."""
    found = _find(wanted, list(types))
    if found is not None:
        return [found]
    outer, _, inner = wanted.partition(".")
    found = _find(outer, list(types))
    if found is None or not pa.types.is_struct(types[found]):
        return None
    rest = _route_within(inner, {field.name: field.type for field in types[found]})
    return rest and [found, *rest]


def _in_order(names: list[str], planned: list[str]) -> list[str]:
    exact = {name: at for at, name in enumerate(planned)}
    similar = {_folded(name): at for at, name in enumerate(planned)}
    return sorted(names, key=lambda name: exact.get(name, similar.get(_folded(name), len(planned))))


def _as_planned(table: pa.Table, planned: dict[str, Any]) -> pa.Table:
    """With the planned types, and with the planned spelling of names that it has otherwise."""
    present = set(table.column_names)
    lacking = {_folded(name): name for name in planned if name not in present}
    for at, (field, column) in enumerate(zip(table.schema, table.columns)):
        name = field.name if field.name in planned else lacking.pop(_folded(field.name), None)
        if name is None:
            continue
        wider = widened(column, planned[name])
        if wider is not column or name != field.name:
            table = table.set_column(at, field.with_name(name).with_type(wider.type), wider)
    return table


def distinct(names: Sequence[str]) -> list[str]:
    """A name that comes again gets a number, as it does where the node reads."""
    given = set(names)
    repeats: Counter[str] = Counter()
    numbered = []
    for name in names:
        own = name
        while name in repeats and own in given:
            repeats[name] += 1
            own = f"{name}_{repeats[name]}"
        repeats.setdefault(name, 0)
        numbered.append(own)
    return numbered


def _find(wanted: str, names: list[str]) -> str | None:
    if wanted in names:
        return wanted
    return next((name for name in names if _folded(name) == _folded(wanted)), None)


def _folded(name: str) -> str:
    return name.strip().lower().replace(" ", "_")
