"""Snapshot headers, and logs whose states are pinned in golden/. Each item of a log is the events of one record.

The states are folded rather than written out, because nodes of two versions must also fold a log to the same bytes.
"""

from msgspec.structs import replace

from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.events.cluster import (
    Checkpoint,
    CheckpointAgreed,
    ClockReset,
    ClusterFounded,
    DefinitionDeclared,
    DefinitionRemoved,
    DependencyChanged,
    DependencyReleased,
    DependencyWoken,
    DiscoveryRefused,
    EffectsFailing,
    LevelRaised,
    MemberDropped,
    MemberNamed,
    SightLost,
)
from slimjobs.eventlog.events.definitions import Definition, NotifyOutcome, Overrides, Source, Subscription
from slimjobs.eventlog.events.faults import (
    AffectedWork,
    FailedRun,
    Fault,
    FaultList,
    FaultMessageQueued,
    FaultsChanged,
    ReportedFault,
)
from slimjobs.eventlog.events.foreign_jobs import ForeignCluster, ForeignJobsChanged, HeldSlots
from slimjobs.eventlog.events.notifications import (
    GiveUpReason,
    JobOverdue,
    JobRecovered,
    NotificationDelivered,
    NotificationGivenUp,
    NotificationReleased,
    WebhookFailing,
)
from slimjobs.eventlog.events.queues import (
    PoolChanged,
    PoolPaused,
    PoolResumed,
    PoolRetired,
    QueueLimitChanged,
    QueuePaused,
    QueueResumed,
)
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.events.retention import DropReason, HistoryDropped
from slimjobs.eventlog.events.runs import (
    AttemptEnded,
    AttemptStarted,
    DueTime,
    FollowUpDropped,
    FollowUpEnqueued,
    GroupEnqueued,
    ImageGivenUp,
    ImageNotPulled,
    ImageWaitEnded,
    KeyUsed,
    PodChosen,
    ResultKept,
    RunAdmitted,
    RunBound,
    RunDeleted,
    RunDue,
    RunEnqueued,
    RunFailed,
    RunGone,
    RunId,
    RunsExpired,
    RunStopping,
    RunSucceeded,
    RunWarned,
    ids_of_batch,
    pack_ids,
    run_id_text,
)
from slimjobs.eventlog.events.schedules import (
    Author,
    BackupExpected,
    BackupRestored,
    JobDismissed,
    MakeUpGivenUp,
    Plan,
    ScheduleAdded,
    ScheduleDismissed,
    ScheduleFired,
    ScheduleId,
    ScheduleMadeUp,
    SchedulePaused,
    ScheduleRemoved,
    ScheduleResumed,
    ScheduleRetimed,
    ScheduleSkipped,
    SkipReason,
)
from slimjobs.eventlog.raft.types import Membership
from slimjobs.eventlog.storage.requests import SnapshotHeader
from slimjobs.projections.fold import apply
from slimjobs.projections.state import State
from tests.compatibility.samples.common import (
    ALERTING,
    AT,
    CALLING_BACK,
    DAILY,
    DEFINITION,
    EXCLUSIVE,
    NOTIFYING,
    OVERRIDES,
    PARAMETER_VALUES,
    PLAN,
    POOLED,
    RESTRICTED,
    RUN,
)

HEADERS = {"header": SnapshotHeader(index=50_000, term=3, membership=Membership((1 << 59, 2), (4,)), chain=b"c" * 32)}


def records(log):
    """The records of a log, 700 ms apart."""
    return [Record(AT + 700 * index, "test", tuple(events)) for index, events in enumerate(log, 1)]


def folded(log):
    state = State()
    for index, record in enumerate(records(log), 1):
        apply(state, index, encode_record(record), record)
    return state


def run(number):
    return RunId(b"run%07d" % number)


def schedule(number):
    return ScheduleId(b"plan%06d" % number)


def started(number, job="fib", definition=2):
    """The records of a run up to the start of its first attempt."""
    return [
        [RunEnqueued(run(number), job, definition, OVERRIDES, "a/path")],
        [RunAdmitted(run(number))],
        [RunBound(run(number), f"uid-{number}"), AttemptStarted(run(number), 1, AT)],
    ]


def skipped(reason, minute):
    first = AT + 60_000 * minute
    return ScheduleSkipped(schedule(1), first, first + 1, 2, reason, first + 60_000, "detail", "fib")


