"""Samples of what nodes send to each other, by the label of their line in golden/peers.txt or golden/greetings.txt."""

import msgspec
from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionSeverity
from slimjobs.core.decide.commands import (
    AddSchedule,
    ArchiveUpdated,
    CancelRun,
    ClockResetResult,
    Condition,
    Configure,
    Configured,
    DeclaredDefinition,
    DelayEnded,
    Deleted,
    DeleteRun,
    Dismissed,
    DismissJob,
    DismissRun,
    DismissSchedule,
    EditSchedule,
    EndRuns,
    IdempotencyKey,
    ItemRequest,
    Listing,
    MissingRetried,
    PausePool,
    PauseSchedule,
    PlanPatch,
    QueueRestricted,
    Removed,
    RemoveMember,
    RemoveSchedule,
    Repetition,
    ResetClock,
    RestoreBackup,
    Restored,
    RestrictQueue,
    RetryMissing,
    RunRequest,
    RunsAccepted,
    RunSchedule,
    RunsEnded,
    ScheduleCreated,
    ScheduleInForce,
    ScheduleUpdated,
    Seen,
    SetSchedule,
    StartRun,
    TransferLeadership,
    Transferred,
    Trigger,
    UpdateArchive,
)
from slimjobs.core.decide.errors import (
    Changed,
    DeclaredElsewhere,
    DiskFull,
    EventsGone,
    FieldError,
    Forbidden,
    Invalid,
    KeyReused,
    NotPossible,
    OutcomeUnknown,
    QueueFull,
    QueueLimit,
    TooManyKeys,
    Unavailable,
    UnavailableKind,
    UnknownPool,
    UnknownQueue,
    UnknownRun,
    UnknownSchedule,
    WrongState,
)
from slimjobs.core.machine.cluster.messages import (
    BackfillRequest,
    BackfillResponse,
    ChunkRequest,
    ForwardedRequest,
    ForwardedResponse,
    MemberReport,
    NotLeader,
    RequestCancelled,
    SnapshotChunk,
)
from slimjobs.core.machine.requests.queries import (
    AttentionList,
    CheckTrigger,
    ClusterView,
    Holdups,
    ListFires,
    ListRuns,
    ListSchedules,
    MemberRole,
    MemberRow,
    PreviewEdit,
    SearchSchedules,
    ShowAttention,
    ShowBackup,
    ShowCluster,
    ShowGauges,
    ShowRun,
    ShowStatus,
)
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.archives import ArchiveAdvanced, ArchiveForgotten
from slimjobs.eventlog.events.definitions import Definition, Overrides, Requeue, Source
from slimjobs.eventlog.events.queues import (
    PoolPaused,
    PoolResumed,
    QueueLimitChanged,
    QueuePaused,
    QueueResumed,
)
from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.events.roles import Grant, Role
from slimjobs.eventlog.events.runs import DueTime
from slimjobs.eventlog.events.schedules import Author, BackupExpected, BackupRestored, OpenFailure, Plan
from slimjobs.eventlog.histogram import Histogram
from slimjobs.eventlog.raft.membership import encode_membership
from slimjobs.eventlog.raft.messages import (
    Append,
    AppendResponse,
    CommitNotice,
    Heartbeat,
    HeartbeatResponse,
    PreVoteRequest,
    PreVoteResponse,
    ReadRequest,
    ReadResponse,
    SnapshotOffer,
    TimeoutNow,
    VoteRequest,
    VoteResponse,
)
from slimjobs.eventlog.raft.types import Entry, EntryKind, Membership
from slimjobs.eventlog.transport.hello import Hello
from slimjobs.projections.history.views import HistoryCondition
from slimjobs.projections.metrics.counters import DefinitionCounters
from slimjobs.projections.metrics.gauges import DefinitionGauges, Gauges
from slimjobs.projections.metrics.webhooks import WebhookGauges
from slimjobs.projections.schedules.backups import Backup, BackupSchedule, BackupView
from slimjobs.projections.views import (
    DefinitionStatus,
    DryRun,
    EditEffect,
    Fire,
    FireList,
    FireOutcome,
    FollowUp,
    FoundSchedule,
    OwingJob,
    PoolStatus,
    Progress,
    Restriction,
    RunDetail,
    RunEvent,
    RunPage,
    RunRow,
    RunStatus,
    ScheduleList,
    SchedulePage,
    ScheduleRow,
    Status,
    Why,
    WhyKind,
)
from tests.compatibility.samples.common import (
    ACTORS,
    ALERTING,
    AT,
    CALLING_BACK,
    CHAINED,
    DAILY,
    DEFINITION,
    EXCLUSIVE,
    NOTIFYING,
    OTHER_RUN,
    OVERRIDES,
    PARAMETER_VALUES,
    PLAN,
    POOLED,
    RESTRICTED,
    RUN,
    SCHEDULE,
    WITH_PARAMETERS,
    WITH_RESULT,
    WITHOUT_KEPT_OUTPUT,
)
from tests.eventlog.events.support.samples import WITH_EVENT_HEADER, WITH_HOOKS, WITH_SHOWN_PARAMETER, WITHHELD_VALUE

SENDER, RECEIVER = 1 << 59, 2
ROUTE = {"sender": SENDER, "to": RECEIVER}
HEAD = {**ROUTE, "term": 3}
MEMBERSHIP = Membership(voters=(SENDER, RECEIVER), learners=(4,))

GREETINGS = {
    "backup-cluster": Hello(1, "", "node-1", SENDER, True, False, 2, "0.2.0", backup=(AT, 50), backup_cluster="c0"),
    "peer": Hello(
        protocol=1,
        cluster="c1",
        name="node-1",
        node=SENDER,
        empty=False,
        guest=False,
        level=1,
        version="0.1.0",
        has_log=True,
        backup=(AT, 50),
        votes_by=(3, 60),
        wall_ms=AT + 1,
    ),
    "empty": Hello(
        protocol=1, cluster="", name="node-2", node=RECEIVER, empty=True, guest=False, level=1, version="0.1.0"
    ),
    "guest": Hello(protocol=1, cluster="", name="client", node=5, empty=False, guest=True, level=7, version="0.1.0"),
    "checks_addresses": Hello(1, "c1", "node-1", SENDER, False, False, 2, "0.2.0", checks_addresses=True),
    "refusal": "it belongs to another cluster",
}

