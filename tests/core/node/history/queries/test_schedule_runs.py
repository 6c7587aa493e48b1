"""A list of a schedule's runs has their retries by hand. Bulk actions do not."""

import random
from contextlib import closing, contextmanager

import pytest

from slimjobs.core.audit.archive.history import build_history
from slimjobs.core.audit.archive.queries import ArchiveQueries
from slimjobs.core.node.history.queries.conditions import ALL_ROWS, Scope
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.roles import EXTERNAL
from slimjobs.eventlog.events.runs import RunEnqueued, RunFailed, unpack_ids
from slimjobs.projections.history.views import HistoryStart, HistoryStatus, RetrySkips, RunFilter
from tests.core.audit.archive.support.archives import AT, run_id
from tests.core.audit.archive.support.indexes import IndexedArchive
from tests.core.node.history.support.oracle import all_pages, ids_of

MINE = b"schedule-1"
OTHER = b"schedule-2"
PUBLIC = 1
PRIVATE = 2
HOUR_MS = 3_600_000


class Runs:
    """The records of the job `report`, an hour apart."""

    def __init__(self):
        self.records = []
        self._count = 0
        self._add(
            DefinitionDeclared(PRIVATE, "report", Source.CONFIGURATION, Definition(visibility=Visibility.PRIVATE)),
            DefinitionDeclared(PUBLIC, "report", Source.CONFIGURATION, Definition(visibility=Visibility.PUBLIC)),
        )

    @property
    def now(self):
        return AT + len(self.records) * HOUR_MS

    def _add(self, *events, actor=None):
        record = Record(self.now, "internal", events, ((0, actor),) if actor else ())
        self.records.append((len(self.records) + 1, record))

    def add(self, schedule=None, *, definition=PUBLIC, fails=True, **fields):
        self._count += 1
        run = run_id(self._count)
        actor = Actor(ActorKind.SCHEDULE, schedule=schedule) if schedule else Actor(ActorKind.INTERNAL)
        ending = [RunFailed(run, "Error", "")] if fails else []
        self._add(RunEnqueued(run, "report", definition, **fields), *ending, actor=actor)
        return run

    @contextmanager
    def history(self, folder, scope=ALL_ROWS):
        with closing(build_history(self.records, [], folder / "history.sqlite", HistoryStart(), self.now)) as store:
            yield HistoryReader(store, scope)

    @contextmanager
    def archive(self):
        archive = IndexedArchive(self.records).copy(per_part=1).add_index()
        with archive.view() as view, closing(ArchiveQueries(view)) as queries:
            yield queries


@pytest.fixture
def runs():
    return Runs()


def listed(history, limit=2, **filters):
    return ids_of(all_pages(history.runs, RunFilter(schedule=MINE, **filters), limit))


def test_list_has_retries_of_retries_and_their_tries(runs, tmp_path):
    first = runs.add(MINE)
    second = runs.add(MINE)
    runs.add(retry_of=runs.add(OTHER))
    runs.add(retry_of=runs.add())
    runs.add(retry_of=runs.add(MINE, group=second))  # an item is no run of the schedule
    retry = runs.add(retry_of=first)
    requeued = runs.add(retry_of=retry, requeues=1)
    last = runs.add(retry_of=requeued)
    with runs.history(tmp_path) as history:
        assert listed(history) == [last, requeued, retry, second, first]
        assert history.run(retry).value.schedule == ""


def test_bulk_actions_leave_retries_by_hand_out(runs, tmp_path):
    original = runs.add(MINE)
    runs.add(retry_of=original)
    where = RunFilter(schedule=MINE)
    with runs.history(tmp_path) as history:
        assert list(unpack_ids(bytes(history.listed_ids(where, 10).value))) == [original]
        assert history.retry_counts(where, RetrySkips()).value.taken == 1
        assert [each.id for each in history.retry_sources(where, RetrySkips(), 10, 1000).value.sources] == [original]


def test_retry_does_not_reveal_the_schedule_of_a_private_run(runs, tmp_path):
    visible = [runs.add(MINE) for _ in range(9)]
    runs.add(retry_of=visible[0], definition=PRIVATE)
    runs.add(retry_of=runs.add(MINE, definition=PRIVATE))
    with runs.history(tmp_path, Scope(EXTERNAL, frozenset({"report"}))) as history:
        assert listed(history) == visible[::-1]


@pytest.mark.parametrize("seed", range(3))
def test_pages_are_right_with_other_filters(runs, tmp_path, seed):
    choose = random.Random(seed)
    schedule_of, times, failed = {}, {}, set()
    for _ in range(150):
        at = runs.now
        fails = choose.random() < 0.5
        if failed and choose.random() < 0.5:
            original = choose.choice(sorted(failed))
            schedule = schedule_of[original]
            run = runs.add(retry_of=original, requeues=choose.randrange(2), fails=fails)
        else:
            schedule = choose.choice([MINE, MINE, OTHER, None])
            run = runs.add(schedule, fails=fails)
        schedule_of[run] = schedule
        times[run] = at
        if fails:
            failed.add(run)
    expected = [run for run in reversed(schedule_of) if schedule_of[run] == MINE]
    middle = AT + 75 * HOUR_MS
    with runs.history(tmp_path) as history:
        assert listed(history, 1) == expected
        assert listed(history, 7, job="report") == expected
        assert listed(history, job="another") == []
        assert listed(history, ids=tuple(schedule_of)) == expected
        assert listed(history, statuses=(HistoryStatus.FAILED,)) == [run for run in expected if run in failed]
        assert listed(history, to_ms=middle) == [run for run in expected if times[run] < middle]
        assert listed(history, from_ms=middle, strict_from=True) == [run for run in expected if times[run] >= middle]


def test_archive_finds_a_retry_whose_original_is_before_the_period(runs):
    keyed = Overrides(concurrency_key="4711")
    original = runs.add(MINE, overrides=keyed)
    retry = runs.add(retry_of=original, overrides=keyed)
    runs.add(retry_of=runs.add(OTHER))
    since = runs.now
    last = runs.add(retry_of=retry, overrides=keyed)
    with runs.archive() as archive:
        assert listed(archive) == [last, retry, original]
        assert listed(archive, from_ms=since) == [last]
        archive.runs(RunFilter(schedule=MINE, from_ms=since, concurrency_key="4711"), 10)
        assert archive.unsearched.concurrency_key


def steps_of_a_page(folder, size, add_runs):
    """How many instructions SQLite needs for the newest four runs of the schedule, in hundreds."""
    runs, steps = Runs(), []
    add_runs(runs, size)
    folder.mkdir()
    with runs.history(folder) as history:
        history.tables.connection.set_progress_handler(lambda: steps.append(1), 100)
        assert len(history.runs(RunFilter(job="report", schedule=MINE), 4).value) == 4
    return len(steps)


def among_retries_of_others(runs, size):
    for _ in range(4):
        runs.add(MINE)
    for _ in range(size):
        runs.add(retry_of=runs.add(OTHER))


def all_retried(runs, size):
    for original in [runs.add(MINE) for _ in range(size)]:
        runs.add(retry_of=original)


def never_retried(runs, size):
    for _ in range(size):
        runs.add(MINE)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("add_runs", [among_retries_of_others, all_retried, never_retried])
def test_cost_of_a_page_does_not_grow_with_the_history(tmp_path, add_runs):
    small = steps_of_a_page(tmp_path / "small", 200, add_runs)
    large = steps_of_a_page(tmp_path / "large", 2000, add_runs)
    assert large <= small + 1
