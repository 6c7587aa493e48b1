"""Services that runs depend on: recording, scaling and problems, on a single node."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.core.machine.inputs import DiscoveryObserved, JobObserved, ScalingEnded
from slimjobs.core.machine.leader.leader import REASON_MIN_AGE_MS
from slimjobs.core.machine.requests.queries import ShowRun, ShowStatus
from slimjobs.core.ports import (
    Accepted,
    Changed,
    DefinitionsFound,
    DiscoveryUnavailable,
    FoundDefinition,
    Listed,
    Missing,
    ObservedAttempt,
    ObservedJob,
    ObservedService,
    Outcome,
    Phase,
    Rejected,
    Scale,
    Scaling,
    ServiceChanged,
    ServicesListed,
    Unavailable,
    Unobserved,
)
from slimjobs.core.supervisor.supervisor import FAILURES_TO_REPORT
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.projections.views import RunDetail, RunStatus, Status, Why, WhyKind
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.requests import delete, trigger
from tests.core.machine.support.world_steps import ASLEEP, NAME, ON_CACHE, ON_DB, pass_seconds, status_of
from tests.simulation.engine.world import World, definition

DB = ObservedService("db", ready=True, replicas=1, version="v1")
AWAKE = ObservedService("cache", True, "", 1, "v2", ASLEEP.scaling)


@pytest.fixture
def world() -> World:
    world = World({"fib": definition(cap=2), "web": msgspec.structs.replace(definition(cap=1), depends_on=("db",))})
    world.settle()
    return world


def why(world: World, run: int) -> tuple[Why, ...]:
    world.settle_node()
    shown = world.request(ShowRun("fib", run_of(run), True))
    assert isinstance(shown, RunDetail)
    return shown.why


def recorded(world: World) -> list[str]:
    """The services that the log knows, ready or not."""
    return sorted(world.machine.state.dependencies)


def test_only_named_services_are_recorded(world: World) -> None:
    others = [ObservedService(f"service-{number}", ready=True) for number in range(100)]
    world.list_services(DB, ASLEEP, *others)
    world.settle_node()
    assert recorded(world) == ["db"], "a definition names it"
    world.request(trigger(1, overrides=ON_CACHE))
    assert recorded(world) == ["cache", "db"]


def test_unnamed_service_is_forgotten(world: World) -> None:
    world.list_services(DB, ObservedService("service-0", ready=True))
    for run in range(300):
        world.request(trigger(run, overrides=Overrides(depends_on=(f"service-{run}",))))
        world.settle_node()
        world.request(delete(run))
        world.settle()
    assert len(recorded(world)) < 100
    assert {"db", "service-299"} <= set(recorded(world))
    assert "service-0" not in recorded(world)
    world.request(trigger(300, overrides=Overrides(depends_on=("service-0",))))
    world.settle()
    assert status_of(world, 300) is RunStatus.SUCCEEDED


def test_new_ready_dependency_starts_run_at_once(world: World) -> None:
    world.list_services(msgspec.structs.replace(ASLEEP, ready=True, replicas=1))
    world.request(trigger(1, overrides=ON_CACHE))
    world.settle_node()
    assert status_of(world, 1) is not RunStatus.QUEUED


def test_stale_readiness_is_not_trusted(world: World) -> None:
    ready = msgspec.structs.replace(ASLEEP, ready=True, replicas=1)
    world.list_services(ready)
    world.request(trigger(1, overrides=ON_CACHE))
    world.settle()
    assert status_of(world, 1) is RunStatus.SUCCEEDED
    world.turn(DiscoveryObserved(world.watch_number, ServiceChanged(msgspec.structs.replace(ASLEEP, version="v2"))))
    assert world.machine.state.dependencies["cache"].ready, "an unneeded service is not recorded"
    world.request(trigger(2, overrides=ON_CACHE))
    assert status_of(world, 2) is RunStatus.QUEUED


def test_missing_service_is_reported_and_awaited(world: World) -> None:
    world.list_services()
    world.request(trigger(1, overrides=ON_DB))
    [reason] = why(world, 1)
    assert (reason.kind, reason.detail) == (WhyKind.DEPENDENCY, "'db' is not ready: it does not exist")
    world.turn(DiscoveryObserved(world.watch_number, ServiceChanged(DB)))
    world.settle()
    assert status_of(world, 1) is RunStatus.SUCCEEDED


def test_dependent_runs_wait_for_first_list(world: World) -> None:
    world.request(trigger(1, overrides=ON_DB))
    world.settle()
    assert status_of(world, 1) is RunStatus.QUEUED
    world.turn(DiscoveryObserved(world.watch_number + 1, ServiceChanged(DB)))
    assert status_of(world, 1) is RunStatus.QUEUED, "events of an earlier watch are ignored"


def test_service_is_scaled_up_for_run(world: World) -> None:
    world.list_services(ASLEEP)
    world.request(trigger(1, overrides=ON_CACHE))
    world.settle()
    [scaling] = world.scalings
    assert scaling.scale == Scale("cache", "v1", 1)
    world.turn(ScalingEnded(scaling.number, Accepted()))
    awake = msgspec.structs.replace(ASLEEP, replicas=1, version="v2", reason="0 of 1 replicas are ready")
    world.turn(DiscoveryObserved(world.watch_number, ServiceChanged(awake)))
    assert [each.detail for each in why(world, 1)] == ["'cache' is not ready: 0 of 1 replicas are ready"]
    ready = msgspec.structs.replace(awake, ready=True, reason="", version="v3")
    world.turn(DiscoveryObserved(world.watch_number, ServiceChanged(ready)))
    world.settle()
    assert status_of(world, 1) is RunStatus.SUCCEEDED
    assert len(world.scalings) == 1


def test_scale_up_error_is_shown(world: World) -> None:
    world.list_services(ASLEEP)
    world.request(trigger(1, overrides=ON_CACHE))
    world.settle()
    [scaling] = world.scalings
    world.turn(ScalingEnded(scaling.number, Unavailable("forbidden")))
    [reason] = why(world, 1)
    assert reason.detail == "'cache' is not ready: it sleeps, and could not be scaled up: forbidden"
    for _ in range(3):
        world.wake()
    assert len(world.scalings) == 2


@pytest.mark.parametrize("is_scaled_by_hand", [False, True])
def test_failing_scaling_is_listed_as_problem(world: World, is_scaled_by_hand: bool) -> None:
    def respond(outcome: Accepted | Unavailable) -> None:
        while not world.scalings:
            world.wake()
        world.turn(ScalingEnded(world.scalings.pop().number, outcome))

    def problems() -> tuple[str, ...]:
        shown = world.request(ShowStatus(internal=True))
        assert isinstance(shown, Status)
        return tuple(problem.rpartition(": ")[2] for problem in shown.problems)

    world.list_services(ASLEEP)
    world.request(trigger(1, overrides=ON_CACHE))
    world.settle()
    for _ in range(FAILURES_TO_REPORT):
        assert problems() == ()
        respond(Unavailable("forbidden"))
    assert problems() == ("forbidden",)
    if is_scaled_by_hand:
        world.list_services(ObservedService("cache", ready=True, replicas=1, version="v2"))
    else:
        respond(Accepted())
    assert problems() == ()


def wake_cache(world: World, outcome: Outcome = Accepted(), asleep: ObservedService = ASLEEP) -> None:  # noqa: B008
    """Let a run wake the service, with this outcome of the request, and finish once the service is up."""
    world.list_services(asleep)
    world.request(trigger(9, overrides=Overrides(depends_on=(asleep.name,))))
    world.settle()
    world.turn(ScalingEnded(world.scalings.pop().number, outcome))
    observe(world, msgspec.structs.replace(asleep, ready=True, reason="", replicas=2, version="up"))
    assert status_of(world, 9) is RunStatus.SUCCEEDED


def observe(world: World, service: ObservedService) -> None:
    world.turn(DiscoveryObserved(world.watch_number, ServiceChanged(service)))
    world.settle()


def scalings_when_idle(world: World) -> list[Scale]:
    for _ in range(2):
        world.pass_time(301 * SECOND)
        world.settle_node()
    return [each.scale for each in world.scalings]


def restart(world: World, service: ObservedService) -> None:
    world.crash()
    world.settle()
    world.list_services(service)
    world.settle()


def test_service_that_others_woke_stays_up(world: World) -> None:
    world.list_services(msgspec.structs.replace(AWAKE, name="db"))
    world.request(trigger(1, overrides=ON_DB))
    world.settle()
    assert status_of(world, 1) is RunStatus.SUCCEEDED
    assert scalings_when_idle(world) == []


@pytest.mark.parametrize(
    ("outcome", "is_ours"),
    [(Accepted(), True), (Unavailable("no response"), True), (Missing(), False), (Rejected("invalid"), False)],
)
def test_service_sleeps_unless_others_woke_it_first(world: World, outcome: Outcome, is_ours: bool) -> None:
    wake_cache(world, outcome)
    assert scalings_when_idle(world) == ([Scale("cache", "up", 0)] if is_ours else [])


def test_wake_waits_for_its_commit(world: World) -> None:
    world.request(trigger(1, overrides=ON_CACHE))
    world.settle()
    world.turn(DiscoveryObserved(world.watch_number, ServicesListed((ASLEEP,))))
    assert (world.machine.state.woken, world.scalings) == ({"cache"}, [])
    world.settle_node()
    assert len(world.scalings) == 1


def test_next_leader_puts_woken_service_to_sleep(world: World) -> None:
    wake_cache(world)
    restart(world, AWAKE)
    assert scalings_when_idle(world) == [Scale("cache", "v2", 0)]


@pytest.mark.parametrize("by", ["us", "others", "others, between two leaders"])
def test_service_is_released_once_asleep(world: World, by: str) -> None:
    wake_cache(world)
    if by == "us":  # the watch may never show it without replicas
        scalings_when_idle(world)
        world.turn(ScalingEnded(world.scalings.pop().number, Accepted()))
    elif by == "others":
        observe(world, ASLEEP)
    else:
        restart(world, ASLEEP)
        assert world.machine.state.woken == {"cache"}, "a request of the former leader may still arrive"
        scalings_when_idle(world)
    observe(world, AWAKE)
    assert (scalings_when_idle(world), world.machine.state.woken) == ([], set())


def test_service_that_others_woke_again_stays_up(world: World) -> None:
    world.list_services(ASLEEP)
    world.request(trigger(1, overrides=ON_CACHE))
    world.settle()
    world.turn(ScalingEnded(world.scalings.pop().number, Accepted()))
    for replicas, version in ((1, "ours"), (0, "theirs"), (1, "theirs again")):
        observe(world, msgspec.structs.replace(ASLEEP, replicas=replicas, version=version))
    while world.scalings:  # they were faster than our second request
        world.turn(ScalingEnded(world.scalings.pop().number, Missing()))
    observe(world, AWAKE)
    assert (status_of(world, 1), scalings_when_idle(world)) == (RunStatus.SUCCEEDED, [])


def test_idle_service_is_scaled_down(world: World) -> None:
    wake_cache(world)
    began = world.now.monotonic_ns
    while not world.scalings:
        assert world.wake_at is not None, "it would never sleep"
        world.wake()
    assert world.scalings[0].scale == Scale("cache", "up", 0)
    assert 299 * SECOND < world.now.monotonic_ns - began < 302 * SECOND


def test_no_run_starts_during_scale_down(world: World) -> None:
    awake = msgspec.structs.replace(DB, replicas=1, version="v1", scaling=Scaling(1, 0, 300))
    wake_cache(world, asleep=msgspec.structs.replace(ASLEEP, name="db"))
    while not world.scalings:
        world.wake()
    world.request(trigger(1, overrides=ON_DB))
    assert [each.detail for each in why(world, 1)] == ["'db' is not ready: it is being scaled down"]
    world.turn(ScalingEnded(world.scalings[0].number, Accepted()))
    world.settle_node()
    assert status_of(world, 1) is RunStatus.QUEUED
    asleep = msgspec.structs.replace(awake, ready=False, reason="it has no replicas", replicas=0, version="v2")
    world.turn(DiscoveryObserved(world.watch_number, ServiceChanged(asleep)))
    world.settle_node()
    assert [each.scale.replicas for each in world.scalings] == [0, 1]


def test_repeated_observation_writes_nothing(world: World) -> None:
    world.list_services(DB)
    world.settle_node()
    before = world.machine.state.index
    for _ in range(3):
        world.list_services(DB)
        world.settle_node()
    assert world.machine.state.index == before


# Discovered definitions ---------------------------------------------------------------------------------------------


def finds(world: World, *found: FoundDefinition) -> None:
    world.turn(DiscoveryObserved(world.watch_number, DefinitionsFound(found)))
    world.settle_node()


def test_discovered_definitions_apply_or_report_errors(world: World) -> None:
    finds(world, FoundDefinition("cron", definition(cap=1)), FoundDefinition("bad", None, problems=("it is bad",)))
    assert set(world.machine.state.current) == {"default", "fib", "web", "cron"}
    shown = world.request(ShowStatus(internal=True))
    assert isinstance(shown, Status)
    assert shown.problems == ("CronJob 'bad': it is bad",)
    finds(world)
    assert "cron" not in world.machine.state.current
    assert world.machine.state.refused == {}


def test_cron_job_takes_over_unconfigured_name(world: World) -> None:
    finds(world, FoundDefinition("fib", definition(cap=7)))
    assert world.machine.state.queues["fib"].cap == 2
    without = {
        name: DeclaredDefinition(each, Source.CONFIGURATION)
        for name, each in world.definitions.items()
        if name != "fib"
    }
    world.request(Configure(without))
    world.wake()
    world.settle_node()
    assert world.machine.state.queues["fib"].cap == 7


def test_restart_keeps_discovered_definitions(world: World) -> None:
    finds(world, FoundDefinition("cron", definition(cap=1)))
    world.crash()
    world.settle()
    assert "cron" in world.machine.state.current
    finds(world)
    assert "cron" not in world.machine.state.current


def test_watch_error_is_listed_until_recovery(world: World) -> None:
    world.turn(DiscoveryObserved(world.watch_number, DiscoveryUnavailable("definitions", "forbidden")))
    world.turn(DiscoveryObserved(world.watch_number, DiscoveryUnavailable("services", "no route")))
    shown = world.request(ShowStatus(internal=True))
    assert isinstance(shown, Status)
    since = "2023-11-14T22:13:20+00:00"
    assert shown.problems == (
        f"CronJobs cannot be read since {since}: forbidden",
        f"Services cannot be read since {since}: no route",
    )
    world.list_services()
    finds(world)
    shown = world.request(ShowStatus(internal=True))
    assert isinstance(shown, Status)
    assert shown.problems == ()


def test_changed_watch_error_is_rate_limited(world: World) -> None:
    def reason() -> str:
        return world.machine.state.conditions["Services"].detail

    world.turn(DiscoveryObserved(world.watch_number, DiscoveryUnavailable("services", "no route")))
    for change in range(1000):
        world.turn(DiscoveryObserved(world.watch_number, DiscoveryUnavailable("services", f"reason {change}")))
    world.settle_node()
    world.pass_time(REASON_MIN_AGE_MS // 1000 * SECOND - 1_000_000)
    assert reason() == "no route"
    world.wake()
    assert reason() == "reason 999"
    world.list_services()
    assert not reason()
    world.turn(DiscoveryObserved(world.watch_number, DiscoveryUnavailable("services", "again")))
    assert reason() == "again"


# Images that cannot be pulled -----------------------------------------------------------------------------------------


def without_image(world: World, run: int) -> ObservedJob:
    """Let the run's object wait for its image."""
    world.request(trigger(run))
    while status_of(world, run) is not RunStatus.PENDING or not world.machine.state.active[run_of(run)].uid:
        world.possible()[0]()
    while world.orchestrator.objects[NAME].phase is not Phase.PENDING:
        next(thing for thing in world.possible() if thing != world.wake)()
    waiting = msgspec.structs.replace(
        world.orchestrator.objects[NAME], phase=Phase.WAITING_FOR_IMAGE, detail="no such image"
    )
    world.orchestrator.objects[NAME] = waiting
    world.turn(JobObserved(world.watch_number, Changed(waiting)))
    world.settle_node()
    return waiting


