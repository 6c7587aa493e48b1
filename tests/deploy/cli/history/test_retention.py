"""Retention on a real node: what is kept can be read by every command, and what is dropped is recorded."""

import json
import time

import pytest

from tests.compatibility.releases import FIRST_RELEASE, Archive
from tests.support import stall
from tests.support.builds import CURRENT, LAST_CODE, extract_release
from tests.support.nodes import node, slimjobs
from tests.support.processes import paused, until

JOBS = {"asleep": {"Command": ["/bin/true"], "DependsOn": ["nobody"]}, "tick": {"Command": ["/bin/true"]}}
DAY_SECONDS = 86_400


def events_of(directory):
    printed = slimjobs("log", "cat", "--json", "--directory", str(directory))
    return [json.loads(line) for line in printed.stdout.splitlines()]


def index_of(event):
    return int(event["Index"].partition(".")[0])


@pytest.fixture(scope="module")
def trimmed(tmp_path_factory):
    """The directory of a stopped node that has dropped its first segment for size, and its events."""
    directory = tmp_path_factory.mktemp("trimmed")
    settings = {"SlimData__SnapshotIntervalEntries": "10", "SlimData__RetentionBytes": "6Mi"}
    with node(directory, JOBS, **settings) as running:
        running.ready()
        while (directory / "segment-000000000001.log").exists():
            running.client.request("DELETE", f"/job/asleep/{running.trigger('asleep', 'x' * 60_000)}")
        for _ in range(3):
            running.trigger("asleep")
        running.stop()
    return directory, events_of(directory)


@pytest.mark.slow
def test_verify_replays_every_retained_record(trimmed):
    directory, events = trimmed
    verdict = json.loads(slimjobs("log", "verify", "--json", "--directory", str(directory)).stdout)
    assert verdict["Records"] == len({index_of(event) for event in events}) > 50
    assert (verdict["FirstIndex"], verdict["PartialRecords"]) == (index_of(events[0]), 0)


@pytest.mark.slow
def test_oldest_retained_run_is_replayed_and_explained(trimmed):
    directory, events = trimmed
    first = next(event for event in events if event["Type"] == "RunEnqueued")
    where = ("--directory", str(directory))
    assert first["Id"] in slimjobs("replay", "--at", str(index_of(first)), "--job", "asleep", *where).stdout
    assert "RunEnqueued" in slimjobs("explain", f"asleep/{first['Id']}", *where).stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        ["replay", "--at", "5"],
        ["replay", "--at", "2020-01-01"],
        ["schedule", "audit", "--from", "2020-01-01"],
        ["schedule", "audit", "--to", "2020-01-01"],
        ["log", "cat", "--from", "5"],
    ],
    ids=" ".join,
)
def test_dropped_period_is_an_error(trimmed, command):
    directory, events = trimmed
    result = slimjobs(*command, "--directory", str(directory))
    assert result.returncode == 1
    assert f"begins later, at index {index_of(events[0])}" in result.stderr
    assert "nothing was due in this period" not in result.stderr


@pytest.mark.slow
def test_drop_is_recorded(trimmed):
    _, events = trimmed
    last = [event for event in events if event["Type"] == "HistoryDropped"][-1]
    assert (last["Through"], last["Reason"]) == (index_of(events[0]) - 1, "Size")


@pytest.mark.slow
def test_quiet_node_drops_old_records_from_its_disk(tmp_path):
    def holds_argument():
        return any(b"an-old-argument" in file.read_bytes() for file in tmp_path.glob("segment-*.log"))

    def holds_argument_while_paused():
        with paused(running.pid):
            return holds_argument()

    with node(tmp_path, JOBS, SlimData__RetentionDays=f"{3 / DAY_SECONDS:.8f}") as running:
        running.ready()
        with stall.pause_after():
            sent = time.monotonic()
            run = running.trigger("asleep", "an-old-argument")
            assert holds_argument_while_paused()
            running.client.request("DELETE", f"/job/asleep/{run}")
            # The node ends a segment every second, so the argument need not be in the first one.
            until(lambda: not holds_argument_while_paused(), "the argument's segment is removed", 30, pause=0.1)
            assert time.monotonic() - sent >= 3
        assert not (tmp_path / "segment-000000000001.log").exists()
        until(
            lambda: "HistoryDropped" in {each["Type"] for each in events_of(tmp_path)}, "it is recorded", 30, pause=0.1
        )
    assert not holds_argument()
    assert slimjobs("log", "verify", "--directory", str(tmp_path)).returncode == 0


@pytest.mark.dated
@pytest.mark.slow
def test_records_before_oldest_snapshot_of_release_are_partial(tmp_path):
    Archive(FIRST_RELEASE, "cluster.tar.gz").unpack(tmp_path)
    where = ("--directory", str(tmp_path / "slimfaas-0"))
    events = events_of(tmp_path / "slimfaas-0")
    partial = {index_of(event) for event in events if event.get("Partial")}
    assert partial == {index_of(event) for event in events if index_of(event) <= 298}
    assert json.loads(slimjobs("log", "verify", "--json", *where).stdout)["PartialRecords"] == len(partial)
    replayed = slimjobs("replay", "--at", "240", *where)
    assert replayed.returncode == 1
    assert "records 237 to 298 are partial" in replayed.stderr
    assert slimjobs("schedule", "audit", "--from", str(events[0]["At"]), *where).returncode == 1
    assert slimjobs("schedule", "audit", *where).returncode == 0


@pytest.mark.slow
def test_release_serves_a_trimmed_directory_after_a_rollback(tmp_path):
    release, directory = extract_release(tmp_path / "tree", release=LAST_CODE), tmp_path / "data"
    settings = {
        "SlimData__HoldEventLevel": "true",
        "SlimData__SnapshotIntervalEntries": "10",
        "SlimData__RetentionBytes": "0",
    }
    runs = set()
    for build in (release, CURRENT, release, CURRENT):
        with node(directory, JOBS, build=build, **settings) as running:
            runs.add(running.trigger("asleep"))
            assert {row["Id"] for row in running.get("/job/asleep")} == runs
            for _ in range(20):
                running.client.request("DELETE", f"/job/asleep/{running.trigger('asleep', 'x' * 120_000)}")
            running.stop()
        assert slimjobs("log", "verify", "--directory", str(directory)).returncode == 0
    assert index_of(events_of(directory)[0]) > 100
