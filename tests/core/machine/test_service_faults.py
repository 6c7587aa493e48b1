"""A role learns of each problem that stops work which it may see, and of nothing that it may not see."""

from types import SimpleNamespace

import pytest

from slimjobs.core.decide import commands
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine import inputs
from slimjobs.core.machine.attention import unreachable_members
from slimjobs.core.machine.attention.service import service_entries
from slimjobs.core.machine.problems.known import KnownProblems
from slimjobs.core.machine.problems.problem import LISTED_PER_KIND
from slimjobs.core.machine.problems.stalled_work import DEPENDENCY_WAIT_MS
from slimjobs.core.machine.requests.queries import ShowAttention, ShowCluster, ShowGauges, ShowStatus
from slimjobs.core.machine.requests.reads import ReadContext
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import DefinitionsFound, FoundDefinition
from slimjobs.core.ports.orchestrator import NOTE_SUFFIX
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.cluster import EffectsFailing, SightLost
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.schedules import Author, Plan, ScheduleAdded, schedule_id_text
from tests.core.decide.support.log_builder import LogBuilder
from tests.core.machine.support import stored_steps
from tests.core.machine.support.cluster_steps import followers, leader_of, led_by, three_nodes
from tests.core.machine.support.requests import trigger
from tests.simulation.engine.world import World

SCHEDULE = b"schedule-1"
READER = Rights(False, Grant(Role.READ, "reader"))
BLOCKED = Overrides(depends_on=("db",))
OF_SERVICE, OF_FIB = ("Problem", "Fault", ""), ("Problem", "Fault", "fib")


def role_for(job, role=Role.READ):
    return Rights(False, Grant(role, "somebody", (job,)))


def job(**fields):
    return Definition(command=("run",), visibility=Visibility.PUBLIC, **fields)


def started(definitions=None, **limits):
    world = World(definitions or {"fib": job()}, MachineSettings(Limits(**limits)))
    world.settle()
    world.list_services()
    return world


def entries(world, viewer, node=None):
    """The entries about the service, without those that the state has for a job's work."""
    ask = world.request if node is None else lambda query: world.request(node, query)
    found = ask(ShowAttention((), ask(ShowCluster()).findings, **viewer.as_fields())).entries
    return [each for each in found if each.kind in ("Problem", "HarmlessProblem", "MemberUnreachable")]


def listed(world, viewer=READER, node=None):
    return [(each.kind, each.severity, each.job) for each in entries(world, viewer, node)]


def wait(world, seconds):
    world.pass_time(seconds * SECOND)
    world.settle_node()