IMAGE_DEADLINE_SECONDS = 300


def test_image_pull_failure_fails_run_at_deadline(world: World) -> None:
    without_image(world, 1)
    pass_seconds(world, IMAGE_DEADLINE_SECONDS - 2)
    assert status_of(world, 1) is RunStatus.IMAGE_PULL_BACK_OFF
    assert not world.machine.state.active[run_of(1)].given_up
    pass_seconds(world, 3)
    assert world.machine.state.active[run_of(1)].given_up, "it holds its slot until its object has ended"
    world.settle()
    shown = world.request(ShowRun("fib", run_of(1), True))
    assert isinstance(shown, RunDetail)
    assert (shown.row.status, shown.row.reason) == (RunStatus.FAILED, "ImagePullBackOff")


def test_image_pulled_before_deadline_runs(world: World) -> None:
    waiting = without_image(world, 1)
    pass_seconds(world, IMAGE_DEADLINE_SECONDS - 2)
    running = msgspec.structs.replace(waiting, phase=Phase.RUNNING, attempts=(ObservedAttempt(1, 1),), detail="")
    world.orchestrator.objects[NAME] = running
    world.turn(JobObserved(world.watch_number, Changed(running)))
    pass_seconds(world, IMAGE_DEADLINE_SECONDS)
    assert status_of(world, 1) is RunStatus.RUNNING
    world.settle()
    assert status_of(world, 1) is RunStatus.SUCCEEDED


