"""Upgrades with the released code and the working tree as real processes under load.

They are rolling from the last release, and need a stop of all nodes from older ones. The runner stays on the release
throughout. These tests use only the entry point, settings, HTTP and the command line, so they do not change when
internal modules do.
"""

import sys
from collections import Counter
from itertools import pairwise

import pytest

from slimjobs.core.version import VERSION
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from tests.compatibility.mixed_versions.load import TIMEOUT_SECONDS
from tests.compatibility.mixed_versions.upgrade import inspect_log, upgrade_from
from tests.compatibility.next_level import build_above
from tests.support.builds import (
    CURRENT,
    FIFTH_CODE,
    LAST_CODE,
    RELEASED_CODE,
    copy_with_priority_field,
    extract_release,
)
from tests.support.clusters import Cluster
from tests.support.nodes import UnexpectedExit, configuration

pytestmark = pytest.mark.slow

HOLD = {"SlimData__HoldEventLevel": "true"}
MINUTE_MS = 60_000

OLDER_CODE = [
    FIFTH_CODE,
    *(pytest.param(each, marks=pytest.mark.release_check) for each in RELEASED_CODE[5:-1]),
]
"""The releases before the last whose runner this version accepts. CI tests only the oldest."""


@pytest.fixture
def old(release, tmp_path):
    return extract_release(tmp_path / "released-code", release=release)


@pytest.fixture
def upgrade(tmp_path, old):
    with upgrade_from(old, tmp_path) as upgrade:
        yield upgrade
        # A fixture does not see the test's exception. pytest shows this output if the test has failed.
        for process in (*upgrade.cluster, upgrade.cluster.runner):
            process.kill()
            sys.stdout.write(f"--- {process.name}\n{process.output[-7500:]}")


def assert_has_active_and_queued_runs(upgrade):
    node = upgrade.cluster.started[0]
    rows = upgrade.cluster.request("GET", "/job/blocked", via=node).body
    assert sorted(row["Status"] for row in rows) == ["Queued", "Queued", "Running"]


def run_mixed_phase(upgrade, release, old, new):
    """Upgrade nodes a and b. Each version leads as the minority, is killed, and receives a snapshot of the other."""
    a, b, c = upgrade.cluster
    upgrade.restart(a, new)
    upgrade.lead(a)
    upgrade.add_schedule(a, "added-while-mixed")
    upgrade.crash_and_rejoin_by_snapshot(a)  # both possible senders are old

    upgrade.restart(b, new)
    upgrade.lead(c)
    upgrade.crash_and_rejoin_by_snapshot(c)  # both possible senders are new

    assert upgrade.event_level(a) == release.event_level
    assert {(old, new), (new, old)} <= upgrade.load.repeats


def wait_for_schedules(upgrade):
    """Wait until every schedule has fired, which takes up to a minute from the last one added."""

    def all_fired():
        upgrade.collect_events()
        return {fire["Schedule"] for fire in upgrade.events_of_type("ScheduleFired")} == upgrade.schedule_ids

    upgrade.cluster.until(all_fired, "every schedule to fire", TIMEOUT_SECONDS)


def assert_refuses_new_level(node, release, new_level):
    code, output = node.exit_code(), node.output
    if code == 4:  # it has met a snapshot with a table of the new level
        assert f"has event level {new_level}, but this version supports only {release.event_level}" in output
    else:
        assert code == 2, output
        assert f"uses event level {new_level}, but this node supports only {release.event_level}" in output
        assert "start a newer version" in output


