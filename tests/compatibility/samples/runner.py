"""Samples of the shared runner's messages and of a runner's files, by the label of their golden line."""

from msgspec.structs import replace

from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.configuration.document.schedules import DeclaredSchedule
from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.process.states import Program, ProgramExit, RunObject, Stage
from slimjobs.core.orchestrators.shared.protocol import (
    DeclareServices,
    EffectRequest,
    EffectResponse,
    ForEffects,
    ForObservations,
    ForOutput,
    ForSearch,
    ForServices,
    HelloAccepted,
    HelloRejected,
    KeepAlive,
    ListPart,
    Next,
    NoOutput,
    OutputEnd,
    OutputsSearched,
    RunnerHello,
)
from slimjobs.core.ports import (
    Accepted,
    AlreadyExists,
    Changed,
    Create,
    Created,
    DefinitionsFound,
    Delete,
    DiscoveryUnavailable,
    Expire,
    FoundDefinition,
    GiveUp,
    Job,
    LiftGate,
    MayStillStart,
    Missing,
    ObservedAttempt,
    ObservedGates,
    ObservedJob,
    ObservedPod,
    ObservedResult,
    ObservedService,
    Obstacle,
    ObstacleKind,
    Phase,
    PodState,
    Rejected,
    Release,
    Scale,
    Scaling,
    ServiceChanged,
    ServicesListed,
    ServiceVanished,
    Stop,
    StopSidecars,
    Unavailable,
    Unobserved,
    Vanished,
)
from slimjobs.core.ports.output import OutputGap, OutputPart, OutputPosition, OutputSelection, OutputSummary
from slimjobs.core.ports.output_search import Findings, OutputSearch, SearchOutcome, SearchTarget
from slimjobs.core.ports.runner_storage import StorageCondition, StoredObject
from slimjobs.eventlog.events.definitions import Definition, Overrides, Requeue
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from tests.compatibility.samples.common import (
    ALERTING,
    AT,
    CALLING_BACK,
    CHAINED,
    DEFINITION,
    NOTIFYING,
    ORDERED,
    OVERRIDES,
    PARAMETER_VALUES,
    POOLED,
    RESTRICTED,
    RUN,
    WITH_PARAMETERS,
    WITH_RESULT,
    WITHOUT_KEPT_OUTPUT,
)
from tests.eventlog.events.support.samples import WITH_EVENT_HEADER, WITH_HOOKS, WITH_SHOWN_PARAMETER, WITHHELD_VALUE

TARGET = {"run": RUN, "name": "fib-1", "uid": "uid"}
IDENTITY = {**TARGET, "cluster": "c1"}