FOUNDING = [
    [ClusterFounded("c1"), BackupExpected("node-1", AT, 50)],
    [
        DefinitionDeclared(1, "default", Source.BUILT_IN, Definition()),
        DefinitionDeclared(2, "fib", Source.CONFIGURATION, DEFINITION),
    ],
]

EVERY_TABLE = [
    *FOUNDING,
    [MemberNamed("node-2", 2), MemberNamed("node-1", 1 << 59), MemberNamed("node-3", 3)],
    [MemberDropped("node-3"), Checkpoint()],
    [CheckpointAgreed(4, b"h" * 32)],
    [DependencyChanged("web", True), DependencyChanged("db", False, "0 of 1 replicas")],
    [DiscoveryRefused("cron", ("no image",)), SightLost("Jobs", "403"), EffectsFailing("429")],
    # Runs that have ended.
    *started(1),
    [AttemptEnded(run(1), 1, AT + 1, 0, ""), RunSucceeded(run(1))],
    *started(2),
    [AttemptEnded(run(2), 1, AT + 1, None, "NodeLost")],
    [RunFailed(run(2), "BackoffLimitExceeded", "1 attempt")],
    # Active runs.
    *started(3),
    [ImageNotPulled(run(3), "slow registry")],
    [ImageWaitEnded(run(3))],
    *started(4),
    [ImageNotPulled(run(4), "no such image")],
    [ImageGivenUp(run(4))],
    # Runs that have left the lists: deleted, deleted and gone, expired.
    *started(5),
    [RunDeleted(run(5))],
    *started(6),
    [RunDeleted(run(6)), RunGone(run(6))],
    *started(7, "other", 1),
    [RunFailed(run(7), "Unusual")],
    [RunsExpired((run(7),))],
    # Queued runs, of a definition that then gets a new version.
    [
        RunEnqueued(run(8), "fib", 2, OVERRIDES, "a/path"),
        RunEnqueued(run(9), "other", 1),
        KeyUsed(b"k" * 16, b"b" * 16, pack_ids(ids_of_batch(RUN, 3))),
    ],
    [DefinitionDeclared(3, "fib", Source.ANNOTATION, Definition(image="image:3", max_queued_jobs=5))],
    # Schedules, with every outcome of an instant.
    [ScheduleAdded(schedule(1), "fib", Source.API, PLAN, AT), BackupRestored("c0", 50, 1)],
    [RunEnqueued(run(10), "fib", 3), ScheduleFired(schedule(1), AT, run(10), AT + 1)],
    [
        RunDeleted(run(10)),
        RunEnqueued(run(11), "fib", 3),
        ScheduleFired(schedule(1), AT + 1, run(11), AT + 60_000, (run(10),)),
    ],
    [skipped(SkipReason.DEADLINE, 1), skipped(SkipReason.NO_LEADER, 2), skipped(SkipReason.OVERLAP, 3)],
    [SchedulePaused(schedule(1), "fib")],
    [skipped(SkipReason.PAUSED, 4), ScheduleResumed(schedule(1), AT + 300_000, "fib")],
    [skipped(SkipReason.REFUSED, 5), ScheduleRetimed(schedule(1), AT + 900_000, "fib")],
    [DefinitionDeclared(4, "gone", Source.CONFIGURATION, Definition())],
    [ScheduleAdded(schedule(2), "gone", Source.API, DAILY, AT), SchedulePaused(schedule(2), "gone")],
    [DefinitionRemoved("gone")],
    [ScheduleAdded(schedule(3), "fib", Source.CONFIGURATION, EXCLUSIVE, AT)],
    [ScheduleRemoved(schedule(3), "fib")],
]

EXTERNAL_OVERRIDES = [
    *FOUNDING,
    [DefinitionDeclared(3, "fib", Source.CONFIGURATION, RESTRICTED)],
    [ScheduleAdded(schedule(n), "fib", Source.API, DAILY, AT, author=author) for n, author in enumerate(Author)],
]

KEYS_OF_BOTH_LEVELS = [
    *FOUNDING,
    [KeyUsed(b"1" * 16, b"b" * 16, run(1))],
    [LevelRaised(2)],
    [KeyUsed(b"2" * 16, b"b" * 16, run(2), "fib")],
    [KeyUsed(b"3" * 16, b"b" * 16, pack_ids(ids_of_batch(RUN, 3)), "fib")],
    [KeyUsed(b"4" * 16, b"b" * 16, run(4), "default", 60_000)],
]

