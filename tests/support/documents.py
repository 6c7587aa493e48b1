"""Reads code blocks and tables from the pages of the manual."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

REPOSITORY: Final = Path(__file__).parents[2]
BLOCK: Final = re.compile(r"^```(?P<language>\w*)\n(?P<text>.*?)^```$", re.M | re.S)


def read(path: str) -> str:
    return (REPOSITORY / path).read_text(encoding="utf-8")


def blocks(page: str, language: str) -> Iterator[str]:
    """The texts of a page's fenced blocks in this language."""
    return (block["text"] for block in BLOCK.finditer(read(page)) if block["language"] == language)


def anchors_of_headings(text: str) -> set[str]:
    """The sections of a page as links name them: lower case, no punctuation, hyphens instead of blanks."""
    titles = re.findall(r"^#+ (.*)$", text, re.M)
    return {re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-") for title in titles}


def table(page: str, *header: str) -> list[list[str]]:
    """The rows of all tables with this header in the page, without code marks."""
    lines = iter(read(page).splitlines())
    rows = []
    while f"| {' | '.join(header)} |" in lines:
        assert set(next(lines)) == {"|", "-"}
        while (line := next(lines, "")).startswith("|"):
            rows.append([cell.strip().strip("`") for cell in line.strip("|").split(" | ")])
    assert rows, header
    return rows