def wait_for_dependencies(world):
    wait(world, 1)
    wait(world, DEPENDENCY_WAIT_MS // 1000)


def add_schedule(world, overrides, *, internal):
    plan = Plan("* * * * *", "UTC", overrides)
    added = world.request(commands.AddSchedule(SCHEDULE, "fib", plan, internal=internal))
    assert isinstance(added, commands.Result)


def configure(world, definitions):
    declared = {name: commands.DeclaredDefinition(each, Source.CONFIGURATION) for name, each in definitions.items()}
    world.request(commands.Configure(declared))


@pytest.mark.parametrize(
    ("cause", "expected"),
    [
        (inputs.ProblemsReported("configuration", ("/secret/a is invalid", "/secret/b is invalid")), [OF_SERVICE]),
        (inputs.ProblemsReported("access tokens", ("line 2 of /secret/tokens",)), []),
        (inputs.ProblemsReported("backups", ("/secret/backups is missing",)), []),
        (inputs.MemoryMeasured(-1), [OF_SERVICE]),
        (inputs.MemoryMeasured(1 << 30, refuses_requests=True), []),
    ],
)
def test_role_gets_a_problem_of_the_node_only_if_it_stops_work(cause, expected):
    world = started()
    world.turn(cause)
    assert listed(world) == listed(world, role_for("other", Role.TRIGGER)) == expected
    assert "secret" not in repr(entries(world, READER))
    assert listed(world, EXTERNAL) == []
    problems = world.request(ShowStatus(True)).problems
    assert problems
    assert [(each.kind, each.text, each.remedy, each.subject) for each in entries(world, ADMINISTRATOR)] == [
        ("Problem", text, "", "") for text in problems
    ]


def test_equal_problems_stay_in_the_released_list():
    world = started()
    world.turn(inputs.ProblemsReported("configuration", ("invalid", "invalid")))
    assert world.request(ShowStatus(True)).problems == ("invalid", "invalid")


def test_wrong_clock_is_a_fault_for_a_role():
    world = started()
    world.now = inputs.Now(world.now.wall_ms - 86_400_000, world.now.monotonic_ns)
    assert listed(world) == [OF_SERVICE]


def test_full_queue_of_the_service_is_a_fault_for_every_role():
    world = started(queued_jobs=1)
    world.request(trigger(1, overrides=BLOCKED))
    assert listed(world, role_for("other")) == [OF_SERVICE]


def test_role_gets_its_full_queue_although_the_released_list_only_counts_it():
    names = [f"job-{number:02}" for number in range(LISTED_PER_KIND + 2)]
    world = started(dict.fromkeys(names, job(max_queued_jobs=1)))
    for number, name in enumerate(names):
        world.request(trigger(number, job=name, overrides=BLOCKED))
    assert world.request(ShowStatus(True)).problems[LISTED_PER_KIND:] == ("2 more queues are full",)
    assert listed(world, ADMINISTRATOR) == [OF_SERVICE] * (LISTED_PER_KIND + 1)
    assert listed(world, role_for(names[-1])) == [("Problem", "Fault", names[-1])]
    assert listed(world, role_for("other")) == listed(world, EXTERNAL) == []


def test_missing_dependency_is_a_fault_of_each_job_that_waits_for_it():
    world = started({"fib": job(depends_on=("db",)), "idle": job(depends_on=("db",)), "other": job()})
    world.request(trigger(1))
    world.request(trigger(2, job="other", overrides=BLOCKED))
    wait_for_dependencies(world)
    assert listed(world) == [OF_FIB, ("Problem", "Fault", "other")]
    assert (listed(world, ADMINISTRATOR), world.request(ShowGauges(True)).problems) == ([OF_SERVICE], 1)
    (for_reader,), (for_trigger,) = entries(world, role_for("fib")), entries(world, role_for("fib", Role.TRIGGER))
    assert ("(db)" in for_reader.text, "db" in repr(for_trigger)) == (True, False)


@pytest.mark.parametrize(("internal", "severity"), [(True, "Fault"), (False, "Notice")])
@pytest.mark.parametrize(
    ("definition", "limits", "minutes"),
    [(job(max_queued_jobs=1), {}, 1), (job(), {"queued_jobs": 10}, 10), (job(), {}, 17)],
    ids=["its queue", "all queues", "dependency"],
)
def test_strangers_schedule_causes_no_fault_for_a_role(definition, limits, minutes, internal, severity):
    world = started({"fib": definition}, **limits)
    add_schedule(world, BLOCKED, internal=internal)
    for _ in range(minutes):
        wait(world, 60)
    assert [each.severity for each in entries(world, READER)] == [severity]
    assert set(listed(world, ADMINISTRATOR)) == {OF_SERVICE}


def test_strangers_schedule_does_not_hide_a_declared_dependency():
    world = started({"fib": job(depends_on=("db",))})
    add_schedule(world, BLOCKED, internal=False)
    world.request(trigger(1))
    wait_for_dependencies(world)
    assert listed(world) == [OF_FIB]


@pytest.mark.parametrize(("internal", "severity"), [(True, "Fault"), (False, "Notice")])
def test_schedule_that_cannot_fire_is_named(internal, severity):
    world = started()
    add_schedule(world, Overrides(), internal=internal)
    configure(world, {"default": Definition(), "renamed": job()})
    assert listed(world) == [("Problem", severity, "fib")]
    assert schedule_id_text(SCHEDULE) in entries(world, READER)[0].text
    assert listed(world, role_for("renamed")) == listed(world, role_for("fib", Role.TRIGGER)) == []


def test_dropped_follow_up_is_a_fault_of_its_job():
    world = started({"first": job(on_success=("fib",), on_failure=("fib",)), "fib": job(max_queued_jobs=1)})
    world.request(trigger(1, overrides=BLOCKED))
    world.request(trigger(2, job="first"))
    world.settle()
    assert listed(world, role_for("fib")) == [OF_FIB]
    found = world.request(ShowAttention((), (), **role_for("fib").as_fields())).entries
    [missing] = (each for each in found if each.kind == "RunFailed")
    assert "a follow-up run could not be enqueued" in missing.text
    assert listed(world, role_for("first")) == []


@pytest.mark.parametrize(("suffix", "expected"), [("", [("Problem", "Fault", "nightly")]), (NOTE_SUFFIX, [])])
def test_cron_job_is_one_fault_without_its_texts(suffix, expected):
    world = started()
    found = FoundDefinition("nightly", None, problems=(f"one secret{suffix}", f"another secret{suffix}"))
    world.turn(inputs.DiscoveryObserved(world.watch_number, DefinitionsFound((found,))))
    world.settle()
    assert (listed(world), listed(world, role_for("fib"))) == (expected, [])
    assert "secret" not in repr(entries(world, READER))
    assert len(entries(world, ADMINISTRATOR)) == 2


@pytest.mark.parametrize(
    ("event", "internal", "severity"),
    [
        (SightLost("CronJobs", "/secret"), False, "Fault"),
        (SightLost("Services", "/secret"), False, "Fault"),
        (EffectsFailing("/secret"), True, "Fault"),
        (EffectsFailing("/secret"), False, "Notice"),
    ],
)
def test_failing_orchestrator_is_listed_without_its_error(event, internal, severity):
    log, known = LogBuilder(), KnownProblems(MachineSettings(), str, tuple, tuple)
    log.configure({"fib": job()})
    author = Author.INTERNAL if internal else Author.EXTERNAL
    log.append(
        (ScheduleAdded(SCHEDULE, "fib", Source.API, Plan("@yearly", "UTC"), next_due=1 << 42, author=author), event)
    )
    log.enqueue("fib")
    known.wall_ms = log.state.at
    (entry,) = service_entries(ReadContext(log.state, (), known.describe, 0), (), READER, "node-0")
    assert (entry.kind, entry.severity, "secret" in repr(entry)) == ("Problem", severity, False)


@pytest.mark.slow
@pytest.mark.parametrize(("count", "expected"), [(1, []), (2, [OF_SERVICE])])
def test_full_disks_are_a_fault_for_a_role_only_on_a_majority(count, expected):
    world = stored_steps.three_nodes()
    leader = leader_of(world).name
    for host in followers(world)[:count]:
        files = world.disk_of(host.name).files
        files.volume_bytes = files.used
    for run in range(1, 100):
        world.call(leader, trigger(run, overrides=Overrides(args=("x" * 100_000,))))
        world.run_for(0.2)
        if len(listed(world, ADMINISTRATOR, leader)) >= count:
            break
    world.run_for(2)
    assert sum("is full, so it may fall behind" in each.text for each in entries(world, ADMINISTRATOR, leader)) == count
    assert listed(world, node=leader) == expected
    assert "node-" not in repr(entries(world, READER, leader))


# Members ------------------------------------------------------------------------------------------------------------

NOTICE, FAULT = ("MemberUnreachable", "Notice", ""), ("MemberUnreachable", "Fault", "")


def slow_cluster():
    """Rare heartbeats make minutes cheap."""
    world = three_nodes(MachineSettings(election_milliseconds=10_000))
    return world, *(host.name for host in followers(world))


def faults_metric(world):
    return world.request(leader_of(world).name, ShowGauges(True)).faults


def test_unreachable_member_is_a_notice_and_then_a_fault_under_any_leader(monkeypatch):
    monkeypatch.setattr(unreachable_members, "FAULT_NS", 180 * SECOND)
    world, lost, other = slow_cluster()
    world.crash(lost)
    world.run_for(55)
    assert listed(world, ADMINISTRATOR, other) == []
    world.run_for(40)
    assert (listed(world, ADMINISTRATOR, other), listed(world, READER, other)) == ([NOTICE], [])
    world.run_for(60)
    assert (listed(led_by(world, other), ADMINISTRATOR, other), faults_metric(world)) == ([NOTICE], 0)
    world.run_for(40)
    assert (listed(world, ADMINISTRATOR, other), faults_metric(world)) == ([FAULT], 1)
    assert entries(world, ADMINISTRATOR, other)[0].subject == lost
    assert (listed(world, READER, other), listed(world, EXTERNAL, other)) == ([FAULT], [])
    assert lost not in repr(entries(world, READER, other))
    assert world.request(other, ShowStatus(True)).problems == ()
    world.boot(lost)
    world.run_for(15)
    assert (listed(world, ADMINISTRATOR, other), faults_metric(world)) == ([], 0)


@pytest.mark.parametrize(("seconds", "expected"), [(59, []), (60, ["Notice"]), (3599, ["Notice"]), (3600, ["Fault"])])
def test_thresholds_of_an_unreachable_member(seconds, expected):
    found = unreachable_members.UnreachableMembers(SimpleNamespace(unreachable=lambda _: {"node-1"}))
    found.observe(inputs.Now(0, 0))
    assert [each.severity for each in found.entries(inputs.Now(0, seconds * SECOND))] == expected


def test_connected_member_that_does_not_respond_is_unreachable():
    world, frozen, other = slow_cluster()
    world.suspend(frozen)
    world.run_for(100)
    assert listed(world, ADMINISTRATOR, other) == [NOTICE]
