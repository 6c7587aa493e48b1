"""The frozen names of events and their fields in the lines of an archive.

Names are matched with fields by position, as in the log, so renaming a class or a field changes no line. A field that
has its default is left out, so adding one changes no line either. A name in a released version never changes.

A row has the line's `type` (nothing for a nested struct), then a name for each field, perhaps with a kind:

    name:json       a JSON document, as text; the values of variables and annotations in it are secret
    name:secret     text or bytes that are replaced by a digest, unless the archive keeps values
    name:digest     a plain digest of anything that contains a secret; a keyed one of the same length replaces it
    name>Type       ids of runs other than the line's own; each gets a line of this type instead
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from slimjobs.eventlog.events import (
    actors,
    archives,
    cluster,
    definitions,
    foreign_jobs,
    notifications,
    queues,
    retention,
    runs,
    schedules,
)

EVENT_FORMS: Final[Mapping[type[msgspec.Struct], str]] = {
    cluster.ClusterFounded: "ClusterFounded cluster checks_peer_addresses",
    cluster.Checkpoint: "Checkpoint",
    cluster.MemberNamed: "MemberNamed name node",
    cluster.MemberDropped: "MemberDropped name",
    cluster.LeaderTransferRequested: "LeaderTransferRequested leader to",
    cluster.CheckpointAgreed: "CheckpointAgreed checkpoint state_hash:digest",
    cluster.LevelRaised: "LevelRaised level",
    cluster.ClockReset: "ClockReset from_ms to_ms",
    cluster.DefinitionDeclared: "DefinitionDeclared version job source definition",
    cluster.DefinitionRemoved: "DefinitionRemoved job",
    cluster.DependencyChanged: "DependencyChanged name ready reason",
    cluster.DependencyWoken: "DependencyWoken name",
    cluster.DependencyReleased: "DependencyReleased name",
    cluster.DiscoveryRefused: "DiscoveryRefused name problems",
    cluster.SightLost: "SightLost resource detail",
    cluster.EffectsFailing: "EffectsFailing detail",
    foreign_jobs.ForeignJobsChanged: "ForeignJobsChanged clusters held",
    retention.HistoryDropped: "HistoryDropped name through reason",
    archives.ArchiveAdvanced: "ArchiveAdvanced archive through gap_first gap_last",
    archives.ArchiveForgotten: "ArchiveForgotten archive",
    runs.RunEnqueued: "RunEnqueued run job version overrides path retry_of>RunRetried scheduled_at declared",
    runs.RunDue: "RunDue run",
    runs.RunAdmitted: "RunAdmitted run",
    runs.RunBound: "RunBound run uid",
    runs.AttemptStarted: "AttemptStarted run attempt started_at",
    runs.AttemptEnded: "AttemptEnded run attempt ended_at exit_code reason",
    runs.OutputKept: "OutputKept run job attempt output:secret truncated error",
    runs.ImageNotPulled: "ImageNotPulled run detail",
    runs.ImageWaitEnded: "ImageWaitEnded run",
    runs.ImageGivenUp: "ImageGivenUp run",
    runs.RunStopping: "RunStopping run reason detail",
    runs.RunSucceeded: "RunSucceeded run",
    runs.RunFailed: "RunFailed run reason detail",
    runs.RunDeleted: "RunDeleted run",
    runs.RunGone: "RunGone run",
    runs.RunsExpired: "RunsExpired runs>RunExpired",
    runs.KeyUsed: "KeyUsed key:digest body:digest runs>RunKeyed job lifetime_ms",
    runs.FollowUpEnqueued: "FollowUpEnqueued run target follow_up>RunIsFollowUp",
    runs.FollowUpDropped: "FollowUpDropped run target detail",
    queues.QueuePaused: "QueuePaused job until reason",
    queues.QueueResumed: "QueueResumed job",
    queues.QueueLimitChanged: "QueueLimitChanged job limit until reason",
    notifications.NotificationDelivered: "NotificationDelivered run job notification webhook outcome",
    notifications.NotificationGivenUp: "NotificationGivenUp run job notification webhook outcome reason error",
    notifications.NotificationReleased: "NotificationReleased webhook job",
    notifications.WebhookFailing: "WebhookFailing webhook error",
    schedules.ScheduleAdded: (
        "ScheduleAdded schedule job source plan next_due last_fired paused_since unfinished>RunUnfinished author"
    ),
    schedules.ScheduleRemoved: "ScheduleRemoved schedule job",
    schedules.SchedulePaused: "SchedulePaused schedule job",
    schedules.ScheduleResumed: "ScheduleResumed schedule next_due job",
    schedules.ScheduleRetimed: "ScheduleRetimed schedule next_due job",
    schedules.ScheduleFired: "ScheduleFired schedule instant run next_due replaced>RunReplaced",
    schedules.ScheduleSkipped: "ScheduleSkipped schedule first last count reason next_due detail job",
    schedules.ScheduleMadeUp: "ScheduleMadeUp schedule instant run job",
    schedules.BackupExpected: "BackupExpected node backup_at backup_index",
    schedules.BackupRestored: "BackupRestored cluster backup_index schedules",
}

NESTED_FORMS: Final[Mapping[type[msgspec.Struct], str]] = {
    actors.Actor: "kind address request_id pod service_account user name node schedule instant",
    definitions.Definition: (
        "image images_whitelist resources depends_on environments backoff_limit visibility number_parallel_job "
        "ttl_seconds_after_finished restart_policy args command pod_template:json max_queued_jobs "
        "active_deadline_seconds image_pull_deadline_seconds allow_reference_overrides allowed_overrides "
        "keep_failed_output_bytes on_success on_failure allow_public_parents notify start_deadline_seconds "
        "stop_sidecars max_priority max_delay_seconds job_metadata:json pod_failure_policy:json"
    ),
    definitions.Overrides: (
        "args image resources environments depends_on backoff_limit ttl_seconds_after_finished restart_policy "
        "priority not_before"
    ),
    definitions.EnvironmentVariable: "name value:secret value_from:json",
    definitions.Resources: "requests limits",
    definitions.Subscription: "webhook on",
    foreign_jobs.ForeignCluster: "cluster predecessor jobs running",
    foreign_jobs.HeldSlots: "job slots",
    schedules.Plan: (
        "expression time_zone overrides concurrency starting_deadline_seconds calendar_day catches_up range_to_sunday"
    ),
}
