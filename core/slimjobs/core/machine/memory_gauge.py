"""Load shedding while memory is short. The measurements are inputs from `node.memory.budget`.

Every member holds the same state, so the leader refuses new work while any of them is short. Work that frees memory
continues, and so does a minimum of new work (`MINIMUM`), which fits into the budget's reserve.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.decide.commands import Trigger
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import QueueFull, Refusal, Unavailable, UnavailableKind
from slimjobs.core.json.memory_cost import DECODED_COPIES, ENCODED_COPIES, PEER_COPIES, shape_of_msgpack
from slimjobs.core.machine.cluster.members import Members
from slimjobs.core.machine.cluster.reports import MemberReports
from slimjobs.core.machine.inputs import MemoryMeasured
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.core.machine.requests.queries import View
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import ScheduleAdded
from slimjobs.eventlog.raft.types import NodeId
from slimjobs.projections.state import State
from slimjobs.projections.views import DryRun, RunDetail, RunPage, ScheduleList, Status
from slimjobs.projections.work.catch_up import count_schedules

MINIMUM: Final = {
    "queued_jobs": 1_000,
    "queued_bytes": 128 << 10,
    "idempotency_keys": 1_000,
    "schedules": 100,
    "groups": 100,
}
"""The `Limits` that apply while memory is short."""

SHORT_INPUT_BYTES: Final = 1024
"""While memory is short, a trigger with larger overrides is also charged for the input of active runs."""

MINIMUM_FINISHED_BYTES: Final = 128 << 10
MINIMUM_VIEW_BYTES: Final = 1 << 20
"""The bytes of views that are always allowed between two measurements."""

SHORT_VIEW_BYTES: Final = 4096
ROW_BYTES: Final = 400
"""The memory of one row in a list of runs or schedules."""

INPUT_COPIES: Final = 12
"""The fold, the history and an effect may each decode an input at the same time, to four times its size."""

SCHEDULE_INPUT_FACTOR: Final = 20
"""Schedules stay decoded in the state. Many short arguments then take this many times their encoded size."""

FAULT_ROW_BYTES: Final = 350
COMPARED_FAULT_BYTES: Final = 600
"""The memory of a reported fault in the state, and what the leader needs for it while it compares the faults."""

TIGHT_BYTES: Final = 32 << 20

LEFT_TO_OTHER_WORK_BYTES: Final = 16 << 20
"""Make-ups leave this much free. It holds the half of the queue that they leave, and the default number of keys."""

REMEDY: Final = "Reduce the load, or give the nodes more memory (the container's limit, or SlimFaas__MaxMemoryBytes)"
REQUEST_REFUSED: Final = f"This node is short of memory; nothing was done. Try again later. {REMEDY}."


class HeldTrigger(NamedTuple):
    """A trigger that is being decided. The leader has decoded it, and so has the `sender` that forwarded it, if any."""

    trigger: Trigger
    sender: NodeId | None

    @property
    def decoded_bytes(self) -> int:
        runs = self.trigger.runs
        of_items = sum(item.overrides.decoded_bytes for run in runs for item in run.items)
        return of_items + sum(run.overrides.decoded_bytes for run in runs)


class MemoryGauge:
    """The last measurement of this node, and the reports of the others. Without measurements, nothing is refused."""

    def __init__(self, journal: Journal, reports: MemberReports, members: Members, limits: Limits, name: str) -> None:
        self._journal = journal
        self._reports = reports
        self._members = members
        self._limits = limits
        self._minimum = msgspec.structs.replace(
            limits, **{limit: min(minimum, getattr(limits, limit)) for limit, minimum in MINIMUM.items()}
        )
        self._name = name
        self._measured: MemoryMeasured | None = None
        self._view_bytes = 0
        self._catching_up = 0
        """The schedules of jobs with `CatchUpSeconds`, at the last measurement. Counting them may visit every job."""
        self._finished_bytes: int | None = None

    def on_measured(self, measured: MemoryMeasured) -> None:
        """Store a measurement."""
        self._measured, self._view_bytes = measured, 0
        self._catching_up = count_schedules(self._journal.state)

    # Some work has no request that could be refused, so its memory is set aside. It is needed for the outcomes that
    # schedules remember, for alerts, and to fire, start or requeue the run with the largest input.
    @property
    def free(self) -> int | None:
        """The bytes by which the state may grow on this node; None without a budget."""
        if self._measured is None:
            return None
        state = self._journal.state
        largest_input = max(state.largest_input, state.schedules.largest_input)
        outcomes = state.schedules.ledger_growth + state.owed.growth(len(state.schedules.by_id), self._catching_up)
        # Reading and starting much stored work takes the whole reserve, so the guard's part is set aside as that work
        # grows. Setting it aside from the start would keep an idle node from accepting a large group.
        for_guard = min(self._measured.guard_bytes, _stored_work_bytes(state))
        return self._measured.free - outcomes - _alert_bytes(state) - INPUT_COPIES * largest_input - for_guard

    @property
    def view_rows(self) -> int | None:
        """How many rows the next view may have; None without a budget."""
        if self._measured is None:
            return None
        return max(self._measured.free // 2 - self._view_bytes, MINIMUM_VIEW_BYTES) // ROW_BYTES

    @property
    def is_tight(self) -> bool:
        """Whether this node should prefer little memory to speed."""
        return self._measured is not None and self._measured.free < TIGHT_BYTES

    def _short_nodes(self, needed: int = 0, held: HeldTrigger | None = None) -> list[str]:
        """The names of the members with fewer than `needed` free bytes. A follower knows only about itself.

        A member that has decoded the `held` trigger needs one copy less, since its measurement already includes it.
        """
        rest, sender = (max(needed - held.decoded_bytes, 0), held.sender) if held and needed else (needed, None)
        others = [
            self._members.name_of(node)
            for node, free in self._reports.free_memory.items()
            if free < (rest if node == sender else needed)
        ]
        return others if (own := self.free) is None or own >= rest else [self._name, *others]

    def decide_new_work(
        self, decide: Callable[[Limits], Decision | Refusal], held: HeldTrigger | None = None
    ) -> Decision | Refusal:
        """Decide by the configured limits. If a member lacks the memory, refuse what would exceed the minimum."""
        decision = decide(self._limits)
        if (self._measured is None and not self._reports.free_memory) or not isinstance(decision, Decision):
            return decision
        refusal = self.refusal(decision, held)
        return decision if refusal is None or isinstance(decide(self._minimum_for(decision)), Decision) else refusal

    # A run leaves the queue when it starts. So in a job with many slots, large runs could pass the minimum one by one.
    def _minimum_for(self, decision: Decision) -> Limits:
        """The limits while memory is short. If the decision has long overrides, active runs' input counts as queued."""
        if all(
            len(encode(each.overrides)) <= SHORT_INPUT_BYTES for each in decision.events if type(each) is RunEnqueued
        ):
            return self._minimum
        left = max(self._minimum.queued_bytes - self._journal.state.input_bytes, 0)
        return msgspec.structs.replace(self._minimum, queued_bytes=left)

    def refusal(self, decision: Decision, held: HeldTrigger | None = None) -> QueueFull | None:
        """The refusal of a decision for which a member lacks the memory; None if all have it."""
        short: list[str] = []
        copies = ENCODED_COPIES if len(self._journal.state.members) > 1 else ENCODED_COPIES - PEER_COPIES
        for needed in _record_bytes(decision, copies):
            if not (short := self._short_nodes(needed, held)):
                return None
        advice = "Try again later" if self._short_nodes() else "Split the request, or try again later"
        cause = f"Memory is short on {', '.join(short)}; nothing was added"
        return QueueFull.of(cause, f"{advice}. {REMEDY}.", memory=True)

    def tight_limits(self) -> Limits | None:
        """The minimum, if a member has no memory to spare for make-ups; otherwise None."""
        return self._minimum if self._short_nodes(LEFT_TO_OTHER_WORK_BYTES) else None

    def limits_for_ended_runs(self) -> Limits:
        """The limits for a run that ends now. While memory is short, it replaces an older one, as in a full list."""
        if not self._short_nodes():
            self._finished_bytes = None
            return self._limits
        if self._finished_bytes is None:
            kept = sum(queue.finished_bytes for queue in self._journal.state.queues.values())
            self._finished_bytes = min(max(kept, MINIMUM_FINISHED_BYTES), self._limits.finished_bytes)
        return msgspec.structs.replace(self._limits, finished_bytes=self._finished_bytes)

    # The leader also builds views for the callers of its followers, whose reservations are on those nodes.
    def admit_view(self, view: View | Refusal) -> View | Refusal:
        """The view, or a refusal if the long views since the last measurement have used up the free memory."""
        if self._measured is None or (size := _view_bytes(view)) <= SHORT_VIEW_BYTES:
            return view
        if self._view_bytes > max(self._measured.free // 2, MINIMUM_VIEW_BYTES):
            return Unavailable(
                f"{self._name} is short of memory for so many long responses at once", kind=UnavailableKind.MEMORY
            )
        self._view_bytes += size
        return view

    def problems(self) -> Iterator[Problem]:
        """Describe what is refused for lack of memory."""
        if short := self._short_nodes():
            names = ", ".join(short)
            text = f"Memory is short on {names}: new runs, idempotency keys and schedules are refused. {REMEDY}"
            yield Problem(text, ProblemKind.MEMORY_SHORT)
        if self._measured is not None and self._measured.refuses_requests:
            yield Problem(
                f"Memory is short on {self._name}: connections, long bodies or long responses are refused. {REMEDY}",
                ProblemKind.MEMORY_SHORT_FOR_REQUESTS,
                name=self._name,
            )


def _alert_bytes(state: State) -> int:
    """One outage can give every job and every name with a schedule a fault, and any member may then lead."""
    if not state.faults.webhooks:
        return 0
    names = len(state.current) + len(state.schedules.by_job)
    return COMPARED_FAULT_BYTES * names + FAULT_ROW_BYTES * max(names - len(state.faults.by_key), 0)


def _stored_work_bytes(state: State) -> int:
    """A generous estimate of the memory of unfinished runs, idempotency keys and schedules."""
    rows = len(state.queued) + len(state.keys) + len(state.schedules.by_id)
    inputs = state.queued_bytes + state.input_bytes + SCHEDULE_INPUT_FACTOR * state.schedules.override_bytes
    return ROW_BYTES * rows + inputs


def _record_bytes(decision: Decision, encoded_copies: int) -> Iterator[int]:
    """The memory that every member needs to store and apply a decision. The reserve covers one run or schedule.

    Inspecting wide text is slow, so an upper bound comes first.
    """
    added = [each.overrides for each in decision.events if type(each) is RunEnqueued]
    added += [each.plan.overrides for each in decision.events if type(each) is ScheduleAdded]
    if len(added) < 2:
        yield 0
        return
    size = encoded_copies * len(encode(decision.events)) + DECODED_COPIES * sum(each.decoded_bytes for each in added)
    if not (encoded := encode(added)).decode(errors="ignore").isascii():
        yield size + DECODED_COPIES * 3 * len(encoded)  # each byte becomes four
        size += DECODED_COPIES * shape_of_msgpack(encoded).widening
    yield size


def _view_bytes(view: View | Refusal) -> int:
    if isinstance(view, RunPage | ScheduleList):
        return ROW_BYTES * len(view.rows)
    if isinstance(view, Status):
        return ROW_BYTES * sum(len(each.queue) for each in view.definitions)
    return shape_of_msgpack(encode(view.definition)).decoded if isinstance(view, RunDetail | DryRun) else 0
