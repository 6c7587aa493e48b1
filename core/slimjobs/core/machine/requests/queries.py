"""Queries. Each is a linearizable read whose result is a view or a refusal."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.decide.commands import Trigger
from slimjobs.eventlog.events.levels import FIRST_LEVEL, added
from slimjobs.eventlog.events.roles import EXTERNAL, CarriesRights, Grant, Privileged, Rights
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import Plan, ScheduleId
from slimjobs.projections.history.views import HistoryCondition
from slimjobs.projections.metrics.gauges import Gauges
from slimjobs.projections.runs.parameter_filter import ParameterFilter
from slimjobs.projections.schedules.backups import BackupView
from slimjobs.projections.views import (
    DryRun,
    EditEffect,
    FireList,
    RunDetail,
    RunPage,
    RunStatus,
    ScheduleList,
    SchedulePage,
    Status,
)


class Query(msgspec.Struct, frozen=True, array_like=True):
    """A request to read the state. Each subclass needs a row in `table.QUERIES`."""

    @property
    def rights(self) -> Rights:
        """The rights with which it is served. A subclass gets them from `CarriesRights` or `Privileged`."""
        return EXTERNAL


@added(3, "grant", name="roles")
class ListRuns(CarriesRights, Query, frozen=True, tag="ListRuns"):
    """The runs under a name: queued ones in the order of the queue, then the others, newest first."""

    job: str
    internal: bool
    status: RunStatus | None = None
    limit: int = 1000
    cursor: str | None = None
    grant: Grant | None = None


@added(9, "known", optional=True)
@added(3, "grant", name="roles")
class ShowRun(CarriesRights, Query, frozen=True, tag="ShowRun"):
    """One run. With `wait_seconds`: after its next change of status, or after this time, whichever comes first.

    The response to a long poll omits the definition: it may be long, and many callers may wait for the same change.
    They can request it afterwards.
    """

    job: str
    run: RunId
    internal: bool
    wait_seconds: float = 0.0
    grant: Grant | None = None
    known: tuple[RunStatus, int] | None = None
    """The status and the number of attempts that the caller has last read. The wait ends as soon as either differs."""

    def is_news(self, status: RunStatus, attempts: int) -> bool:
        """Whether these differ from what the caller knows."""
        return self.known is not None and self.known != (status, attempts)


@added(2, name="a dry run")
class CheckTrigger(Query, frozen=True, tag="CheckTrigger"):
    """What the leader would decide about a trigger of one run."""

    trigger: Trigger

    @property
    def rights(self) -> Rights:
        return self.trigger.rights


@added(3, "grant", name="roles")
@added(8, "schedule", "parameters", optional=True)  # each node serves this query itself, at any level
class ListSchedules(CarriesRights, Query, frozen=True, tag="ListSchedules"):
    """The schedules of a job that have these values of `parameters`, or only the one with the id `schedule`."""

    job: str
    internal: bool
    grant: Grant | None = None
    schedule: ScheduleId | None = None
    parameters: ParameterFilter = ()


@added(9)
class SearchSchedules(CarriesRights, Query, frozen=True, tag="SearchSchedules"):
    """A page of the schedules that the caller may see. Each node serves this query itself, at any level."""

    internal: bool
    grant: Grant | None
    job: str | None
    """None for all jobs."""
    text: str
    owing: bool
    """Only those that owe a time. The route refuses this for an external caller."""
    offset: int
    limit: int


@added(12)
class PreviewEdit(CarriesRights, Query, frozen=True, tag="PreviewEdit"):
    """What would happen if a schedule got other times now. Each node serves this query itself, at any level."""

    job: str
    schedule: ScheduleId
    times: Plan
    """Only its expression, zone and bounds count."""
    catches_up: bool | None
    """Whether `CatchUpSeconds` applies after the edit. None: as it does now."""
    internal: bool
    grant: Grant | None = None


@added(3, "grant", name="roles")
class ListFires(CarriesRights, Query, frozen=True, tag="ListFires"):
    """What happened to a schedule's instants between two times (Unix ms, both included)."""

    job: str
    schedule: ScheduleId
    internal: bool
    from_ms: int
    to_ms: int
    limit: int
    grant: Grant | None = None


