"""Derives the navigation from the index of the manual, docs/README.md.

Each section of the index becomes a page. Below it go the pages in the first column of its table, and then its
subsections. Below a listed README.md go the pages of its folder that it links to. Sphinx warns about any page that this
leaves out.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

ROW = re.compile(r"^\| *\[([^\]]+)\]\(([^)#]+\.md)\)", re.M)
LINK_IN_FOLDER = re.compile(r"\[([^\]]+)\]\(([^)#/]+\.md)\)")
# The section that lists this page is for developers. All others are the user's manual.
CONTRIBUTING = "development/contributing.md"


@dataclass(frozen=True)
class Section:
    title: str
    text: str
    """Up to its first subsection."""
    subsections: list[Section]

    @property
    def rows(self) -> list[tuple[str, str]]:
        """The title and the file of each page in its table."""
        return ROW.findall(self.text)

    @property
    def file(self) -> str:
        return f"section-{re.sub(r'[^a-z0-9]+', '-', self.title.lower())}.md"


def read_index(source: Path) -> list[Section]:
    _, sections = _split((source / "docs/README.md").read_text(encoding="utf-8"), "##")
    return sections


def _split(text: str, marks: str) -> tuple[str, list[Section]]:
    """The text before the first heading with these marks, and the sections that such headings begin."""
    before, *parts = re.split(rf"^{marks} ", text, flags=re.M)
    sections = []
    for part in parts:
        title, _, body = part.partition("\n")
        sections.append(Section(title, *_split(body, f"{marks}#")))
    return before, sections


def add(source: Path, rest_reference: str) -> None:
    """Add the navigation to the copy of the pages in `source`."""
    manual: list[tuple[str, str]] = []
    development: list[tuple[str, str]] = []
    for section in read_index(source):
        _write_section(source / "docs", section)
        is_for_developers = any(target == CONTRIBUTING for _, target in section.rows)
        (development if is_for_developers else manual).append((section.title, f"docs/{section.file}"))
    manual += [("REST API", rest_reference), ("All pages", "docs/README.md")]
    _append(source / "README.md", toctree(manual, "User's manual") + toctree(development, "Development"))


def _write_section(docs: Path, section: Section) -> None:
    below = [(subsection.title, subsection.file) for subsection in section.subsections]
    links = "".join(f"\nSee also [{title}]({file}).\n" for title, file in below)
    page = f"---\nnosearch: true\n---\n# {section.title}\n{section.text}{links}{toctree(section.rows + below)}"
    (docs / section.file).write_text(page, encoding="utf-8")
    for subsection in section.subsections:
        _write_section(docs, subsection)
    for index in (docs / target for _, target in section.rows if Path(target).name == "README.md"):
        _append(index, toctree(LINK_IN_FOLDER.findall(index.read_text(encoding="utf-8"))))


def toctree(links: Iterable[tuple[str, str]], caption: str = "") -> str:
    """The directive that puts these pages, each a title and a file, below the current one."""
    titles = {target: title.replace("`", "") for title, target in links}
    options = [":hidden:", *([f":caption: {caption}"] if caption else [])]
    entries = [f"{title} <{target}>" for target, title in titles.items()]
    return "\n".join(["", "```{toctree}", *options, "", *entries, "```", ""])


def _append(page: Path, text: str) -> None:
    with page.open("a", encoding="utf-8") as file:
        file.write(text)
