"""Builds the manual's two books, and checks their links. Needs mdbook and lychee.

The user's book goes to target/manual/site, and the developer's to development/ in that folder.
The pages link to files all over the repository. So a book's sources are a copy of what its pages
reach, each file at its path in the repository, and only links into the other book are rewritten.
"""

import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
BUILD = ROOT / "target/manual"
SITE = BUILD / "site"
DECISIONS = Path("docs/decisions")
# The words of the user's book, as `wc -w` counts them, without the generated page of flags.
USER_WORDS_MAX = 70_000
FLAGS = Path("docs/flags.md")
LINK = re.compile(r"\]\((?P<file>[^)#:]+)(?P<anchor>#[^)]*)?\)")
CODE = re.compile(r"^ *```.*?^ *```|`[^`]*`", re.DOTALL | re.MULTILINE)
CODE_OR_LINK = re.compile(f"{CODE.pattern}|{LINK.pattern}", CODE.flags)


@dataclass(frozen=True)
class Book:
    name: str
    contents: Path
    # Where the book stands within the site.
    folder: Path

    def source(self, path: Path) -> Path:
        """Where a file of this book is staged; its folder is made."""
        staged = BUILD / self.name / "src" / path
        staged.parent.mkdir(parents=True, exist_ok=True)
        return staged


USERS = Book("user", Path("docs/SUMMARY.md"), Path("."))
DEVELOPERS = Book("developer", Path("docs/DEVELOPMENT.md"), Path("development"))


def target_of(page: Path, link: str) -> Path:
    return Path(os.path.normpath(page.parent / link))


def links(page: Path) -> list[Path]:
    prose = CODE.sub("", page.read_text())
    return [target_of(page, link) for link, _ in LINK.findall(prose)]


def title(page: Path) -> str:
    return next(line[2:] for line in page.read_text().splitlines() if line.startswith("# "))


def files_in(folder: Path) -> list[Path]:
    tracked = subprocess.check_output(["git", "ls-files", "-z", folder], text=True)
    return [Path(name) for name in tracked.split("\0") if name]


def reachable(start: list[Path]) -> set[Path]:
    reached: set[Path] = set()
    waiting = list(start)
    while waiting:
        path = waiting.pop()
        if path in reached or not path.exists():
            continue
        reached.add(path)
        if path.is_dir():
            waiting += files_in(path)
        elif path.suffix == ".md":
            waiting += links(path)
    return reached


def address(target: Path, page: Path, book: Book, user_pages: set[Path]) -> Path:
    """The link from a page of this book to a target. Each book has its own copy of other files."""
    home = book
    if target in user_pages:
        home = USERS
    elif target.suffix == ".md" or target.is_dir():
        home = DEVELOPERS
    return Path(os.path.relpath(home.folder / target, book.folder / page.parent))


def stage_page(page: Path, book: Book, user_pages: set[Path]) -> None:
    def relink(found: re.Match[str]) -> str:
        if not found["file"]:
            return found[0]
        link = address(target_of(page, found["file"]), page, book, user_pages)
        return f"]({link}{found['anchor'] or ''})"

    book.source(page).write_text(CODE_OR_LINK.sub(relink, page.read_text()))


def stage_listing(folder: Path, user_pages: set[Path]) -> None:
    """What a link to a folder shows: its files, as a code host would list them."""
    index = folder / "index.html"
    items = []
    for path in files_in(folder):
        link = address(path, index, DEVELOPERS, user_pages)
        link = link.with_suffix(".html") if link.suffix == ".md" else link
        items.append(f'<li><a href="{link}">{path.relative_to(folder)}</a></li>')
    head = f'<!doctype html><meta charset="utf-8"><title>{folder}</title><h1>{folder}</h1>'
    DEVELOPERS.source(index).write_text(f"{head}<ul>{''.join(items)}</ul>")


def chapter(heading: str, index: Path, pages: list[Path]) -> str:
    """Writes a page of the developer's book that lists others, and returns their contents."""
    items = [f"- [{title(page)}]({os.path.relpath(page, index.parent)})" for page in pages]
    DEVELOPERS.source(index).write_text("\n".join([f"# {heading}", "", *items]))
    return f"- [{heading}]({index})\n" + "".join(f"  - [{title(page)}]({page})\n" for page in pages)


