"""Asks the history and the archive of a scene what followed its failures."""

from contextlib import closing, contextmanager

from msgspec.structs import replace

from slimjobs.core.audit.archive.history import build_history
from slimjobs.core.audit.archive.queries import ArchiveQueries
from slimjobs.core.decide import commands
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.raft import EntryKind
from slimjobs.projections.history.views import HistoryStart, HistoryStatus, RunExtras, RunFilter
from tests.compatibility import frozen_logs
from tests.core.audit.archive.support.indexes import IndexedArchive
from tests.core.machine.support.work_scene import HOUR, Scene, plan

FAILED = RunFilter(statuses=(HistoryStatus.FAILED,))
HOURLY = "0 * * * *"


def records_of(scene):
    """The scene's commands count as those of an administrator."""
    entries = sorted(scene.world.disk.history.items())
    return _with_actors((index, entry.payload) for index, entry in entries if entry.kind is EntryKind.RECORD)


def frozen_records(name):
    """The same for a scene whose log was frozen."""
    return _with_actors((index, payload) for index, payload, _ in frozen_logs.read(name))


def _with_actors(payloads):
    records = [(index, decode_record(payload)) for index, payload in payloads]
    return [(index, _by_administrator(each) if each.cause == "test" else each) for index, each in records]


def _by_administrator(record):
    return replace(record, cause="internal", actors=record.actors or ((0, Actor(ActorKind.INTERNAL)),))


@contextmanager
def history_of(records, folder, scope=ALL_ROWS):
    path = folder / f"{len(list(folder.iterdir()))}.sqlite"
    with closing(build_history(records, [], path, HistoryStart(), records[-1][1].at)) as connection:
        yield HistoryReader(connection, scope)


def answer(run):
    return run.succeeded_retry, run.made_up_by, run.dismissal, run.settled_by, run.dismissed_while_open


def from_archive(view):
    """Asks as `history --failed --json` does."""
    answers = {}
    with closing(ArchiveQueries(view)) as queries:
        before = None
        while True:
            page = queries.runs(FAILED, 100, before)
            answers |= {run.id: answer(queries.run_without_waits(parse_run_id(run.id)).value) for run in page.value}
            before = page.next
            if before is None:
                return answers


def failures_of(scene, folder):
    return failures_in(records_of(scene), folder)


def failures_in(records, folder):
    """The failed runs by their ids. Single runs and an archive must give the same answers as the list."""
    with history_of(records, folder) as history:
        listed = history.extended_runs(RunExtras(results=True), FAILED, 1000).value
        expected = {run.id: answer(run) for run in listed}
        assert {run: answer(history.run(parse_run_id(run)).value) for run in expected} == expected
    with IndexedArchive(records).copy(per_part=12).view() as view:
        assert from_archive(view) == expected
        for run in list(expected)[::5]:
            with closing(ArchiveQueries(view)) as queries:
                assert answer(queries.run_without_waits(parse_run_id(run)).value) == expected[run]
    return {parse_run_id(run.id): run for run in listed}


def settled_by(run):
    return run.settled_by and run.settled_by.id


def dismiss(scene, job="dump"):
    scene.send(commands.DismissJob(job, internal=True))


def cancel(scene, run):
    scene.send(commands.CancelRun(run, internal=True))
    assert run not in scene.state.active


def make_up(scene, instant, instead_of, number=0, job="dump"):
    schedule = scene.schedule(number, job)
    return scene.send(
        commands.RunSchedule(job, schedule, scene.new_id(), True, instant=instant, instead_of=instead_of)
    ).runs[0]


def failed_time(**settings):
    """A scene whose first run has failed, with that run and its time."""
    scene = Scene([plan(HOURLY, "a")], **settings)
    scene.wait(HOUR)
    instant = scene.world.now.wall_ms
    failed = scene.fail()
    scene.wait(60)
    return scene, failed, instant
