"""The full backups in full_backups/ are restored whole. Never change one: its users have such files.

format-1.backup is from a node at event level 3. Before its snapshot, a run failed and expired, one started, and a
schedule and a limit were added. After the snapshot, a run was queued with an idempotency key.
"""

import io
import time
from pathlib import Path

import pytest

from slimjobs.core.node.backups.blocks import FORMAT, BlockKind, BlockReader, BlockWriter
from slimjobs.core.node.backups.restoration import restore_directory
from slimjobs.core.node.history.offline import open_history
from slimjobs.deploy.cli.sources.event_log import open_replayer
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.projections.history.views import ChangeFilter, RunFilter
from slimjobs.projections.work.catch_up import counts_every_time

BACKUPS = Path(__file__).with_name("full_backups")
DAY_MS = 86_400_000


def finished_at(file):
    reader = BlockReader(io.BytesIO(file.read_bytes()).read)
    list(reader.blocks())
    return reader.finish().at


def test_present_format_is_written_as_before():
    content = (BACKUPS / f"format-{FORMAT}.backup").read_bytes()
    reader = BlockReader(io.BytesIO(content).read)
    writer, blocks = BlockWriter(reader.begin), list(reader.blocks())
    assert {block.kind for block in blocks} == {BlockKind.SNAPSHOT, BlockKind.HISTORY, BlockKind.ENTRIES}
    written = writer.first, *(writer.block(*block) for block in blocks), writer.value(BlockKind.END, reader.finish())
    assert b"".join(written) == content


@pytest.mark.dated
@pytest.mark.parametrize("file", sorted(BACKUPS.iterdir()), ids=lambda file: file.name)
@pytest.mark.parametrize(("days_later", "keys"), [(0, 1), (400, 0)])
def test_backup_is_restored_whole(file, days_later, keys, tmp_path, monkeypatch):
    now_ms = finished_at(file) + days_later * DAY_MS  # an idempotency key expires after a day
    monkeypatch.setattr(time, "time_ns", lambda: now_ms * 1_000_000)
    with file.open("rb") as content:
        result = restore_directory(BlockReader(content.read), tmp_path, "a")
    assert (result.queued, result.failed, result.paused) == (1, 1, ("long",))

    log = open_replayer(tmp_path)
    for _ in log:
        pass
    assert (log.state.cluster, set(log.state.current)) == (result.cluster, {"default", "fail", "long", "report"})
    assert [each.plan.expression for each in log.state.schedules.by_id.values()] == ["@yearly"]
    assert (log.state.queues["report"].effective_cap, len(log.state.keys)) == (2, keys)

    with open_history(tmp_path) as history:
        runs = history.runs(RunFilter(), 10)
        assert [(run.job, run.status, run.reason) for run in runs.value] == [
            ("long", "Queued", ""),
            ("long", "Failed", "ClusterRecovered"),
            ("fail", "Failed", "BackoffLimitExceeded"),
        ]
        assert (runs.start.at, history.output(parse_run_id(runs.value[-1].id)).value.output) == (0, b"it broke\n")
        assert len(history.changes(ChangeFilter(job="report"), 10).value) == 3


@pytest.mark.dated
def test_times_after_a_backup_of_level_10_may_have_run(tmp_path, monkeypatch):
    file = Path(__file__).with_name("released") / "c00a661" / "full.backup"
    now_ms = finished_at(file) + 400 * DAY_MS
    monkeypatch.setattr(time, "time_ns", lambda: now_ms * 1_000_000)
    with file.open("rb") as content:
        restore_directory(BlockReader(content.read), tmp_path, "a")

    log = open_replayer(tmp_path)
    for _ in log:
        pass
    rows = [owed for schedule, owed in log.state.owed.by_id.items() if counts_every_time(log.state, schedule)]
    assert rows
    assert [each.unknown_count for each in rows] == [each.missing_count for each in rows]
