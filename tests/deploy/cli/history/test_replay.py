"""Reading the past from a log whose beginning was removed by retention, beside a node that removes more of it."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from slimjobs.deploy.cli.sources.event_log import LogCompacted, open_replayer, retry_if_compacted
from tests.support.jobs import ENDLESS
from tests.support.nodes import Definitions, Node, node, slimjobs

JOBS: Definitions = {
    "long": {"Command": ENDLESS},
    "asleep": {"Command": ["/bin/true"], "DependsOn": ["nobody"]},
}
MINIMAL_RETENTION = {
    "SlimData__SnapshotIntervalEntries": "10",
    "SlimData__RetentionBytes": "0",
}
FIRST_SEGMENT = "segment-000000000001.log"


@pytest.fixture
def compacting(tmp_path: Path) -> Iterator[Node]:
    """A node that keeps two snapshots, and the log after them."""
    with node(tmp_path, JOBS, **MINIMAL_RETENTION) as running:
        yield running.ready()


def compact(served: Node) -> None:
    """Trigger until two more snapshots are written."""
    before = set(served.directory.glob("*.snap"))
    while before & set(served.directory.glob("*.snap")) or len(list(served.directory.glob("*.snap"))) < 2:
        served.trigger("asleep")


@pytest.mark.slow
def test_explain_marks_early_run_as_incomplete(compacting: Node) -> None:
    directory = ("--directory", str(compacting.directory))
    run = f"asleep/{compacting.trigger('asleep')}"
    while (compacting.directory / FIRST_SEGMENT).exists():
        compacting.client.request("DELETE", f"/job/asleep/{compacting.trigger('asleep', 'x' * 130_000)}")
    compacting.stop()
    for file in compacting.directory.glob("history.sqlite*"):
        file.unlink()
    rebuilt = slimjobs("explain", run, *directory)
    assert "RunEnqueued" in rebuilt.stdout
    assert "Actor=" not in rebuilt.stdout
    assert rebuilt.stderr.startswith(f"slimjobs: incomplete: {run} began before the history")


@pytest.mark.slow
def test_snapshot_from_before_the_log_is_ignored(compacting: Node) -> None:
    """A follower that was sent a snapshot restarts its log there, and still has its own older snapshot."""
    compact(compacting)
    older = max(compacting.directory.glob("*.snap"))
    content, index = older.read_bytes(), str(int(older.stem.removeprefix("snapshot-")) + 1)
    while (compacting.directory / FIRST_SEGMENT).exists():
        compacting.client.request("DELETE", f"/job/asleep/{compacting.trigger('asleep', 'x' * 130_000)}")
    compacting.stop()
    older.write_bytes(content)
    directory = ("--directory", str(compacting.directory))
    for command in ("verify", "stat"):
        result = slimjobs("log", command, *directory)
        assert result.returncode == 0, result.stderr
    assert "begins later" in slimjobs("replay", "--at", index, *directory).stderr


@pytest.mark.slow
def test_replay_tolerates_a_removed_snapshot(compacting: Node) -> None:
    compact(compacting)
    log = open_replayer(compacting.directory)
    compact(compacting)
    assert sum(1 for _ in log) > 0


@pytest.mark.slow
def test_replay_retries_after_compaction(tmp_path: Path) -> None:
    second, third = (tmp_path / f"segment-{number:012}.log" for number in (2, 3))
    with node(tmp_path, JOBS, **{**MINIMAL_RETENTION, "SlimData__SnapshotIntervalEntries": "80"}) as compacting:
        compacting.ready()

        def fill(is_enough: Callable[[], bool]) -> None:
            while not is_enough():
                compacting.client.request("DELETE", f"/job/asleep/{compacting.trigger('asleep', *['x' * 120_000] * 2)}")

        fill(third.exists)  # it is made when the second one is begun
        unstarted, started = open_replayer(tmp_path), iter(open_replayer(tmp_path))
        next(started)
        fill(lambda: not second.exists())
        for replayer in (unstarted, started):
            with pytest.raises(LogCompacted):
                deque(replayer)
        stale = iter([unstarted])
        assert retry_if_compacted(lambda: len(deque(next(stale, open_replayer(tmp_path))))) > 0


@pytest.mark.slow
def test_job_names_are_case_insensitive(compacting: Node) -> None:
    run = compacting.trigger("long")
    directory = ("--directory", str(compacting.directory))
    assert run in slimjobs("replay", "--job", "LONG", *directory).stdout
    assert run in slimjobs("replay", "--job", f"LONG/{run}", *directory).stdout
    assert "RunEnqueued" in slimjobs("explain", f"LONG/{run}", *directory).stdout
    assert slimjobs("replay", "--job", "no job", *directory).returncode == 2


@pytest.mark.slow
def test_damaged_log_exits_4(tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as running:
        run = f"long/{running.trigger('long')}"
        running.stop()  # after a kill, damage in the last batches may count as an incomplete write
    (tmp_path / "hard-state").write_bytes(b"")
    for command in (["replay"], ["log", "stat"]):
        result = slimjobs(*command, "--directory", str(tmp_path))
        assert (result.returncode, result.stdout) == (4, "")
        assert "hard-state is damaged" in result.stderr
    for file in tmp_path.glob("history.sqlite*"):
        file.unlink()
    segment = tmp_path / FIRST_SEGMENT
    segment.write_bytes(segment.read_bytes().replace(b"nobody", b"NOBODY"))
    for command in (["explain", run], ["history"], ["changes", "--json"]):
        result = slimjobs(*command, "--directory", str(tmp_path))
        assert (result.returncode, result.stdout) == (4, "")
        assert f"{FIRST_SEGMENT} is damaged" in result.stderr