@added(2, "rows", optional=True)
@added(3, "grant", name="roles")
@added(3, "job", "after", "limit", name="pages of the status")
@added(12, "within", optional=True)
class ShowStatus(CarriesRights, Query, frozen=True, tag="ShowStatus"):
    """The definitions that the caller may see, by name, with at most `rows` queued runs and as many active ones.

    It has only the one that `job` uses, if that is set, and at most `limit` whose names come `after` this one.
    """

    internal: bool
    rows: int = 100
    grant: Grant | None = None
    job: str | None = None
    after: str = ""
    limit: int | None = None
    within: tuple[str, ...] = ()
    """See `Rights.within`. Each node serves this query itself, at any level."""

    @property
    def rights(self) -> Rights:
        return Rights(self.internal, self.grant, within=self.within)


@added(6)
class Holdups(msgspec.Struct, frozen=True, array_like=True):
    """What only the leader knows of late work."""

    reasons: tuple[tuple[RunId, str], ...] = ()
    """Active runs that the orchestrator holds up, each with its message."""
    outages: tuple[tuple[int, int], ...] = ()
    """From when until when the service may have been down lately (Unix ms)."""


@added(5)
@added(6, "holdups", optional=True)
@added(10, "with_outages", optional=True)
@added(12, "within", optional=True)
class ShowAttention(CarriesRights, Query, frozen=True, tag="ShowAttention"):
    """Asks what needs attention.

    The query carries the entries that do not follow from the state. They are filtered for the caller like the others.
    """

    failures: tuple[AttentionEntry, ...]
    """From the history."""
    findings: tuple[AttentionEntry, ...]
    """From the leader."""
    internal: bool
    grant: Grant | None = None
    holdups: Holdups | None = None
    """From the leader."""
    with_outages: bool = False
    within: tuple[str, ...] = ()
    """See `Rights.within`. Each node serves this query itself, at any level."""

    @property
    def rights(self) -> Rights:
        return Rights(self.internal, self.grant, within=self.within)


@added(5)
class AttentionList(msgspec.Struct, frozen=True, tag="AttentionList"):
    """The entries that the caller may see."""

    entries: tuple[AttentionEntry, ...]


class ShowBackup(Privileged, Query, frozen=True, tag="ShowBackup"):
    """The schedules that callers added, in the form of a backup. Only for this node and administrators."""


@added(3, "grant", name="roles")
class ShowGauges(CarriesRights, Query, frozen=True, tag="ShowMeasures"):
    """The gauges that are derived from the log, for monitoring."""

    internal: bool
    grant: Grant | None = None


class ShowCluster(Privileged, Query, frozen=True, tag="ShowCluster"):
    """The members as the leader sees them; without a leader, as this node does."""


class MemberRole(StrEnum):
    """The role of a member. `Absent`: it was removed from the cluster or has not joined yet."""

    LEADER = "Leader"
    FOLLOWER = "Follower"
    LEARNER = "Learner"
    ABSENT = "Absent"


@added(3, "history", optional=True)
class MemberRow(msgspec.Struct, frozen=True, rename="pascal"):
    """One member. Unknown numbers are -1, unknown texts empty.

    `lag_entries`: how far its log is behind the leader's. `last_contact_ms`: the time since its last report.
    """

    name: str
    address: str
    role: MemberRole
    voter: bool
    index: int
    commit_index: int
    lag_entries: int
    last_contact_ms: int
    version: str
    checkpoint_index: int
    checkpoint_hash: str
    history: HistoryCondition = HistoryCondition.UNKNOWN


@added(6, "holdups", optional=True)
@added(5, "findings", optional=True)
@added(3, "problems", optional=True)
@added(2, "event_level", optional=True)
class ClusterView(msgspec.Struct, frozen=True, tag="ClusterView"):
    """The members by name. `leader` is empty if there is none; `told_by` is the node whose view this is.

    `problems` are those of membership that the rows do not show.
    """

    cluster_id: str
    leader: str
    term: int
    members: tuple[MemberRow, ...]
    told_by: str
    event_level: int = FIRST_LEVEL
    problems: tuple[str, ...] = ()
    findings: tuple[AttentionEntry, ...] = ()
    """See `machine.attention`."""
    holdups: Holdups | None = None


View = (
    RunPage
    | RunDetail
    | DryRun
    | EditEffect
    | ScheduleList
    | SchedulePage
    | FireList
    | Status
    | BackupView
    | Gauges
    | ClusterView
    | AttentionList
)