JOB_TEMPLATE = Definition(job_metadata=b"{}", pod_failure_policy=b"{}")
REQUEUING = Definition(requeue=Requeue(5, 30, (2,)), replace_queued=True)
KEYED = Overrides(concurrency_key="acme")
IN_CONTAINER = Definition(working_directory="/w", container=b"{}")
EFFECTS = {
    "Create": Create(
        Job(name="fib-1", cluster="c1", run=RUN, job="fib", path="a/path", definition=DEFINITION, chosen=OVERRIDES)
    ),
    "Create/defaults": Create(Job(name="fib-1", cluster="c1", run=RUN, job="fib", path="", definition=Definition())),
    "Create/allowed-overrides": Create(Job("fib-1", "c1", RUN, "fib", "", RESTRICTED)),
    "Create/parameters": Create(Job("fib-1", "c1", RUN, "fib", "", WITH_PARAMETERS, PARAMETER_VALUES)),
    "Create/order": Create(Job("fib-1", "c1", RUN, "fib", "", ORDERED, Overrides(priority=3, not_before=AT))),
    "Create/requeue": Create(Job("fib-1", "c1", RUN, "fib", "", REQUEUING, KEYED)),
    "Create/group": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(group_of=("a",)))),
    "Create/container": Create(Job("fib-1", "c1", RUN, "fib", "", IN_CONTAINER)),
    "Create/kept-output": Create(Job("fib-1", "c1", RUN, "fib", "", WITHOUT_KEPT_OUTPUT)),
    "Create/follow-ups": Create(Job("fib-1", "c1", RUN, "fib", "", CHAINED)),
    "Create/alerts": Create(Job("fib-1", "c1", RUN, "fib", "", ALERTING)),
    "Create/cancelled": Create(Job("fib-1", "c1", RUN, "fib", "", CALLING_BACK)),
    "Create/result": Create(Job("fib-1", "c1", RUN, "fib", "", WITH_RESULT)),
    "Create/pool": Create(Job("fib-1", "c1", RUN, "fib", "", POOLED)),
    "Create/notify": Create(Job("fib-1", "c1", RUN, "fib", "", NOTIFYING)),
    "Release": Release(**TARGET),
    "Expire": Expire(**TARGET, ttl_seconds=60),
    "Delete": Delete(**TARGET),
    "Delete/expired": Delete(**TARGET, has_expired=True),
    "Create/store-key": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(store_output_days=3))),
    "Create/catch-up": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(catch_up_seconds=60))),
    "Create/done-by": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(done_by="15m"))),
    "Create/any-success": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(any_success_counts=True))),
    "Create/finishes-on-stop": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(finishes_on_stop=True))),
    "Create/description": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(description="a"))),
    **{f"Create/{name}-hook": Create(Job("fib-1", "c1", RUN, "fib", "", each)) for name, each in WITH_HOOKS.items()},
    "Create/event-header": Create(Job("fib-1", "c1", RUN, "fib", "", WITH_EVENT_HEADER)),
    "Create/shown": Create(Job("fib-1", "c1", RUN, "fib", "", WITH_SHOWN_PARAMETER)),
    "Create/first_id": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(), Overrides(first_id="succxwowdgtpbq2z"))),
    "Create/is_newest": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(), Overrides(is_newest=True))),
    "Create/own_time": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(), Overrides(own_time=True))),
    "Create/work": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(), Overrides(work=b"a12345678"))),
    "Create/withheld": Create(Job("fib-1", "c1", RUN, "fib", "", WITH_SHOWN_PARAMETER, WITHHELD_VALUE)),
    "Create/built-in": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(), has_built_in_resources=True)),
    "Create/stored": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(), store_output_days=7)),
    "Create/gated": Create(Job("fib-1", "c1", RUN, "fib", "", Definition(), gates_pods=True)),
    "LiftGate": LiftGate(**TARGET, pod_name="fib-1-a", pod_uid="a"),
    "GiveUp": GiveUp(**TARGET),
    "Stop": Stop(**TARGET),
    "StopSidecars": StopSidecars(**TARGET),
    "Create/context": Create(
        Job(
            "fib-1",
            "c1",
            RUN,
            "fib",
            "",
            Definition(start_deadline_seconds=60, stop_sidecars=True),
            context=(("A", "1"),),
        )
    ),
    "Create/job-template": Create(Job("fib-1", "c1", RUN, "fib", "", JOB_TEMPLATE)),
    "Scale": Scale(name="db", version="v7", replicas=2),
}

REQUESTS = {
    "Hello/ForEffects": RunnerHello(protocol=2, purpose=ForEffects()),
    "Hello/ForObservations": RunnerHello(protocol=2, purpose=ForObservations()),
    "Hello/ForOutput": RunnerHello(
        protocol=2, purpose=ForOutput(name="fib-1", uid="uid", attempt=1, tail_lines=100, follow=True)
    ),
    "Hello/ForOutput/find": RunnerHello(2, ForOutput("", "", None, None, False, find=RUN)),
    "Hello/ForOutput/selection": RunnerHello(
        2, ForOutput("", "uid", 1, None, False, OutputSelection(OutputPosition(5, 7), True, True), delete=True)
    ),
    "Hello/ForOutput/tail_bytes": RunnerHello(2, ForOutput("name", "uid", 1, 9, False, OutputSelection(tail_bytes=64))),
    "Hello/ForServices": RunnerHello(protocol=2, purpose=ForServices()),
    **{f"Ask/{label}": EffectRequest(number=7, effect=effect) for label, effect in EFFECTS.items()},
    "Hello/ForSearch": RunnerHello(2, ForSearch()),
    "Search": OutputSearch("order 7", True, (SearchTarget("fib-1", "uid", 2, True, True, OutputPosition(5, 7)),)),
    "Next": Next(),
    "Look": DeclareServices(
        {
            "db": Service(command=("postgres",), ready_port=5432, replicas_at_start=2, sleep_after_seconds=60),
            "cache": Service(command=("redis",), ready_port=6379),
        }
    ),
}

