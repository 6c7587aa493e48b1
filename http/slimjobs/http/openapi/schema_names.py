"""The names under `components/schemas` of the structs and enums that lower packages define.

Those of `http` declare theirs with `@schema_name`. Client generators turn these strings into class names, so a released
one never changes, even if our class is renamed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from slimjobs.core.attention import AttentionSeverity
from slimjobs.core.configuration.fields.rendering import (
    HookJson,
    ParameterJson,
    RequeueJson,
    ResourcesJson,
    SubscriptionJson,
    VariableJson,
)
from slimjobs.core.machine.overview.views import MissingItems, MissingWork, OverviewTotals
from slimjobs.core.machine.requests.queries import MemberRole, MemberRow
from slimjobs.core.node.backups.api import SnapshotPage
from slimjobs.core.node.backups.document import BackupHead
from slimjobs.core.node.event_feed.records import RecordPage, StoredRecord
from slimjobs.core.node.history import rendering
from slimjobs.core.node.history.work_status import WorkStatusJson
from slimjobs.core.node.notifications import bodies
from slimjobs.eventlog.events.actors import ActorKind
from slimjobs.eventlog.events.definitions import (
    HookSignature,
    NotifyOutcome,
    ParameterType,
    RestartPolicy,
    Source,
    Visibility,
)
from slimjobs.eventlog.events.roles import Role
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, SkipReason
from slimjobs.projections.history.marks import Mark, MarkKind
from slimjobs.projections.history.views import ChangeTopic, HistoryCondition, HistoryStatus, HistoryWait, JobLoad
from slimjobs.projections.views import Fire, FireOutcome, FollowUp, Progress, RunEvent, RunRow, RunStatus, Why, WhyKind

SCHEMA_NAMES: Final[Mapping[type, str]] = {
    rendering.AttemptJson: "Attempt",
    AttentionSeverity: "AttentionSeverity",
    rendering.CallerJson: "Caller",
    ActorKind: "CallerKind",
    rendering.ChangeJson: "Change",
    ChangeTopic: "ChangeKind",
    ConcurrencyPolicy: "ConcurrencyPolicy",
    rendering.AmountJson: "ComparedAmount",
    rendering.ComparisonJson: "Comparison",
    rendering.DifferenceJson: "Difference",
    rendering.SkipJson: "Skip",
    SkipReason: "SkipReason",
    rendering.FieldChangeJson: "FieldChange",
    Fire: "Fire",
    FireOutcome: "FireOutcome",
    FollowUp: "FollowUp",
    Progress: "Progress",
    BackupHead: "Head",
    rendering.HistoryEventJson: "HistoryEvent",
    rendering.ListedRunJson: "HistoryRun",
    rendering.HistoryRunDetailJson: "HistoryRunDetail",
    HistoryStatus: "HistoryStatus",
    HookJson: "Hook",
    HookSignature: "HookSignature",
    JobLoad: "JobLoad",
    Mark: "LaneMark",
    MarkKind: "LaneMarkKind",
    rendering.LastRunJson: "LastRun",
    OverviewTotals: "OverviewTotals",
    MissingItems: "MissingItems",
    MissingWork: "MissingWork",
    MemberRole: "MemberRole",
    MemberRow: "MemberRow",
    HistoryCondition: "HistoryCondition",
    NotifyOutcome: "NotifyOutcome",
    rendering.OutcomeJson: "Outcome",
    ParameterJson: "Parameter",
    ParameterType: "ParameterType",
    rendering.PercentilesJson: "Percentiles",
    rendering.RecentJson: "RecentOutcomes",
    RecordPage: "RecordPage",
    SnapshotPage: "SnapshotPage",
    StoredRecord: "StoredRecord",
    RequeueJson: "Requeue",
    ResourcesJson: "Resources",
    RestartPolicy: "RestartPolicy",
    Role: "Role",
    rendering.MadeUpByJson: "MadeUpBy",
    rendering.RunDismissalJson: "RunDismissal",
    RunEvent: "RunEvent",
    RunRow: "RunRow",
    RunStatus: "RunStatus",
    Source: "Source",
    rendering.StatsJson: "Stats",
    SubscriptionJson: "Subscription",
    rendering.SettledByJson: "SettledBy",
    rendering.SucceededRetryJson: "SucceededRetry",
    VariableJson: "Variable",
    Visibility: "Visibility",
    HistoryWait: "Wait",
    WorkStatusJson: "WorkStatus",
    Why: "Why",
    WhyKind: "WhyKind",
    bodies.FaultData: "NotifiedFault",
    bodies.FaultsBody: "FaultsNotification",
    bodies.FaultsData: "FaultsNotificationData",
    bodies.OverdueBody: "OverdueNotification",
    bodies.OverdueData: "OverdueNotificationData",
    bodies.RunBody: "RunNotification",
    bodies.RunData: "RunNotificationData",
    bodies.SkippedBody: "SkippedNotification",
    bodies.SkippedData: "SkippedNotificationData",
    bodies.WebhookTestBody: "TestNotification",
    bodies.WebhookTestData: "TestNotificationData",
}
