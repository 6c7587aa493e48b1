"""Maps a response of the API server to the `Outcome` of an effect. Pure.

201: created
409 AlreadyExists: the name is taken; a GET shows the owner
404 of this object, 409 or 422 about the uid: the object does not exist (any more)
400, 413, 422: rejected permanently
anything else: transient
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.api_server.server_messages import WithMessage
from slimjobs.core.orchestrators.kubernetes.objects import JobObject
from slimjobs.core.orchestrators.kubernetes.status.phases import observed, summarize_job

PERMANENT_STATUSES: Final = frozenset({400, 413, 422})
LARGE_BYTES: Final = 1 << 20
"""A rejected Job of at least this size may have been too large. The API server adds at most a few hundred KiB."""

_TOO_LARGE: Final = ("controller-uid", "too large")
_UID_CONFLICT: Final = ("the UID in the precondition", "Precondition failed: UID in precondition")
"""Only this text distinguishes a uid conflict from a write conflict, which is transient."""


class _Cause(msgspec.Struct, frozen=True):
    field: str = ""


class _Details(msgspec.Struct, frozen=True):
    name: str = ""
    causes: tuple[_Cause, ...] = ()


class _Status(WithMessage, frozen=True):
    """The API's Status object, the body of an error response."""

    reason: str = ""
    details: _Details = _Details()


_DECODE_STATUS: Final = msgspec.json.Decoder(_Status)
_DECODE_JOB: Final = msgspec.json.Decoder(JobObject)


def create_outcome(name: str, status: int, body: bytes) -> ports.Outcome | None:
    """The outcome of a creation. None if the name is taken: then get the existing object."""
    if status in (200, 201, 202):
        job = _decode_job(body)
        return (
            ports.Unavailable(f"{name} was created, but the response cannot be read")
            if job is None
            else ports.Created(job)
        )
    error = _decode_status(body)
    if status == 409 and error.reason == "AlreadyExists":
        return None
    return _error_outcome(status, error)


# etcd stores 1.5 MiB by default. The API server retries a larger write, and then objects to the labels that it has
# added itself.
def rejection_message(rejected: ports.Rejected, request_bytes: int) -> ports.Rejected:
    """The rejection of a creation, with a clear message if the Job was too large."""
    if request_bytes < LARGE_BYTES or not any(text in rejected.detail for text in _TOO_LARGE):
        return rejected
    return ports.Rejected(
        f"its Job is too large: it has {request_bytes >> 10} KiB, and Kubernetes allows 1536 KiB including its own "
        "fields; shorten its arguments, variables or pod template"
    )


def lookup_outcome(name: str, status: int, body: bytes) -> ports.Outcome:
    """The outcome of a creation whose name was taken, from the response to a GET of the object that has it."""
    if status != 200:
        return ports.Unavailable(
            f"{name} already exists, and its owner cannot be determined: {_error_message(status, _decode_status(body))}"
        )
    job = _decode_job(body)
    return (
        ports.Unavailable(f"{name} already exists and belongs to somebody else")
        if job is None
        else ports.AlreadyExists(job)
    )


def update_outcome(name: str, status: int, body: bytes) -> ports.Outcome:
    """The outcome of a patch or a deletion that names the object's uid."""
    if status in (200, 201, 202):
        return ports.Accepted()
    error = _decode_status(body)
    return ports.Missing() if _is_missing(name, status, error) else _error_outcome(status, error)


def _is_missing(name: str, status: int, error: _Status) -> bool:
    """Whether this says that no object has this name and uid.

    A server that does not serve this kind yet also says "Not found", but without the object's name.
    """
    if status == 404:
        return error.reason == "NotFound" and error.details.name == name
    if status == 409:
        return any(text in error.message for text in _UID_CONFLICT)
    return status == 422 and any(cause.field == "metadata.uid" for cause in error.details.causes)


def _error_outcome(status: int, error: _Status) -> ports.Outcome:
    text = _error_message(status, error)
    return ports.Rejected(text) if status in PERMANENT_STATUSES else ports.Unavailable(text)


def _error_message(status: int, error: _Status) -> str:
    return error.message or error.reason or f"the API server responded with status {status}"


def _decode_status(body: bytes) -> _Status:
    try:
        return _DECODE_STATUS.decode(body)
    except msgspec.DecodeError, UnicodeDecodeError:
        return _Status()


def _decode_job(body: bytes) -> ports.ObservedJob | None:
    """The Job in a response, without its pods. None if it is unreadable, or not a run's."""
    try:
        job = summarize_job(_DECODE_JOB.decode(body))
    except msgspec.DecodeError, UnicodeDecodeError:
        return None
    return None if job is None else observed(job, (), 0)