FOREIGN_JOBS = [*FOUNDING, [ForeignJobsChanged((ForeignCluster("c0", True, 12, 1),), (HeldSlots("fib", 1),))]]

RESTRICTIONS = [
    *FOUNDING,
    [LevelRaised(2)],
    [QueuePaused("fib", AT + 60_000, "maintenance"), QueueLimitChanged("fib", 2), QueuePaused("default")],
    [QueueResumed("default")],
]

FOLLOW_UPS = [
    *FOUNDING,
    [LevelRaised(2)],
    *started(1),
    [
        RunSucceeded(run(1)),
        RunEnqueued(run(2), "default", 1),
        FollowUpEnqueued(run(1), "default", run(2)),
        FollowUpDropped(run(1), "report", "the queue is full"),
    ],
]


def notifications_log():
    """Notifications that were delivered and given up, and others that are pending or held."""
    log = [*FOUNDING, [LevelRaised(2), DefinitionDeclared(3, "fib", Source.CONFIGURATION, NOTIFYING)]]
    for number in range(3):
        log += [*started(number, definition=3), [AttemptEnded(run(number), 1, AT, 1, "Error")]]
        log.append([RunFailed(run(number), "BackoffLimitExceeded")])
    first, second, _ = folded(log).notifications.queues["ops"].pending
    return [
        *log,
        [NotificationDelivered(run(0), "fib", first, "ops", NotifyOutcome.FAILED)],
        [NotificationGivenUp(run(1), "fib", second, "ops", NotifyOutcome.FAILED, GiveUpReason.DEADLINE)],
        [ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT), WebhookFailing("ops", "503")],
        [DependencyWoken("db"), DependencyWoken("web"), DependencyReleased("web")],
        [skipped(SkipReason.OVERLAP, 1), skipped(SkipReason.OVERLAP, 2), NotificationReleased("ops", "fib")],
        [skipped(SkipReason.OVERLAP, 3), skipped(SkipReason.REFUSED, 4)],
    ]


def fired(number, minute, of=1):
    """The records of a schedule's run up to its release."""
    instant = AT + 60_000 * minute
    return [
        [
            RunEnqueued(run(number), "fib", 2, OVERRIDES, scheduled_at=instant),
            ScheduleFired(schedule(of), instant, run(number), instant + 60_000),
        ],
        [RunAdmitted(run(number)), RunBound(run(number), f"uid-{number}")],
    ]


OUTCOMES = [
    *FOUNDING,
    [LevelRaised(6), DefinitionDeclared(3, "private", Source.CONFIGURATION, Definition())],
    # The older run succeeds after the newer one has failed.
    *started(1),
    *started(2),
    [RunFailed(run(2), "BackoffLimitExceeded")],
    [AttemptEnded(run(1), 1, AT + 1000, 0, ""), RunSucceeded(run(1), "a warning")],
    *started(3, "private", 3),
    [RunFailed(run(3), "BackoffLimitExceeded")],
    [JobDismissed("private"), QueuePaused("fib")],
    [QueueResumed("fib"), ScheduleAdded(schedule(1), "fib", Source.CONFIGURATION, DAILY, AT)],
    [SchedulePaused(schedule(1), "fib")],
    [ScheduleRemoved(schedule(1), "fib")],
]

