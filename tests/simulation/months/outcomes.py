"""Judges the rule that a fault is "Resolved" if all its work was done, and otherwise "Closed"."""

from tests.simulation.months.verdicts import MISSING_KINDS, SLACK, Fault


def wrong_outcome(entry, judge, at_beginning, last_end):
    """What is wrong with an entry of `Ended` about a job's work, if anything is.

    `judge` is that of the message's time. `at_beginning` is that of the fault's first message, or None if it had none.
    `last_end` is when the previous fault with this key was reported as ended.
    """
    if entry["Kind"] in MISSING_KINDS:
        return _wrong_end_of_missing_work(entry, judge, at_beginning, last_end)
    found = at_beginning.findings[entry["Kind"]] if at_beginning else []
    needed = {each.piece for each in found if each.piece and each.fault is Fault.REQUIRED}
    possible = {each.piece for each in found if each.piece}
    undone = {piece for piece in possible if not judge.is_done(piece)}
    since = (at_beginning or judge).now
    if entry["Outcome"] == "Resolved":
        if undone & needed or (undone and undone == possible):
            return f"no success has done {undone}"
        has_success = any(run.end >= since for run in judge.successes)
        return "no run has succeeded" if entry["Kind"] == "JobOverdue" and at_beginning and not has_success else None
    if possible and not undone and all(piece.time for piece in possible) and not _may_be_closed(judge, since):
        return f"successes have done {possible}"
    return None if entry["Remedy"] or judge.job.removed_at <= judge.now else "it has no command"


def _wrong_end_of_missing_work(entry, judge, at_beginning, last_end):
    missing, now = judge.missing, judge.now
    if left := [loss for loss in missing.unpaused if loss.is_sure and loss.at < now - SLACK]:
        return f"{left} are still missing"
    losses = [loss for loss in missing.losses if loss.ended_at > last_end - SLACK]
    if entry["Outcome"] == "Resolved":
        told = at_beginning.now if at_beginning else now
        own = (loss for loss in losses if loss.ended_at > told or (loss.cause != "Skipped" and loss.at > last_end))
        undone = [loss for loss in own if loss.is_sure and loss.at < now - SLACK and loss.done_at > now]
        return f"no success has done {undone}" if undone else None
    if all(loss.done_at < min(loss.given_up_at, now) and loss.is_sure for loss in losses):
        pauses = (span for each in judge.schedules for span in each.pauses)
        if not any(each.end > last_end for each in pauses):
            return f"successes have done {losses}"
    can_run = judge.job.removed_at > now and any(loss.is_sure for loss in losses)
    return "it has no command" if can_run and not entry["Remedy"] else None


def _may_be_closed(judge, since):
    """Whether something other than a success may have ended the fault. Missing work closes it too."""
    job = judge.job
    pauses = (span for each in job.schedules for span in each.pauses)
    was_cancelled = any(run.id in judge.facts.cancelled_runs and run.end >= since for run in judge.runs)
    was_dropped = job.dismissed_at >= since or min(job.removed_at, job.marked_at) <= judge.now
    lacks_success = not any(run.end >= since for run in judge.successes)
    was_paused = any(each.end >= since for each in pauses)
    return was_cancelled or was_dropped or judge.missing.items or was_paused or lacks_success
