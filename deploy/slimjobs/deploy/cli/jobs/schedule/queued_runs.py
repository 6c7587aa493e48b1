"""Says which runs a pause or a removal has left in the queue.

All customers are due at 08:00, and one of them pauses at 08:01. That customer's run is queued already, and may start an
hour later.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final

from slimjobs.client import Client, ClientError, RunRef
from slimjobs.deploy.cli.client import print_warning
from slimjobs.deploy.cli.retry_policy import optional_reads

MAX_NAMED_RUNS: Final = 5
"""More runs of one schedule get one command with a filter, instead of a line each."""


def warn_of_queued_runs(client: Client, schedules: Iterable[tuple[str, str]]) -> None:
    """Print how to cancel the queued runs of these schedules, each given as its job and its id.

    The schedules have been changed already, so it is no error if the caller may not look, or the node cannot tell.
    """
    with suppress(ClientError), optional_reads(client):
        for job, schedule in schedules:
            for warning in _warnings(client, job, schedule):
                print_warning(warning)


def _warnings(client: Client, job: str, schedule: str) -> Iterator[str]:
    own: list[RunRef] = []
    retries: list[RunRef] = []  # by hand. `cancel --schedule` does not take them
    for run in client.runs(job=job, schedule=schedule, status="Queued", on_gap=lambda _start, _end: None):
        (own if run.raw.get("Schedule") else retries).append(run.ref)
    named = [*own, *retries]
    if len(own) > MAX_NAMED_RUNS:
        named = retries
        command = f"slimjobs cancel --status Queued --schedule {own[0].job}/{schedule}"
        yield f"{len(own):,} runs of the schedule are still queued and will start; to cancel them: {command}"
    for ref in named:
        yield f"a run of the schedule is still queued and will start; to cancel it: slimjobs cancel {ref}"