def contents_of(book: Book) -> str:
    text = book.contents.read_text()
    return LINK.sub(lambda link: f"]({target_of(book.contents, link['file'])})", text)


def stage_contents(book: Book, contents: str) -> None:
    book.source(Path("SUMMARY.md")).write_text(contents)
    # On the site, the contents are the side bar of every page.
    redirect = '<meta http-equiv="refresh" content="0; url=../index.html">'
    book.source(book.contents.with_suffix(".html")).write_text(redirect)


def check_length(user_pages: set[Path]) -> None:
    words = sum(len(page.read_text().split()) for page in user_pages - {FLAGS})
    if words > USER_WORDS_MAX:
        sys.exit(
            f"the user's book has {words:,} words, and may have {USER_WORDS_MAX:,}; "
            "shorten it, or move mechanisms and rare cases to the developer's book"
        )
    print(f"the user's book has {words:,} of at most {USER_WORDS_MAX:,} words")


def stage(user_pages: set[Path]) -> None:
    decisions = sorted(DECISIONS.glob("*.md"))
    listed = {*user_pages, DEVELOPERS.contents, *links(DEVELOPERS.contents), *decisions}
    unlisted = sorted(map(str, set(Path("docs").rglob("*.md")) - listed))
    if unlisted:
        books = f"{USERS.contents} or {DEVELOPERS.contents}"
        sys.exit(f"add a line to {books} for each of these pages: {', '.join(unlisted)}")

    reached = reachable(list(listed))
    linked_by_users = {path for page in user_pages for path in links(page)}
    for path in reached - {USERS.contents, DEVELOPERS.contents, DECISIONS}:
        if path.is_dir():
            stage_listing(path, user_pages)
        elif path.suffix == ".md":
            stage_page(path, USERS if path in user_pages else DEVELOPERS, user_pages)
        else:
            shutil.copyfile(path, DEVELOPERS.source(path))
            if path in linked_by_users:
                shutil.copyfile(path, USERS.source(path))

    stage_contents(USERS, contents_of(USERS))
    # Decisions, and the pages that stand beside code, need no entry of their own.
    others = sorted(path for path in reached - listed if path.suffix == ".md")
    all_decisions = chapter("Decisions", DECISIONS / "index.md", decisions)
    contents = contents_of(DEVELOPERS).replace(f"- [Decisions]({DECISIONS})\n", all_decisions)
    contents += chapter("Benchmarks and test suites", Path("beside-code.md"), others)
    stage_contents(DEVELOPERS, contents)


def build(book: Book) -> None:
    shutil.copyfile("packaging/book.toml", BUILD / book.name / "book.toml")
    # A warning means that text is lost, as when <name> is taken for an HTML tag.
    environment = {**os.environ, "MDBOOK_LOG": "warn"}
    environment["MDBOOK_BOOK__TITLE"] = f"Onefold: the {book.name}'s book"
    if book == USERS:
        # The chapters that book.toml keeps out of the search are all in the other book.
        environment["MDBOOK_OUTPUT__HTML__SEARCH__CHAPTER"] = "{}"
    command = ["mdbook", "build", str(BUILD / book.name), "--dest-dir", str(SITE / book.folder)]
    built = subprocess.run(command, env=environment, capture_output=True, text=True)
    if built.returncode or built.stderr:
        sys.exit(built.stderr or "mdbook failed")


def main() -> None:
    os.chdir(ROOT)
    shutil.rmtree(BUILD, ignore_errors=True)
    user_pages = {USERS.contents, *links(USERS.contents)}
    stage(user_pages)
    # mdBook empties its folder, so the outer book comes first.
    build(USERS)
    build(DEVELOPERS)
    check = "lychee --offline --include-fragments --no-progress --index-files index.html".split()
    pages = [page for page in SITE.rglob("*.html") if page.name != "404.html"]
    if subprocess.run([*check, *pages]).returncode:
        sys.exit("the site has broken links")
    check_length(user_pages)
    print(SITE / "index.html")


if __name__ == "__main__":
    main()
