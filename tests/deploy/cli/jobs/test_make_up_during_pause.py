"""`slimjobs schedule run --from --to JOB` never waits for room that only the end of a pause would make."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from slimjobs.deploy.cli.reports import room
from tests.deploy.cli.support.customers import DAY, configuration, starting_services

pytestmark = pytest.mark.slow

EIGHT_DAYS = [("acme", day) for day in range(1, 9)]
PAUSES = {
    "the queue 'report'": ("queue pause report", "queue resume report"),
    "the pool 'database'": ("pool pause database", "pool resume database"),
    "the pool 'all'": ("pool pause all", "pool resume all"),
}


@pytest.fixture
def start(monkeypatch, capfd):
    """A service that has missed eight days. Each wait of the command lets ten minutes pass."""
    with starting_services(monkeypatch, capfd) as started:

        def with_missed_days(jobs=None, settings=None, **keys):
            app = started(settings=settings)
            app.simulation.reload(
                jobs or configuration(Pool="database", **keys) | {"Pools": {"database": {"Slots": 5}}}
            )
            app.client.set_schedule("report", "acme", "0 6 * * *", parameters=None if jobs else {"CUSTOMER": "acme"})
            app.outage(8 * DAY)
            waits = iter(range(20))

            def sleep(_):
                assert next(waits, None) is not None, "the command waits for ever"
                app.advance(600)

            monkeypatch.setattr(room, "time", SimpleNamespace(sleep=sleep))
            return app

        yield with_missed_days


def queued(app):
    return len(list(app.client.runs(status="Queued")))


@pytest.mark.parametrize("paused", PAUSES)
def test_days_that_fit_the_paused_jobs_own_limit_are_all_queued(start, paused):
    app = start(MaxQueuedJobs=10)
    app.command(PAUSES[paused][0])
    app.make_up(last=8)
    assert queued(app) == 8


@pytest.mark.parametrize("paused", PAUSES)
@pytest.mark.parametrize("limit", [{"MaxQueuedJobs": 5}, {"settings": {"SlimFaas__MaxQueuedJobs": 10}}])
def test_command_fails_if_more_days_would_take_the_room_of_others_or_do_not_fit(start, paused, limit):
    app = start(**limit)
    pause, resume = PAUSES[paused]
    app.command(pause)
    printed = app.make_up(last=8, code=1)
    assert f"{paused} is paused" in printed.err
    assert "stopped after queuing at least 5 runs; repeat the command for the others" in printed.err
    assert queued(app) == 5
    app.command(resume)
    app.make_up(last=8)
    assert app.served() == EIGHT_DAYS


def test_repeated_command_fails_again_while_the_queue_is_paused(start):
    app = start(MaxQueuedJobs=5)
    app.command("queue pause report")
    app.make_up(last=8, code=1)
    app.make_up(last=8, code=1)


def test_pause_with_an_end_is_waited_for(start):
    app = start(MaxQueuedJobs=5)
    app.client.pause_queue("report", until=app.simulation.now + timedelta(hours=1))
    app.make_up(last=8)
    assert app.served() == EIGHT_DAYS


@pytest.mark.parametrize(
    ("definitions", "paused"),
    [
        ({"report": {"GroupOf": ["part"]}, "part": {"Command": ["part"], "MaxQueuedJobs": 5}}, "part"),
        ({"Default": {"Command": ["any"], "MaxQueuedJobs": 5}}, "default"),
    ],
)
def test_pause_of_the_job_that_does_the_work_counts_too(start, definitions, paused):
    app = start({"Configurations": definitions})
    app.command(f"queue pause {paused}")
    assert f"the queue '{paused}' is paused" in app.make_up(last=8, code=1).err