ATTEMPTS = (
    ObservedAttempt(number=1, started_at_ms=AT, ended_at_ms=AT + 1, exit_code=137, reason="OOMKilled"),
    ObservedAttempt(number=2, started_at_ms=AT + 2),
)
SUSPENDED = ObservedJob(**IDENTITY, phase=Phase.SUSPENDED)
FAILED = ObservedJob(
    **IDENTITY,
    phase=Phase.FAILED,
    ending=True,
    attempts=ATTEMPTS,
    reason="DeadlineExceeded",
    detail="after 60 s",
    ttl_seconds=30,
)
SERVICE = ObservedService(
    name="db",
    ready=False,
    reason="0 of 1 replicas",
    replicas=1,
    version="v7",
    scaling=Scaling(replicas_at_start=2, replicas_min=1, sleep_after_seconds=60),
)
DECLARED = (
    DeclaredSchedule(
        expression=parse_cron("0,30 9-11 1 6 1"),
        overrides=OVERRIDES,
        time_zone="Europe/Paris",
        concurrency_policy=ConcurrencyPolicy.REPLACE,
        starting_deadline_seconds=60,
    ),
    DeclaredSchedule(expression=parse_cron("@daily"), overrides=Overrides()),
    DeclaredSchedule(
        expression=parse_cron("@yearly"), overrides=Overrides(), concurrency_policy=ConcurrencyPolicy.FORBID
    ),
)

OUTCOMES = {
    "Created": Created(SUSPENDED),
    "AlreadyExists": AlreadyExists(FAILED),
    "Accepted": Accepted(),
    "MayStillStart": MayStillStart(),
    "Missing": Missing(),
    "Rejected": Rejected("no command"),
    "Unavailable": Unavailable(detail="disk full", retry_after_seconds=1.5),
}

