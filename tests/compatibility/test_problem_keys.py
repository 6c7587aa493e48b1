"""Every kind of problem keeps its released key and texts. With another key, an upgrade would end its fault."""

import json
from pathlib import Path

import pytest

from slimjobs.core.machine.problems.kinds import ProblemKind
from tests.compatibility.samples.problems import CAUSES, rows

GOLDEN = Path(__file__).with_name("golden") / "problems.jsonl"


@pytest.fixture(scope="module")
def found():
    return {cause: list(cause()) for cause in CAUSES}


@pytest.mark.parametrize("cause", CAUSES)
def test_keys_and_texts_are_the_released_ones(found, cause):
    released = [row for row in map(json.loads, GOLDEN.read_text().splitlines()) if row[0] == cause.__name__]
    assert [row for problems in found[cause] for row in rows(cause, problems)] == released


def test_every_kind_has_a_sample(found):
    assert {each.kind for lists in found.values() for problems in lists for each in problems} == set(ProblemKind)
