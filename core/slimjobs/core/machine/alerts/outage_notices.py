"""The notices of the outages that webhooks have yet to hear of. Each is sent once, and no daily message repeats it."""

from __future__ import annotations

from collections.abc import Iterator

from slimjobs.core.machine.attention.outages import outage_entry
from slimjobs.eventlog.events.faults import Fault
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.projections.state import State


def unsent_outages(state: State, schedule_due_ms: int | None, default_time_zone: str) -> Iterator[Fault]:
    """`schedule_due_ms`: when the next schedule is due. While that lies within an outage, its counts still grow."""
    for outage in state.outages:
        is_counted = schedule_due_ms is None or schedule_due_ms > outage.until
        if not (outage.awaits_message and outage.is_worth_notice and is_counted):
            continue
        entry = outage_entry(state, outage, ADMINISTRATOR)
        assert entry is not None
        time_zone = outage.zones[0] if len(outage.zones) == 1 else default_time_zone
        yield Fault(outage.key, entry.kind, "", entry.text, entry.remedy, time_zone=time_zone)
