"""Rewrites the tables of README.md and its chart from the results.

The paragraph after a line `<!-- figures: NAME -->` is generated. The other text stays as it is.
"""

import argparse
import re

import bars
import comparisons
from comparisons import Comparison
from results import FOLDER, Row, common_field, read, read_all

PAGE = FOLDER.parent / "README.md"
CHART = FOLDER / "peers.svg"
# How the names of the results begin that should have TLS on both sides.
WITH_TLS = ("kv-", "s3-", "import")
GENERATED = re.compile(r"(<!-- figures: (.+) -->\n\n)(?:.+\n)+")


def markdown(rows: list[Row]) -> str:
    """A table with the columns of all rows."""
    head = list(dict.fromkeys(title for row in rows for title in row))
    rule = ["---"] + ["---:"] * (len(head) - 1)
    body = [[row.get(title, "") for title in head] for row in rows]
    table = "".join(f"| {' | '.join(cells)} |\n" for cells in [head, rule, *body])
    return re.sub(r"(?<=\d) to (?=\d)", "–", table)


def compared(comparison: Comparison) -> Row:
    row = {
        "load": f"[{comparison.load}](results/{comparison.result}.txt)",
        "speedup": f"**{comparison.speedup():.2f}**",
        "unit": comparison.unit,
        "Onefold": comparison.own(),
    }
    return row | comparison.peers()


def cpu_times() -> str:
    rows = []
    for comparison in comparisons.cpu_times():
        row = {
            "load": f"[{comparison.load}](results/{comparison.result}.txt)",
            "CPU time ÷ the peer's": f"**{1 / comparison.speedup():.2f}**",
            "unit": comparison.unit,
            "Onefold": comparison.own(),
        }
        rows.append(row | comparison.peers())
    return markdown(rows) if rows else "The present results have no such figures.\n"


def origin() -> str:
    program, machine = common_field("measured"), common_field("kernel")
    text = f"Every figure is of `{program}`, on this machine: {machine}.\n"
    results = read_all()
    compared_with_peers = [each for each in results if each.name.startswith(WITH_TLS)]
    if plain := [each.name for each in compared_with_peers if not each.has_tls()]:
        text += f"**These results were measured without TLS:** {', '.join(plain)}.\n"
    if busy := [each.name for each in results if each.is_marked_busy()]:
        text += f"**Other programs were at work beside these:** {', '.join(busy)}.\n"
    return text


def gains() -> list[Row]:
    by_load: dict[str, Row] = {}
    for result, title in [
        ("scale-saturated", "saturated"),
        ("scale-moderate", "moderate"),
        ("scale-separate", "moderate, separate clusters"),
    ]:
        for measured in read(result).rows("nodes", "12"):
            row = by_load.setdefault(measured["load"], {"load": measured["load"]})
            row[f"[{title}](results/{result}.txt)"] = measured["gain"]
    return list(by_load.values())


def paragraphs(subjects: dict[str, list[Comparison]]) -> dict[str, str]:
    tables = {subject: list(map(compared, loads)) for subject, loads in subjects.items()}
    tables["gains"] = gains()
    for result, column in [
        ("mount-cache", "% fetched"),
        ("mount-copy", "cp"),
        ("security", "TLS"),
        ("security-small", "load"),
        ("tenants", "beside"),
        ("scale-names", "million names"),
        ("scale-increments", "names"),
        ("scale-notifications", "round"),
    ]:
        tables[result] = read(result).table(column)
    texts = {name: markdown(rows) for name, rows in tables.items()}
    texts["CPU time"] = cpu_times()
    texts["origin"] = origin()
    return texts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail if anything would change")
    flags = parser.parse_args()
    subjects = comparisons.by_subject()
    texts = paragraphs(subjects)
    page = GENERATED.sub(lambda found: found[1] + texts.pop(found[2]), PAGE.read_text())
    if texts:
        raise SystemExit(f"{PAGE} has no place for the figures {', '.join(texts)}")
    for path, content in [(PAGE, page), (CHART, bars.draw(subjects))]:
        if not flags.check:
            path.write_text(content)
        elif path.read_text() != content:
            raise SystemExit(f"{path} does not match the results; run this without --check")


if __name__ == "__main__":
    main()