ENTRIES = (
    Entry(index=11, term=2, kind=EntryKind.RECORD, payload=b"record"),
    Entry(index=12, term=3, kind=EntryKind.NO_OP, payload=b""),
    Entry(index=13, term=3, kind=EntryKind.CONFIGURATION, payload=encode_membership(MEMBERSHIP)),
)

RAFT = {
    "1": PreVoteRequest(**HEAD, last_index=10, last_term=2),
    "2": PreVoteResponse(**HEAD, granted=True),
    "3": VoteRequest(**HEAD, last_index=10, last_term=2, forced=True),
    "3/defaults": VoteRequest(**HEAD, last_index=10, last_term=2),
    "4": VoteResponse(**HEAD, granted=True),
    "5": Append(**HEAD, prev_index=10, prev_term=2, commit=9, entries=ENTRIES),
    "5/defaults": Append(**HEAD, prev_index=10, prev_term=2, commit=9),
    "6": AppendResponse(**HEAD, accepted=False, index=10, hint_index=8, hint_term=1),
    "6/defaults": AppendResponse(**HEAD, accepted=True, index=10),
    "7": Heartbeat(**HEAD, commit=9, round=5, leader_commit=12),
    "7/defaults": Heartbeat(**HEAD, commit=9),
    "8": HeartbeatResponse(**HEAD, round=5),
    "9": CommitNotice(**HEAD, commit=9),
    "10": SnapshotOffer(**HEAD, index=50_000, snapshot_term=2, membership=MEMBERSHIP),
    "11": TimeoutNow(**HEAD),
    "12": ReadRequest(**HEAD, read=77),
    "13": ReadResponse(**HEAD, read=77, index=9),
}

KEY = IdempotencyKey(key=b"k" * 16, body=b"b" * 16)
PROBLEMS = (FieldError(pointer="/Argz", detail="unknown key"),)
EXPECTED = BackupExpected(node="node-1", at=AT, index=50)
BACKUP = Backup(
    cluster="c1",
    index=50,
    at=AT,
    schedules=(
        BackupSchedule(
            schedule=SCHEDULE, job="fib", plan=PLAN, next_due=AT + 3, last_fired=AT + 1, paused_since=AT + 2
        ),
        BackupSchedule(schedule=SCHEDULE, job="fib", plan=DAILY, next_due=AT),
    ),
)

ATTENTION = (
    AttentionEntry("RunStuck", AttentionSeverity.FAULT, "text", "remedy", "fib", "id", AT, ("node-1",)),
    AttentionEntry("HookRefused", AttentionSeverity.NOTICE, "text", "remedy"),
)
ATTENTION_WITH_EXTENT = AttentionEntry(
    "RunFailed",
    AttentionSeverity.FAULT,
    "text",
    "remedy",
    alias="acme",
    similar_count=2,
    failing_schedules=3,
    newest_failing="globex",
    make_up_command="command",
)
HOLDUPS = Holdups(reasons=((RUN, "no machine fits"),), outages=((AT, AT + 1),))

