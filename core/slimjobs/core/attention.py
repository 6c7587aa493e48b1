"""An entry of the list of what needs attention. `machine.attention` computes the list, and any part may report one."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.schedules import ScheduleId


class AttentionSeverity(StrEnum):
    """A fault is declared work that is not done, or a guarantee that does not hold. A notice only informs."""

    FAULT = "Fault"
    NOTICE = "Notice"


class AttentionKind(StrEnum):
    """What an entry is about. The values are public, and listed in docs/reference/attention.md."""

    PROBLEM = "Problem"
    HARMLESS_PROBLEM = "HarmlessProblem"
    FAILURES_UNKNOWN = "FailuresUnknown"
    RUN_FAILED = "RunFailed"
    IMAGE_NOT_PULLED = "ImageNotPulled"
    JOB_OVERDUE = "JobOverdue"
    QUEUE_PAUSED = "QueuePaused"
    QUEUE_LIMITED = "QueueLimited"
    POOL_PAUSED = "PoolPaused"
    SCHEDULE_SKIPPED = "ScheduleSkipped"
    SCHEDULE_PAUSED = "SchedulePaused"
    PAUSE_LOST = "PauseLost"
    WORK_LATE = "WorkLate"
    DEADLINE_AT_RISK = "DeadlineAtRisk"
    WORK_HELD_UP = "WorkHeldUp"
    RUN_WARNED = "RunWarned"
    RUN_STUCK = "RunStuck"
    RUN_BLOCKED = "RunBlocked"
    MEMBER_UNREACHABLE = "MemberUnreachable"
    SEPARATE_RUNNERS = "SeparateRunners"
    PODS_NOT_GATED = "PodsNotGated"
    NO_VOLUME = "NoVolume"
    JOB_REMOVED = "JobRemoved"
    HOOK_REFUSED = "HookRefused"
    RUNNER_DISK = "RunnerDisk"
    OUTPUT_DAMAGED = "OutputDamaged"
    OUTPUT_DROPPED = "OutputDropped"
    OUTAGE = "Outage"


@added(5)
@added(9, "alias", "similar_count", "failing_schedules", "newest_failing", "make_up_command", optional=True)
@added(10, "orchestrator_message", optional=True)
@added(11, "missing", "under_way", "dismiss_command", optional=True)
@added(12, "holds_up", optional=True)
@added(12, "late_count", "deadline", "late_schedules", "expected_end", optional=True)
@added(12, "version", optional=True)
@added(12, "is_resolved", optional=True)
@added(12, "failed_runs", "absent", optional=True)
class AttentionEntry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Something that needs attention. It must end by itself, with its cause or after a fixed time."""

    kind: str
    """An `AttentionKind`. It is sent as text, so that a node can pass on a kind of a newer node or runner."""
    severity: AttentionSeverity
    text: str
    """A sentence without a final period. With a `job`, it continues the words "JOB: ", and begins in lower case."""
    remedy: str
    """What to do: a command, or a clause in lower case.

    It is empty for one of the `Problems`, whose text has the advice.
    """
    job: str = ""
    """Empty if it is about the service or a pool."""
    subject: str = ""
    """The id of its run or schedule, or the name of its pool."""
    at: int | None = None
    """The time that `text` names (Unix ms)."""
    nodes: tuple[str, ...] = ()
    """The nodes that have reported it. The machine sets them."""
    alias: str = ""
    """The alias of the schedule that `subject` is, or is a run of."""
    similar_count: int = 0
    """For the kinds whose list is shortened: how many entries the job has of this kind and severity, listed or not.

    The entry that counts the unlisted ones has their number.
    """
    failing_schedules: int = 0
    """For a failure: how many of the job's schedules have one that is not settled."""
    newest_failing: str = ""
    """The alias, or else the id, of the failing schedule that has failed last."""
    make_up_command: str = ""
    """Repeats all the job's missing work. Empty unless several items need a run."""
    orchestrator_message: str = ""
    """Continues `text` for the callers who may read it."""
    missing: int = 0
    """For missing work: the number of items, except in paused schedules."""
    under_way: int = 0
    """How many of them an unfinished run or the leader is going to do."""
    dismiss_command: str = ""
    """Gives them up."""
    holds_up: tuple[str, ...] = ()
    """The jobs that wait for this work, as far as the caller may read them."""
    late_count: int = 0
    """How many pieces of work have missed the job's `DoneBy`. 0 if lateness is only guessed."""
    deadline: int | None = None
    """The latest deadline that they have missed (Unix ms)."""
    late_schedules: tuple[ScheduleId, ...] = ()
    """A few of their schedules that have an alias."""
    expected_end: int | None = None
    """For an early warning: when the work with `deadline` is expected to end. `late_count` is then expected too."""
    version: str = ""
    """That of its pause, limit or paused schedule, for callers with a role."""
    is_resolved: bool = False
    """For an outage: none of its work is missing any more."""
    failed_runs: tuple[str, ...] = ()
    """For missing work: the ids of the latest few failed runs that no schedule owes. Their input says for whom."""
    absent: int = 0
    """How many of the `missing` items cannot run, because the configuration lacks their job or schedule."""

    @property
    def is_fault(self) -> bool:
        return self.severity is AttentionSeverity.FAULT
