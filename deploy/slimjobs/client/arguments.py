"""Turns the arguments of the client's methods into request bodies and queries. The service validates their values."""

from __future__ import annotations

import operator
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import UTC, date, datetime, timedelta
from typing import Final, SupportsIndex, TypedDict, TypeGuard

from . import values
from .errors import InvalidArgument
from .results import EPOCH, JobRun, RunRef
from .values import Text

DEFAULT_URL: Final = "http://127.0.0.1:5000"
URL_VARIABLE: Final = "SLIMJOBS_URL"
TOKEN_VARIABLE: Final = "SLIMJOBS_TOKEN"
CA_FILE_VARIABLE: Final = "SLIMJOBS_CA_FILE"

Instant = datetime | timedelta | int
"""A time: an aware `datetime`, Unix milliseconds, or a `timedelta` from now."""

RunLike = RunRef | JobRun | str
"""A run: the result of another method, `NAME/ID`, or its id alone."""

ParameterFilter = Mapping[str, Text | bool]
"""The exact value of each named parameter. All must match."""

WallClock = Callable[[], datetime]
"""Returns the time from which a `timedelta` counts, with a time zone."""

_MILLISECOND: Final = timedelta(milliseconds=1)


class TriggerOptions(TypedDict, total=False):
    """What a trigger may set besides its arguments. `overrides` takes any other key of the REST body.

    Each of a group's `items` is one argument, a list of arguments, or a mapping with the keys of the REST body.
    """

    parameters: Mapping[str, Text | bool | None] | None
    items: Iterable[Text | Sequence[Text] | Mapping[str, object]] | None
    env: Mapping[str, Text] | None
    image: str | None
    priority: int | None
    not_before: Instant | None
    concurrency_key: Text | None
    path: Text | None
    overrides: Mapping[str, object] | None


class RunFilters(TypedDict, total=False):
    """The filters of `GET /runs`. All apply together. A `timedelta` counts back from now.

    `day` is the day that a scheduled run is for, in its schedule's zone. `jobs` has patterns such as `billing-*`. It is
    only for reads, and a pattern that matches no job is refused.
    """

    job: str | None
    status: str | Iterable[str] | None
    reason: str | None
    since: Instant | None
    until: Instant | None
    active_at: Instant | None
    day: date | str | None
    schedule: str | None
    caller: str | None
    search: Text | None
    concurrency_key: Text | None
    parameters: ParameterFilter | None
    group: RunLike | None
    ids: RunLike | Iterable[RunLike] | None
    jobs: str | Iterable[str] | None


def system_clock() -> datetime:
    return datetime.now(UTC)


def trigger_body(
    args: Sequence[Text] | None, options: TriggerOptions, warn: Callable[[str], None], clock: WallClock
) -> dict[str, object]:
    """The JSON of a trigger."""
    reject_unknown(options, TriggerOptions.__annotations__)
    env, items = options.get("env"), options.get("items")
    fields = {
        "Args": None if args is None else _argument_list(args, warn),
        "Environments": None if env is None else _variables(env),
        "Parameters": values.to_json_object("parameters", options.get("parameters")) or None,
        "Items": None if items is None else _items(items),
        "Image": values.to_json("image", options.get("image")),
        "Priority": values.to_json("priority", options.get("priority")),
        "ConcurrencyKey": values.to_json("concurrency_key", options.get("concurrency_key")),
        "NotBefore": future_time("not_before", options.get("not_before"), clock),
    }
    return {**values.to_json_object("overrides", options.get("overrides")), **without_none(fields)}


def _argument_list(args: object, warn: Callable[[str], None]) -> object:
    if isinstance(args, str | bytes | bytearray):
        example = f"such as [{args!r}]" if len(args.split()) == 1 else "one for each argument"
        raise InvalidArgument("args", f"must be a list of strings, {example}")
    if isinstance(args, Mapping) and args:  # a list of it would have only its keys
        raise InvalidArgument("args", "must be a list of strings, not a mapping; give [json.dumps(args)], or use env")
    if isinstance(args, set | frozenset) and len(args) > 1:
        warn("args is a set, which has no order, so it is sent sorted as text; give a list")
    return values.to_json("args", values.to_list("args", args, "a list of strings"))


def _items(items: object) -> list[object]:
    if isinstance(items, str | bytes | Mapping):  # each character or key would become an item
        raise values.wrong_type("items", "a list", items)
    given = (values.to_json(f"items[{at}]", each) for at, each in enumerate(values.to_list("items", items, "a list")))
    return [each if isinstance(each, dict) else {"Args": each if isinstance(each, list) else [each]} for each in given]


def _variables(env: object) -> list[dict[str, object]]:
    return [{"name": name, "value": value} for name, value in values.to_json_object("env", env).items()]


def restriction_body(until: Instant | None, reason: str | None, clock: WallClock) -> dict[str, object]:
    """The JSON that a pause and a limit of a queue have in common."""
    return without_none({"Until": future_time("until", until, clock), "Reason": values.to_json("reason", reason)})