REQUESTS = {
    "Trigger/concurrency-key": Trigger((RunRequest(RUN, "fib", Overrides(concurrency_key="acme")),), internal=True),
    "Trigger/first_id": Trigger((RunRequest(RUN, "fib", Overrides(first_id="succxwowdgtpbq2z")),), internal=True),
    "Trigger/is_newest": Trigger((RunRequest(RUN, "fib", Overrides(is_newest=True)),), internal=True),
    "Trigger/due_time": Trigger((RunRequest(RUN, "fib", due_time=DueTime(1, "UTC", 3, 2)),), internal=True),
    "Trigger/moved_ms": Trigger((RunRequest(RUN, "fib", due_time=DueTime(9, "UTC", moved_ms=4)),), internal=True),
    "Trigger/own_time": Trigger((RunRequest(RUN, "fib", Overrides(own_time=True)),), internal=True),
    "Configure/alias": Configure({}, {"fib": (Plan("@daily", "UTC", alias="acme"),)}),
    "RunSchedule/day": RunSchedule("fib", SCHEDULE, RUN, True, instant=1, day="1970-01-01"),
    "RunSchedule/jobs": RunSchedule("fib", SCHEDULE, RUN, True, instant=1, jobs=("load",)),
    "RunSchedule/selected_at": RunSchedule("fib", SCHEDULE, RUN, True, instant=1, instead_of=RUN, selected_at=7),
    "Trigger/work": Trigger((RunRequest(RUN, "fib", Overrides(work=b"a12345678")),), internal=True),
    "Trigger/withheld": Trigger((RunRequest(RUN, "fib", WITHHELD_VALUE),), internal=True),
    "Trigger/parameters": Trigger((RunRequest(RUN, "fib", PARAMETER_VALUES),), internal=True),
    "Trigger/order": Trigger((RunRequest(RUN, "fib", Overrides(priority=3, not_before=AT)),), internal=True),
    "Trigger": Trigger(
        runs=(RunRequest(run=RUN, job="fib", overrides=OVERRIDES, path="a/path", pointer="/0"),),
        internal=False,
        key=KEY,
        problems=PROBLEMS,
        repeated=True,
    ),
    "Trigger/short-lived-key": Trigger((RunRequest(RUN, "fib"),), True, IdempotencyKey(b"k" * 16, b"b" * 16, True)),
    "Trigger/defaults": Trigger(runs=(RunRequest(run=RUN, job="fib"),), internal=True),
    "DeleteRun": DeleteRun(job="fib", run=RUN, internal=False, repeated=True),
    "Configure": Configure(
        definitions={
            "fib": DeclaredDefinition(definition=DEFINITION, source=Source.CONFIGURATION),
            "default": DeclaredDefinition(definition=Definition(), source=Source.BUILT_IN),
        },
        schedules={"fib": (PLAN, EXCLUSIVE)},
        only_first=True,
    ),
    "AddSchedule": AddSchedule(
        schedule=SCHEDULE, job="fib", plan=PLAN, internal=False, key=KEY, problems=PROBLEMS, paused=True, repeated=False
    ),
    "AddSchedule/repeated": AddSchedule(schedule=SCHEDULE, job="fib", plan=DAILY, internal=False, repeated=True),
    "RemoveSchedule": RemoveSchedule(job="fib", schedule=SCHEDULE, internal=False, repeated=True),
    "PauseSchedule": PauseSchedule(job="fib", schedule=SCHEDULE, paused=True, internal=False),
    "PauseSchedule/repeated": PauseSchedule(job="fib", schedule=SCHEDULE, paused=False, internal=False, repeated=True),
    "RunSchedule": RunSchedule(job="fib", schedule=SCHEDULE, run=RUN, internal=False, key=KEY, repeated=True),
    "RestoreBackup": RestoreBackup(backup=BACKUP, expected=EXPECTED),
    "RestoreBackup/part": RestoreBackup(backup=BACKUP, expected=EXPECTED, has_more=True, restored_before=400),
    "RestoreBackup/authors": RestoreBackup(
        Backup("c1", 50, AT, tuple(BackupSchedule(SCHEDULE, "fib", DAILY, AT, author=author) for author in Author))
    ),
    "RestoreBackup/restrictions": RestoreBackup(
        Backup("c1", 50, AT, (), (QueuePaused("fib", AT, "why"), QueueLimitChanged("fib", 2, AT, "why")))
    ),
    "Configure/allowed-overrides": Configure({"fib": DeclaredDefinition(RESTRICTED, Source.CONFIGURATION)}),
    "Configure/kept-output": Configure({"fib": DeclaredDefinition(WITHOUT_KEPT_OUTPUT, Source.CONFIGURATION)}),
    "Configure/alerts": Configure({"fib": DeclaredDefinition(ALERTING, Source.CONFIGURATION)}),
    "Configure/cancelled": Configure({"fib": DeclaredDefinition(CALLING_BACK, Source.CONFIGURATION)}),
    "Configure/result": Configure({"fib": DeclaredDefinition(WITH_RESULT, Source.CONFIGURATION)}),
    "Configure/notify": Configure({"fib": DeclaredDefinition(NOTIFYING, Source.CONFIGURATION)}),
    "TransferLeadership": TransferLeadership("node-2"),
    "RemoveMember": RemoveMember("node-2"),
    "CancelRun": CancelRun(RUN, internal=True, repeated=True),
    "StartRun": StartRun(RUN, internal=False, repeated=True, grant=Grant(Role.OPERATE, "ops")),
    "EndRuns": EndRuns((RUN,), delete=True, keep_slots=True, repeated=True),
    "Trigger/retry": Trigger((RunRequest(RUN, "fib", retry_of=RUN, untrusted=True),), internal=True),
    "Trigger/checked": Trigger(
        tuple(RunRequest(RUN, "fib", retry_of=RUN, listing=each) for each in Listing), internal=True, selected_at=9
    ),
    "Trigger/selected": Trigger((RunRequest(RUN, "fib", retry_of=RUN),), internal=True, selected_at=9),
    "Trigger/repaired": Trigger(
        (RunRequest(RUN, "all", retry_of=RUN, is_repaired=True),),
        internal=True,
        key=IdempotencyKey(b"k" * 16, b"b" * 16, skipped=(2, 1)),
        first_runs=RUN,
    ),
    "Trigger/items": Trigger((RunRequest(RUN, "all", items=(ItemRequest("fib", Overrides(("1",)), RUN),)),), True),
    "Configure/group": Configure({"all": DeclaredDefinition(Definition(group_of=("fib",)), Source.CONFIGURATION)}),
    "ResetClock": ResetClock(),
    "RunSchedule/for": RunSchedule("fib", SCHEDULE, RUN, internal=True, instant=AT),
    "RunSchedule/instead_of": RunSchedule("fib", SCHEDULE, RUN, internal=True, instant=AT, instead_of=OTHER_RUN),
    "RunSchedule/former": RunSchedule(
        "fib", SCHEDULE, RUN, internal=True, instant=AT, leaves_room=True, recurrence=("@daily", "UTC")
    ),
    "Trigger/leaves-room": Trigger((RunRequest(RUN, "fib"),), internal=True, leaves_room=True),
    "Trigger/declared": Trigger((RunRequest(RUN, "fib", declared=True),), internal=True),
    "Configure/job-template": Configure(
        {"a_b": DeclaredDefinition(Definition(job_metadata=b"{}", pod_failure_policy=b"{}"), Source.CONFIGURATION)},
        {"a_b": (Plan("@daily", "UTC", catches_up=True),)},
    ),
    "Configure/range-to-sunday": Configure({}, {"fib": (Plan("0 0 * * 6-0", "UTC", range_to_sunday=True),)}),
    "Trigger/date": Trigger((RunRequest(RUN, "fib", scheduled_at=AT, scheduled_date="2023-11-14"),), internal=True),
    "Trigger/scheduled": Trigger((RunRequest(RUN, "fib", scheduled_at=AT),), internal=True),
    "Configure/start-deadline": Configure(
        {"fib": DeclaredDefinition(Definition(start_deadline_seconds=60, stop_sidecars=True), Source.CONFIGURATION)},
        {"fib": (Plan("0 0 L * *", "UTC", calendar_day="L"),)},
    ),
    "ListRuns": ListRuns(job="fib", internal=True, status=RunStatus.QUEUED, limit=50, cursor="q7"),
    "ListRuns/defaults": ListRuns(job="fib", internal=False),
    "ShowRun": ShowRun(job="fib", run=RUN, internal=True, wait_seconds=1.5),
    "UpdateArchive/report": UpdateArchive(ArchiveAdvanced("9f86d081884c7d65", 7, 2, 3)),
    "UpdateArchive/forget": UpdateArchive(ArchiveForgotten("9f86d081884c7d65")),
    "RestrictQueue/pause": RestrictQueue(QueuePaused("fib", AT, "maintenance"), repeated=True),
    "RestrictQueue/resume": RestrictQueue(QueueResumed("fib")),
    "RestrictQueue/limit": RestrictQueue(QueueLimitChanged("fib", 2, AT, "maintenance")),
    "PausePool/copy": PausePool(PoolPaused("all", is_copy=True)),
    "PausePool/pause": PausePool(PoolPaused("db", AT, "maintenance"), repeated=True),
    "PausePool/resume": PausePool(PoolResumed("db")),
    "Configure/holds": Configure({}, pools=(("db", 5),), min_hold_seconds=(("db", 60),)),
    "Configure/pools": Configure({"fib": DeclaredDefinition(POOLED, Source.CONFIGURATION)}, pools=(("db", 5),)),
    "CheckTrigger": CheckTrigger(Trigger((RunRequest(RUN, "fib"),), internal=True)),
    "ListSchedules": ListSchedules(job="fib", internal=True),
    "ListFires": ListFires(job="fib", schedule=SCHEDULE, internal=True, from_ms=AT, to_ms=AT + 1, limit=50),
    "ShowStatus": ShowStatus(True),
    "ShowStatus/rows": ShowStatus(True, 5),
    "ShowStatus/page": ShowStatus(True, job="fib", after="default", limit=10),
    "ShowBackup": ShowBackup(),
    "ShowMeasures": ShowGauges(True),
    "ShowStatus/within": ShowStatus(True, within=("fib*",)),
    "ShowAttention/within": ShowAttention((), (), internal=True, within=("fib*",)),
    "ShowAttention": ShowAttention(ATTENTION[:1], ATTENTION[1:], internal=True),
    "ShowAttention/holdups": ShowAttention((), (), internal=True, holdups=HOLDUPS),
    "ShowAttention/outages": ShowAttention((), (), internal=True, with_outages=True),
    "ShowCluster": ShowCluster(),
    "DismissJob": DismissJob("fib", internal=True, repeated=True),
    "DismissSchedule": DismissSchedule("fib", SCHEDULE, True, True, None, "OPS-142", (RUN,), OpenFailure("b" * 16, AT)),
    "DismissRun": DismissRun(
        "fib", RUN, True, runs=(OTHER_RUN,), schedule=SCHEDULE, instant=AT, neighbours=(OpenFailure("b" * 16, AT, AT),)
    ),
    "DismissRun/note": DismissRun("fib", RUN, True, note="OPS-142", last_failure=OpenFailure("b" * 16, AT)),
    "DismissJob/notices": DismissJob("fib", internal=True, only_notices=True),
    "DismissRun/listed": DismissRun("fib", RUN, True, only_if_listed=True),
    "DismissSchedule/instant": DismissSchedule("fib", SCHEDULE, True, instant=AT),
    "DismissJob/condition": DismissJob("fib", internal=True, condition=Seen(AT, 3, 7)),
    "DismissSchedule/condition": DismissSchedule("fib", SCHEDULE, True, condition=Seen(AT, 3)),
    "DismissRun/condition": DismissRun("fib", RUN, True, repeated=True, condition=Seen(AT, 1)),
    "RestrictQueue/condition": RestrictQueue(QueueResumed("fib"), condition=Condition("none")),
    "PausePool/condition": PausePool(PoolResumed("db"), condition=Condition("none")),
    "RemoveSchedule/condition": RemoveSchedule(
        "fib", SCHEDULE, True, condition=Condition("none", Grant(Role.OPERATE, "ops"))
    ),
    "PauseSchedule/condition": PauseSchedule("fib", SCHEDULE, True, True, condition=Condition("none")),
    "SetSchedule/condition": SetSchedule(SCHEDULE, "fib", PLAN, True, condition=Condition("none")),
    "EditSchedule/condition": EditSchedule(SCHEDULE, "fib", PlanPatch(PLAN, ()), True, condition=Condition("none")),
    "DismissJob/note": DismissJob("fib", internal=True, note="OPS-142"),
}

