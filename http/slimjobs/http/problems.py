"""Refusals as problem documents (RFC 9457). Each type of refusal has one row in `PROBLEM_TYPES`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from http import HTTPStatus
from typing import Final

import msgspec

from slimjobs.core.decide import errors
from slimjobs.core.node.history.api import HistoryError, HistoryRefused, HistoryTooLarge
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.http.responses import Header, HttpResponse, StreamingResponse, json_body

PROBLEM_JSON: Final = b"application/problem+json"
EXAMPLE_ID: Final = RunId(bytes(10))

Member = str | int | Sequence[Mapping[str, str | int]] | Sequence[str]


class ProblemType(msgspec.Struct, frozen=True):
    """A kind of problem: its status, the end of its type's URN, its title, and an example for the OpenAPI document."""

    status: int
    slug: str
    title: str
    example: errors.Refusal | None = None


PROBLEM_TYPES: Final[Mapping[type[errors.Refusal], ProblemType]] = {
    errors.Invalid: ProblemType(
        400,
        "invalid",
        "The request is invalid",
        errors.Invalid((errors.FieldError("/Argz", "unknown key 'Argz'; did you mean 'Args'?"),)),
    ),
    errors.Forbidden: ProblemType(
        403, "forbidden", "The caller may not do this", errors.Forbidden("Job 'secret' is private.")
    ),
    errors.UnknownRun: ProblemType(
        404, "unknown-run", "The run does not exist", errors.UnknownRun("fibonacci", EXAMPLE_ID)
    ),
    errors.WrongState: ProblemType(
        409,
        "wrong-state",
        "The state of the run does not allow this",
        errors.WrongState(EXAMPLE_ID, "Running", "", "only a run that has ended can be retried"),
    ),
    errors.UnknownSchedule: ProblemType(
        404,
        "unknown-schedule",
        "The schedule does not exist",
        errors.UnknownSchedule("fibonacci", ScheduleId(EXAMPLE_ID)),
    ),
    errors.UnknownPool: ProblemType(404, "unknown-pool", "No such pool", errors.UnknownPool("'db' is not in 'Pools'")),
    errors.UnknownQueue: ProblemType(
        404, "unknown-queue", "The job has no queue of its own", errors.UnknownQueue("fibonacci")
    ),
    errors.DeclaredElsewhere: ProblemType(
        409,
        "declared-elsewhere",
        "The schedule is declared by the configuration or a CronJob",
        errors.DeclaredElsewhere("fibonacci", ScheduleId(EXAMPLE_ID), Source.CONFIGURATION),
    ),
    errors.EventsGone: ProblemType(
        410,
        "events-gone",
        "The requested events are no longer available",
        errors.EventsGone(501, "older ones are no longer kept"),
    ),
    errors.NotPossible: ProblemType(
        409,
        "not-possible",
        "The current state of the cluster does not allow this",
        errors.NotPossible("Node 'b' is not a member."),
    ),
    errors.Changed: ProblemType(
        412,
        "changed",
        "What the request acts on has changed since it was read",
        errors.Changed("The queue 'fibonacci' is now paused: maintenance", "9f86d081884c7d65"),
    ),
    errors.KeyReused: ProblemType(
        422, "key-reused", "The Idempotency-Key was used with another body", errors.KeyReused()
    ),
    errors.QueueFull: ProblemType(
        429,
        "queue-full",
        "A limit on queued runs or schedules is reached",
        errors.QueueFull("1000 runs are queued for 'fibonacci'; the limit is 1000 (MaxQueuedJobs of its definition)."),
    ),
    errors.TooManyKeys: ProblemType(
        429, "too-many-keys", "The limit on idempotency keys is reached", errors.TooManyKeys(100_000)
    ),
    errors.Unavailable: ProblemType(503, "no-leader", "The service is temporarily unavailable", errors.Unavailable()),
    errors.OutcomeUnknown: ProblemType(504, "outcome-unknown", "The outcome is unknown", errors.OutcomeUnknown()),
    errors.DiskFull: ProblemType(507, "no-room", "The log's disk is full", errors.DiskFull()),
}

DETAILS: Final[Mapping[int, str]] = {
    404: "This path does not exist.",
    405: "This path does not support this method; the Allow header lists the supported ones.",
    408: "The body did not arrive in time.",
    415: "Request bodies with a Content-Encoding are not supported; send the body uncompressed.",
    429: "This address sends too many requests (SlimFaas__ExternalRequestsPerSecond).",
    500: "Internal error; the log of this node has the cause.",
    503: "Too many large request bodies are being read; nothing was done. Try again.",
}
"""The `detail` of errors that arise before or outside a handler, by status."""


