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

    def is_marked_busy(self) -> bool:
        """Whether other programs were at work when it began or ended."""
        return "\nNOT IDLE: " in self.text

    def has_tls(self) -> bool:
        return "\nconnections: TLS" in self.text

    def rounds(self) -> str:
        found = re.search(r"--rounds (\d+)", self.field("command"))
        return found[1] if found else "see its command"

    def rates(self, title: str) -> dict[str, str]:
        """Each system's median rate with its range, from the paragraph that begins with this title."""
        return self.medians(title, r"(.+?) per s")

    def cpu_times(self, title: str) -> dict[str, str]:
        """The same for the microseconds of the servers' CPU time that an operation takes."""
        return self.medians(title, r".*; server (.+?) µs/op")

    def medians(self, title: str, pattern: str) -> dict[str, str]:
        for paragraph in self.text.split("\n\n"):
            found = re.findall(f"^median (.+?): {pattern}", paragraph, re.MULTILINE)
            if found and paragraph.lstrip().startswith(title):
                return dict(found)
        raise self.lacks(f"medians of {title!r}")

    def lacks(self, what: str) -> SystemExit:
        return SystemExit(f"the result {self.name} lacks {what}; run: bench/run.sh {self.name}")


def split_cells(line: str) -> list[str]:
    return [cell.strip() for cell in line.split("|")[1:-1]]


def read(name: str) -> Result:
    path = FOLDER / f"{name}.txt"
    if not path.exists():
        raise SystemExit(f"there is no result {name}; run: bench/run.sh {name}")
    return Result(name, path.read_text())


def read_all() -> list[Result]:
    return [read(path.stem) for path in sorted(FOLDER.glob("*.txt"))]
