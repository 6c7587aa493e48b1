"""Turns each webhook's share of a comparison into messages.

A message has four lists: the faults that began, ended and go on, and the notices. Each list names at most ten, so the
size of a message is bounded. Say that 25 jobs have just failed, and that `report` has been failing since this morning:

    a URL that has had all messages   one message. Began: 10 of 25. Ongoing: one fault, which is not named
    a URL that has lost a message     one message. Began: 10 of 25. Ongoing: report
    a job                             three messages (`job_messages`)
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from itertools import batched
from math import inf
from typing import Final

from msgspec.structs import replace

from slimjobs.core.machine.alerts.audience import Subscriber
from slimjobs.core.machine.alerts.changes import Share
from slimjobs.core.machine.alerts.closure import closure
from slimjobs.core.machine.alerts.entries import Entries
from slimjobs.core.machine.alerts.outage_notices import outage_notices
from slimjobs.core.machine.alerts.selection import MAX_LISTED, faults_to_name
from slimjobs.core.machine.alerts.sightings import AnyFault, Sighting, is_missing_work
from slimjobs.core.machine.alerts.steps import VISITS_PER_TEXT, Move, Step
from slimjobs.core.machine.leader.notifier import NOTIFICATION_BYTES
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.machine.stepping import Steps
from slimjobs.eventlog.events.faults import Fault, FaultList, FaultMessageQueued
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.projections.work.outages import Outage
lazy from slimjobs.core.machine.alerts.job_messages import JobMessages
lazy from slimjobs.core.machine.alerts.warning_notices import warning_notices
lazy from slimjobs.core.machine.attention.early_warning.entries import Risk

_CANDIDATES_AT_ONCE: Final = 100

type _Messages = Mapping[str, Sequence[FaultMessageQueued]]
"""By webhook."""


class MessageWriter:
    """Writes the messages about one comparison. No message has had these `outages` and `warnings` yet."""

    def __init__(
        self, entries: Entries, settings: MachineSettings, outages: Sequence[Outage], warnings: Sequence[Risk]
    ) -> None:
        self._entries = entries
        self._comparison = entries.comparison
        self._state = entries.comparison.state
        self._changes = entries.changes
        self._settings = settings
        self._outages = outages
        self.warnings = warnings
        # Jobs share half of the limit of pending notifications, so that their messages push out no others.
        of_jobs = [each for each in self._changes.shares.values() if each.subscriber.job]
        room_bytes = settings.max_pending_notifications * NOTIFICATION_BYTES // 2
        self._jobs = {each.subscriber.name: JobMessages(entries, each, room_bytes // len(of_jobs)) for each in of_jobs}
        self._is_closed: dict[str, bool] = {}
        self._to_urls: _Messages = {}
        self.named: set[str] = set()
        """The keys of the faults that the messages to URLs name."""
        self.failures_told: dict[str, int] = {}
        """The jobs' unreported failures at the time when those messages were written."""

    @property
    def is_due(self) -> bool:
        """Whether any webhook gets a message now, or the state must learn of other webhooks."""
        shares = self._changes.shares
        if self._changes.message_at <= self._comparison.now_ms or self._outages or self.warnings:
            return True
        behind = (name for name, each in shares.items() if each.is_behind or name in self._entries.needing_all)
        can_catch_up = any(name not in self._jobs or self._jobs[name].has_room for name in behind)
        return can_catch_up or tuple(shares) != self._state.faults.webhooks

    def prepare(self) -> Steps[None]:
        """Writes the messages to URLs, and all notices. They go into the first record."""
        to_urls = {}
        for name, share in self._changes.shares.items():
            once = self._notices_sent_once(share.subscriber)
            lasting = yield from self._lasting_notices(name)
            yield from self._comparison.budget.spend(sum(len(each.skipped) for each in self._outages))
            yield from self._comparison.budget.spend(VISITS_PER_TEXT * (len(once) + len(lasting.listed)))
            if name in self._jobs:
                yield from self._jobs[name].prepare(once, lasting)
                continue
            notices = FaultList(len(once) + lasting.count, (*once, *lasting.listed)[:MAX_LISTED])
            message = yield from self._message_for_url(share, notices)
            if message is not None:
                to_urls[name] = [message]
        self._to_urls = to_urls

    def entry_count(self, step: Step) -> int:
        """How many jobs get an entry for this step."""
        return sum(each.has_entry(step) for each in self._jobs.values())

    def of_record(self, steps: Sequence[Step], *, is_last: bool) -> tuple[list[FaultMessageQueued], list[list[str]]]:
        """The messages of the record with these steps, and for each step the webhooks that then await its end."""
        for job in self._jobs.values():
            job.begin_record()
        heard_by = []
        for step in steps:
            is_open = step.move in (Move.BEGINS, Move.GOES_ON)
            urls = [name for name in step.to if is_open and name not in self._jobs]
            jobs = [name for name, job in self._jobs.items() if job.tell(step)]
            heard_by.append(sorted(urls + jobs))
        messages = {**self._to_urls, **{name: job.take(is_last=is_last) for name, job in self._jobs.items()}}
        self._to_urls = {}
        return [*_shared_events(messages), *self._unheard_outages(messages)], heard_by

    def _notices_sent_once(self, subscriber: Subscriber) -> list[Fault]:
        notices = list(outage_notices(self._state, self._outages, subscriber.viewer, self._settings.default_time_zone))
        if self.warnings:
            notices += warning_notices(self._state, self.warnings, self._entries.audience, subscriber)
        return notices

    def _lasting_notices(self, webhook: str) -> Steps[FaultList]:
        if webhook not in self._changes.daily:
            return FaultList()
        shortlist = self._changes.survey.notices[webhook]
        named = faults_to_name(shortlist.kept, (), _importance_of_open)
        yield from self._entries.views[webhook].prepare(named)
        return FaultList(shortlist.total, tuple(map(self._entries.views[webhook].open_fault, named)))

    def _message_for_url(self, share: Share, notices: FaultList) -> Steps[FaultMessageQueued | None]:
        """None if there is nothing to tell this webhook."""
        changes = self._changes
        name = share.subscriber.name
        is_new = self._entries.audience.is_new(name)
        needs_all = name in self._entries.needing_all
        beginning = share.by_move[Move.BEGINS]
        going_on = share.by_move[Move.GOES_ON]
        ending = [] if is_new else share.by_move[Move.ENDS]  # a new webhook has not heard that they began
        lists_ongoing = name in changes.daily or needs_all or share.unheard

        began = yield from self._pick(beginning, changes.doubled, _importance_of_open)
        ended = yield from self._pick(ending, changes.doubled, self._is_work_missing)
        urgent = changes.doubled if needs_all or not share.unheard else share.unheard
        ongoing = yield from self._pick(going_on if lists_ongoing else (), urgent, _importance_of_open)
        yield from self._entries.views[name].prepare(each.fault for each in (*began, *ended, *ongoing))
        yield from self._comparison.budget.spend(VISITS_PER_TEXT * (len(began) + len(ended) + len(ongoing)))

        def entries(steps: Iterable[Step]) -> tuple[Fault, ...]:
            return tuple(self._named_entry(name, each) for each in steps)

        dropped = map(self._entries.dropped, share.dropped[:MAX_LISTED])
        counted_ends = changes.counted_ends.total() if share.subscriber.viewer.is_admin and not is_new else 0
        message = FaultMessageQueued(
            webhooks=(),
            written_at=self._comparison.now_ms,
            began=FaultList(len(beginning), entries(began)),
            ended=FaultList(len(ending) + len(share.dropped) + counted_ends, (*entries(ended), *dropped)[:MAX_LISTED]),
            ongoing=FaultList(len(going_on) + share.held_back_count, entries(ongoing)),
            output_lines=share.subscriber.output_lines,
            follows_loss=self._entries.follows_loss(name),
            notices=notices,
        )
        has_news = message.began.count or message.ended.count or ongoing or notices.count or message.follows_loss
        return message if has_news else None

    def _pick(
        self, steps: Sequence[Step], urgent: Collection[str], importance: Callable[[AnyFault], float]
    ) -> Steps[list[Step]]:
        """The steps that a list names. Of thousands, the best so far compete with the next hundred."""
        picked: list[Step] = []
        for further in batched(steps, _CANDIDATES_AT_ONCE, strict=False):
            by_key = {each.fault.key: each for each in (*picked, *further)}
            named = faults_to_name((each.fault for each in by_key.values()), urgent, importance)
            picked = [by_key[each.key] for each in named]
            visits = VISITS_PER_TEXT if further[0].move is Move.ENDS else 2
            yield from self._comparison.budget.spend(visits * len(further))
        return picked

    def _is_work_missing(self, fault: AnyFault) -> bool:
        """Such an end is more important than others, since the reader may have to act."""
        if fault.key not in self._is_closed:
            self._is_closed[fault.key] = closure(self._comparison, fault) is not None
        return self._is_closed[fault.key]

    def _named_entry(self, webhook: str, step: Step) -> Fault:
        self.named.add(step.fault.key)
        if is_missing_work(step.fault):
            failures = self._state.faults.failures.get(step.fault.job)
            self.failures_told.setdefault(step.fault.job, 0 if failures is None else failures.unreported)
        return self._entries.of_step(webhook, step)

    def _unheard_outages(self, messages: _Messages) -> Iterator[FaultMessageQueued]:
        """An outage that concerns no webhook is sent to nobody. Otherwise it would wait for one that is added later."""
        sent = {each.key for own in messages.values() for message in own for each in message.notices.listed}
        unheard = [each for each in self._outages if each.awaits_message and each.key not in sent]
        if notices := tuple(outage_notices(self._state, unheard, ADMINISTRATOR, "UTC")):
            nothing = FaultList()
            now_ms = self._comparison.now_ms
            yield FaultMessageQueued((), now_ms, nothing, nothing, nothing, notices=FaultList(len(notices), notices))


def _shared_events(messages: _Messages) -> Iterator[FaultMessageQueued]:
    """Webhooks that get the same messages share the events."""
    receivers = defaultdict[tuple[FaultMessageQueued, ...], list[str]](list)
    for name, own in sorted(messages.items()):
        receivers[tuple(own)].append(name)
    return (replace(message, webhooks=tuple(names)) for same, names in receivers.items() for message in same)


def _importance_of_open(fault: AnyFault) -> float:
    """The later a run may end a fault by itself, the more the fault needs a person. So this is the time of that run."""
    if isinstance(fault, Sighting):
        return fault.next_run_at
    # Without a sighting, a job's fault is usually open only because a run for its work is under way already.
    return 0 if fault.job else inf
