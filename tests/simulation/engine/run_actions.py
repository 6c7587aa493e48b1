"""Random cancellations, deletions in bulk and retries, as the routes send them."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from msgspec.structs import replace

from slimjobs.core.decide.commands import CancelRun, EndRuns, IdempotencyKey, RunRequest, Trigger
from slimjobs.eventlog.events.runs import RunId

RECENT = 12
"""Actions are about the latest runs, most of which have not ended."""


def draw_ending(random: Random, triggered: Sequence[tuple[str, RunId]]) -> CancelRun | EndRuns:
    """Cancel one run, or cancel or delete several."""
    recent = [run for _, run in triggered[-RECENT:]]
    if random.random() < 0.6:
        return CancelRun(random.choice(recent), True)
    runs = random.sample(recent, random.randint(1, min(4, len(recent))))
    return EndRuns(tuple(runs), delete=random.random() < 0.3, keep_slots=random.random() < 0.5)


def draw_retry(random: Random, job: str, originals: Sequence[RunRequest], new: Sequence[RunId]) -> Trigger:
    """Retry runs of a job. A key is used again and again, each time for other runs, as a filter's matches change."""
    key = IdempotencyKey(f"{job}{random.randrange(3)}".encode().ljust(16), bytes(16)) if random.random() < 0.6 else None
    return Trigger(tuple(_retry(random.choice(originals), run) for run in new), True, key)


def _retry(original: RunRequest, new: RunId) -> RunRequest:
    return replace(original, run=new, retry_of=original.run, items=(), is_repaired=False)
