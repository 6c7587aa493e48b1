"""Hooks that tell schemathesis what the schemas cannot, in its own process.

These are the meaning of our formats' names, how NDJSON is written, and additional rules for bodies.
"""

from __future__ import annotations

import json
import os
import re
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any, Final

import schemathesis
from hypothesis import strategies as st
from schemathesis.core.failures import AcceptedNegativeData
from schemathesis.openapi.checks import RejectedPositiveData

from slimjobs.core.configuration.readers import MAX_BODY_ITEMS, MAX_INSTANT_MS, MAX_INTEGER, MIN_INSTANT_MS
from slimjobs.core.node.history.filters import parse_time
from slimjobs.eventlog.events.names import is_basic_name, job_name
from slimjobs.http.routes.runs.history_lists import LIMIT
from slimjobs.http.routes.runs.runs import MAX_ROWS, MAX_WAIT_SECONDS

ENTRY: Final = st.sampled_from(["*", "*/7", "1-5", "2,3"])
SHORTLY: Final = 0.01
FEW: Final = 10
BULK: Final = ("/runs/cancel", "/runs/retry", "/runs/delete")
TYPED: Final = (
    *("BackoffLimit", "TtlSecondsAfterFinished", "Priority", "StartingDeadlineSeconds", "Limit"),
    *("NotBefore", "Until", "Paused", "optional", "Through", "GapFirst", "GapLast"),
)
LINES: Final = st.lists(st.sampled_from(['{"Name":"fibonacci"}', '{"Name":"nobody","Args":["1"]}', ""]))

FORMATS: Final = {
    "cron": st.tuples(ENTRY, ENTRY, ENTRY, ENTRY, ENTRY).map(" ".join) | st.just("@hourly"),
    "time-zone": st.sampled_from(["UTC", "Europe/Paris", "Asia/Kolkata"]),
    "concurrency-key": st.sampled_from(["acme", "7", "é" * 64]),  # the limit counts bytes
    "resource-name": st.sampled_from(["cpu", "memory"]),
    "quantity": st.sampled_from(["1", "1000m", "1e0"]),  # equal amounts: a request above a limit would be refused
    "instant": st.sampled_from(["0", "2026-03-01", "2026-03-01T03:00:00+01:00", "4102444800000"]),
    "duration": st.sampled_from(["60", "5m", "1h30m", "7d"]),
    "cursor": st.just(""),
    "ndjson": LINES.map(lambda lines: "\n".join(['{"Name":"fibonacci"}', *lines])),
}
_used_keys: Final = set[str]()

for name, strategy in FORMATS.items():
    schemathesis.openapi.format(name, strategy)


@schemathesis.hook
def before_load_schema(_: schemathesis.HookContext, document: dict[str, Any]) -> None:
    """Leave long arrays to the soak test. They take minutes to generate, and other tests check their limits."""
    if not os.environ.get("SLIMJOBS_SOAK"):
        _drop_large_item_limits(document)


def _drop_large_item_limits(value: object) -> None:
    if isinstance(value, dict) and value.get("maxItems", 0) >= MAX_BODY_ITEMS:
        del value["maxItems"]
    if isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            _drop_large_item_limits(each)


@schemathesis.serializer("application/x-ndjson")
def lines(_: schemathesis.SerializationContext, value: object) -> bytes:
    """Text as it is, anything else as a line of JSON."""
    return (value if isinstance(value, str) else json.dumps(value)).encode()


@schemathesis.hook
def before_call(_: schemathesis.HookContext, case: schemathesis.Case[Any], __: Mapping[str, object]) -> None:
    """Set no variable twice, use no key twice, keep waits short, and read only a part of the log."""
    if case.operation.path == "/events":
        case.query.setdefault("limit", FEW)
    if case.operation.path in ("/runs", "/stats", "/changes", *BULK):
        _fit_history_filters(case.query)
    if case.operation.path in BULK:  # they need a filter, and retrying every run again and again would flood the node
        case.query.setdefault("id", "a" * 16)
    with suppress(KeyError, TypeError, ValueError):
        seconds = float(case.query["wait"])
        if seconds > SHORTLY and (seconds <= MAX_WAIT_SECONDS or case.operation.method.upper() == "POST"):
            case.query["wait"] = SHORTLY
    if (key := case.headers.get("Idempotency-Key")) is not None:
        if key in _used_keys:
            del case.headers["Idempotency-Key"]
        _used_keys.add(key)
    _replace_undeclared_name(case.path_parameters, "name")
    body: object = case.body
    items = body.get("Items") if isinstance(body, dict) else body
    for each in [body, *items] if isinstance(items, list) else [body]:
        if isinstance(each, dict):
            _replace_undeclared_name(each, "Name")
        if isinstance(each, dict) and isinstance(each.get("Environments"), list):
            each["Environments"] = _without_repeated_names(each["Environments"])
        if isinstance(each, dict) and isinstance(each.get("Image"), str):
            each["Image"] = each["Image"].replace("\x85", "x")  # white space for the node, but not for a pattern's \s
        if isinstance(each, dict) and _is_instant(each.get("NotBefore")):
            each["NotBefore"] = MIN_INSTANT_MS  # a schema cannot say "at most 366 days from now"
        if isinstance(each, dict) and _is_instant(each.get("Until")):
            each["Until"] = int(time.time() + 5) * 1000
    if isinstance(body, dict) and _is_whole(body.get("Limit"), 2, MAX_INTEGER):
        body["Limit"] = 1  # nor "below the job's NumberParallelJob"


