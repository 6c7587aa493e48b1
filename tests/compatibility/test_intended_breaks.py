"""The list of intended breaks is complete, has nothing else, and leads users to an upgrade step."""

import re

import pytest

from tests.compatibility.intended_breaks import INTENDED_BREAKS, assert_only_intended
from tests.support.builds import LAST_CODE, REPOSITORY

FLAG = "slimjobs history --search"
CHANGELOG = f"""
### Upgrade from {LAST_CODE.version}

Replace `--search`
with `-q`.

### Changes

The history is faster.

### Upgrade from 0.1.0

Set a token.
"""


def without_step(breaks, changelog):
    """The names of the breaks whose quotation is not among the steps for an upgrade from the last release."""
    section = re.search(rf"(?ms)^### Upgrade from {re.escape(LAST_CODE.version)}$(.*?)(^#{{2,3}} |\Z)", changelog)
    steps = " ".join(section[1].split()) if section else ""
    return [name for part in breaks.values() for name, step in part.items() if not step.strip() or step not in steps]


def test_each_intended_break_has_its_upgrade_step():
    assert without_step(INTENDED_BREAKS, (REPOSITORY / "CHANGELOG.md").read_text()) == []


def test_step_may_span_lines():
    assert without_step({"commands": {FLAG: "Replace `--search` with `-q`."}}, CHANGELOG) == []


@pytest.mark.parametrize("step", ["", " ", "Use `-q`.", "The history is faster.", "Set a token."])
def test_step_must_be_under_the_upgrade_from_the_last_release(step):
    assert without_step({"commands": {FLAG: step}}, CHANGELOG) == [FLAG]


def test_only_a_listed_break_passes(monkeypatch):
    monkeypatch.setitem(INTENDED_BREAKS, "commands", {FLAG: "Use `-q`."})
    assert_only_intended("commands", [FLAG])
    with pytest.raises(AssertionError, match=r"mend these breaks.*\n'slimjobs wait' is gone$"):
        assert_only_intended("commands", {FLAG: "is gone", "slimjobs wait": "is gone"})


def test_stale_entry_fails(monkeypatch):
    monkeypatch.setitem(INTENDED_BREAKS, "commands", {FLAG: "Use `-q`."})
    with pytest.raises(AssertionError, match=f"these are not broken.*{FLAG}"):
        assert_only_intended("commands", [])
