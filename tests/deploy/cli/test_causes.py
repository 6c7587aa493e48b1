"""The words for why a run failed. The dashboard's tests use the same cases."""

import pytest

from slimjobs.deploy.cli.printing.causes import cause_text, output_has_error
from slimjobs.projections.metrics.counters import REASONS
from tests.support.causes import CASES


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.words)
def test_cause_is_put_in_words(case):
    assert cause_text(case.run) == case.words
    assert output_has_error(case.run) == case.output_has_error


def test_every_known_reason_of_a_run_has_a_case_with_words():
    assert {case.run["Reason"] for case in CASES if case.words != case.run["Reason"]} >= REASONS
