"""Definitions found in the cluster beside those of the configuration: which is in force, and what is reported."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.configuration.document.definitions import BUILT_IN_DEFAULT
from slimjobs.core.configuration.document.schedules import DeclaredSchedule
from slimjobs.core.decide.definitions import HIDDEN, MAX_PROBLEM_LENGTH, MAX_PROBLEMS
from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import found_definition
from slimjobs.core.ports import FoundDefinition
from slimjobs.eventlog.events.cluster import DefinitionDeclared, DefinitionRemoved, DiscoveryRefused, LevelRaised
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.runs import RunAdmitted
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.decide.support.discovery import ONE, TWO, Cluster, valid
from tests.core.orchestrators.kubernetes.support.cron_jobs import ADOPT, cron_job, read


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def broken(name: str, *problems: str) -> FoundDefinition:
    return FoundDefinition(name, None, problems=problems or ("spec.suspend: expected true",))


def daily(*args: str) -> DeclaredSchedule:
    return DeclaredSchedule(parse_cron("@daily"), Overrides(args=args))


def test_cron_job_is_added_changed_and_removed(cluster: Cluster) -> None:
    assert [type(event) for event in cluster.find(valid("cron"))] == [DefinitionDeclared]
    assert cluster.in_force("cron") == (Source.ANNOTATION, ONE)
    assert cluster.find(valid("cron")) == ()
    cluster.find(valid("cron", TWO))
    assert cluster.in_force("cron") == (Source.ANNOTATION, TWO)
    assert cluster.find() == (DefinitionRemoved("cron"),)
    assert cluster.in_force("cron") is None


def test_configuration_overrides_cron_job(cluster: Cluster) -> None:
    cluster.configure(cron=TWO)
    assert cluster.find(valid("cron")) == (DiscoveryRefused("cron", (HIDDEN,)),)
    cluster.configure()
    assert cluster.in_force("cron") is None
    cluster.find(valid("cron"))
    assert cluster.in_force("cron") == (Source.ANNOTATION, ONE)
    cluster.configure(cron=TWO)
    assert cluster.in_force("cron") == (Source.CONFIGURATION, TWO)
    assert cluster.find() == ()


def test_configure_keeps_discovered_definitions(cluster: Cluster) -> None:
    cluster.find(valid("cron"))
    cluster.configure(other=TWO)
    cluster.configure()
    assert cluster.in_force("cron") == (Source.ANNOTATION, ONE)
    assert cluster.in_force("other") is None


def test_cron_job_can_define_default(cluster: Cluster) -> None:
    cluster.find(valid("default", TWO))
    assert cluster.in_force("default") == (Source.ANNOTATION, TWO)
    cluster.configure()
    assert cluster.in_force("default") == (Source.ANNOTATION, TWO)
    cluster.find()
    assert cluster.in_force("default") == (Source.BUILT_IN, BUILT_IN_DEFAULT)


def test_broken_cron_job_keeps_last_valid_version(cluster: Cluster) -> None:
    cluster.find(valid("cron"))
    refused = DiscoveryRefused("cron", ("spec.suspend: expected true",))
    assert cluster.find(broken("cron")) == (refused,)
    assert cluster.in_force("cron") == (Source.ANNOTATION, ONE)
    assert cluster.find(broken("cron")) == ()
    assert cluster.log.state.refused == {"cron": refused.problems}
    assert cluster.find(valid("cron")) == (DiscoveryRefused("cron", ()),)
    assert cluster.log.state.refused == {}


def test_never_valid_cron_job_is_only_reported(cluster: Cluster) -> None:
    assert cluster.find(broken("No Name")) == (DiscoveryRefused("No Name", ("spec.suspend: expected true",)),)
    assert cluster.in_force("No Name") is None
    assert cluster.find() == (DiscoveryRefused("No Name", ()),)


def test_hidden_cron_job_keeps_its_schedules(cluster: Cluster) -> None:
    cluster.find(valid("cron", ONE, daily("1")))
    schedules = set(cluster.log.state.schedules.by_id)
    cluster.configure(cron=TWO)
    assert cluster.find(valid("cron", ONE, daily("1"))) == (DiscoveryRefused("cron", (HIDDEN,)),)
    assert cluster.find(broken("cron", "why")) == (DiscoveryRefused("cron", (HIDDEN, "why")),)
    assert set(cluster.log.state.schedules.by_id) == schedules
    assert cluster.in_force("cron") == (Source.CONFIGURATION, TWO)


@pytest.mark.parametrize("times", [("@daily", "UTC"), ("0  0 * * ?", "UTC"), ("@daily", "Etc/UTC")])
def test_schedule_in_both_places_fires_once(cluster: Cluster, times) -> None:
    cluster.configure({"cron": (Plan(*times, Overrides(args=("1",))),)}, cron=TWO)
    cluster.find(valid("cron", ONE, daily("1"), daily("2")))
    found = [(each.source, each.plan.overrides.args) for each in cluster.log.state.schedules.of("cron")]
    assert found == [(Source.CONFIGURATION, ("1",)), (Source.ANNOTATION, ("2",))]


HOURLY = {"SlimFaas/Schedules": '[{"Schedule": "@hourly"}]'}


@pytest.mark.parametrize(
    ("before", "after", "kept"),
    [(ADOPT, ADOPT, []), (ADOPT, {}, []), (ADOPT | HOURLY, HOURLY, []), (HOURLY, HOURLY, ["@hourly"])],
)
def test_resumed_cron_job_loses_only_adopted_schedules(cluster: Cluster, before, after, kept) -> None:
    suspended = found_definition(read(cron_job(annotations=before)))
    cluster.find(suspended)
    assert cluster.log.state.schedules.by_id
    cluster.find(found_definition(read(cron_job(annotations=after, spec={"suspend": False}))))
    assert [each.plan.expression for each in cluster.log.state.schedules.of("nightly")] == kept
    assert cluster.in_force("nightly") == (Source.ANNOTATION, suspended.definition)


def test_error_precedes_warnings(cluster: Cluster) -> None:
    warnings = tuple(map(str, range(MAX_PROBLEMS)))
    chained = msgspec.structs.replace(ONE, on_success=("absent",))
    cluster.find(FoundDefinition("cron", chained, problems=warnings))
    assert "level 2" in cluster.log.state.refused["cron"][0]
    cluster.log.append((LevelRaised(2),))
    cluster.find(FoundDefinition("cron", chained, problems=warnings))
    assert "absent" in cluster.log.state.refused["cron"][0]


def test_undeclared_cron_job_is_removed_and_reported(cluster: Cluster) -> None:
    cluster.find(valid("cron", ONE, daily()))
    cluster.find(FoundDefinition("cron", None, problems=("misspelled",), is_declared=False))
    assert (cluster.in_force("cron"), cluster.log.state.schedules.by_id) == (None, {})
    assert cluster.log.state.refused == {"cron": ("misspelled",)}


def test_reported_problems_are_bounded(cluster: Cluster) -> None:
    cluster.find(broken("cron", *("x" * 10_000 for _ in range(100))))
    [problems] = cluster.log.state.refused.values()
    assert (len(problems), len(problems[0])) == (MAX_PROBLEMS, MAX_PROBLEM_LENGTH)


def test_raised_cap_admits(cluster: Cluster) -> None:
    cluster.find(valid("cron", ONE))
    cluster.log.enqueue("cron")
    waiting = cluster.log.enqueue("cron")
    assert RunAdmitted(waiting) in cluster.find(valid("cron", msgspec.structs.replace(ONE, number_parallel_job=2)))


def test_schedules_follow_their_cron_job(cluster: Cluster) -> None:
    cluster.find(valid("cron", ONE, daily("1"), daily("2")))
    schedules = cluster.log.state.schedules
    assert [(each.job, each.source) for each in schedules.of("cron")] == [("cron", Source.ANNOTATION)] * 2
    kept = set(schedules.by_id)
    cluster.find(broken("cron"))
    assert set(schedules.by_id) == kept
    cluster.find(valid("cron", ONE, daily("2")))
    assert len(schedules.by_id) == 1
    assert set(schedules.by_id) < kept
    cluster.find()
    assert schedules.by_id == {}


def test_snapshot_keeps_cron_job_problems(cluster: Cluster) -> None:
    cluster.find(broken("cron"), valid("good"))
    restored = restore(snapshot_frames(cluster.log.state))
    assert restored.refused == cluster.log.state.refused
    assert b"".join(snapshot_frames(restored)) == b"".join(snapshot_frames(cluster.log.state))
