"""The public name of each event type: the `Type` in `/events`, in a run's events and in the command line's output.

Clients match on these strings, so a released one never changes, even if its class is renamed. They are not stored: the
log identifies an event by its numeric tag.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from slimjobs.eventlog.events.archives import ArchiveAdvanced, ArchiveForgotten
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
    LeaderTransferRequested,
    LevelRaised,
    MemberDropped,
    MemberNamed,
    SightLost,
)
from slimjobs.eventlog.events.foreign_jobs import ForeignJobsChanged
from slimjobs.eventlog.events.notifications import (
    NotificationDelivered,
    NotificationGivenUp,
    NotificationReleased,
    WebhookFailing,
)
from slimjobs.eventlog.events.queues import QueueLimitChanged, QueuePaused, QueueResumed
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.retention import HistoryDropped
from slimjobs.eventlog.events.runs import (
    AttemptEnded,
    AttemptStarted,
    FollowUpDropped,
    FollowUpEnqueued,
    ImageGivenUp,
    ImageNotPulled,
    ImageWaitEnded,
    KeyUsed,
    OutputKept,
    RunAdmitted,
    RunBound,
    RunDeleted,
    RunDue,
    RunEnqueued,
    RunFailed,
    RunGone,
    RunsExpired,
    RunStopping,
    RunSucceeded,
)
from slimjobs.eventlog.events.schedules import (
    BackupExpected,
    BackupRestored,
    ScheduleAdded,
    ScheduleFired,
    ScheduleMadeUp,
    SchedulePaused,
    ScheduleRemoved,
    ScheduleResumed,
    ScheduleRetimed,
    ScheduleSkipped,
)

TYPE_NAMES: Final[Mapping[type[Event], str]] = {
    ClusterFounded: "ClusterFounded",
    Checkpoint: "Checkpoint",
    MemberNamed: "MemberNamed",
    MemberDropped: "MemberDropped",
    LeaderTransferRequested: "LeaderTransferRequested",
    CheckpointAgreed: "CheckpointAgreed",
    LevelRaised: "LevelRaised",
    ClockReset: "ClockReset",
    DefinitionDeclared: "DefinitionDeclared",
    DefinitionRemoved: "DefinitionRemoved",
    DependencyChanged: "DependencyChanged",
    DependencyWoken: "DependencyWoken",
    DependencyReleased: "DependencyReleased",
    DiscoveryRefused: "DiscoveryRefused",
    SightLost: "SightLost",
    EffectsFailing: "EffectsFailing",
    ForeignJobsChanged: "ForeignJobsChanged",
    HistoryDropped: "HistoryDropped",
    ArchiveAdvanced: "ArchiveAdvanced",
    ArchiveForgotten: "ArchiveForgotten",
    RunEnqueued: "RunEnqueued",
    RunDue: "RunDue",
    RunAdmitted: "RunAdmitted",
    RunBound: "RunBound",
    AttemptStarted: "AttemptStarted",
    AttemptEnded: "AttemptEnded",
    OutputKept: "OutputKept",
    ImageNotPulled: "ImageNotPulled",
    ImageWaitEnded: "ImageWaitEnded",
    ImageGivenUp: "ImageGivenUp",
    RunStopping: "RunStopping",
    RunSucceeded: "RunSucceeded",
    RunFailed: "RunFailed",
    RunDeleted: "RunDeleted",
    RunGone: "RunGone",
    RunsExpired: "RunsExpired",
    KeyUsed: "KeyUsed",
    FollowUpEnqueued: "FollowUpEnqueued",
    FollowUpDropped: "FollowUpDropped",
    QueuePaused: "QueuePaused",
    QueueResumed: "QueueResumed",
    QueueLimitChanged: "QueueLimitChanged",
    NotificationDelivered: "NotificationDelivered",
    NotificationGivenUp: "NotificationGivenUp",
    NotificationReleased: "NotificationReleased",
    WebhookFailing: "WebhookFailing",
    ScheduleAdded: "ScheduleAdded",
    ScheduleRemoved: "ScheduleRemoved",
    SchedulePaused: "SchedulePaused",
    ScheduleResumed: "ScheduleResumed",
    ScheduleRetimed: "ScheduleRetimed",
    ScheduleFired: "ScheduleFired",
    ScheduleSkipped: "ScheduleSkipped",
    ScheduleMadeUp: "ScheduleMadeUp",
    BackupExpected: "BackupExpected",
    BackupRestored: "BackupRestored",
}


def type_name(event: Event) -> str:
    """The public name of this event's type."""
    return TYPE_NAMES[type(event)]
