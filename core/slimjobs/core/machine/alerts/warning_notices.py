"""Decides which early warnings are sent. A job gets one, which stands for all its work that is expected to be late.

02:00  37 reports will miss 09:00   sent, and the state remembers 09:00 for the job
03:00  now it is 52                 nothing, also from a new leader
09:00                               the fault. The job may get a warning again
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf
from typing import Final

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.audience import Audience, Subscriber
from slimjobs.core.machine.alerts.sightings import fault_key, sighting_of
from slimjobs.core.machine.attention.early_warning.entries import Forecast, Risk, entry_of
from slimjobs.core.machine.attention.pace import MINUTE_MS
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.faults import Fault
from slimjobs.projections.notifications.faults import WARNING_KEPT_MS
from slimjobs.projections.state import State

REST_MS_PER_RUN: Final = 5
"""After a forecast, the next one waits this long for each run that it had. For 10,000 runs, that is under a minute."""

FAULT_SENT_WITHIN_MS: Final = 2 * MINUTE_MS
"""So long after a deadline, it is known whether the job has the fault."""

MAX_AT_ONCE: Final = 50
"""One record has the warnings of so many jobs. Those with later deadlines follow with the next message."""


class Warner:
    """Finds the warnings that no message has had yet. Times are Unix ms."""

    def __init__(self) -> None:
        self._rest = range(0)
        self.changes_at = inf
        """When time alone may make another warning due. `unsent` finds it."""

    def unsent(self, state: State, now_ms: int) -> Steps[list[Risk]]:
        if now_ms in self._rest:
            self.changes_at = self._rest.stop
            return []
        warned = dict(state.faults.warned)
        quiet_until = {job: _quiet_until(state, job, warned.get(job)) for job in state.chains().with_deadline}
        forecast = Forecast(state, now_ms)
        yield from forecast.find([job for job, until in quiet_until.items() if until <= now_ms], StepBudget())
        self.changes_at = min([forecast.changes_at, *(each for each in quiet_until.values() if each > now_ms)])
        if not forecast.risks:  # otherwise the next look must find them again, if this one cannot send them
            self._rest = range(now_ms, now_ms + REST_MS_PER_RUN * forecast.size)
        return sorted(forecast.risks.values(), key=lambda risk: (risk.deadline, risk.job))[:MAX_AT_ONCE]


def _quiet_until(state: State, job: str, deadline: int | None) -> int:
    """`deadline` is that of the job's last warning.

    An overloaded job misses one deadline after another. While its fault is open, further warnings are no news.
    """
    if deadline is None:
        return 0
    fault = state.faults.by_key.get(fault_key(AttentionKind.WORK_LATE, job))
    is_open = fault is not None and fault.ended_at is None
    return deadline + (WARNING_KEPT_MS if is_open else FAULT_SENT_WITHIN_MS)


def warning_notices(state: State, risks: Iterable[Risk], audience: Audience, subscriber: Subscriber) -> Iterator[Fault]:
    """A webhook gets the warnings of the jobs whose faults it gets."""
    for risk in risks:
        entry = entry_of(state, risk, subscriber.viewer)
        sighting = sighting_of(entry)
        if audience.gets(subscriber, sighting):
            yield Fault(
                sighting.key,
                entry.kind,
                entry.job,
                entry.text,
                entry.remedy,
                page=entry.job,
                time_zone=risk.time_zone,
                late_count=risk.count,
                deadline=risk.deadline,
                expected_end=risk.expected_end,
            )
