"""The words for why a run failed. The dashboard's tests use the same cases."""

import pytest

from slimjobs.core.failure_words import cause_detail, cause_text, failure_text, output_has_error, run_reason_for
from slimjobs.projections.metrics.counters import REASONS
from tests.support.causes import CASES, attempts, timeout, tried


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.words)
def test_cause_is_put_in_words(case):
    assert cause_text(case.run) == case.words
    assert output_has_error(case.run) == case.output_has_error


def test_every_known_reason_of_a_run_has_a_case_with_words():
    assert {case.run["Reason"] for case in CASES if case.words != case.run["Reason"]} >= REASONS


@pytest.mark.parametrize(
    ("failure", "detail"),
    [
        ("BackoffLimitExceeded: the only attempt failed: Error with exit code 1", ""),
        ("BackoffLimitExceeded: 2 attempts failed, the last: StartError (no file (x))", "no file (x)"),
        ("DeadlineExceeded: not finished 5 s after its start", ""),
        ("ImagePullBackOff: no such image", "no such image"),
        ("JobVanished", ""),
    ],
)
def test_only_what_the_service_adds_to_a_cause_is_its_detail(failure, detail):
    assert cause_detail({"Reason": failure.partition(":")[0], "Failure": failure}) == detail


NO_START = "its last pod has ended or was deleted, and BackoffLimit allows no further start"


@pytest.mark.parametrize(
    ("run", "text"),
    [
        (attempts("Error", 7), "exit 7"),
        (attempts("Error", 7, failures=2), "exit 7, in the last of 2 attempts"),
        (attempts("StartError", 127, detail=" (no such file)"), "could not start (no such file)"),
        (tried(attempts("OOMKilled", 137, failures=3)), "out of memory, in the last of 3 attempts, in try 1 of 6"),
        (
            tried(attempts("Error", 2), ", which ExceptExitCodes makes final"),
            "exit 2, in try 1 of 6, which ExceptExitCodes makes final",
        ),
        (
            {"Reason": "BackoffLimitExceeded", "Failure": f"BackoffLimitExceeded: try 1 of 2 failed: {NO_START}"},
            f"no attempts left ({NO_START}), in try 1 of 2",
        ),
        (
            {"Reason": "ImagePullBackOff", "Failure": "ImagePullBackOff: manifest unknown"},
            "image could not be pulled (manifest unknown)",
        ),
        ({"Reason": "JobVanished", "Failure": "JobVanished"}, "deleted from outside"),
        ({**timeout(2100), "Failure": "DeadlineExceeded: try 2 of 2 failed"}, "timed out after 2 s, in try 2 of 2"),
    ],
)
def test_failure_keeps_what_the_cause_leaves_out(run, text):
    assert failure_text(run) == text


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("exit 7", "BackoffLimitExceeded"),
        ("out of memory", "BackoffLimitExceeded"),
        ("timed out after 90 min", "DeadlineExceeded"),
        ("1 of 3 items failed", "ItemsFailed"),
        ("deleted from outside", "JobVanished"),
        ("JobVanished", None),
    ],
)
def test_words_lead_back_to_the_reason_that_the_filter_takes(words, reason):
    assert run_reason_for(words) == reason
