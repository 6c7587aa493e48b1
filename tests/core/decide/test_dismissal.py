"""Who may dismiss which job, and what a repeated request does."""

import pytest

from slimjobs.core.decide.commands import Dismissed, DismissJob
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.dismissal import decide_dismissal
from slimjobs.core.decide.errors import Forbidden, OutcomeUnknown, UnknownQueue
from slimjobs.core.decide.runs.trigger import REPEATED_WITHIN_MS
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.levels import blocking
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.schedules import JobDismissed
from tests.core.decide.support.schedule_clock import Clock


@pytest.fixture
def clock():
    """`loose` has a schedule, but no definition."""
    made = Clock()
    made.log.append((LevelRaised(6),))
    assert isinstance(made.add(job="loose"), Decision)
    return made


def dismiss(clock, job, caller=ADMINISTRATOR, repeated=False):
    command = DismissJob(job, repeated=repeated, **caller.as_fields())
    return clock.record(decide_dismissal(clock.log.state, command, lambda *_: (), clock.log.now))


def role(name, *jobs):
    return Rights(False, Grant(name, "ci", jobs))


@pytest.mark.parametrize(
    ("job", "caller", "is_allowed"),
    [
        ("fib", EXTERNAL, False),
        ("fib", role(Role.READ), False),
        ("fib", role(Role.TRIGGER), False),
        ("fib", role(Role.OPERATE, "private"), False),
        ("fib", role(Role.OPERATE, "f*"), True),
        ("loose", role(Role.OPERATE, "loose"), False),
        ("loose", role(Role.OPERATE, "loose", "default"), True),
    ],
)
def test_needs_the_right_to_operate_the_job(clock, job, caller, is_allowed):
    decided = dismiss(clock, job, caller)
    assert decided == Decision(Dismissed(), (JobDismissed(job),)) if is_allowed else isinstance(decided, Forbidden)


def test_unknown_name_gets_only_a_suggestion_that_the_caller_may_see(clock):
    assert "'private'" in dismiss(clock, "privat").hint
    assert dismiss(clock, "privat", role(Role.OPERATE, "privat")) == UnknownQueue("privat")


def test_removed_job_is_known_while_it_has_runs(clock):
    clock.log.enqueue("fib")
    clock.log.configure({})
    assert isinstance(dismiss(clock, "fib", role(Role.OPERATE, "fib")), Decision)
    assert isinstance(dismiss(clock, "private"), UnknownQueue)


@pytest.mark.parametrize("job", ["fib", "loose"])
def test_repeated_delivery_is_not_applied_twice(clock, job):
    assert dismiss(clock, job, repeated=True).events
    assert dismiss(clock.at(REPEATED_WITHIN_MS - 1), job, repeated=True) == OutcomeUnknown()
    assert dismiss(clock, "private", repeated=True).events
    assert dismiss(clock.at(REPEATED_WITHIN_MS), job, repeated=True).events
    assert dismiss(clock, job).events


def test_needs_event_level_6():
    assert [each.level for each in blocking(DismissJob("fib", internal=True), 5)] == [6]