def run_query(filters: RunFilters, clock: WallClock = system_clock) -> dict[str, object]:
    """The query parameters of these filters."""
    reject_unknown(filters, RunFilters.__annotations__)
    ids, group = filters.get("ids"), filters.get("group")
    return {
        "job": one_value("job", filters.get("job")),
        "jobs": comma_separated("jobs", filters.get("jobs")),
        "status": comma_separated("status", filters.get("status")),
        "reason": one_value("reason", filters.get("reason")),
        "from": past_time("since", filters.get("since"), clock),
        "to": past_time("until", filters.get("until"), clock),
        "activeAt": past_time("active_at", filters.get("active_at"), clock),
        "day": day_text(filters.get("day")),
        "schedule": one_value("schedule", filters.get("schedule")),
        "caller": one_value("caller", filters.get("caller")),
        "concurrencyKey": one_value("concurrency_key", filters.get("concurrency_key")),
        "param": parameter_pairs(filters.get("parameters")),
        "q": one_value("search", filters.get("search")),
        "group": None if group is None else split_run(group)[1],
        "id": None if ids is None else _run_ids(ids),
    }


def day_text(day: object) -> str | None:
    """The filter `day`. A `datetime` is refused, since its day depends on the zone."""
    if day is None or isinstance(day, str):
        return day
    if isinstance(day, datetime) or not isinstance(day, date):
        raise values.wrong_type("day", "a date", day)
    return day.isoformat()


def parameter_pairs(parameters: object) -> list[str] | None:
    """A filter by parameters as `NAME=VALUE`. An empty one is refused, since it would select everything."""
    if parameters is None:
        return None
    if not isinstance(parameters, Mapping):
        raise values.wrong_type("parameters", "a mapping", parameters)
    if not parameters:
        raise InvalidArgument("parameters", "must name at least one parameter; None selects without this filter")
    return [_parameter_pair(name, value) for name, value in parameters.items()]


def _parameter_pair(key: object, value: object) -> str:
    name = values.to_text("a key of parameters", key)
    if "=" in name:  # the service would take the rest of the name for a part of the value
        raise InvalidArgument("parameters", f"has the name '{name}', but a name cannot contain '='")
    if isinstance(value, bool):
        return f"{name}={str(value).lower()}"
    return f"{name}={values.to_text(f'parameters[{name!r}]', value)}"


def _run_ids(ids: object) -> str:
    runs = [ids] if is_run(ids) else values.to_list("ids", ids, "a run or a list of runs")
    return ",".join(split_run(each)[1] for each in runs)


# `slimjobs.client` and `slimjobs_client` each have their own classes, so a run is recognised by its attributes.
def is_run(value: object) -> TypeGuard[RunLike]:
    """Whether a value names one run."""
    return isinstance(value, str) or all(isinstance(getattr(value, name, None), str) for name in ("job", "id"))


def split_run(run: object) -> tuple[str | None, str]:
    """The job of a run, if it is given, and its id."""
    if not is_run(run):
        raise values.wrong_type("run", "a RunRef, a JobRun, 'NAME/ID' or an id", run)
    if not isinstance(run, str):
        return run.job, run.id
    job, slash, run_id = run.rpartition("/")
    if not run_id or (slash and not job) or "/" in job:
        raise InvalidArgument("", f"'{run}' is neither NAME/ID nor the id of a run")
    return job or None, run_id


def dismissal_body(reason: str | None) -> dict[str, object] | None:
    return None if reason is None else {"Reason": values.to_json("reason", reason)}


def future_time(name: str, instant: object, clock: WallClock) -> object:
    """A time for a request's body. A `timedelta` lies in the future."""
    if isinstance(instant, date) and not isinstance(instant, datetime):
        raise InvalidArgument(name, "needs a time of day and a time zone: give a datetime, not a date")
    return values.to_json(name, _unix_ms(name, instant, clock))


def past_time(name: str, instant: object, clock: WallClock) -> object:
    """A time for a filter. A `timedelta` lies in the past. The service reads a `date` as its start in UTC."""
    return _unix_ms(name, -instant if isinstance(instant, timedelta) else instant, clock)


def _unix_ms(name: str, instant: object, clock: WallClock) -> object:
    """A `datetime`, or a `timedelta` from now, in Unix ms. Other values stay as they are."""
    if isinstance(instant, timedelta):
        return (clock() - EPOCH) // _MILLISECOND + instant // _MILLISECOND
    if isinstance(instant, datetime):
        require_time_zone(name, instant)
        return (instant - EPOCH) // _MILLISECOND
    return instant


def require_time_zone(name: str, instant: datetime) -> None:
    if instant.utcoffset() is None:
        raise InvalidArgument(name, "needs a time zone: .astimezone() for local time, or tzinfo=UTC for UTC")


def one_value(name: str, value: object) -> object:
    """A filter that takes one value. A list would be sent as its `repr`, and match nothing."""
    if isinstance(value, Collection) and not isinstance(value, str | bytes):
        raise values.wrong_type(name, "one value", value)
    return value


def comma_separated(name: str, words: str | Iterable[str] | None) -> str | None:
    """Join a filter's values. An empty list is sent empty and refused; omitting it would select everything."""
    if words is None or isinstance(words, str):
        return words
    return ",".join(values.to_text(name, each) for each in values.to_list(name, words, "a string or a list of strings"))


def checked_limit(limit: object) -> int | None:
    """The largest number of results, or None for all."""
    if limit is None:
        return None
    if not isinstance(limit, SupportsIndex):
        raise values.wrong_type("limit", "a whole number", limit)
    if (count := operator.index(limit)) < 0:
        raise InvalidArgument("limit", f"must be 0 or more, not {count}")
    return count


def without_none(fields: Mapping[str, object]) -> dict[str, object]:
    return {key: value for key, value in fields.items() if value is not None}


# A misspelt filter that was ignored would make a bulk action take more runs than were meant.
def reject_unknown(given: Iterable[str], known: Mapping[str, object]) -> None:
    for name in given:
        if name not in known:
            raise TypeError(f"unexpected keyword argument '{name}'; expected one of {', '.join(known)}")
