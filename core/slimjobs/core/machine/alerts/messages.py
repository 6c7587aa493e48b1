"""Turns the result of a comparison into a message for each webhook.

A message has four lists: the faults that began, ended and go on, and the notices. Each list names at most ten, so the
size of a message is bounded. Say that `dump` has just failed, and that `report` has been failing since this morning:

    a webhook that has had all messages  Began: dump. Ongoing: one fault, which is not named
    a webhook that has lost a message    Began: dump. Ongoing: report
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from math import inf

from msgspec.structs import replace

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.changes import Changes, MessagePart
from slimjobs.core.machine.alerts.closure import closure
from slimjobs.core.machine.alerts.descriptions import FaultDescriber
from slimjobs.core.machine.alerts.problems import alert_subject
from slimjobs.core.machine.alerts.selection import MAX_LISTED, faults_to_name
from slimjobs.core.machine.alerts.sightings import AnyFault, Sighting, fault_key
from slimjobs.core.machine.alerts.steps import Comparison, Move
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.faults import Fault, FaultList, FaultMessageQueued, ReportedFault
from slimjobs.projections.state import State


def needs_all_open_faults(state: State, webhook: str) -> bool:
    """Whether a webhook needs a list of all open faults: it is new, or it has lost a message and works again."""
    if webhook not in state.faults.webhooks:
        return True
    has_lost_message = webhook in state.faults.uninformed
    queue = state.notifications.queues.get(webhook)
    is_failing = queue is not None and bool(queue.error)
    return has_lost_message and not is_failing


class MessageWriter:
    """Writes the messages about the faults of one state. `outages` are the first notices of each."""

    def __init__(self, comparison: Comparison, settings: MachineSettings, outages: tuple[Fault, ...]) -> None:
        self._outages = outages
        self._state = comparison.state
        self._comparison = comparison
        self._leader = settings.name
        self._describer = FaultDescriber(comparison, settings.default_time_zone)

    def messages(self, changes: Changes, webhooks: Mapping[str, int], now_ms: int) -> Iterator[FaultMessageQueued]:
        """The messages for the webhooks. Webhooks that get the same message share one event.

        `webhooks` maps each name to its `OutputLines`.
        """
        receivers = defaultdict[FaultMessageQueued, list[str]](list)
        for webhook, output_lines in sorted(webhooks.items()):
            message = self._message_for(webhook, output_lines, changes, now_ms)
            if message is not None:
                receivers[message].append(webhook)
        return (replace(message, webhooks=tuple(names)) for message, names in receivers.items())

    def _message_for(self, webhook: str, output_lines: int, changes: Changes, now_ms: int) -> FaultMessageQueued | None:
        """None if there is nothing to tell this webhook."""

        def listed(
            part: MessagePart, importance: Callable[[AnyFault], float], describe: Callable[[AnyFault], Fault]
        ) -> FaultList:
            faults = [each for each in part.named if not _is_about_webhook(each, webhook, self._leader)]
            named = faults_to_name(faults, changes.doubled, importance)
            return FaultList(len(faults) + part.unnamed, tuple(map(describe, named)))

        is_new = webhook not in self._state.faults.webhooks
        needs_all = needs_all_open_faults(self._state, webhook)
        began = listed(changes.part(Move.BEGINS), _importance_of_open, self._describer.open_fault)
        ongoing = listed(changes.part(Move.GOES_ON), _importance_of_open, self._describer.open_fault)
        notices = listed(changes.notices, _importance_of_open, self._describer.open_fault)
        notices = FaultList(len(self._outages) + notices.count, (*self._outages, *notices.listed)[:MAX_LISTED])
        if is_new:
            ended = FaultList()  # it has not heard that they began
        else:
            ended = listed(changes.part(Move.ENDS), self._is_work_missing, self._describer.ended_fault)

        if changes.is_daily:
            named_ongoing = ongoing.listed
        elif needs_all:
            # The next daily message will count the failures of these faults, and none may be counted twice.
            named_ongoing = tuple(replace(each, failures=0) for each in ongoing.listed)
        else:
            named_ongoing = ()
        ongoing = FaultList(ongoing.count + changes.held_back_count, named_ongoing)

        follows_loss = needs_all and not is_new
        if not (began.count or ended.count or ongoing.listed or notices.count or follows_loss):
            return None
        return FaultMessageQueued((), now_ms, began, ended, ongoing, output_lines, follows_loss, notices)

    def _is_work_missing(self, fault: AnyFault) -> bool:
        """Such an end is more important than others, since the reader may have to act."""
        return closure(self._comparison, fault) is not None


def _is_about_webhook(fault: AnyFault, webhook: str, leader: str) -> bool:
    """Whether the fault is that this webhook does not work. Its own messages leave that out.

    A setup problem that only followers have is still sent, since it would stop the alerts after a failover.
    """
    if fault.key == fault_key(AttentionKind.PROBLEM, "", alert_subject(ProblemKind.WEBHOOK_SETUP, webhook)):
        nodes = fault.nodes if isinstance(fault, ReportedFault) else fault.describe().nodes
        return leader in nodes
    return fault.key == fault_key(AttentionKind.PROBLEM, "", alert_subject(ProblemKind.WEBHOOK_DELIVERY, webhook))


def _importance_of_open(fault: AnyFault) -> float:
    """The later a run may end a fault by itself, the more the fault needs a person. So this is the time of that run."""
    if isinstance(fault, Sighting):
        return fault.next_run_at
    # Without a sighting, a job's fault is usually open only because a run for its work is under way already.
    return 0 if fault.job else inf