REPLIES = {
    "Welcome": HelloAccepted(),
    "Welcome/runner-id": HelloAccepted(runner_id="0123456789abcdef"),
    "Welcome/abilities": HelloAccepted(("SecretFiles", "KeepResult")),
    "Refused": HelloRejected("another protocol"),
    **{f"Answer/{label}": EffectResponse(number=7, outcome=outcome) for label, outcome in OUTCOMES.items()},
    "Waiting": KeepAlive(),
    "Waiting/condition": KeepAlive(StorageCondition("is full", True, ("fib",))),
    "ListPart": ListPart(
        jobs=(
            ObservedJob(**IDENTITY, phase=Phase.PENDING),
            ObservedJob(**IDENTITY, phase=Phase.RUNNING),
            ObservedJob(**IDENTITY, phase=Phase.WAITING_FOR_IMAGE),
            ObservedJob(**IDENTITY, phase=Phase.SUCCEEDED),
        ),
        more=True,
    ),
    "Changed": Changed(SUSPENDED),
    "Changed/installation": Changed(ObservedJob(**IDENTITY, phase=Phase.FAILED, installation="blue", ended_at_ms=AT)),
    "Changed/warning": Changed(replace(FAILED, attempts=(ObservedAttempt(1, AT, warning="empty"),))),
    "Changed/next_attempt": Changed(ObservedJob(**IDENTITY, phase=Phase.PENDING, next_attempt_at_ms=AT)),
    "Changed/kill": Changed(ObservedJob(**IDENTITY, phase=Phase.RUNNING, kill_at_ms=AT)),
    "Changed/usage": Changed(replace(FAILED, attempts=(ObservedAttempt(1, AT, cpu_ms=1500, peak_memory_bytes=4096),))),
    "Changed/gates": Changed(
        replace(SUSPENDED, gates=ObservedGates(tuple(ObservedPod("a", each, "b") for each in PodState), 2), warning="c")
    ),
    **{
        f"Changed/obstacle-{kind}": Changed(
            ObservedJob(**IDENTITY, phase=Phase.PENDING, obstacle=Obstacle(kind, AT, AT + 1, AT + 2))
        )
        for kind in ObstacleKind
    },
    "Changed/finished": Changed(ObservedJob(**IDENTITY, phase=Phase.RUNNING, has_finished=True)),
    "Changed/digest": Changed(replace(FAILED, attempts=(ObservedAttempt(1, AT, image_digest="sha256:ab"),))),
    "Changed/result": Changed(replace(FAILED, result=ObservedResult(b"42", truncated=True))),
    "Vanished": Vanished(FAILED),
    "Unobserved": Unobserved("restarting"),
    "Summary": OutputSummary(OutputGap(9, "disk"), has_times=False),
    "Part": OutputPart(b"output\n", OutputPosition(5, 7), OutputGap(9, "disk")),
    "End": OutputEnd(),
    "End/found": OutputEnd((StoredObject("uid", 2),)),
    "Searched": OutputsSearched(
        tuple(Findings(outcome, ("order 7",), "no disk", OutputPosition(5, 7)) for outcome in SearchOutcome)
    ),
    "NoOutput": NoOutput(reason="collected", unknown=True),
    "ServicesListed": ServicesListed((SERVICE, ObservedService(name="web", ready=True))),
    "ServiceChanged": ServiceChanged(SERVICE),
    "ServiceChanged/depends-on": ServiceChanged(ObservedService(name="web", ready=True, depends_on=("db", "cache"))),
    "ServiceVanished": ServiceVanished("db"),
    "DefinitionsFound": DefinitionsFound(
        (
            FoundDefinition(name="fib", definition=DEFINITION, schedules=DECLARED),
            FoundDefinition(name="default", definition=Definition()),
            FoundDefinition(name="bad", definition=None, problems=("no image",)),
        )
    ),
    "DefinitionsFound/allowed-overrides": DefinitionsFound((FoundDefinition("fib", RESTRICTED),)),
    "DefinitionsFound/order": DefinitionsFound(
        (
            FoundDefinition(
                "fib", ORDERED, (DeclaredSchedule(parse_cron("@daily"), Overrides(priority=3, not_before=AT)),)
            ),
        )
    ),
    "DefinitionsFound/requeue": DefinitionsFound(
        (FoundDefinition("fib", REQUEUING, (DeclaredSchedule(parse_cron("@daily"), KEYED),)),)
    ),
    "DefinitionsFound/group": DefinitionsFound((FoundDefinition("fib", Definition(group_of=("a",))),)),
    "DefinitionsFound/container": DefinitionsFound((FoundDefinition("fib", IN_CONTAINER),)),
    "DefinitionsFound/kept-output": DefinitionsFound((FoundDefinition("fib", WITHOUT_KEPT_OUTPUT),)),
    "DefinitionsFound/follow-ups": DefinitionsFound((FoundDefinition("fib", CHAINED),)),
    "DefinitionsFound/adopted": DefinitionsFound(
        (
            FoundDefinition(
                "a.b", JOB_TEMPLATE, (replace(DECLARED[0], catches_up=True),), is_suspended=False, is_declared=False
            ),
        )
    ),
    "DefinitionsFound/bounds": DefinitionsFound(
        (
            FoundDefinition(
                "fib", JOB_TEMPLATE, (replace(DECLARED[0], not_before="2030-01-01", not_after="2030-01-31"),)
            ),
        )
    ),
    "DefinitionsFound/alerts": DefinitionsFound((FoundDefinition("fib", ALERTING),)),
    "DefinitionsFound/cancelled": DefinitionsFound((FoundDefinition("fib", CALLING_BACK),)),
    "DefinitionsFound/result": DefinitionsFound((FoundDefinition("fib", WITH_RESULT),)),
    "DefinitionsFound/pool": DefinitionsFound((FoundDefinition("fib", POOLED),)),
    "DefinitionsFound/parameters": DefinitionsFound(
        (FoundDefinition("fib", WITH_PARAMETERS, (DeclaredSchedule(parse_cron("@daily"), PARAMETER_VALUES),)),)
    ),
    "DefinitionsFound/stored": DefinitionsFound((FoundDefinition("fib", Definition(store_output_days=3)),)),
    "DefinitionsFound/catch-up": DefinitionsFound((FoundDefinition("fib", Definition(catch_up_seconds=60)),)),
    "DefinitionsFound/done-by": DefinitionsFound((FoundDefinition("fib", Definition(done_by="15m")),)),
    "DefinitionsFound/any-success": DefinitionsFound((FoundDefinition("fib", Definition(any_success_counts=True)),)),
    "DefinitionsFound/finishes-on-stop": DefinitionsFound((FoundDefinition("fib", Definition(finishes_on_stop=True)),)),
    "DefinitionsFound/description": DefinitionsFound((FoundDefinition("fib", Definition(description="a")),)),
    "DefinitionsFound/hooks": DefinitionsFound(tuple(FoundDefinition(*each) for each in WITH_HOOKS.items())),
    "DefinitionsFound/event-header": DefinitionsFound((FoundDefinition("fib", WITH_EVENT_HEADER),)),
    "DefinitionsFound/shown": DefinitionsFound((FoundDefinition("fib", WITH_SHOWN_PARAMETER),)),
    "DefinitionsFound/first_id": DefinitionsFound(
        (FoundDefinition("fib", Definition(), (DeclaredSchedule(parse_cron("@daily"), Overrides(first_id="a")),)),)
    ),
    "DefinitionsFound/is_newest": DefinitionsFound(
        (FoundDefinition("fib", Definition(), (DeclaredSchedule(parse_cron("@daily"), Overrides(is_newest=True)),)),)
    ),
    "DefinitionsFound/alias": DefinitionsFound(
        (FoundDefinition("fib", Definition(), (DeclaredSchedule(parse_cron("@daily"), Overrides(), alias="acme"),)),)
    ),
    "DefinitionsFound/own_time": DefinitionsFound(
        (FoundDefinition("fib", Definition(), (DeclaredSchedule(parse_cron("@daily"), Overrides(own_time=True)),)),)
    ),
    "DefinitionsFound/work": DefinitionsFound(
        (FoundDefinition("fib", Definition(), (DeclaredSchedule(parse_cron("@daily"), Overrides(work=b"a12345678")),)),)
    ),
    "DefinitionsFound/withheld": DefinitionsFound(
        (FoundDefinition("fib", Definition(), (DeclaredSchedule(parse_cron("@daily"), WITHHELD_VALUE),)),)
    ),
    "DefinitionsFound/notify": DefinitionsFound((FoundDefinition("fib", NOTIFYING),)),
    "DefinitionsFound/start-deadline": DefinitionsFound(
        (FoundDefinition("fib", Definition(start_deadline_seconds=60, stop_sidecars=True)),)
    ),
    "SurroundingsUnobserved/services": DiscoveryUnavailable(what="services", detail="restarting"),
    "SurroundingsUnobserved/definitions": DiscoveryUnavailable(what="definitions", detail="restarting"),
}


