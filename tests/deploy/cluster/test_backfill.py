"""Three real nodes: one that was sent a snapshot fetches the older history, and ends up with the same as the others."""

import shutil
import sqlite3
from contextlib import closing, suppress

import pytest
from msgspec.structs import replace

from slimjobs.core.node.history.api import HistoryError
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.node.history.store.schema import STORE_NAME, open_for_reading, remove_store
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.storage.log_reader import read_log
from slimjobs.projections.history.views import ChangeFilter, RunFilter
from tests.support.clusters import cluster
from tests.support.jobs import ENDLESS
from tests.support.processes import until

pytestmark = pytest.mark.slow

JOBS = {
    "fail": {"Command": ["/bin/sh", "-c", "echo it broke; exit 3"], "BackoffLimit": 0, "TtlSecondsAfterFinished": 0},
    "held": {"Command": ENDLESS},
    "asleep": {"Command": ["/bin/true"], "DependsOn": ["nobody"]},
}


def history_of(member):
    """The start, runs, outputs and changes in a node's store; None while it cannot be read."""
    with suppress(sqlite3.Error, HistoryError), closing(open_for_reading(member.directory / STORE_NAME)) as connection:
        reader, runs, before = HistoryReader(connection, ALL_ROWS), {}, None
        while True:
            page = reader.runs(RunFilter(), 100, before)
            for row in page.value:
                run = parse_run_id(row.id)
                detail, stored = replace(reader.run(run).value, waits=()), reader.row(run).value
                runs[row.id] = detail, stored.listed, reader.output(run, None).value
            if (before := page.next) is None:
                return page.start, runs, reader.changes(ChangeFilter(), 1000, None).value
    return None


def fill(nodes, count):
    """Triggers and deletes runs, so that only the history has them."""
    for number in range(count):
        run = nodes.trigger("asleep", number, "x" * 20_000)
        assert nodes.request("DELETE", f"/job/asleep/{run}").status in (200, 204)


def assert_catches_up(nodes, member, runs):
    # Runs still end and expire meanwhile, so a later reading could differ again.
    histories = []

    def is_complete():
        histories[:] = [history_of(each) for each in nodes]
        return histories[0] is not None and histories.count(histories[0]) == 3

    nodes.ready().settle()
    with suppress(AssertionError):
        until(is_complete, "the histories are equal", pause=0.2)
    start, found, changes = histories[0]
    for other_start, other_runs, other_changes in histories[1:]:
        assert (other_start, other_changes) == (start, changes)
        for run in found | other_runs:
            assert other_runs.get(run) == found.get(run)
    assert (start.at, start.partial, len(found)) == (0, False, runs)
    assert read_log(member.directory).start().first_index > 1
    return found


def test_history_is_backfilled_after_a_snapshot(tmp_path):
    with cluster(tmp_path, JOBS, {"SlimData__SnapshotIntervalEntries": "20"}) as nodes:
        leader = nodes.leader()
        failed, in_flight = nodes.trigger("fail"), nodes.trigger("held")
        nodes.until(lambda: list(leader.client.events(run=failed, types="OutputKept")), "its output is kept")
        fill(nodes, 30)

        _, replaced, lagging = nodes.leader_first()
        replaced.kill()
        shutil.rmtree(replaced.directory)
        replaced.start()
        found = assert_catches_up(nodes, replaced, 32)
        assert found[failed][2].output == b"it broke\n"
        assert found[in_flight][0].caller.address is not None

        lagging.kill()  # a gap in the middle
        fill(nodes, 30)
        lagging.start()
        assert nodes.request("DELETE", f"/job/held/{in_flight}", via=nodes.leader()).status in (200, 204)
        assert_catches_up(nodes, lagging, 62)

        replaced.kill()
        remove_store(replaced.directory / STORE_NAME)
        replaced.start()
        assert_catches_up(nodes, replaced, 62)
