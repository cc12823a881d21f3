"""Prints the licences of all that is linked into a program: python3 packaging/notices.py PROGRAM.

It reads the sources that `cargo fetch` has unpacked, and fails if it finds no licence for a crate.
"""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

Crate = dict[str, Any]

ROOT = Path(__file__).resolve().parent.parent
NOTICE = re.compile(r"((un)?licen[cs]e|copying|copyright|notice)", re.IGNORECASE)
NOT_LINKED = {"tests", "test", "examples", "benches", "docs", "doc", "contrib"}
# Debian's places. A static program has the C library of the machine that built it.
GLIBC = [Path("/usr/share/doc/libc6/copyright"), Path("/usr/share/common-licenses/LGPL-2.1")]


def output(*command: str) -> str:
    return subprocess.check_output(command, cwd=ROOT, text=True)


def linked_crates() -> list[Crate]:
    tree = "cargo tree --locked -p onefold-cli --edges normal,no-proc-macro --prefix none"
    linked = {tuple(line.split()[:2]) for line in output(*tree.split()).splitlines()}
    metadata = json.loads(output("cargo", "metadata", "--locked", "--format-version=1"))
    foreign = [crate for crate in metadata["packages"] if crate["source"]]
    return [crate for crate in foreign if (crate["name"], f"v{crate['version']}") in linked]


def shipped_texts(crate: Crate) -> list[str]:
    """Also from subfolders, where crates keep the C libraries that they bundle."""
    folder = Path(crate["manifest_path"]).parent
    texts = []
    for path in sorted(folder.rglob("*")):
        parts = path.relative_to(folder).parts
        is_notice = NOTICE.match(path.name) or NOTICE.match(parts[0])
        if is_notice and path.is_file() and path.suffix != ".rs" and NOT_LINKED.isdisjoint(parts):
            texts.append(path.read_text(errors="replace").strip())
    return texts


def borrowed_texts(crate: Crate, all_crates: list[tuple[Crate, list[str]]]) -> list[str]:
    """For a crate that names its licence in its manifest, and ships no file with it."""
    licence = crate["license"] or ""
    for other, texts in all_crates:
        is_sibling = crate["repository"] and other["repository"] == crate["repository"]
        if texts and is_sibling and other["license"] == licence:
            return texts
    known = [text for _, texts in all_crates for text in texts]
    choices = re.split(r" OR |/", licence)
    if "0BSD" in choices:
        return ["The licence 0BSD asks for no notice."]
    if "Apache-2.0" in choices:
        return [(ROOT / "LICENSE").read_text().strip()]
    if licence == "Apache-2.0 WITH LLVM-exception":
        return [next(text for text in known if "LLVM Exceptions to the Apache" in text)]
    if "MIT" in choices:
        start = "Permission is hereby granted, free of charge"
        terms = next(text for text in known if text.startswith(start))
        authors = ", ".join(crate["authors"]) or f"the authors of {crate['name']}"
        return [f"Copyright (c) {authors}\n\n{terms}"]
    sys.exit(f"{crate['name']} ships no text of its licence {licence!r}; add one to {__file__}")


def section(title: str, text: str) -> None:
    print("", "=" * 100, title, "=" * 100, "", text, sep="\n")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    program = str(Path(sys.argv[1]).resolve())
    is_static = "INTERP" not in output("readelf", "--program-headers", program)
    crates = [(crate, shipped_texts(crate)) for crate in linked_crates()]
    users: dict[str, list[str]] = {}
    for crate, texts in crates:
        for text in dict.fromkeys(texts or borrowed_texts(crate, crates)):
            users.setdefault(text, []).append(f"{crate['name']} {crate['version']}")

    print("Onefold contains Rust's standard library (MIT OR Apache-2.0) and these crates.")
    print("Their licences follow. Where a crate offers a choice, all of its texts are given.\n")
    for crate, _ in crates:
        print(f"{crate['name']} {crate['version']}: {crate['license']}")
    for text, names in users.items():
        section("\n".join(names), text)
    if is_static:
        version = output("getconf", "GNU_LIBC_VERSION").strip()
        relink = "To link another C library, run packaging/static.sh in Onefold's sources."
        texts = [relink, *(path.read_text() for path in GLIBC)]
        section(f"The GNU C Library ({version}), linked statically", "\n\n".join(texts))


if __name__ == "__main__":
    main()
