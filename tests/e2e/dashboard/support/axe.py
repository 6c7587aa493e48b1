"""Checks that a page is accessible, and that it fits its window."""

import sys
from pathlib import Path

AXE = Path(sys.prefix) / "npm" / "node_modules" / "axe-core" / "axe.min.js"
VIOLATIONS = """async () => (await axe.run({ resultTypes: ["violations"] })).violations
    .map((each) => `${each.id}: ${each.nodes[0].html} ${each.nodes[0].failureSummary}`)"""
OVERFLOWING = """() => [document.documentElement, ...document.querySelectorAll(".card, dialog")]
    .filter((each) => each.scrollWidth > each.clientWidth).map((each) => each.ariaLabel ?? each.localName)"""


def violations(page):
    """What axe-core finds wrong with the page as it is now."""
    assert AXE.exists(), "`make e2e` installs axe-core"
    if not page.evaluate("'axe' in window"):
        page.evaluate(f"() => {{ {AXE.read_text()} }}")
    return page.evaluate(VIOLATIONS)


def overflowing(page):
    """The names of the parts that scroll sideways."""
    return page.evaluate(OVERFLOWING)