RESULTS = {
    "Accepted": RunsAccepted(runs=(RUN, OTHER_RUN), replayed=True),
    "Accepted/skipped": RunsAccepted(runs=(RUN,), replayed=True, skipped=(2, 1)),
    "Accepted/owed": RunsAccepted(runs=(RUN,), owed_instant=AT, owed_run=OTHER_RUN),
    "Accepted/own-run": RunsAccepted(runs=(RUN,), owed_instant=AT, owed_needs_own_run=True),
    "Accepted/due_early": RunsAccepted(runs=(RUN, OTHER_RUN), due_early=((OTHER_RUN, AT),)),
    "Accepted/defaults": RunsAccepted(runs=(RUN,)),
    "Deleted": Deleted(True),
    "ScheduleMade": ScheduleCreated(schedule=SCHEDULE, replayed=True),
    "ScheduleMade/double": ScheduleCreated(schedule=SCHEDULE, double_of=SCHEDULE),
    "ScheduleSet": ScheduleUpdated(),
    "ArchiveUpdated": ArchiveUpdated(7),
    "QueueRestricted": QueueRestricted(Restriction(0, AT, AT + 1, "maintenance"), Restriction(2, AT)),
    "Restored": Restored(schedules=3, known=1),
    "Configured": Configured(True),
    "Transferred": Transferred("node-2"),
    "Removed": Removed("node-2"),
    "DelayEnded": DelayEnded(),
    "Dismissed": Dismissed(),
    "Dismissed/dropped": Dismissed(dropped_times=3),
    "Dismissed/missing": Dismissed(
        (
            AttentionEntry(
                "RunFailed", AttentionSeverity.FAULT, "", "", missing=2, under_way=1, dismiss_command="command"
            ),
        )
    ),
    "Dismissed/held": Dismissed((AttentionEntry("RunFailed", AttentionSeverity.FAULT, "", "", holds_up=("fib",)),)),
    "Dismissed/count": Dismissed(count=3),
    "Dismissed/version": Dismissed((AttentionEntry("QueuePaused", AttentionSeverity.FAULT, "", "", version="none"),)),
    "Dismissed/risk": Dismissed((AttentionEntry("DeadlineAtRisk", AttentionSeverity.NOTICE, "", "", expected_end=AT),)),
    "Dismissed/resolved": Dismissed((AttentionEntry("Outage", AttentionSeverity.NOTICE, "", "", is_resolved=True),)),
    "Dismissed/late": Dismissed(
        (
            AttentionEntry(
                "WorkLate", AttentionSeverity.FAULT, "", "", late_count=2, deadline=AT, late_schedules=(SCHEDULE,)
            ),
        )
    ),
    "Dismissed/failed_runs": Dismissed(
        (AttentionEntry("RunFailed", AttentionSeverity.FAULT, "", "", failed_runs=("succxwowdgtpbq2z",)),)
    ),
    "Dismissed/absent": Dismissed((AttentionEntry("RunFailed", AttentionSeverity.FAULT, "", "", absent=2),)),
    "Dismissed/intended": Dismissed(ATTENTION[:1]),
    "RunsEnded": RunsEnded(2, (RUN,), (RUN,)),
    "ClockResetResult": ClockResetResult(True, AT + 86_400_000, AT),
}


