"""Reads what the measurements have printed."""

import re
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

FOLDER = Path(__file__).resolve().parents[1] / "results"

# A row of a table, by the titles of its columns.
Row = dict[str, str]


@dataclass(frozen=True)
class Result:
    name: str
    text: str

    def field(self, name: str) -> str:
        """A line of the header."""
        found = re.search(f"^{name}: (.*)", self.text, re.MULTILINE)
        if not found:
            raise self.lacks(f"a line {name!r}")
        return found[1]

    def table(self, column: str) -> list[Row]:
        """The first table in Markdown that has this column."""
        for is_table, lines in groupby(self.text.splitlines(), lambda line: line.startswith("|")):
            head, *rest = map(split_cells, lines)
            if is_table and column in head:
                return [dict(zip(head, cells, strict=True)) for cells in rest[1:]]
        raise self.lacks(f"a table with the column {column!r}")

    def rows(self, column: str, value: str) -> list[Row]:
        found = [row for row in self.table(column) if row[column] == value]
        if not found:
            raise self.lacks(f"a row {value!r}")
        return found

    def rates(self, title: str) -> dict[str, str]:
        """Each system's median rate with its range, from the paragraph that begins with this title."""
        for paragraph in self.text.split("\n\n"):
            found = re.findall(r"^median (.+?): (.+?) per s", paragraph, re.MULTILINE)
            if found and paragraph.lstrip().startswith(title):
                return dict(found)
        raise self.lacks(f"rates of {title!r}")

    def lacks(self, what: str) -> SystemExit:
        return SystemExit(f"the result {self.name} lacks {what}; run: bench/run.sh {self.name}")


def split_cells(line: str) -> list[str]:
    return [cell.strip() for cell in line.split("|")[1:-1]]


def read(name: str) -> Result:
    path = FOLDER / f"{name}.txt"
    if not path.exists():
        raise SystemExit(f"there is no result {name}; run: bench/run.sh {name}")
    return Result(name, path.read_text())


def common_field(name: str) -> str:
    """A line of the header on which all results have to agree."""
    values = {read(path.stem).field(name) for path in FOLDER.glob("*.txt")}
    if len(values) != 1:
        raise SystemExit(f"the results differ in {name!r}: {sorted(values)}; run all of them again")
    return values.pop()
