"""The notices of the outages that webhooks have yet to hear of. Each is sent once, and no daily message repeats it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from slimjobs.core.machine.attention.outages import outage_entry
from slimjobs.eventlog.events.faults import Fault
from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.state import State
from slimjobs.projections.work.outages import Outage


def unsent_outages(state: State, schedule_due_ms: int | None) -> list[Outage]:
    """`schedule_due_ms`: when the next schedule is due. While that lies within an outage, its counts still grow."""
    counted = (each for each in state.outages if schedule_due_ms is None or schedule_due_ms > each.until)
    return [each for each in counted if each.awaits_message and each.is_worth_notice]


def outage_notices(state: State, outages: Iterable[Outage], viewer: Rights, default_time_zone: str) -> Iterator[Fault]:
    """For those outages that have skipped a time of the viewer's jobs."""
    for outage in outages:
        entry = outage_entry(state, outage, viewer)
        if entry is not None:
            time_zone = outage.zones[0] if len(outage.zones) == 1 else default_time_zone
            yield Fault(outage.key, entry.kind, "", entry.text, entry.remedy, time_zone=time_zone)
