"""Causes every kind of problem in the code that finds it, and shows what each reader gets.

Run as a module, it prints the lines of `golden/problems.jsonl`. The code of 0.6.0 printed those of its kinds.
Names have numbers in several places, since some released keys mask them.
"""

import json
import sys
import tempfile
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import trio
from msgspec.structs import astuple, replace
from structlog.testing import capture_logs

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.decide import commands
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine import inputs
from slimjobs.core.machine.alerts.problems import sendable
from slimjobs.core.machine.alerts.sightings import sighting_of
from slimjobs.core.machine.attention.service import service_entries
from slimjobs.core.machine.cluster.other_clusters import OtherClusters
from slimjobs.core.machine.problems.known import KnownProblems
from slimjobs.core.machine.requests.reads import ReadContext
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.history import live
from slimjobs.core.node.history.problems import Losses, StoreFacts
from slimjobs.core.node.host import detect_environment
from slimjobs.core.node.notifications.hook_secrets import check_secrets
from slimjobs.core.node.notifications.sender import WebhookSender
from slimjobs.core.ports.orchestrator import NOTE_SUFFIX
from slimjobs.deploy.server.unknown_users import unknown_user_problems
from slimjobs.eventlog.events import cluster, definitions, schedules
from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.foreign_jobs import ForeignCluster
from slimjobs.eventlog.events.notifications import JobOverdue
from slimjobs.eventlog.events.queues import PoolPaused, QueuePaused
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import KeyUsed
from slimjobs.http.middleware.proxies import HIDDEN_PROXY
from slimjobs.projections.history.views import HistoryGap, HistoryStart
from slimjobs.projections.state import State
from tests.bench.callers import running_node
from tests.core.decide.support.log_builder import LogBuilder, run_of
from tests.core.machine.support import stored_steps
from tests.core.machine.support.cluster_steps import followers, leader_of
from tests.core.machine.support.requests import trigger
from tests.simulation.engine.world import World
from tests.timing import HANG_SECONDS

NAMES = ("a", "2fa-1.2_3", "a-name-as-long-as-that-of-a-cron-job-may-be.20260101")
MANY = tuple(f"job-{number:02}" for number in range(22))
JOB = Definition(command=("run",), visibility=Visibility.PUBLIC)
BLOCKED = Overrides(depends_on=("db.1",))
VIEWERS = {
    "administrator": ADMINISTRATOR,
    "read": Rights(False, Grant(Role.READ, "somebody")),
    "trigger": Rights(False, Grant(Role.TRIGGER, "somebody")),
    "other job": Rights(False, Grant(Role.READ, "somebody", ("other",))),
    "external": EXTERNAL,
}


def log_with(jobs=("a",), **fields):
    log = LogBuilder()
    log.state.level = 6
    log.configure(dict.fromkeys(jobs, replace(JOB, **fields)))
    return log


def found_in(log, webhooks=None, **limits):
    """The problems of a state that has not changed for 15 minutes."""
    known = KnownProblems(MachineSettings(Limits(**limits)), str, tuple, tuple)
    known.on_tokens_loaded(inputs.TokensLoaded(frozenset()), None)
    known.wall_ms, known.webhooks = log.now, webhooks
    known.observe(log.state)
    known.wall_ms += 900_000
    return known.describe(log.state)


def found_by(machine):
    return machine._problems.describe(machine.state)


def add_schedule(log, job, author=schedules.Author.INTERNAL, zone="UTC", overrides=BLOCKED, **fields):
    schedule, plan = run_of(len(log.state.schedules.by_id)), schedules.Plan("@yearly", zone, overrides)
    log.append((schedules.ScheduleAdded(schedule, job, Source.API, plan, log.now, author=author, **fields),))
    return schedule


def parts():
    others = OtherClusters("node-0")
    others.check("c1", SimpleNamespace(name="node-1", cluster="c2"), 0)
    known = KnownProblems(MachineSettings(), lambda: "there is no leader", lambda: others.problems("c1"), tuple)
    for source in ("configuration", "access tokens", "backups"):
        known.on_report(inputs.ProblemsReported(source, (f"line 3 of the {source} is invalid",)), None)
    known.on_report(inputs.ProblemsReported("proxy", (HIDDEN_PROXY,)), None)
    known.wall_ms = 0  # the log is ahead
    yield known.describe(log_with().state)