def run_row(status):
    return RunRow(id="id", name="name", status=status, position_in_queue=1, in_queue_timestamp=AT)


def fire(outcome):
    return Fire(instant=AT, until=AT + 1, count=2, outcome=outcome, late_milliseconds=30, reason="reason", id="id")


def member(role):
    return MemberRow(
        name="node-1",
        address="host:3262",
        role=role,
        voter=True,
        index=12,
        commit_index=9,
        lag_entries=3,
        last_contact_ms=20,
        version="0.1.0",
        checkpoint_index=5,
        checkpoint_hash="c0ffee",
    )


FAILED = RunRow(
    id="id",
    name="name",
    status=RunStatus.FAILED,
    position_in_queue=-1,
    in_queue_timestamp=AT,
    start_timestamp=AT + 1,
    finish_timestamp=AT + 2,
    reason="JobVanished",
    attempts=2,
)
SCHEDULE_ROW = ScheduleRow(
    id="id", job="fib", source=Source.API, plan=PLAN, next_due=AT + 1, last_fired=AT, paused=True
)
TALLY = DefinitionCounters(
    accepted=7,
    waited=Histogram(bounds=(100, 1000), counts=[1, 2, 3], total=9000),
    ran=Histogram(bounds=(100,), counts=[0, 0]),
    outcomes={"Succeeded": 4, "Deleted": 1},
    instants={"Fired": 2},
)

