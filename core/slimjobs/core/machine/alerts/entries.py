"""Makes the entry that one webhook gets for one step of a comparison."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from slimjobs.core.machine.alerts.audience import Audience
from slimjobs.core.machine.alerts.changes import Changes
from slimjobs.core.machine.alerts.descriptions import FaultDescriber
from slimjobs.core.machine.alerts.held_up import held_up_text
from slimjobs.core.machine.alerts.sightings import Sighting
from slimjobs.core.machine.alerts.steps import Comparison, Move, Step
from slimjobs.core.machine.alerts.team_view import LateWorkFinder, View
from slimjobs.eventlog.events.faults import Fault, FaultOutcome
from slimjobs.projections.state import State

_DROPPED: Final = "it is no longer reported to this webhook, and may go on"


class Entries:
    """What the messages to URLs and those to jobs have in common."""

    def __init__(
        self, comparison: Comparison, audience: Audience, changes: Changes, time_zone: str, find_late: LateWorkFinder
    ) -> None:
        self.comparison = comparison
        self.audience = audience
        self.changes = changes
        describer = FaultDescriber(comparison, time_zone)
        self.views = {name: View(describer, each.viewer, find_late) for name, each in audience.subscribers.items()}
        self.needing_all = {name for name in audience.subscribers if _needs_all_open_faults(comparison.state, name)}

    def follows_loss(self, webhook: str) -> bool:
        return webhook in self.needing_all and not self.audience.is_new(webhook)

    def of_step(self, webhook: str, step: Step) -> Fault:
        """A fault whose work has been done since it was abridged is described by its row."""
        fault = self.comparison.unabridged(step.fault) or step.sent_row or step.noted_row
        fault = fault or self.comparison.state.faults.by_key[step.fault.key]
        if step.move is Move.ENDS:
            return self.views[webhook].ended_fault(fault)
        entry = self.views[webhook].open_fault(fault)
        if isinstance(fault, Sighting):
            viewer = self.audience.subscribers[webhook].viewer
            entry = replace(entry, text=entry.text + held_up_text(self.comparison.state, fault, viewer))
        # A later daily message will count the failures of a fault that goes on, and none may be counted twice.
        is_counted = step.move is Move.BEGINS or self.changes.is_daily_for_all(step)
        return entry if is_counted else replace(entry, failures=0)

    def dropped(self, step: Step) -> Fault:
        """It says nothing new of a job that the webhook may no longer see, but it closes the incident."""
        fault = step.fault
        began_at = self.comparison.began_at(fault.key)
        return Fault(fault.key, fault.kind, fault.job, _DROPPED, outcome=FaultOutcome.CLOSED, began_at=began_at)


def _needs_all_open_faults(state: State, webhook: str) -> bool:
    """Whether a webhook needs a list of all open faults: it is new, or it has lost a message and works again."""
    if webhook not in state.faults.webhooks:
        return True
    has_lost_message = webhook in state.faults.uninformed
    queue = state.notifications.queues.get(webhook)
    is_failing = queue is not None and bool(queue.error)
    return has_lost_message and not is_failing