# The input of `PLAN` has a variable, which an archive replaces by its digest. Inputs must compare alike in both forms.
OWED_TIMES = [
    *FOUNDING,
    [LevelRaised(6), *(ScheduleAdded(schedule(n), "fib", Source.CONFIGURATION, PLAN, AT) for n in (1, 2))],
    # Each cause of an unmet time.
    [skipped(SkipReason.NO_LEADER, 0)],
    [ScheduleSkipped(schedule(2), AT, AT, 1, SkipReason.DEADLINE, AT + 60_000)],
    *fired(1, 1),
    [RunFailed(run(1), "BackoffLimitExceeded")],
    *fired(2, 2),
    [RunDeleted(run(2), stays_owed=True)],
    *fired(3, 1, of=2),
    [AttemptStarted(run(3), 1, AT), RunStopping(run(3), "Cancelled", stays_owed=True)],
    [ScheduleSkipped(schedule(2), AT + 120_000, AT + 120_000, 1, SkipReason.OVERLAP, AT + 180_000)],
    [ScheduleSkipped(schedule(2), AT + 180_000, AT + 180_000, 1, SkipReason.REFUSED, AT + 240_000)],
    # A time that a caller with a role has cancelled, two pending ones, and a run by hand.
    *fired(4, 3),
    [RunFailed(run(4), "Cancelled")],
    *fired(5, 4),
    [RunEnqueued(run(6), "fib", 2, OVERRIDES, scheduled_at=AT), ScheduleMadeUp(schedule(1), AT, run(6), "fib")],
    [RunEnqueued(run(7), "fib", 2, OVERRIDES)],
    [SchedulePaused(schedule(2), "fib")],
    [ScheduleResumed(schedule(2), AT + 240_000, "fib")],
    # A success settles an earlier time whose run goes on.
    [ScheduleAdded(schedule(4), "fib", Source.API, PLAN, AT)],
    *fired(8, 0, of=4),
    *fired(9, 1, of=4),
    [RunSucceeded(run(9))],
    # An edit of the input.
    [
        ScheduleRemoved(schedule(1), "fib", successor=schedule(3)),
        ScheduleAdded(schedule(3), "fib", Source.CONFIGURATION, replace(PLAN, overrides=PARAMETER_VALUES), AT),
    ],
]

SKIP = ReportedFault("ScheduleSkipped/fib/1", "ScheduleSkipped", "fib", "skipped", ("a",), schedule(1), AT, True)
FAILURE = Fault(
    "RunFailed/fib",
    "RunFailed",
    "fib",
    "failed",
    "show",
    "fib",
    ("a",),
    1,
    FailedRun("fib", run_id_text(run(1)), AT, AT, "Failed", 1, "Error", 3, 1),
)
FAULTS = [
    *FOUNDING,
    [LevelRaised(6), ScheduleAdded(schedule(1), "fib", Source.CONFIGURATION, DAILY, AT)],
    [FaultsChanged(("chat", "ops"))],
    *started(1),
    [AttemptEnded(run(1), 1, AT + 1000, 3, "Error"), RunFailed(run(1), "BackoffLimitExceeded")],
    [
        FaultMessageQueued(("ops",), AT, FaultList(2, (FAILURE,)), FaultList(), FaultList(), 5, follows_loss=True),
        FaultsChanged(("chat", "ops"), (SKIP,), others=(("RunFailed", 1),), reminded_at=AT),
    ],
    [
        ScheduleRemoved(schedule(1), "fib", successor=schedule(2)),
        ScheduleAdded(schedule(2), "fib", Source.CONFIGURATION, PLAN, AT),
    ],
]

NOTIFIES_OF_SKIPS = Definition(notify=(Subscription("ops", (NotifyOutcome.SCHEDULE_SKIPPED,)),))

DUE = DueTime(1000, "Europe/Paris", 3000, requested_at=2000)