HELD_POOL = PoolStatus("db", 5, 0, 0, None, (), (), min_hold_seconds=60, holds=2)
POOL = PoolStatus("db", 5, 1, 2, Restriction(0, AT), ("fib",), ("id",))
VIEWS = {
    "RunPage": RunPage(
        rows=(
            run_row(RunStatus.QUEUED),
            run_row(RunStatus.PENDING),
            run_row(RunStatus.RUNNING),
            run_row(RunStatus.SUCCEEDED),
            run_row(RunStatus.IMAGE_PULL_BACK_OFF),
            FAILED,
        ),
        next_cursor="q7",
    ),
    "RunPage/retried": RunPage((RunRow("id", "name", RunStatus.FAILED, -1, AT, retried=True),)),
    "RunPage/stopping": RunPage((RunRow("id", "name", RunStatus.RUNNING, -1, AT, stopping=True),)),
    "RunPage/late": RunPage(
        (RunRow("id", "name", RunStatus.SUCCEEDED, -1, AT, done_by_timestamp=AT, succeeded_late=True),)
    ),
    "RunPage/day": RunPage((RunRow("id", "name", RunStatus.QUEUED, 1, AT, scheduled_date="2026-03-01"),)),
    "RunDetail/group": RunDetail(
        RunRow("id", "name", RunStatus.QUEUED, 1, AT, group="other", progress=Progress(10, 1, 2, 3, 4)),
        *("fib", "", "", Definition(), ()),
        why=(Why(WhyKind.GROUP, "detail"),),
    ),
    "RunPage/retry": RunPage((RunRow("id", "name", RunStatus.QUEUED, 1, AT, retry_of="other"),)),
    "RunDetail/requeue": RunDetail(
        FAILED, "fib", "", "", Definition(requeue=Requeue(5, 30, (2,)), replace_queued=True), (), ()
    ),
    "RunDetail/container": RunDetail(
        FAILED, "fib", "", "", Definition(working_directory="/w", container=b"{}"), (), ()
    ),
    "RunDetail/stored": RunDetail(FAILED, "fib", "", "", Definition(store_output_days=3), (), ()),
    "Status/removed-pool": Status((), (), (PoolStatus("db", 5, 0, 0, None, (), (), removed=True),)),
    "RunDetail/catch-up": RunDetail(FAILED, "fib", "", "", Definition(catch_up_seconds=60), (), ()),
    "RunDetail/done-by": RunDetail(FAILED, "fib", "", "", Definition(done_by="15m"), (), ()),
    "RunDetail/any-success": RunDetail(FAILED, "fib", "", "", Definition(any_success_counts=True), (), ()),
    "Measures/missing-times": Gauges(
        (DefinitionGauges("fib", TALLY, missing_times=5),), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10
    ),
    "RunDetail/finishes-on-stop": RunDetail(FAILED, "fib", "", "", Definition(finishes_on_stop=True), (), ()),
    "RunDetail/description": RunDetail(FAILED, "fib", "", "", Definition(description="a"), (), ()),
    **{f"RunDetail/{name}-hook": RunDetail(FAILED, "fib", "", "", each, (), ()) for name, each in WITH_HOOKS.items()},
    "RunDetail/event-header": RunDetail(FAILED, "fib", "", "", WITH_EVENT_HEADER, (), ()),
    "RunDetail/shown-key": RunDetail(FAILED, "fib", "", "", WITH_SHOWN_PARAMETER, (), ()),
    "RunDetail/shown": RunDetail(FAILED, "fib", "", "", WITH_SHOWN_PARAMETER, (), (), shown=("A",)),
    "RunDetail/parameters": RunDetail(FAILED, "fib", "", "", WITH_PARAMETERS, (), (), parameters=(("A", "1"),)),
    "RunDetail/delayed": RunDetail(
        RunRow("id", "name", RunStatus.QUEUED, 1, AT, not_before_timestamp=AT + 1, estimated_start_timestamp=AT + 2),
        "fib",
        "",
        "",
        Definition(max_priority=5, max_delay_seconds=60),
        (),
        (Why(WhyKind.NOT_BEFORE, "not due"),),
    ),
    "RunPage/priority": RunPage((RunRow("id", "name", RunStatus.QUEUED, 1, AT, priority=3),)),
    "Measures/requeues": Gauges(
        (DefinitionGauges("fib", replace(TALLY, requeued=1, requeues_dropped=2, replaced=3)),),
        1,
        2,
        (3, 4),
        5,
        6,
        7,
        8,
        9,
        10,
    ),
    "RunDetail/requeued": RunDetail(
        replace(FAILED, requeues=1, requeued_as="next", replaced_by="newer", concurrency_key="acme", exit_code=3),
        "fib",
        "",
        "",
        Definition(),
        (),
        (),
    ),
    "Measures/delayed": Gauges((DefinitionGauges("fib", TALLY, delayed=2),), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10),
    "RunPage/defaults": RunPage(rows=()),
    "RunDetail": RunDetail(
        row=FAILED,
        job="fib",
        path="a/path",
        uid="uid",
        definition=DEFINITION,
        events=(RunEvent(index=7, at=AT, type="RunBound", detail="uid"),),
        why=(
            Why(kind=WhyKind.CAP, detail="no slot", since=AT, ids=("id",)),
            Why(kind=WhyKind.DEPENDENCY, detail="db"),
            Why(kind=WhyKind.AHEAD, detail="3 runs"),
            Why(kind=WhyKind.RETRY, detail="in 10 s"),
            Why(kind=WhyKind.NO_LEADER, detail="election"),
        ),
    ),
    "RunDetail/stopping": RunDetail(FAILED, "fib", "", "uid", DEFINITION, (), (Why(WhyKind.STOPPING, "cancelled"),)),
    "RunDetail/warnings": RunDetail(FAILED, "fib", "", "uid", DEFINITION, (), (), warnings=("empty",)),
    "RunDetail/external": RunDetail(FAILED, "fib", "", "", Definition(), (), (), external=False),
    "RunDetail/scheduled": RunDetail(FAILED, "fib", "", "", Definition(), (), (), scheduled_at=AT),
    "RunDetail/usage": RunDetail(
        FAILED,
        "fib",
        "",
        "uid",
        Definition(),
        (RunEvent(7, AT, "AttemptEnded", cpu_seconds=1.5, peak_memory_bytes=4096),),
        (),
    ),
    "RunDetail/digest": RunDetail(
        FAILED, "fib", "", "uid", DEFINITION, (RunEvent(7, AT, "AttemptStarted", "attempt 1", "sha256:ab"),), ()
    ),
    "RunDetail/follow-ups": RunDetail(
        FAILED,
        "fib",
        "",
        "uid",
        DEFINITION,
        (),
        (Why(WhyKind.PAUSED, "paused"), Why(WhyKind.LIMIT, "limited")),
        parent="id",
        follow_ups=(FollowUp("report", "id", "full"),),
    ),
    "DryRun": DryRun("fib", True, CHAINED),
    "DryRun/due_early": DryRun("fib", False, CHAINED, ((RUN, AT),)),
    "Status/restrictions": Status(
        (
            DefinitionStatus(
                "fib", Source.API, DEFINITION, 0, 0, (), (), pause=Restriction(0, AT), limit=Restriction(2, AT)
            ),
        ),
        (),
    ),
    "Measures/restrictions": Gauges(
        (DefinitionGauges("fib", TALLY, paused=1, withheld_slots=3),), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10
    ),
    "Status/overdue": Status(
        (DefinitionStatus("fib", Source.API, DEFINITION, 0, 0, (), (), last_success=AT, overdue_since=AT),), ()
    ),
    "Measures/overdue": Gauges(
        (DefinitionGauges("fib", TALLY, last_success=AT, overdue=1),), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10
    ),
    "Measures/failures": Gauges(
        (DefinitionGauges("fib", TALLY, failures_in_a_row=5),), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10
    ),
    "Status/harmless": Status((), ("a",), harmless_problems=("a",)),
    "RunDetail/next_attempt": RunDetail(
        FAILED, "fib", "", "", Definition(), (), (Why(WhyKind.RETRY, "a", next_attempt_timestamp=AT),)
    ),
    "Status/holds": Status((), (), (HELD_POOL,)),
    "Measures/holds": Gauges((), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10, pools=(HELD_POOL,)),
    "Status/pools": Status((), (), pools=(POOL,)),
    "Measures/pools": Gauges(
        (DefinitionGauges("fib", TALLY, waiting_for_key=1),), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10, pools=(POOL,)
    ),
    "RunDetail/pools": RunDetail(FAILED, "fib", "", "", POOLED, (), (Why(WhyKind.POOL, "a"), Why(WhyKind.KEY, "b"))),
    "Status/oldest": Status((DefinitionStatus("fib", Source.API, DEFINITION, 1, 0, (), (), first_queued_at=AT),), ()),
    "ScheduleList": ScheduleList((SCHEDULE_ROW,)),
    "ScheduleInForce": ScheduleInForce(replace(SCHEDULE_ROW, alias="customer-17", shown=("CUSTOMER",)), is_new=True),
    "ScheduleInForce/effect": ScheduleInForce(SCHEDULE_ROW, is_new=False, effect=EditEffect(due_at_once=(AT,))),
    "EditEffect": EditEffect(
        (AT,), (AT - 1,), passed_over=AT - 2, left_out=AT + 1, repeated=AT + 2, in_pause=(AT - 3,)
    ),
    "ScheduleList/last-outcome": ScheduleList((msgspec.structs.replace(SCHEDULE_ROW, last_outcome=bytes(19)),)),
    "ScheduleList/bounds": ScheduleList(
        (
            msgspec.structs.replace(
                SCHEDULE_ROW,
                plan=Plan("@daily", "UTC", not_before="2030-01-01", not_after="2030-01-31"),
                passed_over=AT,
            ),
        )
    ),
    "SchedulePage": SchedulePage(
        (FoundSchedule(SCHEDULE_ROW, AT, is_external=True),), 51, AT, ("fib",), (OwingJob("fib", 2, "slimjobs"),)
    ),
    "MissingRetried": MissingRetried(("", "refused"), "the queue is full"),
    "Status/started-by": Status((), (), started_by=(("OnFailure", ("load",)),)),
    "ScheduleList/unknown": ScheduleList((msgspec.structs.replace(SCHEDULE_ROW, unknown_until=AT),)),
    "ScheduleList/cannot-run": ScheduleList((msgspec.structs.replace(SCHEDULE_ROW, cannot_run="why"),)),
    "ScheduleList/catch-up": ScheduleList((msgspec.structs.replace(SCHEDULE_ROW, catch_up_of="a", unlisted_times=2),)),
    "ScheduleList/added-by": ScheduleList((msgspec.structs.replace(SCHEDULE_ROW, added_by="ci"),)),
    "FireList": FireList(
        fires=(fire(FireOutcome.FIRED), fire(FireOutcome.LATE), fire(FireOutcome.REPLACED), fire(FireOutcome.SKIPPED)),
        kept_from=AT,
    ),
    "FireList/owed": FireList((), AT, owed=(AT,)),
    "FireList/made-up": FireList((fire(FireOutcome.MADE_UP),), AT),
    "Status": Status(
        definitions=(
            DefinitionStatus(
                name="fib",
                source=Source.ANNOTATION,
                definition=DEFINITION,
                queued=4,
                occupied=2,
                queue=(run_row(RunStatus.QUEUED),),
                active=(run_row(RunStatus.RUNNING),),
                schedules=(SCHEDULE_ROW,),
                is_removed=True,
                last_ended=FAILED,
            ),
            DefinitionStatus(
                name="default",
                source=Source.BUILT_IN,
                definition=Definition(),
                queued=0,
                occupied=0,
                queue=(),
                active=(),
            ),
        ),
        problems=("a problem",),
    ),
    "BackupView": BackupView(
        backup=BACKUP, expected=EXPECTED, restored=BackupRestored(cluster="c0", index=40, schedules=3)
    ),
    "BackupView/copy": BackupView(backup=BACKUP, expected=None, restored=None, is_paused_copy=True),
    "BackupView/full": BackupView(backup=BACKUP, expected=None, restored=BackupRestored("c0", 40, 3, is_full=True)),
    "Measures": Gauges(
        definitions=(
            DefinitionGauges(
                definition="fib",
                counters=TALLY,
                queued=9,
                waiting_for_dependencies=2,
                startable=1,
                first_queued_at=AT,
                slots=3,
                holders={"Running": 3},
                schedules=4,
            ),
        ),
        queued_jobs=1,
        queued_bytes=2,
        most_queued=(3, 4),
        idempotency_keys=5,
        finished_jobs=6,
        schedules=7,
        schedule_bytes=8,
        most_schedules=9,
        problems=10,
    ),
    "Measures/most_keys": Gauges((), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10, most_keys=4),
    "Measures/webhooks": Gauges((), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10, webhooks=(WebhookGauges("ops", 1, AT, 2, 3),)),
    "Measures/faults": Gauges((), 1, 2, (3, 4), 5, 6, 7, 8, 9, 10, faults=2),
    "RunDetail/stuck": RunDetail(FAILED, "fib", "", "", Definition(), (), (Why(WhyKind.STUCK, "a"),)),
    "AttentionList": AttentionList(ATTENTION),
    "AttentionList/message": AttentionList((replace(ATTENTION[1], orchestrator_message="message"),)),
    "AttentionList/extent": AttentionList((ATTENTION_WITH_EXTENT,)),
    "ClusterView/findings": ClusterView("c1", "node-1", 3, (), "node-2", findings=ATTENTION),
    "ClusterView/holdups": ClusterView("c1", "node-1", 3, (), "node-2", holdups=HOLDUPS),
    "ClusterView/level": ClusterView("c1", "node-1", 3, (), "node-2", event_level=2),
    "ClusterView/problems": ClusterView("c1", "node-1", 3, (), "node-2", problems=("There are two clusters",)),
    "ClusterView/history": ClusterView(
        "c1", "node-1", 3, (replace(member(MemberRole.LEADER), history=HistoryCondition.COPYING),), "node-2"
    ),
    "ClusterView": ClusterView(
        cluster_id="c1",
        leader="node-1",
        term=3,
        members=(
            member(MemberRole.LEADER),
            member(MemberRole.FOLLOWER),
            member(MemberRole.LEARNER),
            member(MemberRole.ABSENT),
        ),
        told_by="node-2",
    ),
}

