"""One run: its outcome, why it waits, and its events."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from typing import Final

import click

from slimjobs.client import JobRun, WaitCause
from slimjobs.core.failure_words import attempt_words, cause_detail, failure_text, reason_words
from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.printing import run_text
from slimjobs.deploy.cli.printing.tables import local_time, print_line, truncate, with_local_times

_BOOKKEEPING: Final = ("RunBound", "PodChosen", "RunGone", "GroupEnqueued", "NotificationReleased")
"""Events that `show` leaves out. `explain` has them."""

_EVENT_WORDS: Final = {
    "RunEnqueued": "queued",
    "RunAdmitted": "left the queue",
    "AttemptStarted": "started",
    "AttemptEnded": "ended",
    "FollowUpEnqueued": "triggered",
    "RunsExpired": "expired",
}
"""Other events are named by the words of their type."""

_ATTEMPT_END: Final = re.compile(r"(?P<attempt>attempt \d+(?:, exit code -?\d+)?), (?P<reason>[\w:]+)")


def print_run(detail: Row, as_json: bool, progress: str = "", notes: Iterable[str] = ()) -> None:
    """Print a run, as the lists or the history have it. `notes` are further lines before its events."""
    run_text.warn_if_partial(detail)
    if as_json:
        click.echo(json.dumps(detail))
        return
    run = JobRun(detail)
    run_text.report_warnings(run)
    print_line(f"{run.ref}  {run_text.outcome_text(run)}")
    print_line(f"  {truncate(run_text.command_text(run.definition or detail))}")
    if progress:
        print_line(f"  progress: {progress}")
    if actor := run_text.actor_text(detail):
        print_line(f"  triggered by {actor}")
    if "ScheduledTimestamp" in detail:
        print_line(f"  scheduled for {local_time(detail['ScheduledTimestamp'], dated=True)}")
    if usage := run_text.usage_text(detail):
        print_line(f"  {usage}{' (includes the page cache)' if 'PeakMemoryBytes' in detail else ''}")
    for line in (*_details(run), *notes):
        print_line(f"  {line}")
    for why in run.why:
        print_line(" ".join(("  waiting:", _wait_words(why), *why.run_ids)))
    for event in detail["Events"]:
        if event["Type"] in _BOOKKEEPING:
            continue
        what = _event_words(event["Type"], run)
        by = f"by {actor}" if event["Type"] != "RunEnqueued" and (actor := run_text.actor_text(event)) else ""
        usage = run_text.usage_text(event) if run.attempts > 1 else ""
        about = _detail_words(event, run)
        print_line("  " + "  ".join(filter(None, (local_time(event["At"]), what, about, usage, by))))


def _wait_words(why: WaitCause) -> str:
    """The cause of a wait. It ends with "Holders:" if the run ids that are printed after it hold the slots."""
    label = " Holders:" if why.run_ids and why.kind in ("Cap", "Key", "Pool") else ""
    return with_local_times(why.detail) + label


def _event_words(kind: str, run: JobRun) -> str:
    if kind == "RunFailed" and run.reason == "Cancelled":
        return "ended"
    return _EVENT_WORDS.get(kind) or re.sub("(?<=.)(?=[A-Z])", " ", kind.removeprefix("Run")).lower()


def _detail_words(event: Row, run: JobRun) -> str:
    """The detail of an event, with the service's reason in the user's words."""
    detail: str = event["Detail"]
    if event["Type"] == "AttemptEnded" and (ended := _ATTEMPT_END.fullmatch(detail)):
        return ", ".join(filter(None, (ended["attempt"], attempt_words(ended["reason"]))))
    if event["Type"] not in ("RunFailed", "RunStopping"):
        return detail
    reason, colon, rest = detail.partition(": ")
    failed = {**run.raw, "Reason": reason, "Failure": detail}
    if reason == "BackoffLimitExceeded" or (reason == "DeadlineExceeded" and not cause_detail(failed)):
        return failure_text(failed)
    return reason_words(reason) + colon + rest


def _details(run: JobRun) -> Iterator[str]:
    """The lines that only some runs have."""
    yield from (f"parameter {truncate(word)}" for word in run_text.parameter_words(run.raw))
    yield from _image_lines(run.raw["Events"])
    yield from run_text.run_notes(run.raw)
    yield from run_text.result_lines(run)
    if retries := run.raw.get("Retries"):
        yield f"retried as {' '.join(retries)}"
    for each in run.follow_ups:
        yield f"follow-up {each.job}/{each.id}" if each.id else f"follow-up {each.job} was dropped: {each.error}"


def _image_lines(events: Iterable[Row]) -> list[str]:
    """One line if all attempts ran the same image, otherwise one for each attempt whose image is known."""
    starts = [each for each in events if each["Type"] == "AttemptStarted"]
    known = [each for each in starts if "ImageDigest" in each]
    if known and len({each.get("ImageDigest") for each in starts}) == 1:
        return [f"image {known[0]['ImageDigest']}"]
    return [f"image {each['ImageDigest']} in {each['Detail']}" for each in known]
