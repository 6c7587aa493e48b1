"""The name of each struct and enum under `components/schemas`.

Client generators turn these strings into class names, so a released one never changes, even if our class is renamed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from slimjobs.core.configuration.rendering import ResourcesJson, SubscriptionJson, VariableJson
from slimjobs.core.machine.requests.queries import MemberRole, MemberRow
from slimjobs.core.node.backups.document import BackupHead
from slimjobs.core.node.event_feed.records import RecordPage, StoredRecord
from slimjobs.core.node.history.rendering import (
    AttemptJson,
    CallerJson,
    ChangeJson,
    FieldChangeJson,
    HistoryEventJson,
    HistoryRunDetailJson,
    HistoryRunJson,
    OutcomeJson,
    PercentilesJson,
    RecentJson,
    StatsJson,
)
from slimjobs.eventlog.events.actors import ActorKind
from slimjobs.eventlog.events.definitions import NotifyOutcome, RestartPolicy, Source, Visibility
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.http.openapi.wire import (
    BatchItemJson,
    BatchItemRequest,
    ClockResetJson,
    CountJson,
    CreatedJson,
    DryRunJson,
    FiresJson,
    HealthJson,
    MemberRemovedJson,
    PausedJson,
    QueueJson,
    QueueLimitRequest,
    QueuePauseRequest,
    ResourcesRequest,
    RestoredJson,
    ScheduleRequest,
    TransferJson,
    TransferRequest,
    TriggerRequest,
    VariableRequest,
)
from slimjobs.http.routes.archives import ArchiveJson, ArchiveReportRequest
from slimjobs.http.routes.identity import WhoAmIJson
from slimjobs.http.routes.schedule_preview import PreviewJson
from slimjobs.http.routes.slimfaas_status import SlimFaasJobJson, SlimFaasRunJson, SlimFaasScheduleJson
from slimjobs.http.schemas.responses import (
    ClusterJson,
    DefinitionJson,
    DefinitionStatusJson,
    QueueLimitJson,
    QueuePauseJson,
    RunJson,
    ScheduleJson,
    StatusJson,
)
from slimjobs.projections.history.views import ChangeTopic, HistoryCondition, HistoryStatus, HistoryWait, JobLoad
from slimjobs.projections.views import Fire, FireOutcome, FollowUp, RunEvent, RunRow, RunStatus, Why, WhyKind

SCHEMA_NAMES: Final[Mapping[type, str]] = {
    HealthJson: "Alive",
    ArchiveJson: "Archive",
    ArchiveReportRequest: "ArchiveReport",
    AttemptJson: "Attempt",
    CallerJson: "Caller",
    ActorKind: "CallerKind",
    ChangeJson: "Change",
    ChangeTopic: "ChangeKind",
    ClockResetJson: "ClockResetResult",
    ClusterJson: "Cluster",
    ConcurrencyPolicy: "ConcurrencyPolicy",
    CountJson: "Count",
    DefinitionJson: "Definition",
    DefinitionStatusJson: "DefinitionStatus",
    DryRunJson: "DryRun",
    FieldChangeJson: "FieldChange",
    Fire: "Fire",
    FireOutcome: "FireOutcome",
    FiresJson: "Fires",
    FollowUp: "FollowUp",
    BackupHead: "Head",
    HistoryEventJson: "HistoryEvent",
    HistoryRunJson: "HistoryRun",
    HistoryRunDetailJson: "HistoryRunDetail",
    HistoryStatus: "HistoryStatus",
    JobLoad: "JobLoad",
    BatchItemRequest: "LineAsked",
    CreatedJson: "Made",
    BatchItemJson: "MadeOfBatch",
    MemberRemovedJson: "MemberRemoved",
    MemberRole: "MemberRole",
    MemberRow: "MemberRow",
    HistoryCondition: "HistoryCondition",
    NotifyOutcome: "NotifyOutcome",
    OutcomeJson: "Outcome",
    PausedJson: "Paused",
    PercentilesJson: "Percentiles",
    RecentJson: "RecentOutcomes",
    RecordPage: "RecordPage",
    StoredRecord: "StoredRecord",
    QueueJson: "Queue",
    QueueLimitJson: "QueueLimit",
    QueueLimitRequest: "QueueLimitRequest",
    QueuePauseJson: "QueuePause",
    QueuePauseRequest: "QueuePauseRequest",
    ResourcesJson: "Resources",
    ResourcesRequest: "ResourcesAsked",
    RestartPolicy: "RestartPolicy",
    RunJson: "Run",
    RunEvent: "RunEvent",
    RunRow: "RunRow",
    RunStatus: "RunStatus",
    ScheduleJson: "Schedule",
    ScheduleRequest: "ScheduleAsked",
    PreviewJson: "SchedulePreview",
    RestoredJson: "SchedulesRestored",
    SlimFaasJobJson: "SlimFaasJob",
    SlimFaasRunJson: "SlimFaasRun",
    SlimFaasScheduleJson: "SlimFaasSchedule",
    Source: "Source",
    StatsJson: "Stats",
    StatusJson: "Status",
    SubscriptionJson: "Subscription",
    TransferRequest: "TransferAsked",
    TransferJson: "TransferTold",
    TriggerRequest: "TriggerAsked",
    VariableJson: "Variable",
    VariableRequest: "VariableAsked",
    Visibility: "Visibility",
    HistoryWait: "Wait",
    WhoAmIJson: "WhoAmI",
    Why: "Why",
    WhyKind: "WhyKind",
}