SMALL_LOGS = {
    "faults": FAULTS,
    "undone-work": [
        *FAULTS,
        [LevelRaised(7)],
        *started(2),
        [RunFailed(run(2), "Error"), RunEnqueued(run(3), "fib", 2, retry_of=run(2))],
        [FaultsChanged(("ops",), noticed=("key",), affected=(AffectedWork(SKIP.key, "fib", "", schedule(2), AT),))],
    ],
    "woken": [
        *FOUNDING,
        [LevelRaised(5), DependencyWoken("before")],
        [LevelRaised(6), DependencyWoken("db"), DependencyWoken("web")],
        [DependencyWoken("db"), DependencyReleased("web")],
    ],
    "intended": [*FOUNDING, [LevelRaised(7), JobDismissed("fib", ("SchedulePaused", "WorkLate"))]],
    "utc-offset": [
        *FOUNDING,
        [LevelRaised(12), ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT + 60_000, utc_offset=3600)],
    ],
    "outcomes": OUTCOMES,
    "owed-times": OWED_TIMES,
    "notifications": notifications_log(),
    "callbacks": [
        *FOUNDING,
        [LevelRaised(7), DefinitionDeclared(3, "fib", Source.CONFIGURATION, CALLING_BACK)],
        *started(1, definition=3),
        [RunFailed(run(1), "Error", requeued_as=run(2)), RunEnqueued(run(2), "fib", 3, retry_of=run(1), requeues=1)],
        [RunAdmitted(run(2)), RunFailed(run(2), "Error")],
        *started(3, definition=3),
        [RunFailed(run(3), "Error", requeued_as=run(4)), RunEnqueued(run(4), "fib", 3, retry_of=run(3), requeues=1)],
        [RunEnqueued(run(5), "fib", 3), RunDeleted(run(5))],
    ],
    "aliases": [
        *FOUNDING,
        [LevelRaised(8), ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT, alias="customer-17")],
        [FaultsChanged(("ops",))],
        *fired(1, 1),
        [RunFailed(run(1), "Error")],
        [ScheduleAdded(schedule(1), "fib", Source.API, PLAN, AT + 60_000, alias="customer-17", replaces=True)],
        [
            FaultMessageQueued(
                ("ops",), AT, FaultList(1, (replace(FAILURE, schedule=schedule(1)),)), FaultList(), FaultList()
            )
        ],
    ],
    "stopped-tries": [
        *FOUNDING,
        [LevelRaised(8), FaultsChanged(("ops",))],
        *started(1),
        [RunFailed(run(1), "Error")],
        *started(2),
        [
            RunFailed(run(2), "Error", requeued_as=run(3)),
            RunEnqueued(
                run(3), "fib", 2, Overrides(concurrency_key="a"), retry_of=run(2), requeues=1, debounce_until=AT
            ),
        ],
    ],
    "deferred-failures": [
        *FOUNDING,
        [LevelRaised(9), DefinitionDeclared(3, "fib", Source.CONFIGURATION, CALLING_BACK)],
        [RunEnqueued(run(1), "fib", 3, Overrides(concurrency_key="a"), debounce_until=AT), RunAdmitted(run(1))],
        [RunEnqueued(run(2), "fib", 3, Overrides(concurrency_key="a"), debounce_until=AT)],
        [RunFailed(run(1), "Error", replaced_by=run(2))],
    ],
    "last-outcomes": [
        *FOUNDING,
        [LevelRaised(9), *(ScheduleAdded(schedule(number), "fib", Source.API, DAILY, AT) for number in (1, 2, 3))],
        [skipped(SkipReason.REFUSED, 0)],
        *fired(1, 0, of=2),
        [RunSucceeded(run(1))],
    ],
    "passed-over": [
        *FOUNDING,
        [LevelRaised(9), ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT)],
        [
            ScheduleAdded(
                schedule(1),
                "fib",
                Source.API,
                replace(DAILY, not_before="2023-01-01", not_after="2030-01-31T12:00:00Z"),
                AT,
                replaces=True,
                passed_over=AT - 60_000,
            )
        ],
    ],
    "newer-success": [
        *FOUNDING,
        [
            LevelRaised(9),
            DefinitionDeclared(3, "fib", Source.CONFIGURATION, replace(CALLING_BACK, replace_queued=True)),
        ],
        *(
            [
                RunEnqueued(run(number), "fib", 3, Overrides(concurrency_key="a"), debounce_until=AT),
                RunAdmitted(run(number)),
            ]
            for number in (1, 2)
        ),
        [RunBound(run(2), "uid-2"), RunSucceeded(run(2))],
    ],
    "usual-times": [
        *FOUNDING,
        [LevelRaised(7), ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT)],
        *([QueuePaused("fib"), QueueResumed("fib")] for _ in range(2)),
        *(
            [RunEnqueued(run(days), "fib", 2), ScheduleFired(schedule(1), AT - days * 86_400_000, run(days), AT)]
            for days in (3, 2, 1)
        ),
        *([RunAdmitted(run(days)), RunBound(run(days), "uid"), RunSucceeded(run(days))] for days in (3, 2)),
    ],
    "overdue": [
        *FOUNDING,
        [LevelRaised(3), DefinitionDeclared(3, "fib", Source.CONFIGURATION, ALERTING)],
        *started(1, definition=3),
        [JobOverdue("fib", AT + 2100, 1)],
        [RunSucceeded(run(1))],
        [JobRecovered("fib", AT + 3100)],
        *started(2, definition=3),
        [JobOverdue("fib", AT + 5600, 1)],
        [RunFailed(run(2), "BackoffLimitExceeded")],
    ],
    "pools": [
        *FOUNDING,
        [LevelRaised(3), PoolChanged("db", 5), DefinitionDeclared(3, "fib", Source.CONFIGURATION, POOLED)],
        [RunEnqueued(run(number), "fib", 3, Overrides(concurrency_key="acme")) for number in (1, 2)],
        [RunAdmitted(run(1)), RunBound(run(1), "uid"), RunDeleted(run(1)), PoolPaused("all", AT, "why")],
    ],
    "paused-copy": [
        *FOUNDING,
        [LevelRaised(12), PoolPaused("all", is_copy=True), PoolResumed("all"), PoolPaused("all", is_copy=True)],
    ],
    "fault-rows": [
        *FOUNDING,
        [LevelRaised(12), FaultsChanged(("ops",), (replace(SKIP, began_at=AT, heard_by=("ops",)),), early_at=AT)],
    ],
    "holds": [
        *FOUNDING,
        [LevelRaised(5), PoolChanged("db", 5, 60), DefinitionDeclared(3, "fib", Source.CONFIGURATION, POOLED)],
        *started(1, definition=3),
        *started(2, definition=3),
        [RunSucceeded(run(1)), RunDeleted(run(2))],
    ],
    "gated": [*FOUNDING, [LevelRaised(5)], *started(1), [PodChosen(run(1), "pod", 1), RunWarned(run(1), "twice")]],
    "early-result": [
        *FOUNDING,
        [LevelRaised(9), DefinitionDeclared(3, "fib", Source.CONFIGURATION, Definition(keep_result=True))],
        *started(1, definition=3),
        [AttemptEnded(run(1), 1, AT, 0, "Completed", finishing=True), ResultKept(run(1), b"42")],
    ],
    "removed-job": [
        *FOUNDING,
        [LevelRaised(4), PoolChanged("db", 5), DefinitionDeclared(3, "fib", Source.CONFIGURATION, POOLED)],
        [QueuePaused("fib"), RunEnqueued(run(1), "fib", 3)],
        [PoolRetired("db"), DefinitionRemoved("fib")],
    ],
    "undeclared-job": [
        *FOUNDING,
        [LevelRaised(10), DefinitionDeclared(3, "fib", Source.CONFIGURATION, Definition(command=("other",)))],
        [ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT)],
        [DefinitionRemoved("fib")],
    ],
    "names-under-default": [
        *FOUNDING,
        [LevelRaised(10)],
        *(
            [RunEnqueued(run(n), job, 1), RunAdmitted(run(n)), RunFailed(run(n), "Error")]
            for n, job in enumerate(("thumbs", "index"))
        ),
        [JobDismissed("index")],
    ],
    "recovered": [*FOUNDING, [LevelRaised(4)], [ClusterFounded("successor")]],
    "administrator": [
        *FOUNDING,
        [LevelRaised(4)],
        [ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT, administrator="alice")],
    ],
    "missed-schedules": [
        *FOUNDING,
        [LevelRaised(5)],
        *(
            [
                ScheduleAdded(schedule(n), job, Source.API, DAILY, AT),
                ScheduleSkipped(schedule(n), AT, AT, 1, SkipReason.NO_LEADER, AT + 86_400_000),
            ]
            for n, job in enumerate(("fib", "other"))
        ),
        [RunEnqueued(run(1), "fib", 2)],
    ],
    "refused-times": [
        *FOUNDING,
        [LevelRaised(10), DefinitionDeclared(3, "fib", Source.CONFIGURATION, NOTIFIES_OF_SKIPS)],
        [ScheduleAdded(schedule(n), "fib", Source.API, DAILY, AT) for n in (1, 2)],
        [ScheduleSkipped(schedule(n), AT, AT, 1, SkipReason.REFUSED, AT + 86_400_000) for n in (1, 2)],
        [MakeUpGivenUp(schedule(1), AT, "fib")],
    ],
    "absent-schedule": [
        *FOUNDING,
        [LevelRaised(12), ScheduleAdded(schedule(1), "fib", Source.CONFIGURATION, DAILY, AT)],
        [ScheduleRemoved(schedule(1), "fib", window_ms=86_400_000)],
    ],
    "overtaken-runs": [
        *FOUNDING,
        [LevelRaised(12)],
        [RunEnqueued(run(1), "fib", 2), RunEnqueued(run(2), "fib", 2), RunAdmitted(run(1)), RunAdmitted(run(2))],
        [RunBound(run(2), "uid-2"), RunSucceeded(run(2))],
    ],
    "due-times": [
        *FOUNDING,
        [LevelRaised(12), DefinitionDeclared(3, "all", Source.CONFIGURATION, Definition(group_of=("fib",)))],
        [DefinitionDeclared(4, "fib", Source.CONFIGURATION, Definition(done_by="2s"))],
        [RunEnqueued(run(1), "fib", 4, OVERRIDES, due_time=DUE), RunAdmitted(run(1)), RunFailed(run(1), "Error")],
        [RunEnqueued(run(2), "all", 3, due_time=DUE), GroupEnqueued(run(2), 1)],
        [RunEnqueued(run(3), "fib", 4, group=run(2), due_time=DUE), RunAdmitted(run(2)), RunAdmitted(run(3))],
        [RunFailed(run(3), "Error"), RunEnqueued(run(4), "fib", 4, due_time=DUE)],
        [ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT)],
        [
            RunEnqueued(run(5), "fib", 4, scheduled_at=1000, due_time=DUE),
            ScheduleMadeUp(schedule(1), 1000, run(5), "fib"),
        ],
        [RunAdmitted(run(5)), RunFailed(run(5), "Error")],
    ],
    "failed-names": [
        *FOUNDING,
        [LevelRaised(12), DefinitionDeclared(3, "default", Source.CONFIGURATION, Definition())],
        [RunEnqueued(run(1), "shop-1", 3), RunAdmitted(run(1)), RunFailed(run(1), "Error")],
    ],
    "abandoned-runs": [
        *FOUNDING,
        [LevelRaised(12), ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT)],
        *fired(1, 1),
        [ScheduleRemoved(schedule(1), "fib")],
    ],
    "former-zone": [
        *FOUNDING,
        [LevelRaised(10), ScheduleAdded(schedule(1), "fib", Source.API, Plan("@daily", "Asia/Tokyo"), AT)],
        [ScheduleSkipped(schedule(1), AT, AT, 1, SkipReason.NO_LEADER, AT + 86_400_000)],
        [ScheduleAdded(schedule(1), "fib", Source.API, Plan("@daily", "UTC"), AT + 86_400_000, replaces=True)],
    ],
    "catch-up": [
        *FOUNDING,
        [LevelRaised(10), DefinitionDeclared(3, "fib", Source.CONFIGURATION, Definition(catch_up_seconds=60))],
        [ScheduleAdded(schedule(n), "fib", Source.API, DAILY, AT) for n in (1, 2)],
        [
            ScheduleSkipped(schedule(n), AT - 9000, AT, 9, SkipReason.DEADLINE, AT + 1, "", "fib", (AT - 1000, AT), 1)
            for n in (1, 2)
        ],
        [FaultsChanged(("ops",), affected=(AffectedWork("ScheduleSkipped/fib", "fib", "", schedule(2), AT),))],
        [ScheduleRemoved(schedule(2), "fib")],
    ],
    "outage": [
        *FOUNDING,
        [LevelRaised(10), FaultsChanged(("ops",)), ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT)],
        [ScheduleSkipped(schedule(1), AT - 86_400_000, AT, 2, SkipReason.NO_LEADER, AT + 86_400_000)],
    ],
    "requested-times": [
        *FOUNDING,
        [LevelRaised(10), FaultsChanged(("ops",))],
        [RunEnqueued(run(n), "fib", 2, retry_of=run(0), scheduled_at=AT, scheduled_date="2023-11-14") for n in (1, 2)],
        [RunAdmitted(run(1)), RunFailed(run(1), "Error")],
    ],
    "left-behind-schedule": [
        *FOUNDING,
        [LevelRaised(11), ScheduleAdded(schedule(1), "fib", Source.API, DAILY, AT)],
        [DefinitionRemoved("fib")],
    ],
    "removed-times": [
        *FOUNDING,
        [LevelRaised(11), DefinitionDeclared(3, "bill", Source.CONFIGURATION, Definition(catch_up_seconds=600))],
        [ScheduleAdded(schedule(n), "bill", Source.CONFIGURATION, DAILY, AT) for n in (1, 2)],
        [
            ScheduleSkipped(schedule(n), AT, AT, 1, SkipReason.NO_LEADER, AT + 86_400_000, instants=(AT,))
            for n in (1, 2)
        ],
        *(
            [RunEnqueued(run(n), "bill", 3, scheduled_at=AT), ScheduleMadeUp(schedule(n), AT, run(n), "bill")]
            for n in (1, 2)
        ),
        [ScheduleRemoved(schedule(1), "bill"), ScheduleDismissed(schedule(2), "bill")],
    ],
    "failed-runs": [
        *FOUNDING,
        [LevelRaised(11), FaultsChanged(("ops",))],
        [RunEnqueued(run(n), "fib", 2, Overrides((text,))) for n, text in enumerate("aab")],
        *([RunAdmitted(run(n)), RunFailed(run(n), "Error")] for n in range(3)),
        [RunDeleted(run(2))],
        [RunEnqueued(run(n), "fib", 2, Overrides(("a",)), retry_of=run(1)) for n in (3, 4, 5)],
        [RunAdmitted(run(3)), RunAdmitted(run(4)), RunFailed(run(4), "Error")],
    ],
    "external-runs": [
        *FOUNDING,
        [LevelRaised(11)],
        [RunEnqueued(run(n), "fib", 2, external=n % 2 == 0) for n in range(6)],
        [RunAdmitted(run(0)), RunAdmitted(run(1)), RunDeleted(run(2)), RunDeleted(run(3))],
    ],
    "foreign-jobs": FOREIGN_JOBS,
    "archive": [*FOUNDING, [ArchiveAdvanced("9f86d081884c7d65", 3, 1, 2)]],
    "history-dropped": [*FOUNDING, [HistoryDropped("node-1", 1, DropReason.AGE)]],
    "priorities-and-delays": [
        *FOUNDING,
        [LevelRaised(2)],
        [RunEnqueued(run(n), "fib", 2, Overrides(priority=n - 2, not_before=AT + n)) for n in range(4)],
        [RunDue(run(1)), RunDue(run(3)), RunAdmitted(run(3))],
    ],
    "groups": [
        *FOUNDING,
        [LevelRaised(3), DefinitionDeclared(3, "all", Source.CONFIGURATION, Definition(group_of=("fib",)))],
        *(
            [RunEnqueued(run(n), "all", 3), GroupEnqueued(run(n), 1), RunEnqueued(run(n + 1), "fib", 2, group=run(n))]
            for n in (1, 3)
        ),
        [RunAdmitted(run(1)), RunAdmitted(run(2)), RunBound(run(2), "uid")],
        [RunDeleted(run(1)), RunDeleted(run(2))],
    ],
    "newer-run": [
        *FOUNDING,
        [LevelRaised(4)],
        [RunEnqueued(run(1), "fib", 2, Overrides(concurrency_key="a"), debounce_until=0), RunAdmitted(run(1))],
        [RunEnqueued(run(2), "fib", 2, Overrides(concurrency_key="a"), debounce_until=0)],
    ],
    "skipped-runs": [*FOUNDING, [LevelRaised(4)], [KeyUsed(b"k" * 16, b"b" * 16, RUN, "fib", skipped=(2, 1))]],
    "empty": [],
    "founded": FOUNDING,
    "every-table": EVERY_TABLE,
    "external-overrides": EXTERNAL_OVERRIDES,
    "keys": KEYS_OF_BOTH_LEVELS,
    "restrictions": RESTRICTIONS,
    "follow-ups": FOLLOW_UPS,
    "address-check": [[ClusterFounded("c1", checks_peer_addresses=True), LevelRaised(2)]],
    "clock-reset": [*EVERY_TABLE, [LevelRaised(2)], [ClockReset(AT + 86_400_000, AT + 10_000)]],
}
"""Their snapshots are pinned byte for byte."""

LARGE_LOGS = {
    # Blocks of 64 rows, in several frames.
    "many-rows": [
        *FOUNDING,
        *([RunEnqueued(run(n), "fib", 2, OVERRIDES), KeyUsed(b"%016d" % n, b"b" * 16, run(n))] for n in range(500)),
    ],
    # Queued runs so long that each gets a block of its own.
    "long-rows": [*FOUNDING, *([RunEnqueued(run(n), "fib", 2, Overrides(("x" * 30_000,)))] for n in range(5))],
    # More events than a run's history keeps.
    "many-attempts": [*FOUNDING, *started(1), *([AttemptStarted(run(1), n, AT + n)] for n in range(2, 80))],
}
"""Only their hashes are pinned."""
