"""Follow-ups and tries keep their links after a recovery, although their ids derive from the former cluster's."""

import json
from contextlib import asynccontextmanager, closing

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.decide.recovery import recover
from slimjobs.core.node.backups.recovery import recover_directory
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides, Requeue
from slimjobs.eventlog.events.runs import parse_run_id, run_id_text
from slimjobs.eventlog.events.schedules import BackupRestored
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.projections.runs.follow_ups import cluster_ids
from slimjobs.projections.runs.listing import detail_of_run
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.support.run_story import Story
from tests.http.support.client import TRUSTING, running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.runs import in_status, started

JOBS = {"fetch": {"Image": "a", "OnSuccess": ["load"]}, "load": {"Image": "a", "DependsOn": ["never"]}}


@asynccontextmanager
async def node_in(directory, orchestrator):
    definitions = read_configuration(json.dumps({"Configurations": JOBS})).configuration.definitions
    async with (
        node_with_history(directory, definitions.items(), orchestrator) as node,
        running(node, TRUSTING) as client,
    ):
        yield client


async def test_both_routes_name_the_parent_after_each_recovery(tmp_path):
    async with node_in(tmp_path, orchestrator := FakeOrchestrator()) as client:
        parent = await started(client, "fetch")
        orchestrator.end(parse_run_id(parent), 0)
        [follow_up] = (await in_status(client, parent, "Succeeded"))["FollowUps"]
    for _ in range(2):
        recover_directory(DirectoryOnDisk(tmp_path), StorageOptions(), "node")
        async with node_in(tmp_path, FakeOrchestrator()) as client:
            for path in ("/job/load", "/runs"):
                assert (await client.get(f"{path}/{follow_up['Id']}")).json["Parent"] == parent


@pytest.fixture
def log(tmp_path):
    with closing(LoggedDirectory(tmp_path, Story())) as directory:
        yield directory


def restore_as(story, cluster):
    story.append((BackupRestored(story.state.cluster, story.state.index, 0), *recover(story.state, cluster, "node", 1)))


# Below level 4, the state knows a former cluster only as the one whose backup was restored.
@pytest.mark.parametrize(("level", "clusters"), [(3, ["c2"]), (4, ["c2", "c3"])])
def test_only_a_real_follow_up_has_a_parent_in_a_later_snapshot(log, level, clusters):
    story = log.builder
    story.append((LevelRaised(level),))
    story.configure({"fetch": Definition("a", on_failure=("load",)), "load": Definition("a", depends_on=("never",))})
    parent = story.enqueue("fetch")
    [follow_up] = story.fail(parent)
    variable = EnvironmentVariable("SLIMFAAS_PARENT_JOB_ID", run_id_text(parent))
    both = follow_up.run, story.enqueue("load", Overrides(environments=(variable,)))
    story.wait(3600)
    for cluster in clusters:
        restore_as(story, cluster)
    log.drop_before(log.snapshot() + 1)
    story.enqueue("load")

    assert [detail_of_run(story.state, run, ()).parent for run in both] == [variable.value, ""]
    with log.history() as history:
        assert history.row(parent).value is None
        assert [history.run(run).value.parent for run in both] == [variable.value, ""]


def test_tries_keep_their_first_id_through_recoveries(log):
    story = log.builder
    story.append((LevelRaised(7),))
    story.configure({"flaky": Definition("a", requeue=Requeue(9, 1), ttl_seconds_after_finished=0)})
    first = latest = story.enqueue("flaky")
    for cluster in ("c2", "c3"):
        latest = story.fail(latest)[0].run
        restore_as(story, cluster)
        story.wait(100)
        assert story.state.active[latest].first_id == first


@pytest.mark.parametrize("has_second_gap", [False, True])
def test_status_finds_the_try_after_a_gap_and_a_recovery(log, has_second_gap):
    story = log.builder

    def fail_and_expire(run):
        [next_try] = story.fail(run)
        story.wait(100)
        return next_try.run

    story.append((LevelRaised(4),))
    story.configure({"flaky": Definition("a", requeue=Requeue(9, 1), ttl_seconds_after_finished=0)})
    first = story.enqueue("flaky")
    log.store.catch_up(log.write())
    [waiting] = story.fail(fail_and_expire(first))
    restore_as(story, "c2")
    log.drop_before(log.snapshot() + 1)
    story.wait(100)
    latest = waiting.run
    if has_second_gap:
        log.store.catch_up(log.write())
        latest = fail_and_expire(fail_and_expire(latest))
        log.drop_before(log.snapshot() + 1)
        story.enqueue("flaky")

    with log.history(clusters=cluster_ids(story.state)) as history:
        assert history.row(first).value.reason == "OutcomeUnknown"
        [work] = history.work_statuses([first]).value
    assert (work.status.current_id, work.status.has_ended) == (run_id_text(latest), False)