def stop_and_audit(upgrade):
    """Compare what clients were promised with the log, and with what the jobs really executed."""
    upgrade.drain()
    for position, (trigger, ids) in enumerate(upgrade.load.acknowledged[:18]):
        assert upgrade.load.send(trigger, position)[0] == ids, "a key from before the upgrade was forgotten"
    upgrade.cluster.stop()
    upgrade.cluster.runner.stop()
    for node in upgrade.cluster:
        assert inspect_log(node, "verify")["Usable"]
    assert {index: hashes for index, hashes in upgrade.hashes.items() if len(set(hashes.values())) > 1} == {}

    triggered = [run for trigger, ids in upgrade.load.acknowledged for run in zip(ids, trigger.tokens, strict=True)]
    fires = upgrade.events_of_type("ScheduleFired")
    expected = Counter({run for run, _ in triggered} | {fire["Id"] for fire in fires})
    assert len(expected) == len(triggered) + len(fires), "two requests got the same run id"
    for event_type in ("RunEnqueued", "AttemptStarted", "RunSucceeded"):
        assert Counter(event["Id"] for event in upgrade.events_of_type(event_type)) == expected, event_type
    executed = [tuple(line.split()) for line in upgrade.executions.read_text().splitlines()]
    assert Counter(run for run, _ in executed) == expected
    assert set(triggered) <= set(executed)

    added = [event["Schedule"] for event in upgrade.events_of_type("ScheduleAdded")]
    assert sorted(added) == sorted(upgrade.schedule_ids)
    assert upgrade.events_of_type("ScheduleRemoved") == []
    for schedule in upgrade.schedule_ids:
        minutes = [fire["Instant"] // MINUTE_MS for fire in fires if fire["Schedule"] == schedule]
        assert all(later == earlier + 1 for earlier, later in pairwise(minutes)), f"{schedule} fired at {minutes}"


@pytest.mark.parametrize("release", [LAST_CODE], ids=str)
def test_rolling_upgrade_and_rollback_lose_nothing(upgrade, release, old, tmp_path):
    a, b, c = upgrade.cluster
    founding_levels = [event["Level"] for event in upgrade.events_of_type("LevelRaised")]
    assert {member["Version"] for member in upgrade.status()["Members"]} == {release.version}
    assert_has_active_and_queued_runs(upgrade)
    run_mixed_phase(upgrade, release, old, CURRENT)

    # A node that was rolled back leads from a directory that the new code wrote.
    upgrade.restart(b, old)
    upgrade.lead(b)
    upgrade.verify_history()

    # With the level held, a fully upgraded cluster still allows a rollback.
    new, new_level = build_above(release.event_level, tmp_path / "next-level")
    for node in (a, b, c):
        upgrade.restart(node, new, **HOLD)
    upgrade.lead(c)
    assert [upgrade.event_level(node) for node in upgrade.cluster] == [release.event_level] * 3
    upgrade.restart(c, old)
    upgrade.verify_history()

    # Without the setting, the last old node holds the level.
    for node in (a, b):
        upgrade.restart(node, new)
    wait_for_schedules(upgrade)
    assert upgrade.event_level(a) == release.event_level
    assert [event["Level"] for event in upgrade.events_of_type("LevelRaised")] == founding_levels

    upgrade.restart(c, new)
    upgrade.cluster.until(lambda: all(upgrade.event_level(node) == new_level for node in (a, b, c)), "the new level")
    upgrade.verify_progress()

    # Now the release refuses to run, and leaves the directory usable.
    c.stop()
    c.start(old)
    assert_refuses_new_level(c, release, new_level)
    upgrade.rejoin(c, new)
    upgrade.lead(c)
    upgrade.verify_history()

    assert {member["Version"] for member in upgrade.status()["Members"]} == {VERSION}
    assert_has_active_and_queued_runs(upgrade)
    stop_and_audit(upgrade)
    assert [event["Level"] for event in upgrade.events_of_type("LevelRaised")] == [*founding_levels, new_level]


@pytest.mark.parametrize("release", OLDER_CODE, ids=str)
def test_upgrade_after_a_full_stop_loses_nothing(upgrade, release):
    assert_has_active_and_queued_runs(upgrade)
    for node in upgrade.cluster:
        node.stop()
    for node in upgrade.cluster:
        node.start(CURRENT)
    upgrade.cluster.ready(TIMEOUT_SECONDS)
    upgrade.verify_progress()
    assert_has_active_and_queued_runs(upgrade)
    assert {upgrade.event_level(node) for node in upgrade.cluster} == {EVENT_LEVEL}
    upgrade.verify_history()
    stop_and_audit(upgrade)


@pytest.mark.parametrize("release", [RELEASED_CODE[-2]], ids=str)
def test_older_peer_is_refused_and_a_rolling_upgrade_from_it_loses_nothing(upgrade, release):
    a, b, c = upgrade.cluster
    a.stop()
    a.start(CURRENT)
    refusal = f"runs {release.version}, which is too old for a rolling upgrade", "stop all nodes"
    a.expect_log(*refusal)
    acknowledged = len(upgrade.load.acknowledged)
    upgrade.cluster.until(lambda: len(upgrade.load.acknowledged) > acknowledged + 4, "the old nodes to go on")
    assert not a.is_ready

    # The new nodes then have the majority, and the last old one is left out.
    b.stop()
    b.start(CURRENT)
    upgrade.cluster.until(lambda: a.is_ready and b.is_ready and not c.is_ready, "the new nodes to take over")
    upgrade.restart(c, CURRENT)
    stop_and_audit(upgrade)


@pytest.mark.release_check
@pytest.mark.parametrize("release", [LAST_CODE], ids=str)
def test_ungated_field_stops_the_upgraded_node(upgrade, release, old, tmp_path):
    ungated = copy_with_priority_field(tmp_path / "source", gated=False)

    with pytest.raises(UnexpectedExit) as failure:
        run_mixed_phase(upgrade, release, old, ungated)

    assert (failure.value.node.name, failure.value.code) == ("a", 5)
    assert "state differs" in failure.value.node.output


@pytest.mark.release_check
@pytest.mark.parametrize("release", [LAST_CODE], ids=str)
def test_gated_field_passes_the_mixed_phase(upgrade, release, old, tmp_path):
    run_mixed_phase(upgrade, release, old, copy_with_priority_field(tmp_path / "source", gated=True))
    stop_and_audit(upgrade)


@pytest.mark.parametrize("release", [*OLDER_CODE, LAST_CODE], ids=str)
def test_released_runner_gives_every_try_the_first_id(release, old, tmp_path):
    seen = tmp_path / "seen"
    command = ["sh", "-c", 'echo "${SLIMFAAS_JOB_FIRST_ID-absent}" >> "$0"; false', str(seen)]
    jobs = configuration({"pay": {"Command": command, "Requeue": {"Times": 1, "DelaySeconds": 1}}})
    with Cluster(tmp_path, {"SlimFaas__JobsConfiguration": jobs}, names=["node"], shared_runner=True) as cluster:
        cluster.runner.build = old
        [node] = cluster.start().ready(TIMEOUT_SECONDS)
        first = node.trigger("pay")
        node.until(lambda: node.get(f"/runs/{first}/status")["HasEnded"], "the last try")
    assert seen.read_text().split() == [first] * 2