# Otherwise a schedule of "Job" that was deleted at its `Location`, under "job", seems to be lost.
@schemathesis.hook
def after_call(_: schemathesis.HookContext, case: schemathesis.Case[Any], response: schemathesis.Response) -> None:
    """Remember an accepted name as the node does: in lower case."""
    name = case.path_parameters.get("name")
    if response.status_code < 300 and isinstance(name, str):
        case.path_parameters["name"] = name.lower()


@schemathesis.hook
def filter_failure(
    _: schemathesis.HookContext, failure: object, case: schemathesis.Case[Any], response: schemathesis.Response
) -> bool:
    """Keep a failure, unless it is one of the differences between the node and the schemas that are intended."""
    if isinstance(failure, RejectedPositiveData) and _is_unusable_filter(response):
        return False
    if isinstance(failure, RejectedPositiveData):
        return not ("for" in case.query and _is_no_past_instant(response)) and not _needs_other_definition(response)
    if isinstance(failure, AcceptedNegativeData) and response.status_code == 413:
        return False  # too many Items make the body too large, which is a refusal as well
    is_null = case.body is None  # it counts as an empty object
    is_lenient = is_null or _has_lenient_form(case.body) or _has_bare_switch(case) or _has_repeated_list(case)
    return not (isinstance(failure, AcceptedNegativeData) and is_lenient)


def _has_bare_switch(case: schemathesis.Case[Any]) -> bool:
    """`?follow` means `?follow=true`. OpenAPI's `allowEmptyValue` would say that it is the same as no parameter."""
    switches = (each.name for each in case.operation.query if each.definition["schema"].get("type") == "boolean")
    return any(case.query.get(name) == "" for name in switches)


def _has_repeated_list(case: schemathesis.Case[Any]) -> bool:
    """A list with commas has the schema of one text, and may also be repeated."""
    lists = (each.name for each in case.operation.query if "(," in each.definition["schema"].get("pattern", ""))
    return any(isinstance(case.query.get(name), list) for name in lists)


def _is_no_past_instant(response: schemathesis.Response) -> bool:
    """A schema cannot say "a past instant of this schedule", nor that parameters need each other."""
    details = [each["detail"] for each in response.json().get("errors", ())]
    rules = "'for' must be in the past", "'for' must be an instant of", "'formerSchedule' and 'formerTimeZone' need"
    return len(details) == 1 and details[0].startswith(rules)


def _is_unusable_filter(response: schemathesis.Response) -> bool:
    """A schema cannot say "each name once", "a parameter that the caller may see", or "an alias only with its job"."""
    details = [each["detail"] for each in response.json().get("errors", ())]
    rules = ("but all pairs must match", "none of the selected jobs", "an alias belongs to one job")
    return len(details) == 1 and any(rule in details[0] for rule in rules)


def _needs_other_definition(response: schemathesis.Response) -> bool:
    """A schema cannot say "a parameter that this job declares", or "Items only for a group"."""
    details = [each["detail"] for each in response.json().get("errors", ())]
    return bool(details) and all("the job has no parameter" in each or "it has no GroupOf" in each for each in details)


def _has_lenient_form(value: object, key: str = "") -> bool:
    """The schemas have the canonical types only. A node also takes 42 for "42", and the reverse."""
    if isinstance(value, dict):
        return any(_has_lenient_form(each, name) for name, each in value.items())
    if isinstance(value, list):
        return any(_has_lenient_form(each, f"{key}[]") for each in value)
    if key in ("Args[]", "value", "ConcurrencyKey"):
        return isinstance(value, int | float)
    return isinstance(value, str) and re.fullmatch("(?i) *[+-]?[0-9]+ *|true|false", value) is not None and key in TYPED


def _replace_undeclared_name(values: dict[str, Any], key: str) -> None:
    """A schema cannot say that some valid names, such as those of one letter, must have a definition."""
    name = job_name(values[key]) if isinstance(values.get(key), str) else None
    if name is not None and not is_basic_name(name):
        values[key] = "nobody"


def _fit_history_filters(query: dict[str, Any]) -> None:
    """Meet the rules that span several parameters: a period is not reversed, and a page of JSON is not too long."""
    first, last = (parse_time(str(query.get(name))) for name in ("from", "to"))
    if first is not None and last is not None and first > last:
        query["from"], query["to"] = query["to"], query["from"]
    with suppress(KeyError, TypeError, ValueError):
        if MAX_ROWS < int(query["limit"]) <= LIMIT.schema["maximum"]:
            query["limit"] = MAX_ROWS


def _without_repeated_names(variables: Sequence[object]) -> list[object]:
    named = {_name_of(each): each for each in variables if _name_of(each) is not None}
    return [*named.values(), *(each for each in variables if _name_of(each) is None)]


def _is_instant(value: object) -> bool:
    if isinstance(value, str):
        with suppress(ValueError):
            return datetime.fromisoformat(value.upper()).tzinfo is not None
    return _is_whole(value, MIN_INSTANT_MS, MAX_INSTANT_MS)


def _is_whole(value: object, least: int, most: int) -> bool:
    """Whether it is an integer within these bounds. In JSON Schema, 2.0 is one too."""
    return isinstance(value, int | float) and least <= value <= most and value == int(value)


def _name_of(variable: object) -> str | None:
    name = variable.get("name") if isinstance(variable, dict) else None
    return name if isinstance(name, str) else None
