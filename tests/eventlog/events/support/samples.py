"""Samples of every event. Their bytes are pinned by golden files."""

from __future__ import annotations

from slimjobs.eventlog.events import cluster, faults, notifications, runs, schedules
from slimjobs.eventlog.events.archives import ArchiveAdvanced, ArchiveForgotten
from slimjobs.eventlog.events.definitions import (
    JOB_OUTCOMES,
    Definition,
    EnvironmentVariable,
    Hook,
    HookCondition,
    HookSignature,
    NotifyOutcome,
    Overrides,
    Parameter,
    ParameterType,
    ParameterValue,
    Requeue,
    Resources,
    RestartPolicy,
    Source,
    Subscription,
    Visibility,
)
from slimjobs.eventlog.events.foreign_jobs import ForeignCluster, ForeignJobsChanged, HeldSlots
from slimjobs.eventlog.events.queues import (
    PoolChanged,
    PoolHoldEnded,
    PoolPaused,
    PoolResumed,
    PoolRetired,
    QueueLimitChanged,
    QueuePaused,
    QueueResumed,
)
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.retention import DropReason, HistoryDropped
from slimjobs.eventlog.raft.types import Index, NodeId

WITH_HOOKS = {
    "github": Definition(hook=Hook(HookSignature.GITHUB, "/key", None, (HookCondition("/ref", "a"),), {"A": "/after"})),
    "stripe": Definition(hook=Hook(HookSignature.STRIPE, secret_variable="KEY")),
    "standard": Definition(hook=Hook(HookSignature.STANDARD, secret_variable="KEY")),
    "unsigned": Definition(hook=Hook()),
}
WITH_SHOWN_PARAMETER = Definition(parameters=(Parameter("A", shown=True),))
WITHHELD_VALUE = Overrides(parameters=(ParameterValue("A", "acme"),), showable=("B",))
WITH_EVENT_HEADER = Definition(hook=Hook(when_headers=(HookCondition("X-GitHub-Event", "push"),)))
AT, CAUSE = 1_700_000_000_000, "test"
RUN = runs.RunId(b"0123456789")
SCHEDULE = schedules.ScheduleId(b"abcdefghij")
RESOURCES = Resources({"cpu": "400m"}, {"cpu": "1", "memory": "400Mi"})
ENVIRONMENT = (EnvironmentVariable("A", "1"), EnvironmentVariable("B", value_from=b'{"fieldRef":{}}'))
OVERRIDES = Overrides(("42",), "image:2", RESOURCES, ENVIRONMENT, ("db",), 3, 100, RestartPolicy.ON_FAILURE)
DEFINITION = Definition(
    image="image:1",
    images_whitelist=("image:*",),
    resources=RESOURCES,
    depends_on=("db", "web"),
    environments=ENVIRONMENT,
    backoff_limit=2,
    visibility=Visibility.PUBLIC,
    number_parallel_job=3,
    ttl_seconds_after_finished=36000,
    restart_policy=RestartPolicy.ON_FAILURE,
    args=("1",),
    command=("fibonacci",),
    pod_template=b"{}",
    max_queued_jobs=10,
    active_deadline_seconds=60,
    image_pull_deadline_seconds=120,
    allow_reference_overrides=True,
)
CHAINED = Definition(on_success=("report",), on_failure=("alert",), allow_public_parents=True)
PLAN = schedules.Plan("0 0 * * 1", "Europe/Paris", OVERRIDES, schedules.ConcurrencyPolicy.REPLACE, 60)
FAILED_RUN = faults.FailedRun("fib", runs.run_id_text(RUN), AT, AT + 1000, "BackoffLimitExceeded", 2, "Error", 3, 1)