def refusal_response(refusal: errors.Refusal, instance: str, lines: Sequence[int] | None = None) -> HttpResponse:
    """The response to a refused request. For an NDJSON body, `lines` are the line numbers to show with its errors."""
    kind = PROBLEM_TYPES[type(refusal)]
    members: dict[str, Member] = {}
    headers: list[Header] = []
    if isinstance(refusal, errors.Invalid | errors.Forbidden) and refusal.problems:
        members["errors"] = [_error(problem, lines) for problem in refusal.problems]
    if isinstance(refusal, errors.WrongState):
        members |= {"Status": refusal.status, "Reason": refusal.reason}
    if isinstance(refusal, errors.Changed) and refusal.version:
        members["Version"] = refusal.version
    if isinstance(refusal, errors.EventsGone):
        members["Oldest"] = refusal.oldest
    if isinstance(refusal, errors.QueueFull | errors.TooManyKeys | errors.DiskFull | errors.Unavailable):
        headers.append((b"retry-after", str(refusal.retry_after_seconds).encode()))
    return problem(kind, refusal.detail, instance, members, headers)


def history_problem(error: HistoryError, instance: str) -> HttpResponse:
    """The response to a history query that has no result."""
    if isinstance(error, HistoryRefused):
        return refusal_response(error.refusal, instance)
    if isinstance(error, HistoryTooLarge):
        return refusal_response(errors.Invalid((errors.FieldError("", str(error)),)), instance)
    return plain_problem(503, str(error), instance, ((b"retry-after", b"5"),))


def with_reason(response: HttpResponse | StreamingResponse, reason: str) -> HttpResponse | StreamingResponse:
    """Append a sentence to the `detail` of a 403. Other responses stay as they are."""
    if not isinstance(response, HttpResponse) or response.status != 403:
        return response
    document = msgspec.json.decode(response.body)
    if reason not in document["detail"]:
        document["detail"] = f"{document['detail'].removesuffix('.')}. {reason}"
    return msgspec.structs.replace(response, body=json_body(document))


def revoked(instance: str) -> HttpResponse:
    """The 403 for a caller that has lost its rights during its request."""
    return refusal_response(errors.Forbidden("The token was revoked or changed."), instance)


def unknown_outcome(detail: str, parent_path: str, resource: RunId, instance: str) -> HttpResponse:
    """The 504 if one run or schedule may have been created or deleted, with the path where it can be looked up."""
    location = f"{parent_path}/{run_id_text(resource)}"
    members: dict[str, Member] = {"Id": run_id_text(resource), "Location": location}
    return problem(PROBLEM_TYPES[errors.OutcomeUnknown], detail, instance, members, [(b"location", location.encode())])


def unknown_outcomes(detail: str, runs: Sequence[tuple[str, RunId]], instance: str) -> HttpResponse:
    """The 504 if the runs of a batch may have been created. `runs` are (job, id) in the order of its triggers."""
    members: dict[str, Member] = {
        "Ids": [run_id_text(run) for _, run in runs],
        "Locations": [run_location(job, run) for job, run in runs],
    }
    return problem(PROBLEM_TYPES[errors.OutcomeUnknown], detail, instance, members)


def run_location(job: str, run: RunId) -> str:
    """The path of a run."""
    return f"/job/{job}/{run_id_text(run)}"


def plain_problem(status: int, detail: str, instance: str, headers: Sequence[Header] = ()) -> HttpResponse:
    """A problem that needs no type of its own: the HTTP status says what it is."""
    return problem(_generic_type(status), detail, instance, {}, headers)


def too_large(limit: int, instance: str) -> HttpResponse:
    """The 413 for a body above its limit. The rest of the body is not read, so the connection ends."""
    setting = "a batch: SlimFaas__MaxBatchBytes, else SlimFaas__MaxBodyBytes"
    return plain_problem(413, f"The body is larger than the limit of {limit} bytes ({setting}).", instance)


def problem(
    kind: ProblemType, detail: str, instance: str, members: Mapping[str, Member], headers: Sequence[Header] = ()
) -> HttpResponse:
    """A response with a problem document; `members` are added to the document."""
    return HttpResponse(kind.status, _encode(kind, detail, instance, members), PROBLEM_JSON, tuple(headers))


def problem_body(status: int, detail: str) -> bytes:
    """The problem document for a connection whose request could not be read, so it has no `instance`."""
    return _encode(_generic_type(status), detail, "", {})


def _generic_type(status: int) -> ProblemType:
    """RFC 9457 §4.2.1: `about:blank` means no more than the status code, and its title is the status phrase."""
    return ProblemType(status, "", HTTPStatus(status).phrase)


def _encode(kind: ProblemType, detail: str, instance: str, members: Mapping[str, Member]) -> bytes:
    document: dict[str, Member] = {
        "type": f"urn:slimjobs:problem:{kind.slug}" if kind.slug else "about:blank",
        "title": kind.title,
        "status": kind.status,
        "detail": detail,
    }
    if instance:
        document["instance"] = instance
    return json_body({**document, **members})


def _error(problem: errors.FieldError, lines: Sequence[int] | None) -> Mapping[str, str | int]:
    error: dict[str, str | int] = {"pointer": problem.pointer, "detail": problem.detail}
    if lines is not None and problem.pointer:
        error["line"] = lines[int(problem.pointer.split("/", 2)[1])]
    return error
