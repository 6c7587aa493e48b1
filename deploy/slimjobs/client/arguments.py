"""Turns the arguments of the client's methods into request bodies and queries. The service validates their values."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final, TypedDict

from slimjobs.client.errors import InvalidArgument
from slimjobs.client.results import EPOCH, JobRun, RunRef

Instant = datetime | timedelta | int
"""A time: an aware `datetime`, Unix milliseconds, or a `timedelta` from now."""

RunLike = RunRef | JobRun | str
"""A run: the result of another method, `NAME/ID`, or its id alone."""

_MILLISECOND: Final = timedelta(milliseconds=1)


class TriggerOptions(TypedDict, total=False):
    """What a trigger may set besides its arguments. `overrides` takes any other key of the REST body."""

    env: Mapping[str, str] | None
    image: str | None
    priority: int | None
    not_before: Instant | None
    path: str | None
    overrides: Mapping[str, object] | None


class RunFilters(TypedDict, total=False):
    """The filters of `GET /runs`. All apply together. A `timedelta` counts back from now."""

    job: str | None
    status: str | Iterable[str] | None
    reason: str | None
    since: Instant | None
    until: Instant | None
    active_at: Instant | None
    schedule: str | None
    caller: str | None
    search: str | None
    ids: RunLike | Iterable[RunLike] | None


def trigger_body(args: Sequence[str] | None, options: TriggerOptions) -> dict[str, object]:
    """The JSON of a trigger."""
    _reject_unknown(options, TriggerOptions.__annotations__)
    if isinstance(args, str | bytes):
        example = f"such as [{args!r}]" if len(args.split()) == 1 else "one for each argument"
        raise InvalidArgument("args", f"must be a list of strings, {example}")
    env = options.get("env")
    fields = {
        "Args": None if args is None else list(args),
        "Environments": None if env is None else [{"name": name, "value": value} for name, value in env.items()],
        "Image": options.get("image"),
        "Priority": options.get("priority"),
        "NotBefore": unix_ms("not_before", options.get("not_before")),
    }
    return {**(options.get("overrides") or {}), **without_none(fields)}


def run_query(filters: RunFilters) -> dict[str, object]:
    """The query parameters of these filters."""
    _reject_unknown(filters, RunFilters.__annotations__)
    ids = filters.get("ids")
    runs = [ids] if isinstance(ids, RunRef | JobRun | str) else ids
    return {
        "job": filters.get("job"),
        "status": comma_separated(filters.get("status")),
        "reason": filters.get("reason"),
        "from": unix_ms("since", filters.get("since"), ago=True),
        "to": unix_ms("until", filters.get("until"), ago=True),
        "activeAt": unix_ms("active_at", filters.get("active_at"), ago=True),
        "schedule": filters.get("schedule"),
        "caller": filters.get("caller"),
        "q": filters.get("search"),
        "id": None if runs is None else comma_separated(split_run(each)[1] for each in runs),
    }


def split_run(run: RunLike) -> tuple[str | None, str]:
    """The job of a run, if it is given, and its id."""
    if isinstance(run, RunRef | JobRun):
        return run.job, run.id
    job, slash, run_id = run.rpartition("/")
    if not run_id or (slash and not job) or "/" in job:
        raise InvalidArgument("", f"'{run}' is neither NAME/ID nor the id of a run")
    return job or None, run_id


def unix_ms(name: str, instant: Instant | None, *, ago: bool = False) -> int | None:
    """The argument with this name in Unix ms. A `timedelta` lies in the future, or with `ago` in the past."""
    if isinstance(instant, timedelta):
        return time.time_ns() // 1_000_000 + (-instant if ago else instant) // _MILLISECOND
    if isinstance(instant, datetime):
        if instant.utcoffset() is None:
            raise InvalidArgument(name, "needs a time zone: .astimezone() for local time, or tzinfo=UTC for UTC")
        return (instant - EPOCH) // _MILLISECOND
    return instant


def comma_separated(values: str | Iterable[str] | None) -> str | None:
    """An empty list stays an empty parameter, which the service refuses. Omitted, it would select everything."""
    return values if values is None or isinstance(values, str) else ",".join(values)


def without_none(fields: Mapping[str, object]) -> dict[str, object]:
    return {key: value for key, value in fields.items() if value is not None}


# A misspelt filter that was ignored would make a bulk action take more runs than were meant.
def _reject_unknown(given: Iterable[str], known: Mapping[str, object]) -> None:
    for name in given:
        if name not in known:
            raise TypeError(f"unexpected keyword argument '{name}'; expected one of {', '.join(known)}")
