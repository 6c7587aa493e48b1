"""Judges the rule that nothing is silent for more than a day.

It does not ask whether something is a fault or a notice. It knows which runs hang, which the service can only guess.
"""

from collections.abc import Sequence
from typing import NamedTuple

from tests.simulation.months.facts import DAY, HOUR, Span, text
from tests.simulation.months.verdicts import SLACK, Fault


class Stop(NamedTuple):
    """Work that has not moved since a time. `usual` is its own usual time or its blocker's.

    The time in `pauses` does not count. Each of them is a stop of its own.
    """

    cause: str
    since: float
    usual: float = 0
    pauses: Sequence[Span] = ()


def stops(judge):
    job, lateness, now = judge.job, judge.lateness, judge.now
    for pause in (*job.pauses, *job.pool_pauses, *(span for each in judge.schedules for span in each.pauses)):
        if now in pause:
            yield Stop("planned pause" if pause.is_planned else "pause", pause.start)
    waiting = [(None, due) for due in judge.waiting_triggers.values()]
    waiting += [(each, time) for each in judge.schedules for time in judge.queued(each)[:1]]
    for rival in lateness.rivals:
        for run in (each for each in rival.ledger.running if each.id in judge.facts.hung_runs):
            schedule = rival.ledger.schedule_of(run.piece)
            usual = rival.usual(schedule).upper + rival.delay
            if rival is lateness and schedule in (None, *judge.schedules):
                yield Stop("hang" if judge.successes else "first hang", run.start, usual)
            for own, due in waiting:
                yield Stop("blocked", max(due, run.start), max(usual, lateness.usual(own).upper))
    for loss in judge.missing.unpaused:
        if loss.is_sure:
            yield Stop("missing", loss.at, 0, getattr(judge.schedule_of(loss.piece), "pauses", ()))
    for verdict in (each for each in judge.findings["WorkLate"] if each.fault is Fault.REQUIRED):
        if verdict.piece and (schedule := judge.schedule_of(verdict.piece)) and not judge.has_queue:
            since = min((run.start for run in judge.runs if run.piece == verdict.piece), default=verdict.piece.time)
            yield Stop("undone", since, lateness.usual(schedule).upper + lateness.delay, lateness.pauses(schedule))


def due_stops(judge):
    """The stops that a message must have named by now. An operator has accepted those before a dismissal."""
    found = (each for each in stops(judge) if each.since > judge.job.notices_dismissed_at or each.cause == "missing")
    return [each for each in found if judge.now > _deadline(judge, each, _after(each.pauses, each.since, each.usual))]


def silence(judge, stop, named_at):
    """Describes the first time that messages left the stop out for too long. `named_at`: when they named its job."""
    since = _after(stop.pauses, stop.since, stop.usual)
    for time in (*named_at, judge.now):
        if time > _deadline(judge, stop, since):
            return f"{stop.cause} since {text(stop.since)}, but no word from {text(since)} to {text(time)}"
        since = max(since, time)
    return None


def _after(pauses, start, seconds):
    """When this much time outside the pauses has passed."""
    for pause in sorted(pauses, key=lambda each: each.start):
        if pause.start <= start + seconds and pause.end > start:
            start, seconds = pause.end, seconds - max(pause.start - start, 0)
    return start + seconds


def _deadline(judge, stop, since):
    """25 hours later. After a start of the service, work has an hour before anything is due."""
    start = _after(stop.pauses, since, DAY)
    due = _after(stop.pauses, start, HOUR)
    for outage in judge.facts.outages:
        if outage.start <= due and outage.end > start:
            due = _after(stop.pauses, outage.end, 1.5 * HOUR)
    return due


def may_have_notice(judge, kind):
    """Whether the job has a day-old notice of this kind, which nobody has dismissed."""
    job = judge.job
    pauses = {
        "SchedulePaused": [span for each in judge.schedules for span in each.pauses],
        "QueuePaused": [each for each in job.pauses if each.is_planned],
        "PoolPaused": [each for each in job.pool_pauses if each.is_planned],
    }
    times = (each.start + DAY for each in pauses.get(kind, ()) if judge.now in each)
    return any(job.notices_dismissed_at - SLACK < time < judge.now + SLACK for time in times)