def unknown_users():
    variables = {"SlimData__Name": "a", "SlimData__Peers": "a=localhost:1,b=localhost:2", "SlimFaas__Runner": "[::1]:3"}
    settings = read_settings(variables, {}, detect_environment({})).settings
    known = KnownProblems(MachineSettings(), str, tuple, tuple)
    known.on_report(inputs.ProblemsReported("local users", unknown_user_problems(settings, in_pod=False)), None)
    yield known.describe(State())


def memory():
    world = World({"a": JOB}, MachineSettings(name="10.0.0.1"))
    world.settle()
    world.turn(inputs.MemoryMeasured(-1, refuses_requests=True))
    yield found_by(world.machine)


def disks():
    world, runs = stored_steps.three_nodes(), iter(range(1, 200))
    leader = leader_of(world)
    for host in followers(world):
        files = world.disk_of(host.name).files
        files.volume_bytes = files.used
        while not any(host.name in each.text for each in found_by(leader.machine)):
            world.call(leader.name, trigger(next(runs), overrides=Overrides(args=("x" * 100_000,))))
            world.run_for(0.2)
        yield found_by(leader.machine)


def orchestrator():
    log = log_with()
    log.append(tuple(cluster.SightLost(each, "HTTP 403") for each in ("Jobs", "CronJobs", "Services", "Pods")))
    log.append((cluster.EffectsFailing("HTTP 403"),))
    log.append((cluster.DiscoveryRefused("a", ("invalid",)), cluster.DiscoveryRefused("b", (f"odd{NOTE_SUFFIX}",))))
    log.state.foreign_clusters = ForeignCluster("12ab", True, 2, 1), ForeignCluster("", False, 1, 0)
    yield found_in(log)


def queues():
    log = log_with(MANY, max_queued_jobs=1)
    for job in MANY:
        log.enqueue(job, overrides=Overrides(depends_on=(f"{job}.1",)))
        log.append((cluster.DependencyChanged(f"{job}.1", False, "it has no pod"),))
    yield found_in(log, queued_jobs=1, queued_bytes=1)
    log = log_with(MANY, expect_success_seconds=1)
    log.append(tuple(JobOverdue(job, log.now, 1) for job in MANY))
    yield found_in(log)


def dependencies():
    log = log_with(max_queued_jobs=1)
    add_schedule(log, "a", schedules.Author.EXTERNAL)
    log.enqueue("a", overrides=BLOCKED)
    log.state.needed["cache.2"] = 1  # no queue waits for this one
    log.append(tuple(cluster.DependencyChanged(name, False, "it has no pod") for name in ("db.1", "cache.2")))
    yield found_in(log)


def idempotency_keys():
    log = log_with(NAMES)
    log.append(tuple(KeyUsed(bytes([n]) * 16, bytes(16), run_of(n), job) for n, job in enumerate(NAMES)))
    yield found_in(log, idempotency_keys=3, idempotency_keys_per_job=1)


def renames():
    log = log_with(NAMES)
    for job in NAMES:
        log.append((QueuePaused(job),))
        log.enqueue(job)
    log.configure({})
    yield found_in(log)
    log = log_with(())
    log.append(tuple(map(PoolPaused, (*NAMES, *MANY))))
    log.state.removed_while_restricted.update(dict.fromkeys(NAMES, log.now))
    yield found_in(log)


def groups():
    world = World({"a": JOB})
    world.settle()
    world.request(commands.PausePool(PoolPaused("all")))
    for number, (group, item) in enumerate([("one", "two"), ("two", "one")], 1):
        jobs = {"default": JOB, group: Definition(group_of=(item,)), item: JOB}
        declared = {name: commands.DeclaredDefinition(each, Source.CONFIGURATION) for name, each in jobs.items()}
        world.request(commands.Configure(declared))
        items = (commands.ItemRequest(item, Overrides()),)
        request = commands.RunRequest(run_of(number), group, Overrides(priority=number), items=items)
        world.request(replace(trigger(), runs=(request,)))
    yield found_by(world.machine)