REFUSALS = {
    "Invalid": Invalid(PROBLEMS),
    "Forbidden": Forbidden(detail="private", problems=PROBLEMS),
    "UnknownRun": UnknownRun(job="fib", run=RUN, history="It expired."),
    "UnknownSchedule": UnknownSchedule(job="fib", schedule=SCHEDULE),
    "Changed": Changed("The queue 'fib' is now paused", "9f86d081884c7d65"),
    "UnknownPool": UnknownPool("no such pool"),
    "UnknownQueue": UnknownQueue("fob", "; did you mean 'fib'?"),
    "DeclaredElsewhere": DeclaredElsewhere(job="fib", schedule=SCHEDULE, source=Source.CONFIGURATION),
    "QueueFull": QueueFull(detail="full", retry_after_seconds=7, limit=QueueLimit.BYTES),
    "QueueFull/memory": QueueFull(detail="short", memory=True),
    "QueueFull/cause": QueueFull.of("full", "Wait."),
    "QueueFull/defaults": QueueFull(detail="full"),
    "QueueFull/definition_queued_jobs": QueueFull(detail="full", limit=QueueLimit.RUNS_OF_DEFINITION),
    "QueueFull/schedules": QueueFull(detail="full", limit=QueueLimit.SCHEDULES),
    "QueueFull/definition_schedules": QueueFull(detail="full", limit=QueueLimit.SCHEDULES_OF_DEFINITION),
    "QueueFull/schedule_bytes": QueueFull(detail="full", limit=QueueLimit.SCHEDULE_BYTES),
    "TooManyKeys": TooManyKeys(limit=10_000, retry_after_seconds=7),
    "TooManyKeys/definition": TooManyKeys(limit=50_000, retry_after_seconds=7, definition="fib"),
    "KeyReused": KeyReused(),
    "NoRoom": DiskFull(7),
    "NoLeader": Unavailable(why="an election", retry_after_seconds=7),
    **{f"NoLeader/{kind}": Unavailable("why", kind=kind) for kind in UnavailableKind if kind},
    "OutcomeUnknown": OutcomeUnknown((RUN,)),
    "EventsGone": EventsGone(oldest=501, why="compacted"),
    "WrongState": WrongState(RUN, "Failed", "Cancelled", "it has ended"),
    "NotPossible": NotPossible("not a member"),
}

