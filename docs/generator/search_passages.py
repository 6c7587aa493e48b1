"""A Sphinx extension that writes the text of the site into passages.js, for static/search.js.

Sphinx's own search finds whole pages, orders most of them by name, ignores numbers such as 507, and shows no excerpts
when the site is opened from a folder. Here a result is a passage: a section, or a table row that defines a name.
"""

import json
import posixpath
import re
from collections.abc import Iterator
from pathlib import Path

import navigation
from docutils import nodes
from sphinx.application import Sphinx

# Factors for the scores of passages, by the section or subsection of the index that lists their page. Most readers have
# one server, and the others name their subject in the search, such as "helm" or "client".
SECTION_WEIGHTS = {"Cron on one server": 1.25, "Recipes": 1.0, "Reference": 1.0, "Operations": 1.0}
OTHER_SECTION_WEIGHT = 0.9
# Factors that apply instead, by the beginning of the page's path. These pages mention many subjects, and explain few.
PAGE_WEIGHTS = {
    ("docs/development/", "ARCHITECTURE", "CONTRIBUTING", "CHANGELOG", "rest-api/", "docs/README"): 0.5,
    ("docs/reference/settings", "docs/reference/metrics", "docs/operations/migrating"): 0.75,
}
# A row for a plain word, such as the argument `token`, says less about that word than a section does.
PLAIN_ROW_WEIGHT = 0.7
# A comment below a heading has the words that readers search for, if the section says it in others.
KEYWORDS = re.compile(r"<!-- search: (.*) -->")


def setup(app: Sphinx) -> None:
    app.connect("doctree-read", _anchor_rows)
    app.connect("build-finished", _write_passages)


def _anchor_rows(_app: Sphinx, doctree: nodes.document) -> None:
    """Give an anchor to each table row that begins with code, such as a key, a setting or a route."""
    for body in doctree.findall(nodes.tbody):
        for row in body.children:
            name = row.next_node(nodes.Text)
            if name is not None and isinstance(name.parent, nodes.literal):
                anchor = nodes.make_id(f"row {name}")
                if anchor not in doctree.ids:
                    row["ids"].append(anchor)
                    doctree.ids[anchor] = row


def _write_passages(app: Sphinx, error: Exception | None) -> None:
    if error is None:
        pages = sorted(page for page in app.env.found_docs if "nosearch" not in app.env.metadata[page])
        weights = dict(_section_weights(navigation.read_index(Path(app.srcdir))))
        passages: list[dict[str, object]] = []
        for page in pages:
            of_section = weights.get(f"{page}.md", 1.0)
            weight = next((weight for paths, weight in PAGE_WEIGHTS.items() if page.startswith(paths)), of_section)
            passages += _passages(app, page, weight)
        Path(app.outdir, "passages.js").write_text(f"window.PASSAGES = {json.dumps(passages)};\n", encoding="utf-8")
        Path(app.outdir, "searchindex.js").unlink()


def _section_weights(sections: list[navigation.Section]) -> Iterator[tuple[str, float]]:
    for section in sections:
        for _, file in section.rows:
            yield posixpath.normpath(f"docs/{file}"), SECTION_WEIGHTS.get(section.title, OTHER_SECTION_WEIGHT)
        yield from _section_weights(section.subsections)


def _passages(app: Sphinx, page: str, weight: float) -> Iterator[dict[str, object]]:
    for node in app.env.get_doctree(page).findall(_is_passage):
        title, *content = node.children
        content.sort(key=lambda child: isinstance(child, nodes.literal_block))  # excerpts read better from prose
        is_plain_row = isinstance(node, nodes.row) and re.fullmatch("[a-z]+", title.astext())
        yield {
            "page": f"{page}.html",
            "pageTitle": app.env.titles[page].astext(),
            "anchor": node.get("slug") or node["ids"][0],
            "title": title.astext(),
            "keywords": " ".join(_keywords(content)),
            "text": " ".join(word for child in content for text in _texts(child) for word in text.split()),
            "weight": weight * (PLAIN_ROW_WEIGHT if is_plain_row else 1),
        }


def _keywords(content: list[nodes.Node]) -> Iterator[str]:
    for child in content:
        if isinstance(child, nodes.raw):
            yield from KEYWORDS.findall(child.astext())


def _is_passage(node: nodes.Node) -> bool:
    return isinstance(node, nodes.section | nodes.row) and bool(node["ids"])


def _texts(node: nodes.Node) -> Iterator[str]:
    """The text of a node, without the passages inside it."""
    if isinstance(node, nodes.TextElement):
        if not isinstance(node, nodes.raw):
            yield node.astext()
    elif not _is_passage(node) and not isinstance(node, nodes.thead):
        for child in node.children:
            yield from _texts(child)
