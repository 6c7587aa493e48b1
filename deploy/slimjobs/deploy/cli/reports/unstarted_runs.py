"""The runs that hold a slot but still wait for their first attempt, for `slimjobs status`.

Such a wait can be healthy, so it is no fault. But the run must not pass for a running one:

    train: 2 runs have not started, the first for 3m10s; slimjobs show ID
      0/3 nodes are available: 3 Insufficient nvidia.com/gpu
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from slimjobs.client import Client, ClientError
from slimjobs.client.transport import quote_segment
from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.printing.tables import duration_text, truncate

LONG_WAIT_MS: Final = 60_000

MAX_JOBS: Final = 10
"""The cause of each takes a request."""

ACTIVE_IN_STATUS: Final = 100
"""`GET /jobs/status` has at most so many active runs of each definition."""

_STATUSES: Final = "Pending", "ImagePullBackOff"


class Unstarted(NamedTuple):
    """The runs of one job that have not started."""

    job: str
    total: int
    oldest: str
    waited_ms: int
    groups: Sequence[str]
    """The group of each run that is an item."""

    @property
    def is_long(self) -> bool:
        return self.waited_ms >= LONG_WAIT_MS


def unstarted_among(job: str, runs: Iterable[Row]) -> list[Unstarted]:
    """One entry, or none. A run between two attempts has started, and a group makes no attempts."""
    waiting = [
        (run["StartTimestamp"], run["Id"], run.get("Group"))
        for run in runs
        if run["Status"] in _STATUSES and not run["Attempts"] and "Progress" not in run
    ]
    if not waiting:
        return []
    since, oldest, _ = min(waiting)
    groups = [group for _, _, group in waiting if group]
    return [Unstarted(job, len(waiting), oldest, max(0, round(1000 * time.time()) - since), groups)]


def count_unstarted(jobs: Sequence[Unstarted], groups: Iterable[Row]) -> int:
    """The runs of these jobs, and those of the active groups whose items all still wait."""
    items = Counter(group for job in jobs for group in job.groups)
    waiting = [each for each in groups if each["Progress"]["Queued"] + items[each["Id"]] == each["Progress"]["Total"]]
    return len(waiting) + sum(job.total for job in jobs)


def read_unstarted(client: Client, job: str) -> list[Unstarted]:
    """For a job with more active runs than its status lists."""
    paths = (f"/job/{quote_segment(job)}?status={status}" for status in _STATUSES)
    return unstarted_among(job, (run for path in paths for run in client.transport.pages(path)))


def unstarted_lines(client: Client, jobs: Sequence[Unstarted], explained: Collection[str | None]) -> Iterator[str]:
    """The waits that are long or have a known cause, longest first. The `explained` jobs have a fault for theirs."""
    others = sorted((each for each in jobs if each.job not in explained), key=lambda each: -each.waited_ms)
    for each in others[:MAX_JOBS]:
        cause = _cause(client, each.oldest)
        if cause or each.is_long:
            runs = "1 run has not started" if each.total == 1 else f"{each.total:,} runs have not started, the first"
            yield f"{each.job}: {runs} for {duration_text(each.waited_ms)}; slimjobs show {each.oldest}"
            yield f"  {cause or 'no cause is reported, as while an image is pulled'}"
    if more := sum(each.is_long for each in others[MAX_JOBS:]):
        yield f"further jobs with runs that have not started: {more:,}; slimjobs history --status Pending"


def _cause(client: Client, run: str) -> str:
    try:
        details = " ".join(why.detail for why in client.get(run).why)
    except ClientError as error:
        return f"its cause cannot be read: {error}"
    return truncate(" ".join(details.split()))