def odd_schedules():
    log = log_with()
    add_schedule(log, "a", zone="Mars/GMT+1")
    add_schedule(log, "a", zone="Mars/GMT+2", paused_since=log.now)
    add_schedule(log, "a", None, overrides=Overrides(environments=(definitions.EnvironmentVariable("PATH", "/"),)))
    refused, now = add_schedule(log, "a"), log.now
    log.append((schedules.ScheduleSkipped(refused, now, now, 1, schedules.SkipReason.REFUSED, now + 1),))
    log.append((schedules.BackupExpected("node-1", now, 1),))
    yield found_in(log)
    log = log_with()
    for name in (*NAMES, *MANY):
        add_schedule(log, "a", administrator=name)
    yield found_in(log)
    log = log_with()
    add_schedule(log, "one")
    add_schedule(log, "two", schedules.Author.EXTERNAL)
    log.configure({"default": Definition()})
    yield found_in(log)


def exposed_secrets():
    log = log_with(environments=(definitions.EnvironmentVariable("API_KEY", file="/run/key"),))
    redirect = Overrides(environments=(definitions.EnvironmentVariable("API_URL", "http://elsewhere.example/"),))
    add_schedule(log, "a", schedules.Author.EXTERNAL, overrides=redirect)
    yield found_in(log)


def webhooks():
    notify = tuple(definitions.Subscription(name, (definitions.NotifyOutcome.FAILED,)) for name in ("gone", "public"))
    log, receiver = log_with(), Definition(command=("send",))
    log.configure({"a": replace(JOB, notify=notify), "send": receiver, "page": receiver})
    log.append((QueuePaused("page"),))
    idle = {"pending": {}, "error": "", "given_up": 0, "failing_since": 0, "oldest_since": 0, "last_given_up": log.now}
    for name, fields in ("down", {"error": "HTTP 500"}), ("slow", {"pending": {b"": b""}}), ("lossy", {"given_up": 1}):
        log.state.notifications.queues[name] = SimpleNamespace(**idle | fields)
    read = read_configuration(json.dumps({"Webhooks": {"24-7": {"UrlFile": "/missing", "Format": "Slack"}}}))
    problems = trio.run(WebhookSender(None, None, int).reload, read.configuration.webhooks)
    problems += check_secrets(dict.fromkeys(NAMES, definitions.Hook(definitions.HookSignature.STANDARD, "/missing")))[1]
    jobs = {"public": "send", "paused": "page", "unusable": "missing"}
    yield found_in(log, inputs.WebhooksLoaded(frozenset(jobs), problems, jobs=jobs))


def archives():
    log = log_with()
    log.append(tuple(ArchiveAdvanced(name, 3, 1, 2) for name in ("0123456789abcdef", "fedcba9876543210")))
    log.state.members["node-0"], log.state.dropped_through["node-0"] = 1, 9
    yield found_in(log)


def history():
    gap = HistoryGap(first=5, from_ms=1000, end=9, to_ms=2000)
    store = StoreFacts(
        HistoryStart(9, 2000, gaps=(gap,)), (gap,), lacks_space=True, set_aside=("unreadable-history-1",)
    )
    yield tuple(Losses().describe(store, True, 3000))
    yield tuple(Losses().describe(StoreFacts(store.start, space_lost_at=1000), False, 3000))
    for error in (live.NoSpace(), OSError("error 5")):
        with tempfile.TemporaryDirectory() as directory, capture_logs():
            yield trio.run(failing_history, Path(directory), error)


async def failing_history(directory, error):
    with (
        patch.object(live.BoundedWriter, "step", side_effect=error),
        patch.object(live, "NO_SPACE_GRACE_SECONDS", 0),
        trio.fail_after(HANG_SECONDS),
    ):
        async with running_node(directory, with_history=True) as node:
            while not (problems := node._machine._problems.of_history):
                await node.next_turn()
    return problems


CAUSES = (
    parts,
    memory,
    disks,
    orchestrator,
    queues,
    dependencies,
    idempotency_keys,
    renames,
    groups,
    odd_schedules,
    webhooks,
    archives,
    history,
    unknown_users,
    exposed_secrets,
)


def rows(cause, problems):
    """The key and the entry of each fault in a member's report, and each viewer's entries."""
    for each in sendable(problems):
        yield [cause.__name__, "webhook", sighting_of(each).key, *astuple(each)[:6]]
    context = ReadContext(State(), (), lambda _: problems, 0)
    for name, viewer in VIEWERS.items():
        for each in service_entries(context, (), viewer, "node-0"):
            yield [cause.__name__, name, *astuple(each)[:6]]


if __name__ == "__main__":
    for cause in CAUSES:
        for problems in cause():
            sys.stdout.writelines(f"{json.dumps(row)}\n" for row in rows(cause, problems))
