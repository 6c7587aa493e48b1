"""The history store of a released version keeps its rows, also those that no log has any more."""

import json
import sqlite3
from contextlib import closing
from itertools import pairwise

import pytest

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from tests.compatibility.next_level import build_above
from tests.compatibility.public_surface import assert_history, assert_prints, open_archive, single_node
from tests.compatibility.releases import ARCHIVES, LAST_RELEASE, Archive, expectations
from tests.support.builds import CURRENT, FIFTH_CODE, NINTH_CODE, extract_release
from tests.support.nodes import Node, configuration, slimjobs

pytestmark = pytest.mark.slow


def assert_serves_history(build, archive, root, expected, level, **settings):
    """Start the nodes, compare their history at this event level, and stop them."""
    with open_archive(archive, root, build=build, **settings) as cluster:

        def levels():
            return {cluster.request("GET", "/cluster", via=node).body["EventLevel"] for node in cluster}

        cluster.until(lambda: levels() == {level}, f"event level {level}")
        for node in cluster:
            assert_history(cluster, node, expected)
        cluster.stop()


def test_rows_only_in_the_store_are_in_no_log():
    for archive in ARCHIVES:
        if archive.history:
            logs = json.dumps(archive.expected["events"])
            assert [run for run in archive.history["only_in_store"] if run in logs] == [], archive


@pytest.mark.parametrize(("release", "name", "expected"), expectations("histories"))
def test_history_is_whole_before_and_after_the_level_rises(release, name, expected, tmp_path):
    archive = Archive(release, name)
    directory = archive.unpack(tmp_path) / archive.nodes[0]
    assert_prints(expected["commands"], "--directory", directory)
    assert_serves_history(CURRENT, archive, tmp_path, expected, EVENT_LEVEL)
    # The list of changes has grown: the level rose, and pauses and limits ended.
    commands = [command for command in expected["commands"] if command["argv"][0] != "changes"]
    assert_prints(commands, "--directory", directory)


def test_day_selects_rows_that_the_last_release_has_stored(tmp_path):
    archive = Archive(LAST_RELEASE, "killed.tar.gz")
    directory = archive.unpack(tmp_path) / archive.nodes[0]

    def listed(*filters):
        return json.loads(slimjobs("history", "--json", "--directory", str(directory), *filters).stdout)

    runs = listed()
    days = {run["ScheduledDate"] for run in runs if "ScheduledTimestamp" in run}
    assert len(days) > 1
    for day in days:
        assert listed("--day", day) == [run for run in runs if run.get("ScheduledDate") == day]


def test_history_survives_a_rollback_and_a_refused_one(tmp_path):
    """A single node has no peer from which it could copy rows that it has lost."""
    archive = Archive(LAST_RELEASE, "killed.tar.gz")
    expected = archive.history
    root, level = archive.unpack(tmp_path / "data"), LAST_RELEASE.code.event_level
    old = extract_release(tmp_path / "released", release=LAST_RELEASE.code)
    new, new_level = build_above(level, tmp_path / "next-level")

    assert_serves_history(new, archive, root, expected, level, SlimData__HoldEventLevel="true")
    assert_serves_history(old, archive, root, expected, level)
    assert_serves_history(new, archive, root, expected, new_level)

    with single_node(root / archive.nodes[0], build=old, SlimData__RetentionDays=36_500) as node:
        assert node.exit_code() == 2
        assert f"the cluster uses event level {new_level}, but this node supports only {level}" in node.output
    assert_serves_history(new, archive, root, expected, new_level)


@pytest.mark.older_release
def test_older_store_gets_the_name_index_in_place(tmp_path):
    old, directory, ids = extract_release(tmp_path / "released", release=FIFTH_CODE), tmp_path / "data", []

    def run_new_version(build):
        """Returns the names of the store's indexes, after it has been checked."""
        jobs = configuration({"report": {"Command": ["true", str(len(ids))]}})
        settings = {"SlimData__Directory": directory, "SlimFaas__JobsConfiguration": jobs}
        with Node(settings, build=build) as node:
            ids.insert(0, node.trigger("report"))
            node.until_status("report", ids[0], "Succeeded")
            assert [run["Id"] for job in node.get("/jobs/recent") for run in job["Runs"]] == ids
            node.stop()
        with closing(sqlite3.connect(directory / "history.sqlite")) as store:
            assert store.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
            store.execute("CREATE TABLE IF NOT EXISTS starts (build)")  # a store that was built again would lack it
            with store:
                store.execute("INSERT INTO starts VALUES (?)", (build.name,))
            assert store.execute("SELECT count(*) FROM starts").fetchone() == (len(ids),)
            return [row[1] for row in store.execute("PRAGMA index_list(definitions)")]

    assert run_new_version(old) == []
    assert [run_new_version(build) for build in (CURRENT, CURRENT)] == [["definitions_by_name"]] * 2


@pytest.mark.older_release
def test_edits_and_retries_in_an_older_store_are_linked(tmp_path):
    old = extract_release(tmp_path / "released", release=NINTH_CODE)
    ids, runs = [], []
    for number, build in enumerate((old, old, CURRENT, CURRENT)):
        schedule = {"Schedule": "@yearly", "Args": [str(number)]}
        settings = {
            "SlimData__Directory": tmp_path / "data",
            "SlimFaas__JobsConfiguration": json.dumps(
                {"Configurations": {"report": {"Command": ["true"]}}, "Schedules": {"report": [schedule]}}
            ),
        }
        with Node(settings, build=build) as node:
            ids.extend(each["Id"] for each in node.get("/job-schedules/report"))
            target = f"/runs/{runs[-1]}/retry" if runs else f"/job-schedules/report/{ids[0]}/run"
            runs.append(node.request("POST", target).body["Id"])
            node.until_status("report", runs[-1], "Succeeded")
            assert [run["Id"] for run in node.get(f"/runs?schedule={ids[0]}")] == runs[::-1]
            if build is CURRENT:
                node.until(lambda: successors(node) == dict(pairwise(ids)), "the successors")
            node.stop()
    assert list((tmp_path / "data").glob("unreadable-history-*")) == []


def successors(node):
    return {row["Name"]: row.get("Successor") for row in node.get("/changes") if row["Action"] == "Removed"}