def test_pull_deadline_ignores_other_waits(world: World) -> None:
    waiting = without_image(world, 1)
    prepares = msgspec.structs.replace(waiting, phase=Phase.PENDING, detail="")
    world.orchestrator.objects[NAME] = prepares
    world.turn(JobObserved(world.watch_number, Changed(prepares)))
    pass_seconds(world, IMAGE_DEADLINE_SECONDS + 1)
    assert status_of(world, 1) is RunStatus.PENDING
    assert not world.machine.state.active[run_of(1)].given_up


def test_pull_deadline_waits_for_watch(world: World) -> None:
    waiting = without_image(world, 1)
    world.turn(JobObserved(world.watch_number, Unobserved("the API server is away")))
    pass_seconds(world, IMAGE_DEADLINE_SECONDS + 1)
    running = msgspec.structs.replace(waiting, phase=Phase.RUNNING, attempts=(ObservedAttempt(1, 1),), detail="")
    world.orchestrator.objects[NAME] = running
    world.turn(JobObserved(world.watch_number, Listed((running,))))
    pass_seconds(world, 1)
    assert status_of(world, 1) is RunStatus.RUNNING
    assert not world.machine.state.active[run_of(1)].given_up


def test_restart_keeps_pull_deadline(world: World) -> None:
    without_image(world, 1)
    pass_seconds(world, IMAGE_DEADLINE_SECONDS // 2)
    world.crash()
    world.settle_node()
    for _ in range(3):
        world.watch()
    pass_seconds(world, IMAGE_DEADLINE_SECONDS // 2 + 2)
    assert world.machine.state.active[run_of(1)].given_up


def test_success_after_pull_deadline_counts(world: World) -> None:
    waiting = without_image(world, 1)
    pass_seconds(world, IMAGE_DEADLINE_SECONDS + 1)
    done = msgspec.structs.replace(waiting, phase=Phase.SUCCEEDED, attempts=(ObservedAttempt(1, 1, 2, 0),))
    world.orchestrator.objects[NAME] = done
    world.turn(JobObserved(world.watch_number, Changed(done)))
    world.settle()
    assert status_of(world, 1) is RunStatus.SUCCEEDED