GRANT = Grant(Role.OPERATE, "ops", ("deploy-*", "smoke"))
WITH_GRANT = (
    *("Trigger", "DeleteRun", "CancelRun", "AddSchedule", "RemoveSchedule", "PauseSchedule", "RunSchedule"),
    *("ListRuns", "ShowRun", "ListSchedules", "ListFires", "ShowStatus", "ShowMeasures", "ShowAttention"),
    *("DismissJob", "DismissSchedule", "DismissRun"),
)
REQUESTS |= {
    **{f"{label}/grant": msgspec.structs.replace(REQUESTS[label], internal=False, grant=GRANT) for label in WITH_GRANT},
    "Trigger/owner": Trigger((RunRequest(RUN, "fib", owner="ci"),), internal=True),
    "AddSchedule/administrator": msgspec.structs.replace(REQUESTS["AddSchedule"], administrator="alice"),
    "RestoreBackup/administrator": RestoreBackup(
        Backup("c1", 9, AT, (BackupSchedule(SCHEDULE, "fib", PLAN, AT, administrator="alice"),))
    ),
    "SetSchedule": SetSchedule(
        SCHEDULE, "fib", PLAN, True, "customer-17", False, True, (FieldError("/Args", "wrong"),), True, None, "alice"
    ),
    "ShowRun/known": ShowRun(job="fib", run=RUN, internal=True, wait_seconds=1.5, known=(RunStatus.RUNNING, 2)),
    "EditSchedule": EditSchedule(
        SCHEDULE, "fib", PlanPatch(PLAN, (("Schedule",), ("Parameters", "A"))), True, False, True, None, "alice"
    ),
    "RetryMissing": RetryMissing(
        "fib", (Repetition("item", RUN, RunRequest(RUN, "fib"), RUN, True),), False, GRANT, False, True, True, 17
    ),
    "RetryMissing/make-up": RetryMissing("fib", (Repetition("item", None, RunRequest(RUN, "fib")),), True),
    "EditSchedule/grant": EditSchedule(SCHEDULE, "fib", PlanPatch(DAILY, ()), internal=False, grant=GRANT),
    "EditSchedule/reads_as": EditSchedule(SCHEDULE, "fib", PlanPatch(DAILY, ()), internal=True, reads_as=GRANT),
    "SetSchedule/grant": SetSchedule(SCHEDULE, "fib", DAILY, internal=False, grant=GRANT),
    "PreviewEdit": PreviewEdit("fib", SCHEDULE, DAILY, catches_up=True, internal=False, grant=GRANT),
    "SearchSchedules": SearchSchedules(False, GRANT, "fib", "customer-17", owing=True, offset=50, limit=50),
    "ListSchedules/filtered": ListSchedules("fib", True, schedule=SCHEDULE, parameters=(("CUSTOMER", "17"),)),
    "RestoreBackup/job_removed": RestoreBackup(
        Backup("c1", 9, AT, (BackupSchedule(SCHEDULE, "fib", PLAN, AT, job_removed=True),))
    ),
    "RestoreBackup/alias": RestoreBackup(
        Backup("c1", 9, AT, (BackupSchedule(SCHEDULE, "fib", PLAN, AT, alias="customer-17"),))
    ),
    "RestoreBackup/owner": RestoreBackup(
        Backup("c1", 9, AT, (BackupSchedule(SCHEDULE, "fib", PLAN, AT, owner="ops"),))
    ),
}

MESSAGES = {
    **{
        f"32/actor/{role}": ForwardedRequest(
            **ROUTE, token=7, payload=ResetClock(), cause="internal", actor=Actor(ActorKind.INTERNAL, role=role)
        )
        for role in Role
    },
    **RAFT,
    **{
        f"32/{label}": ForwardedRequest(**ROUTE, token=7, payload=request, cause="internal", term=3, session=8)
        for label, request in REQUESTS.items()
    },
    **{
        f"32/actor/{actor.kind}": ForwardedRequest(
            **ROUTE, token=7, payload=ResetClock(), cause="internal", actor=actor
        )
        for actor in ACTORS
    },
    "32/defaults": ForwardedRequest(**ROUTE, token=7, payload=ShowCluster(), cause="external"),
    **{
        f"33/{label}": ForwardedResponse(**ROUTE, token=7, index=9, value=value)
        for label, value in (RESULTS | VIEWS | REFUSALS).items()
    },
    "34": NotLeader(**ROUTE, token=7),
    "35": RequestCancelled(**ROUTE, token=7),
    "36": ChunkRequest(**ROUTE, index=50_000, offset=1024),
    "37": SnapshotChunk(**ROUTE, index=50_000, offset=1024, size=4096, content=b"snapshot"),
    "38": MemberReport(
        **HEAD,
        wall_ms=AT,
        last_index=12,
        commit=9,
        checkpoint=5,
        digest=b"h" * 32,
        level=1,
        version="0.1.0",
        is_full=True,
    ),
    **{
        f"38/dropped-{reason}": MemberReport(
            **HEAD,
            wall_ms=AT,
            last_index=12,
            commit=9,
            checkpoint=5,
            digest=b"",
            level=2,
            version="0.2.0",
            dropped=5,
            drop_reason=reason,
        )
        for reason in DropReason
    },
    **{
        f"38/history-{condition}": MemberReport(
            **HEAD,
            wall_ms=AT,
            last_index=12,
            commit=9,
            checkpoint=5,
            digest=b"",
            level=3,
            version="0.3.0",
            history=condition,
        )
        for condition in HistoryCondition
        if condition is not HistoryCondition.UNKNOWN
    },
    "38/findings": MemberReport(
        **HEAD,
        wall_ms=AT,
        last_index=12,
        commit=9,
        checkpoint=5,
        digest=b"",
        level=5,
        version="0.5.0",
        runner="r1",
        findings=ATTENTION,
    ),
    "38/problems": MemberReport(
        **HEAD,
        wall_ms=AT,
        last_index=12,
        commit=9,
        checkpoint=5,
        digest=b"",
        level=6,
        version="0.6.0",
        findings=(),
        problems=ATTENTION[:1],
    ),
    "91": BackfillRequest(HEAD["sender"], HEAD["to"], 7, b"request"),
    "92": BackfillResponse(HEAD["sender"], HEAD["to"], 7, b"chunk"),
    "92/error": BackfillResponse(HEAD["sender"], HEAD["to"], 7, b"", "the history is being rebuilt"),
    "38/memory": MemberReport(
        **HEAD,
        wall_ms=AT,
        last_index=12,
        commit=9,
        checkpoint=5,
        digest=b"h" * 32,
        level=2,
        version="0.2.0",
        free_memory=-4096,
    ),
}