def new_object(stage):
    return RunObject(**IDENTITY, path="", program=Program(command=("true",)), stage=stage)


OBJECTS = {
    "Suspended": new_object(Stage.SUSPENDED),
    "Pending": new_object(Stage.PENDING),
    "Running": new_object(Stage.RUNNING),
    "Running/stopping": RunObject(**IDENTITY, path="", program=Program(("a",)), stage=Stage.RUNNING, stopping=True),
    "Suspended/stored": RunObject(**IDENTITY, path="", program=Program(("a",), store_output_days=7)),
    "Suspended/context": RunObject(**IDENTITY, path="", program=Program(("a",), context=(("A", "1"),))),
    "Succeeded/result": replace(
        new_object(Stage.SUCCEEDED),
        program=Program(("a",), secret_files=(("A", "/a"),), keep_result=True),
        result=ObservedResult(b"42", truncated=True),
    ),
    "Running/container": replace(
        new_object(Stage.RUNNING),
        program=Program((), working_directory="/w", container='{"job":"fib","image":"a"}'),
        container="id",
    ),
    "Succeeded/warning": replace(new_object(Stage.SUCCEEDED), attempts=(ObservedAttempt(1, AT, warning="empty"),)),
    "Succeeded/usage": replace(
        new_object(Stage.SUCCEEDED), attempts=(ObservedAttempt(1, AT, cpu_ms=1500, peak_memory_bytes=4096),)
    ),
    "Succeeded/digest": replace(
        new_object(Stage.SUCCEEDED), attempts=(ObservedAttempt(1, AT, image_digest="sha256:ab"),)
    ),
    "Running/lingering": replace(new_object(Stage.RUNNING), program_exit=ProgramExit(3, AT, ("xz",))),
    "Succeeded/omitted": replace(new_object(Stage.SUCCEEDED), program=Program((), omitted_bytes=9000), ended_at_ms=AT),
    "Running/limits": replace(new_object(Stage.RUNNING), program=Program(("a",), memory_bytes=4096, millicores=500)),
    "BackingOff": new_object(Stage.BACKING_OFF),
    "Succeeded": new_object(Stage.SUCCEEDED),
    "Failed": RunObject(
        **IDENTITY,
        path="a/path",
        program=Program(
            command=("fibonacci", "42"), environment=(("A", "1"),), backoff_limit=3, active_deadline_seconds=60
        ),
        stage=Stage.FAILED,
        ending=True,
        failures=2,
        attempts=ATTEMPTS,
        released_at_ms=AT,
        next_attempt_at_ms=AT + 1,
        ended_at_ms=AT + 2,
        ttl_seconds=30,
        reason="DeadlineExceeded",
        detail="after 60 s",
    ),
}
