"""Which changes of the problems are logged."""

import trio
from structlog.testing import capture_logs

from slimjobs.core.node.problem_log import INTERVAL_SECONDS, log_problems_forever, new_problems


def test_changed_count_is_no_new_problem():
    assert new_problems(["81 keys are used"], ["82 keys are used"]) == []


def test_similar_additional_problem_is_new():
    assert new_problems(["job-1 is broken"], ["job-1 is broken", "job-2 is broken"]) == ["job-2 is broken"]


async def test_problem_is_logged_once_per_occurrence(autojump_clock):
    polls = [(), ("a",), ("a", "b"), ("b",), (), ("a",)]
    with capture_logs() as logs, trio.move_on_after(INTERVAL_SECONDS * (len(polls) + 0.5)):
        await log_problems_forever(iter(polls).__next__)
    assert [each.get("problem", each["event"]) for each in logs] == ["a", "b", "all problems are resolved", "a"]
