"""Reading the past from a log whose beginning was removed by retention, beside a node that removes more of it."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from slimjobs.deploy.cli.log import LogCompacted, open_replayer, retry_if_compacted
from tests.deploy.support.nodes import Definitions, Node, node, slimjobs

JOBS: Definitions = {
    "long": {"Command": ["/bin/sleep", "1000"]},
    "asleep": {"Command": ["/bin/true"], "DependsOn": ["nobody"]},
}
FORGETS = {
    "SlimData__SnapshotIntervalEntries": "10",
    "SlimData__RetentionBytes": "0",
}
FIRST_SEGMENT = "segment-000000000001.log"


@pytest.fixture
def forgetful(tmp_path: Path) -> Iterator[Node]:
    """A node that keeps two snapshots, and the log after them."""
    with node(tmp_path, JOBS, **FORGETS) as running:
        yield running.ready()


def forget(served: Node) -> None:
    """Trigger until two more snapshots are written."""
    before = set(served.directory.glob("*.snap"))
    while before & set(served.directory.glob("*.snap")) or len(list(served.directory.glob("*.snap"))) < 2:
        served.trigger("asleep")


@pytest.mark.slow
def test_explain_marks_a_run_from_before_the_log_as_incomplete(forgetful: Node) -> None:
    directory = ("--directory", str(forgetful.directory))
    run = f"asleep/{forgetful.trigger('asleep')}"
    while (forgetful.directory / FIRST_SEGMENT).exists():
        forgetful.client.request("DELETE", f"/job/asleep/{forgetful.trigger('asleep', 'x' * 130_000)}")
    assert forgetful.stop() == 0
    for file in forgetful.directory.glob("history.sqlite*"):
        file.unlink()
    rebuilt = slimjobs("explain", run, *directory)
    assert "RunEnqueued" in rebuilt.stdout
    assert "Actor=" not in rebuilt.stdout
    assert rebuilt.stderr.startswith(f"slimjobs: incomplete: {run} was triggered before the history begins")


@pytest.mark.slow
def test_snapshot_from_before_the_log_is_ignored(forgetful: Node) -> None:
    """A follower that was sent a snapshot restarts its log there, and still has its own older snapshot."""
    forget(forgetful)
    older = max(forgetful.directory.glob("*.snap"))
    content, index = older.read_bytes(), str(int(older.stem.removeprefix("snapshot-")) + 1)
    while (forgetful.directory / FIRST_SEGMENT).exists():
        forgetful.client.request("DELETE", f"/job/asleep/{forgetful.trigger('asleep', 'x' * 130_000)}")
    assert forgetful.stop() == 0
    older.write_bytes(content)
    directory = ("--directory", str(forgetful.directory))
    for command in ("verify", "stat"):
        result = slimjobs("log", command, *directory)
        assert result.returncode == 0, result.stderr
    assert "begins later" in slimjobs("replay", "--at", index, *directory).stderr


@pytest.mark.slow
def test_a_snapshot_that_is_removed_meanwhile_is_not_missed(forgetful: Node) -> None:
    forget(forgetful)
    log = open_replayer(forgetful.directory)
    forget(forgetful)
    assert sum(1 for _ in log) > 0


@pytest.mark.slow
def test_who_reads_what_is_removed_meanwhile_starts_over(tmp_path: Path) -> None:
    second, third = (tmp_path / f"segment-{number:012}.log" for number in (2, 3))
    with node(tmp_path, JOBS, **{**FORGETS, "SlimData__SnapshotIntervalEntries": "80"}) as forgetful:
        forgetful.ready()

        def fill(is_enough: Callable[[], bool]) -> None:
            while not is_enough():
                forgetful.client.request("DELETE", f"/job/asleep/{forgetful.trigger('asleep', *['x' * 120_000] * 2)}")

        fill(third.exists)  # it is made when the second one is begun
        not_begun, begun = open_replayer(tmp_path), iter(open_replayer(tmp_path))
        next(begun)
        fill(lambda: not second.exists())
        for reading in (not_begun, begun):
            with pytest.raises(LogCompacted):
                deque(reading)
        overtaken = iter([not_begun])
        assert retry_if_compacted(lambda: len(deque(next(overtaken, open_replayer(tmp_path))))) > 0


def test_a_job_is_named_as_the_service_lets_it_be_named(forgetful: Node) -> None:
    run = forgetful.trigger("long")
    directory = ("--directory", str(forgetful.directory))
    assert run in slimjobs("replay", "--job", "LONG", *directory).stdout
    assert run in slimjobs("replay", "--job", f"LONG/{run}", *directory).stdout
    assert "RunEnqueued" in slimjobs("explain", f"LONG/{run}", *directory).stdout
    assert slimjobs("replay", "--job", "no job", *directory).returncode == 2


@pytest.mark.slow
def test_damage_is_told_as_such(tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as running:
        run = f"long/{running.ready().trigger('long')}"
        assert running.stop() == 0  # after a kill, damage in the last batches may count as an incomplete write
    (tmp_path / "hard-state").write_bytes(b"")
    for command in (["replay"], ["log", "stat"]):
        asked = slimjobs(*command, "--directory", str(tmp_path))
        assert (asked.returncode, asked.stdout) == (4, "")
        assert "hard-state is damaged" in asked.stderr
    for file in tmp_path.glob("history.sqlite*"):
        file.unlink()
    segment = tmp_path / FIRST_SEGMENT
    segment.write_bytes(segment.read_bytes().replace(b"nobody", b"NOBODY"))
    for command in (["explain", run], ["history"], ["changes", "--json"]):
        result = slimjobs(*command, "--directory", str(tmp_path))
        assert (result.returncode, result.stdout) == (4, "")
        assert f"{FIRST_SEGMENT} is damaged" in result.stderr