EVENTS: tuple[Event, ...] = (
    cluster.ClusterFounded("c1"),
    cluster.Checkpoint(),
    cluster.MemberNamed("a", NodeId(1 << 59)),
    cluster.MemberDropped("a"),
    cluster.CheckpointAgreed(Index(50_000), b"h" * 32),
    cluster.LevelRaised(2),
    cluster.ClusterFounded("c1", checks_peer_addresses=True),
    cluster.ClockReset(AT + 86_400_000, AT),
    cluster.DefinitionDeclared(7, "fib", Source.CONFIGURATION, DEFINITION),
    cluster.DefinitionDeclared(8, "default", Source.BUILT_IN, Definition()),
    cluster.DefinitionDeclared(9, "cron", Source.ANNOTATION, Definition()),
    cluster.DefinitionRemoved("fib"),
    cluster.DependencyChanged("db", ready=True),
    cluster.DependencyChanged("db", ready=False, reason="0 of 1 replicas"),
    cluster.DiscoveryRefused("cron", ("spec.suspend: expected true",)),
    cluster.DiscoveryRefused("cron", ()),
    cluster.SightLost("Jobs", "403: forbidden"),
    cluster.SightLost("Jobs", ""),
    cluster.EffectsFailing("403: forbidden"),
    ForeignJobsChanged((ForeignCluster("c0", True, 12, 1),), (HeldSlots("fib", 1),)),
    *(HistoryDropped("node-1", Index(50_000), reason) for reason in DropReason),
    ArchiveAdvanced("9f86d081884c7d65", Index(50_000)),
    ArchiveAdvanced("9f86d081884c7d65", Index(50_000), 100, 200),
    ArchiveForgotten("9f86d081884c7d65"),
    runs.RunEnqueued(RUN, "fib", 7),
    runs.RunEnqueued(RUN, "fib", 7, OVERRIDES, "a/path"),
    runs.RunEnqueued(RUN, "fib", 7, Overrides(depends_on=())),
    runs.RunAdmitted(RUN),
    runs.RunBound(RUN, "uid"),
    runs.AttemptStarted(RUN, 1, AT),
    runs.AttemptEnded(RUN, 1, AT, 137, "OOMKilled"),
    runs.AttemptEnded(RUN, 1, AT, 0, "Completed", "the secret file of A is empty"),
    runs.AttemptEnded(RUN, 1, AT, 0, "Completed", cpu_ms=1500, peak_memory_bytes=4096),
    runs.AttemptEnded(RUN, 1, AT, 0, "Completed", finishing=True),
    runs.AttemptEnded(RUN, 1, AT, None, "NodeLost"),
    runs.ImageNotPulled(RUN, "no such image"),
    runs.ImageWaitEnded(RUN),
    runs.ImageGivenUp(RUN),
    runs.RunSucceeded(RUN),
    runs.RunFailed(RUN, "JobVanished"),
    runs.RunFailed(RUN, "CreateRejected", "no such thing"),
    runs.RunDeleted(RUN),
    runs.RunGone(RUN),
    runs.FollowUpEnqueued(RUN, "report", runs.RunId(b"9876543210")),
    runs.FollowUpDropped(RUN, "report", "the queue is full"),
    QueuePaused("fib"),
    QueuePaused("fib", AT, "maintenance"),
    QueueResumed("fib"),
    QueueLimitChanged("fib", 2, AT, "maintenance"),
    QueueLimitChanged("fib"),
    cluster.DefinitionDeclared(13, "fib", Source.CONFIGURATION, CHAINED),
    runs.RunsExpired((RUN, runs.RunId(b"9876543210"))),
    runs.KeyUsed(b"k" * 16, b"b" * 16, RUN),
    runs.KeyUsed(b"k" * 16, b"b" * 16, RUN, "fib", 60_000),
    runs.KeyUsed(b"k" * 16, b"b" * 16, RUN, "fib", 60_000, skipped=(2, 1)),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.API, schedules.Plan("@daily", "UTC"), AT),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.CONFIGURATION, PLAN, -1, AT, AT, unfinished=(RUN,)),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.API, PLAN, AT, alias="customer-17", replaces=True),
    schedules.ScheduleRemoved(SCHEDULE, "fib"),
    schedules.SchedulePaused(SCHEDULE, "fib"),
    schedules.ScheduleResumed(SCHEDULE, AT, "fib"),
    schedules.ScheduleRetimed(SCHEDULE, AT, "fib"),
    schedules.ScheduleFired(SCHEDULE, AT, RUN, AT + 60_000),
    schedules.ScheduleFired(SCHEDULE, AT, RUN, AT + 60_000, replaced=(runs.RunId(b"9876543210"),)),
    schedules.ScheduleSkipped(SCHEDULE, AT, AT + 60_000, 2, schedules.SkipReason.NO_LEADER, AT + 120_000, "", "fib"),
    schedules.ScheduleSkipped(SCHEDULE, AT, AT, 1, schedules.SkipReason.REFUSED, -1, "the queue is full", "fib"),
    schedules.ScheduleSkipped(SCHEDULE, AT, AT, 1, schedules.SkipReason.DEADLINE, AT + 60_000, "", "fib"),
    schedules.ScheduleSkipped(SCHEDULE, AT, AT, 1, schedules.SkipReason.OVERLAP, AT + 60_000, "", "fib"),
    schedules.ScheduleSkipped(SCHEDULE, AT, AT, 1, schedules.SkipReason.PAUSED, AT + 60_000, "", "fib"),
    schedules.ScheduleAdded(
        SCHEDULE, "fib", Source.API, schedules.Plan("@daily", "UTC", concurrency=schedules.ConcurrencyPolicy.FORBID), AT
    ),
    schedules.BackupExpected("node-1", 1_700_000_000_000, 50_000),
    schedules.BackupRestored("c1", 50_000, 3),
    cluster.DefinitionDeclared(
        10, "fib", Source.CONFIGURATION, Definition(allowed_overrides=("Args", "Environments/A_*"))
    ),
    cluster.DefinitionDeclared(11, "fib", Source.CONFIGURATION, Definition(allowed_overrides=())),
    schedules.ScheduleAdded(
        SCHEDULE, "fib", Source.API, schedules.Plan("@daily", "UTC"), AT, author=schedules.Author.INTERNAL
    ),
    schedules.ScheduleAdded(
        SCHEDULE, "fib", Source.API, schedules.Plan("@daily", "UTC"), AT, author=schedules.Author.EXTERNAL
    ),
    runs.RunStopping(RUN, "Cancelled"),
    runs.RunStopping(RUN, "StartDeadlineExceeded", "why"),
    runs.RunEnqueued(RUN, "fib", 1, retry_of=runs.RunId(b"9876543210")),
    cluster.LeaderTransferRequested("a", "b"),
    schedules.ScheduleMadeUp(SCHEDULE, AT, RUN, "fib"),
    runs.RunEnqueued(RUN, "fib", 1, scheduled_at=AT),
    runs.RunEnqueued(RUN, "fib", 1, declared=True),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.ANNOTATION, schedules.Plan("@daily", "UTC", catches_up=True), AT),
    cluster.DefinitionDeclared(1, "a_b", Source.ANNOTATION, Definition(job_metadata=b"{}", pod_failure_policy=b"{}")),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.API, schedules.Plan("0 0 L * *", "UTC", calendar_day="L"), AT),
    schedules.ScheduleAdded(
        SCHEDULE, "fib", Source.API, schedules.Plan("0 0 * * 6-0", "UTC", range_to_sunday=True), AT
    ),
    cluster.DefinitionDeclared(
        13, "fib", Source.CONFIGURATION, Definition(start_deadline_seconds=60, stop_sidecars=True)
    ),
    runs.OutputKept(RUN, "fib", 1, b"no database\n\xff", truncated=True),
    runs.OutputKept(RUN, "fib", 2, b"", error="the pod is gone"),
    cluster.DefinitionDeclared(12, "fib", Source.CONFIGURATION, Definition(keep_failed_output_bytes=0)),
    cluster.DefinitionDeclared(
        13,
        "fib",
        Source.CONFIGURATION,
        Definition(
            notify=(
                Subscription("ops", (NotifyOutcome.FAILED, NotifyOutcome.SUCCEEDED, NotifyOutcome.SCHEDULE_SKIPPED)),
            )
        ),
    ),
    notifications.NotificationDelivered(
        RUN, "fib", notifications.NotificationId(b"n" * 10), "ops", NotifyOutcome.FAILED
    ),
    *(
        notifications.NotificationGivenUp(
            None, "fib", notifications.NotificationId(b"n" * 10), "ops", NotifyOutcome.SCHEDULE_SKIPPED, reason, "503"
        )
        for reason in notifications.GiveUpReason
    ),
    notifications.NotificationReleased("ops", "fib"),
    notifications.WebhookFailing("ops", "503"),
    cluster.DependencyWoken("db"),
    cluster.DependencyReleased("db"),
    cluster.DefinitionDeclared(13, "fib", Source.CONFIGURATION, Definition(max_priority=5, max_delay_seconds=60)),
    runs.RunEnqueued(RUN, "fib", 7, Overrides(priority=-3, not_before=AT)),
    runs.RunDue(RUN),
    runs.GroupEnqueued(RUN, 3),
    runs.RunEnqueued(RUN, "fib", 7, group=runs.RunId(b"9876543210")),
    runs.GroupEnded(RUN, 3, 2),
    runs.AttemptStarted(RUN, 1, AT, "sha256:" + "ab" * 32),
    runs.ResultKept(RUN, b"42\xff", truncated=True),
    cluster.DefinitionDeclared(
        14,
        "fib",
        Source.CONFIGURATION,
        Definition(
            environments=(EnvironmentVariable("A", file="/a"),), keep_result=True, keep_succeeded_output_bytes=9
        ),
    ),
    cluster.DefinitionDeclared(13, "all", Source.CONFIGURATION, Definition(group_of=("fib",))),
    cluster.DefinitionDeclared(1, "fib", Source.CONFIGURATION, Definition(working_directory="/w", container=b"{}")),
    cluster.DefinitionDeclared(
        14, "fib", Source.CONFIGURATION, Definition(requeue=Requeue(5, 30, (2,)), replace_queued=True)
    ),
    runs.RunEnqueued(RUN, "fib", 7, Overrides(concurrency_key="acme"), requeues=2, debounce_until=AT),
    runs.RunFailed(RUN, "Error", requeued_as=runs.RunId(b"the-second")),
    runs.RunFailed(RUN, "Cancelled", replaced_by=runs.RunId(b"the-second")),
    runs.RequeueDropped(RUN, "the queue is full"),
    cluster.DefinitionDeclared(
        14,
        "fib",
        Source.CONFIGURATION,
        Definition(notify=(Subscription("ops", JOB_OUTCOMES[:6], 20),), expect_success_seconds=60),
    ),
    notifications.JobOverdue("fib", AT, 60),
    notifications.JobRecovered("fib", AT),
    cluster.DefinitionDeclared(
        14,
        "fib",
        Source.CONFIGURATION,
        Definition(
            parameters=(
                Parameter("A", required=True, description="a"),
                Parameter("B", ParameterType.BOOLEAN),
                Parameter("N", ParameterType.INTEGER, default="1", choices=("1", "2"), minimum=0, maximum=9),
            )
        ),
    ),
    runs.RunEnqueued(RUN, "fib", 14, Overrides(parameters=(ParameterValue("A", "acme"),))),
    runs.RunEnqueued(RUN, "fib", 1, owner="ci"),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.API, schedules.Plan("@daily", "UTC"), AT, owner="ops"),
    cluster.DefinitionDeclared(14, "fib", Source.CONFIGURATION, Definition(pool="db", number_parallel_per_key=1)),
    PoolChanged("db", 5),
    PoolChanged("db"),
    PoolPaused("db", AT, "maintenance"),
    PoolPaused("all", is_copy=True),
    PoolResumed("db"),
    PoolRetired("db"),
    PoolChanged("db", 5, 60),
    PoolHoldEnded("db", AT),
    runs.RunGone(RUN, may_have_started=True),
    cluster.DefinitionDeclared(14, "fib", Source.CONFIGURATION, Definition(store_output_days=3)),
    cluster.DefinitionDeclared(14, "fib", Source.CONFIGURATION, Definition(description="Adds numbers.")),
    *(cluster.DefinitionDeclared(14, "fib", Source.CONFIGURATION, each) for each in WITH_HOOKS.values()),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.API, schedules.Plan("@daily", "UTC"), AT, administrator="alice"),
    cluster.DefinitionDeclared(14, "fib", Source.CONFIGURATION, Definition(finishes_on_stop=True)),
    runs.RunSucceeded(RUN, "its end was not observed"),
    runs.PodChosen(RUN, "pod", 1),
    runs.RunWarned(RUN, "it ran twice"),
    runs.RunEnqueued(RUN, "fib", 1, scheduled_at=AT, scheduled_date="2023-11-14"),
    runs.RunEnqueued(RUN, "fib", 1, external=True),
    runs.RunEnqueued(RUN, "fib", 1, external=False),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.API, schedules.Plan("@daily", "UTC"), AT, job_removed=True),
    schedules.ScheduleAdded(
        SCHEDULE,
        "fib",
        Source.API,
        schedules.Plan("@daily", "UTC"),
        AT,
        move=schedules.Move(AT, AT, "0 9 * * *", "UTC", (AT,)),
    ),
    cluster.DefinitionDeclared(14, "fib", Source.CONFIGURATION, WITH_EVENT_HEADER),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.CONFIGURATION, schedules.Plan("@daily", "UTC"), AT, missed_at=AT),
    runs.RunStopping(RUN, "Cancelled", stays_owed=True),
    runs.RunFailed(RUN, "Cancelled", stays_owed=True),
    runs.RunDeleted(RUN, stays_owed=True),
    schedules.ScheduleRemoved(SCHEDULE, "fib", successor=schedules.ScheduleId(b"the-second")),
    schedules.ScheduleRemoved(SCHEDULE, "fib", window_ms=86_400_000),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.ANNOTATION, schedules.Plan("@daily", "UTC"), AT, may_have_run=True),
    schedules.JobDismissed("fib"),
    faults.FaultsChanged(("ops",)),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        began=faults.FaultList(1, (faults.Fault("key", "ScheduleSkipped", "fib", "skipped", schedule=SCHEDULE),)),
        ended=faults.FaultList(),
        ongoing=faults.FaultList(),
    ),
    faults.FaultsChanged(
        ("chat", "ops"),
        changed=(faults.ReportedFault("key", "ScheduleSkipped", "fib", "skipped", ("a",), SCHEDULE, AT, True),),
        forgotten=("old",),
        others=(("RunFailed", 7),),
        counted=("fib",),
        reminded_at=AT,
    ),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        began=faults.FaultList(
            2, (faults.Fault("key", "RunFailed", "fib", "failed", "show", "fib/1", ("a",), 2, FAILED_RUN),)
        ),
        ended=faults.FaultList(1, (faults.Fault("old", "Problem", "", "full"),)),
        ongoing=faults.FaultList(),
        output_lines=5,
        follows_loss=True,
    ),
    notifications.NotificationDelivered(None, "", notifications.NotificationId(RUN), "ops", NotifyOutcome.FAULTS),
    cluster.DefinitionDeclared(14, "fib", Source.CONFIGURATION, WITH_SHOWN_PARAMETER),
    notifications.NotificationDelivered(RUN, "fib", notifications.NotificationId(RUN), "ops", NotifyOutcome.CANCELLED),
    runs.RunEnqueued(RUN, "fib", 14, WITHHELD_VALUE),
    faults.FaultsChanged(("ops",), noticed=("key",), affected=(faults.AffectedWork("key", "fib", "id", SCHEDULE, AT),)),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        began=faults.FaultList(
            1, (faults.Fault("a", "RunFailed", "fib", "", time_zone="CET", retry_command="a", list_command="b"),)
        ),
        ended=faults.FaultList(2, tuple(faults.Fault("b", "", "", "", outcome=each) for each in faults.FaultOutcome)),
        ongoing=faults.FaultList(),
        notices=faults.FaultList(1),
    ),
    schedules.JobDismissed("fib", ("SchedulePaused", "WorkLate")),
    faults.FaultsChanged(
        ("ops",),
        (faults.ReportedFault("key", "RunFailed", "fib", "", failing_schedules=2, peak_failures=10, peak_at=AT),),
    ),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        began=faults.FaultList(),
        ended=faults.FaultList(),
        ongoing=faults.FaultList(1, (faults.Fault("key", "RunFailed", "fib", "", failing_schedules=2),)),
    ),
    schedules.JobDismissed("fib", note="OPS-142"),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        began=faults.FaultList(1, (faults.Fault("key", "ScheduleSkipped", "fib", "", make_up_command="command"),)),
        ended=faults.FaultList(),
        ongoing=faults.FaultList(),
    ),
    schedules.ScheduleMadeUp(SCHEDULE, AT, RUN, "fib", was_refused=True, replaced=(RUN,)),
    schedules.ScheduleMadeUp(SCHEDULE, AT, RUN, "fib", after_failure=True),
    schedules.MakeUpGivenUp(SCHEDULE, AT, "fib"),
    schedules.BackupRestored("c1", 50_000, 3, is_full=True),
    schedules.ScheduleAdded(
        SCHEDULE,
        "fib",
        Source.API,
        schedules.Plan("0 8 * * *", "UTC", not_before="2030-01-01", not_after="2030-01-31T12:00:00Z"),
        AT,
        passed_over=AT - 1,
        owed_from=AT - 2,
        owed_until=AT + 2,
    ),
    cluster.DefinitionDeclared(15, "fib", Source.CONFIGURATION, Definition(catch_up_seconds=604_800)),
    schedules.ScheduleFired(SCHEDULE, AT, RUN, AT + 60_000, instead_of=(AT - 60_000,)),
    schedules.ScheduleMadeUp(SCHEDULE, AT, RUN, "fib", instead_of=(AT - 60_000,)),
    schedules.ScheduleSkipped(
        SCHEDULE,
        AT - 60_000,
        AT,
        2,
        schedules.SkipReason.NO_LEADER,
        AT + 60_000,
        instants=(AT - 60_000, AT),
        waiting=1,
        instead_of=(AT - 120_000,),
    ),
    runs.RunSucceeded(RUN, only_own_time=True),
    cluster.DefinitionDeclared(16, "fib", Source.CONFIGURATION, Definition(any_success_counts=True)),
    schedules.NoticesDismissed("fib", ("SchedulePaused",), "OPS-142"),
    faults.FaultsChanged(("ops",), (faults.ReportedFault("key", "RunFailed", "fib", "", seen_at=AT),)),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        began=faults.FaultList(
            1, (faults.Fault("key", "RunFailed", "fib", "", dismiss_command="command", further_schedules=(SCHEDULE,)),)
        ),
        ended=faults.FaultList(),
        ongoing=faults.FaultList(),
    ),
    runs.FailuresExpired(AT),
    schedules.FailureUnlisted(RUN, schedules.WorkOutcome.MERGED, "fib", by_id="b" * 16),
    schedules.FailureUnlisted(RUN, schedules.WorkOutcome.DONE, "fib", by_id="c" * 16),
    schedules.FailureUnlisted(RUN, schedules.WorkOutcome.GIVEN_UP, "fib"),
    schedules.ScheduleDismissed(SCHEDULE, "fib"),
    schedules.ScheduleDismissed(SCHEDULE, "fib", instant=AT),
    schedules.ScheduleDismissed(SCHEDULE, "fib", ("a" * 16,), schedules.OpenFailure("b" * 16, AT), "OPS-142"),
    schedules.RunDismissed("a" * 16, "fib"),
    schedules.RunDismissed(
        "a" * 16,
        "fib",
        run_ids=("c" * 16,),
        schedule=SCHEDULE,
        instant=AT,
        last_failure=schedules.OpenFailure("b" * 16, AT),
        neighbour=schedules.OpenFailure("d" * 16, AT, AT - 60_000),
        note="OPS-142",
    ),
    runs.RunEnqueued(RUN, "fib", 14, Overrides(("acme",), work=b"a12345678")),
    runs.RunEnqueued(RUN, "fib", 14, Overrides(own_time=True), scheduled_at=AT),
    runs.RunEnqueued(RUN, "fib", 14, Overrides(first_id="aaaaaaaaaaaaaaab"), retry_of=RUN),
    runs.RunEnqueued(RUN, "fib", 14, Overrides(is_newest=True), retry_of=RUN),
    schedules.ScheduleAdded(
        SCHEDULE,
        "fib",
        Source.API,
        schedules.Plan("@daily", "UTC"),
        AT,
        replaces=True,
        decided_day="2026-03-01",
        decided_expression="0 9 * * *",
        late_days=(schedules.LateDay(AT, AT - 60_000),),
    ),
    schedules.ScheduleSkipped(SCHEDULE, AT, AT, 1, schedules.SkipReason.PASSED_OVER, AT + 1, day_offsets=(-1,)),
    schedules.ScheduleAdded(
        SCHEDULE, "fib", Source.CONFIGURATION, schedules.Plan("@daily", "UTC", alias="acme"), AT, may_be_edit=True
    ),
    schedules.ScheduleAdded(SCHEDULE, "fib", Source.API, schedules.Plan("@daily", "Asia/Tokyo"), AT, utc_offset=32_400),
    schedules.ScheduleResumed(SCHEDULE, AT, "fib", utc_offset=0),
    schedules.ScheduleRetimed(SCHEDULE, AT, "fib", (schedules.LateDay(AT, AT - 60_000),), utc_offset=3600),
    schedules.ScheduleFired(SCHEDULE, AT, RUN, AT + 60_000, utc_offset=-28_800),
    schedules.ScheduleSkipped(SCHEDULE, AT, AT, 1, schedules.SkipReason.DEADLINE, AT + 60_000, utc_offset=3600),
    cluster.DefinitionDeclared(17, "fib", Source.CONFIGURATION, Definition(done_by="06:00")),
    runs.RunEnqueued(RUN, "fib", 17, due_time=runs.DueTime(AT, "Europe/Paris", AT + 900_000, AT + 60_000)),
    runs.RunEnqueued(RUN, "fib", 17, due_time=runs.DueTime(AT, "Europe/Paris", moved_ms=1_800_000)),
    faults.FaultsChanged(
        ("ops",),
        (
            faults.ReportedFault(
                "key", "RunFailed", "fib", "", began_at=AT, heard_by=("ops",), outcome=faults.FaultOutcome.CLOSED
            ),
        ),
        early_at=AT,
    ),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        faults.FaultList(1, (faults.Fault("key", "RunFailed", "fib", "failed", began_at=AT),)),
        faults.FaultList(),
        faults.FaultList(),
    ),
    faults.FaultsChanged(("ops",), (faults.ReportedFault("key", "WorkLate", "fib", "", deadline=AT),)),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        faults.FaultList(1, (faults.Fault("key", "WorkLate", "fib", "late", late_count=2, deadline=AT),)),
        faults.FaultList(),
        faults.FaultList(),
    ),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        faults.FaultList(1, (faults.Fault("key", "RunFailed", "fib", "", failed_runs=("succxwowdgtpbq2z",)),)),
        faults.FaultList(),
        faults.FaultList(),
    ),
    faults.FaultsChanged(("ops",), warned=(("fib", AT),)),
    faults.FaultMessageQueued(
        ("ops",),
        AT,
        faults.FaultList(),
        faults.FaultList(),
        faults.FaultList(),
        notices=faults.FaultList(1, (faults.Fault("key", "DeadlineAtRisk", "fib", "", deadline=AT, expected_end=AT),)),
    ),
)
"""Every event, in every form in which it is written. Add new ones here, and their lines to the golden file."""
