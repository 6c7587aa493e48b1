"""Examples of responses for the OpenAPI document: those that are long, or that several routes share."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.machine.requests.queries import MemberRole, MemberRow
from slimjobs.core.node.backups.document import BackupHead, checksum
from slimjobs.core.node.history import rendering
from slimjobs.eventlog.events.actors import ActorKind
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Resources, Source, Visibility
from slimjobs.eventlog.events.record import TYPE_NAMES
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, SkipReason
from slimjobs.http import rendering as http_rendering
from slimjobs.projections.history.views import ChangeTopic, HistoryStatus, HistoryWait
from slimjobs.projections.views import Fire, FireOutcome, RunEvent, RunRow, RunStatus, Why, WhyKind

ID: Final = "aaaaaaaaaaaaaaaa"
AT: Final = 1_760_000_000_000

DEFINITION: Final = http_rendering.definition_json(
    Definition(
        image="fibonacci:1",
        images_whitelist=("fibonacci:*",),
        args=("42",),
        resources=Resources({"cpu": "400m"}, {"cpu": "400m"}),
        environments=(EnvironmentVariable("LEVEL", "debug"),),
        visibility=Visibility.PUBLIC,
        number_parallel_job=2,
    ),
    viewer=ADMINISTRATOR,
)
OBJECT: Final = f"fibonacci-slimfaas-job-{ID}"
ROW: Final = RunRow(ID, OBJECT, RunStatus.QUEUED, 1, AT)
DETAIL: Final = http_rendering.RunJson(
    id=ID,
    name=OBJECT,
    status=RunStatus.QUEUED,
    position_in_queue=1,
    in_queue_timestamp=AT,
    start_timestamp=-1,
    finish_timestamp=-1,
    reason="",
    attempts=0,
    job="fibonacci",
    path="",
    definition=DEFINITION,
    events=[RunEvent(7, AT, TYPE_NAMES[RunEnqueued])],
    why=[Why(WhyKind.CAP, "2 of 2 runs hold a slot", AT, (ID,))],
)
STATUS_NOW: Final = http_rendering.StatusJson(
    [
        http_rendering.DefinitionStatusJson(
            name="fibonacci",
            source=Source.CONFIGURATION,
            visibility=Visibility.PUBLIC,
            number_parallel_job=2,
            queued=1,
            occupied=0,
            queue=[ROW],
            active=[],
            schedules=[],
            definition=DEFINITION,
            removed=False,
            last_ended=None,
        )
    ],
    [],
)
SCHEDULE: Final = http_rendering.ScheduleJson(
    id=ID,
    name="fibonacci",
    schedule="0 0 * * *",
    next_execution_timestamp=AT,
    last_execution_timestamp=-1,
    source=Source.API,
    time_zone="UTC",
    paused=False,
    concurrency_policy=ConcurrencyPolicy.ALLOW,
    starting_deadline_seconds=200,
    args=["42"],
)
FIRE: Final = Fire(AT, AT, 1, FireOutcome.FIRED, 3, "", ID)
EVENT: Final = (
    f'{{"Index":"7.0","At":{AT},"Cause":"external","Type":"RunEnqueued","Job":"fibonacci","Id":"{ID}","Definition":2}}'
)
CLUSTER: Final = http_rendering.ClusterJson(
    "c1",
    "a",
    3,
    [
        MemberRow(
            name="a",
            address="a.jobs:3262",
            role=MemberRole.LEADER,
            voter=True,
            index=7,
            commit_index=7,
            lag_entries=0,
            last_contact_ms=0,
            version="0.1.0",
            checkpoint_index=5,
            checkpoint_hash="c0ffee",
        )
    ],
    "a",
    2,
)
CALLER: Final = rendering.CallerJson(ActorKind.INTERNAL, "10.0.0.7", "4021c562-38", user="alice")
PAST_RUN: Final = rendering.HistoryRunJson(
    id=ID,
    name=OBJECT,
    status=HistoryStatus.FAILED,
    position_in_queue=-1,
    in_queue_timestamp=AT,
    start_timestamp=AT + 500,
    finish_timestamp=AT + 3000,
    reason="BackoffLimitExceeded",
    attempts=1,
    job="fibonacci",
    args=["42"],
    image="fibonacci:1",
    exit_code=1,
    schedule="",
    caller=CALLER,
    partial=False,
    retry_of="",
)
PAST_DETAIL: Final = rendering.HistoryRunDetailJson(
    **msgspec.structs.asdict(PAST_RUN),
    path="",
    definition=msgspec.to_builtins(DEFINITION),
    events=[rendering.HistoryEventJson(7, AT, TYPE_NAMES[RunEnqueued], "", CALLER)],
    attempt_list=[rendering.AttemptJson(1, AT + 900, AT + 3000, 1, "Error", True)],
    wait_milliseconds=500,
    waits=[HistoryWait(WhyKind.CAP, "2 of 2 runs hold a slot", (ID,), AT, AT + 500, 7)],
    retries=[],
    log_events=[{"Index": "7.0", "At": AT, "Type": TYPE_NAMES[RunEnqueued], "Job": "fibonacci", "Id": ID}],
)
STATS: Final = rendering.StatsJson(
    job="fibonacci",
    from_ms=AT,
    to_ms=AT + 3_600_000,
    succeeded=58,
    failed=2,
    deleted=0,
    wait_milliseconds=rendering.PercentilesJson(2, 500, 900, 900),
    run_milliseconds=rendering.PercentilesJson(2500, 3100, 4000, 4000),
)
SKIP: Final = rendering.SkipJson("fibonacci", ID, AT, AT, SkipReason.OVERLAP)
CHANGE: Final = rendering.ChangeJson(
    index=7,
    at=AT,
    kind=ChangeTopic.SCHEDULE,
    name=ID,
    job="fibonacci",
    action="Paused",
    caller=CALLER,
    fields=[rendering.FieldChangeJson("Paused", False, True)],
    partial=False,
)
COMPARISON: Final = rendering.ComparisonJson(
    last_success=rendering.OutcomeJson(ID, "fibonacci", HistoryStatus.SUCCEEDED, "", AT - 9000, AT - 8000),
    differences=[rendering.DifferenceJson("Args", ["30"], ["42"], AT - 5000)],
    not_compared=[],
    successes=20,
    run_milliseconds=rendering.AmountJson(2500, 1000, 1100),
    wait_milliseconds=rendering.AmountJson(500, 0, 0),
    cpu_seconds=rendering.AmountJson(2.4, 0.9, 0.9),
    peak_memory_bytes=rendering.AmountJson(None, None, None),
)
BACKUP: Final = BackupHead(1, "c1", 7, AT, checksum([]), [])
