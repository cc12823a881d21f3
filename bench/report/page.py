"""Rewrites the tables of README.md and its chart from the results.

The paragraph after a line `<!-- figures: NAME -->` is generated. The other text stays as it is.
"""

import argparse
import re
from collections import defaultdict

import bars
import comparisons
from comparisons import Comparison
from results import FOLDER, Row, read, read_all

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
    table = re.sub(r"(?<=\d) to (?=\d)", "–", table)
    # A single round has no range.
    return re.sub(r"([\d.,]+) \(\1–\1\)", r"\1", table)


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
    return markdown(rows)


def origin() -> str:
    results = read_all()
    names: dict[tuple[str, str, str], list[str]] = defaultdict(list)
    for each in results:
        processor = each.field("kernel").partition("; ")[2]
        names[each.field("measured"), processor, each.rounds()].append(each.name)
    rows = [
        {"results": ", ".join(some), "build": f"`{build}`", "machine": machine, "rounds": rounds}
        for (build, machine, rounds), some in sorted(names.items(), reverse=True)
    ]
    text = markdown(rows)
    if busy := [each.name for each in results if each.is_marked_busy()]:
        raise SystemExit(f"other programs were at work beside {', '.join(busy)}; repeat those")
    compared = [each for each in results if each.name.startswith(WITH_TLS)]
    if plain := [each.name for each in compared if not each.has_tls()]:
        raise SystemExit(f"{', '.join(plain)} had no TLS; repeat those")
    return text


def gains() -> list[Row]:
    by_load: dict[str, Row] = {}
    for result, title in [
        ("scale-moderate", "one cluster"),
        ("scale-separate", "four separate clusters"),
    ]:
        for measured in read(result).rows("nodes", "12"):
            row = by_load.setdefault(measured["load"], {"load": measured["load"]})
            row[f"[{title}](results/{result}.txt)"] = measured["gain"]
    for row in by_load.values():
        _, together, apart = row.values()
        row["one ÷ four"] = f"**{float(together) / float(apart):.2f}**"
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
    large = read("tenants-large").table("beside")
    others = [row for row in tables["tenants"] if row["beside"] != large[0]["beside"]]
    tables["tenants"] = others + large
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
