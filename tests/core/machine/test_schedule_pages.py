"""The order of a search for schedules, the filter for owed times, and what a search costs."""

import tracemalloc

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.requests.queries import SearchSchedules
from slimjobs.core.machine.requests.schedule_search import page_of_schedules
from slimjobs.core.machine.stepping import StepBudget, at_once
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, ScheduleAdded
from slimjobs.projections.schedules.listing import no_obstacle
from slimjobs.projections.schedules.tables import added_schedule
from slimjobs.projections.work.unmet import Cause, Unmet
from tests.core.decide.support.log_builder import LogBuilder
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, Scene, plan
from tests.support.work import lines_of

NINE = MIDNIGHT_MS + 9 * HOUR * 1000


def search(state, viewer=ADMINISTRATOR, **filters):
    query = SearchSchedules(job=None, text="", owing=False, offset=0, limit=50, **viewer.as_fields())
    return at_once(page_of_schedules(state, replace(query, **filters), state.at, StepBudget(1), lambda _: no_obstacle))


def customers(page):
    return [each.row.plan.overrides.args[0] for each in page.rows]


def after_nine(*failing):
    """The schedules of three customers have run at 09:00."""
    names = "acme", "bolt", "cask"
    scene = Scene([plan("0 9 * * *", name) for name in names], jobs={"dump": replace(JOB, number_parallel_job=3)})
    scene.wait(9 * HOUR)
    for name, schedule in zip(names, scene.state.schedules.of("dump"), strict=True):
        end = scene.fail if name in failing else scene.succeed
        end(schedule.last_outcome.run)
    return scene


def test_failing_schedule_comes_first_and_stays_there_during_its_next_run():
    scene = after_nine("cask")
    assert customers(search(scene.state)) == ["cask", "acme", "bolt"]
    scene.wait(DAY)
    assert customers(search(scene.state)) == ["cask", "acme", "bolt"]
    while scene.active():
        scene.succeed()
    assert customers(search(scene.state)) == ["acme", "bolt", "cask"]


def test_order_tells_an_external_caller_nothing_about_outcomes():
    assert customers(search(after_nine("cask").state, EXTERNAL)) == ["acme", "bolt", "cask"]


def test_pages_continue_each_other_across_the_failing_ones():
    state = after_nine("bolt", "cask").state
    pages = [search(state, offset=offset, limit=1) for offset in range(4)]
    assert [customers(each) for each in pages] == [["bolt"], ["cask"], ["acme"], []]
    assert {each.total for each in pages} == {3}


def test_exact_match_comes_before_failing_ones():
    scene = after_nine("cask")
    scene.send(commands.SetSchedule(id_of_alias("dump", "a"), "dump", plan("0 9 * * *", "new"), True, alias="a"))
    assert customers(search(scene.state, text="a")) == ["new", "cask", "acme"]


def test_filter_counts_the_whole_job_and_names_the_command_that_needs_attention_names():
    scene = after_nine("acme", "cask")
    page = search(scene.state, owing=True, text="cask")
    assert customers(page) == ["cask"]
    assert page.rows[0].owed_since == NINE
    [owing] = page.owing
    assert owing.count == 2
    assert owing.make_up_command == "slimjobs retry --missing dump"
    assert owing.make_up_command in [each.make_up_command for each in scene.entries()]


def test_dismissed_failure_is_not_owed_but_still_comes_first():
    scene = after_nine("cask")
    scene.send(commands.DismissJob("dump", internal=True))
    assert search(scene.state, owing=True).total == 0
    assert customers(search(scene.state))[0] == "cask"


def test_missed_time_is_owed():
    scene = Scene([plan("0 23 * * *", "acme"), plan("0 9 * * *", "bolt")])
    scene.outage(10 * HOUR)
    assert customers(search(scene.state, owing=True)) == ["bolt"]
    assert customers(search(scene.state)) == ["bolt", "acme"]


def test_long_run_under_forbid_owes_nothing():
    scene = Scene([plan("0 * * * *", "acme", concurrency=ConcurrencyPolicy.FORBID)])
    scene.wait(3 * HOUR)
    assert search(scene.state, owing=True).total == 0
    assert search(scene.state).rows[0].owed_since is None


def test_next_time_covers_all_pages_but_no_paused_schedule():
    scene = Scene([plan("0 11 * * *"), plan("0 9 * * *"), plan("0 8 * * *")])
    scene.send(commands.PauseSchedule("dump", scene.schedule(2), True, True))
    assert search(scene.state, limit=1).next_due == NINE


def with_schedules(count, job_of, definitions):
    log = LogBuilder()
    log.configure(definitions)
    for number in range(count):
        alias = f"customer-{number}"
        event = ScheduleAdded(id_of_alias("dump", alias), job_of(number), Source.API, plan("0 9 * * *", alias), NINE)
        log.state.schedules.enter(added_schedule(replace(event, alias=alias), 0))
    return log.state


@pytest.mark.slow
@pytest.mark.parametrize("text", ["", "customer", "09:00"])
def test_search_does_not_copy_the_matches(text):
    state = with_schedules(10_000, lambda _: "dump", {"dump": JOB})
    tracemalloc.start()
    try:
        total = search(state, text=text).total
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert total == 10_000
    assert peak < 50_000


def with_missing_times(count):
    state = with_schedules(count, lambda _: "dump", {"dump": JOB})
    for schedule in state.schedules.by_id:
        state.owed.put_unmet(schedule, Unmet(MIDNIGHT_MS, Cause.NO_LEADER))
    return state


def test_missing_work_of_schedules_after_the_page_is_not_read():
    healthy = with_schedules(2000, lambda _: "dump", {"dump": JOB})
    owing = with_missing_times(2000)
    assert lines_of(lambda: search(owing, limit=10)) < 1.2 * lines_of(lambda: search(healthy, limit=10))


@pytest.mark.slow
def test_search_among_many_missing_times_takes_short_steps():
    state = with_missing_times(2000)
    query = SearchSchedules(job=None, text="", owing=True, offset=0, limit=50, **ADMINISTRATOR.as_fields())
    reading = page_of_schedules(state, query, state.at, StepBudget(), lambda _: no_obstacle)
    lengths = []
    while length := lines_of(lambda: next(reading, None)):
        lengths.append(length)
    assert max(lengths) < 40_000


def test_missing_time_of_a_paused_schedule_is_still_owed():
    scene = after_nine("cask")
    scene.send(commands.PauseSchedule("dump", scene.schedule(2), True, True))
    assert [each.owed_since for each in search(scene.state, owing=True).rows] == [NINE]


def test_names_without_a_definition_do_not_multiply_the_work_for_an_external_caller():
    def lines(count):
        definitions = {"default": JOB} | {f"job-{number}": JOB for number in range(count)}
        state = with_schedules(count, lambda number: f"free-{number}", definitions)
        assert search(state, EXTERNAL).total == count
        return lines_of(lambda: search(state, EXTERNAL, limit=1))

    assert lines(200) < 2.2 * lines(100)
