"""Judges the rule that only work that was done is "Resolved"."""

import re
from datetime import datetime

from tests.simulation.months.verdicts import Fault


def wrong_outcome(entry, judge, at_beginning, last_end):
    """What is wrong with an entry of `Ended` about a job's work, if anything is.

    `judge` is that of the message's time. `at_beginning` is that of the fault's first message, or None if it had none.
    `last_end` is when the previous fault with this key was reported as ended.
    """
    name, is_resolved = entry["Job"], entry["Outcome"] == "Resolved"
    found = at_beginning.findings[entry["Kind"]] if at_beginning else []
    if entry["Kind"] == "ScheduleSkipped":
        others = _other_schedules(entry, judge)
        found = [each for each in found if each.piece.work not in others]
    needed = {each.piece for each in found if each.piece and each.fault is Fault.REQUIRED}
    possible = {each.piece for each in found if each.piece}
    failed = []
    if entry["Kind"] == "RunFailed":
        failed = [run for run in judge.final_failures(name)[0] if run.end > last_end]
        needed |= {run.piece for run in failed}
        possible |= needed
    undone = {piece for piece in possible if not judge.is_done(piece, name)}
    since = min([*(run.end for run in failed), (at_beginning or judge).now])
    successes = [run for run in judge.successes if run.end >= since]
    if is_resolved:
        if undone & needed or (undone and undone == possible):
            return f"no success has done {undone}"
        return "no run has succeeded" if entry["Kind"] == "JobOverdue" and at_beginning and not successes else None
    if possible and not undone and not _may_have_ended_otherwise(judge, since):
        is_only_failure = len(failed) == 1 and [run.piece for run in successes[:1]] == [failed[0].piece]
        if is_only_failure or all(piece.time for piece in possible):
            return f"successes have done {possible}"
    return None if entry["Remedy"] or judge.job.removed_at <= judge.now else "it has no command"


def _other_schedules(entry, judge):
    """Each schedule's skip is a fault of its own. Returns the names of those that were not due at this entry's time."""
    named = re.search(r"its run for (\S+)", entry["Text"])
    time = named and datetime.fromisoformat(named[1]).timestamp()
    schedules = judge.job.schedules
    due = {each.name for each in schedules if time in each.times(judge.now)}
    return {each.name for each in schedules} - due if due else set()


def _may_have_ended_otherwise(judge, since):
    job = judge.job
    pauses = (span for each in job.schedules for span in each.pauses)
    was_cancelled = any(run.id in judge.facts.cancelled_runs and run.end >= since for run in judge.runs)
    was_dropped = job.dismissed_at >= since or job.removed_at <= judge.now
    return was_cancelled or was_dropped or any(each.end >= since for each in pauses)
