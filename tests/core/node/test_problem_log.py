"""Which changes of the problems are logged."""

import pytest
import trio
from structlog.testing import capture_logs

from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem, released_problems
from slimjobs.core.node.problem_log import INTERVAL_SECONDS, log_problems_forever, new_problems


def problem(text, subject=""):
    return next(released_problems([Problem(text, ProblemKind.CONFIGURATION, subject=subject)]))


def test_changed_count_is_no_new_problem():
    assert new_problems([problem("1 key is used", subject="keys")], [problem("2 keys are used", subject="keys")]) == []


@pytest.mark.parametrize("subject", ["", "broken"])
def test_similar_additional_problem_is_new(subject):
    first, second = problem("job-1 is broken", subject=subject), problem("job-2 is broken", subject=subject)
    assert new_problems([first], [first, second]) == [second]


def test_problem_of_a_name_that_differs_in_a_digit_is_new():
    assert new_problems([problem("job-1 is broken")], [problem("job-2 is broken")]) == [problem("job-2 is broken")]


async def test_problem_is_logged_once_per_occurrence(autojump_clock):
    polls = [(), ("a",), ("a", "b"), ("b",), (), ("a",)]
    with capture_logs() as logs, trio.move_on_after(INTERVAL_SECONDS * (len(polls) + 0.5)):
        await log_problems_forever((list(map(problem, texts)) for texts in polls).__next__)
    assert [each.get("problem", each["event"]) for each in logs] == ["a", "b", "all problems are resolved", "a"]
