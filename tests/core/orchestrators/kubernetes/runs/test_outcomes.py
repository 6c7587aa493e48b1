"""The outcome of an effect for each response of the API server. The bodies are those of a 1.37 API server."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.runs.outcomes import (
    create_outcome,
    lookup_outcome,
    rejection_message,
    update_outcome,
)
from tests.core.orchestrators.kubernetes.support.objects import CLUSTER, NAME, RUN, UID, condition, job_json, status

SUSPENDED = ports.ObservedJob(NAME, UID, CLUSTER, RUN, ports.Phase.SUSPENDED)
QUOTA = f'jobs.batch "{NAME}" is forbidden: exceeded quota: few, requested: count/jobs.batch=1, used: 1, limited: 1'
ENDING = (
    f'jobs.batch "{NAME}" is forbidden: unable to create new content in namespace demo because it is being terminated'
)


def encoded(written: object) -> bytes:
    return msgspec.json.encode(written)


@pytest.mark.parametrize(
    ("code", "body", "outcome"),
    [
        (201, encoded(job_json(suspend=True)), ports.Created(SUSPENDED)),
        (201, b"not to be read", ports.Unavailable(f"{NAME} was created, but the response cannot be read")),
        (409, status("AlreadyExists", "already exists"), None),
        # Two requests changed the quota at the same time.
        (
            409,
            status("Conflict", 'Operation cannot be fulfilled on resourcequotas "few"', "few"),
            ports.Unavailable('Operation cannot be fulfilled on resourcequotas "few"'),
        ),
        (400, status("BadRequest", "json: cannot unmarshal"), ports.Rejected("json: cannot unmarshal")),
        (413, b"too large", ports.Rejected("the API server responded with status 413")),
        (422, status("Invalid", "spec: Required value", NAME, "spec"), ports.Rejected("spec: Required value")),
        (401, status("Unauthorized", "Unauthorized"), ports.Unavailable("Unauthorized")),
        (403, status("Forbidden", QUOTA), ports.Unavailable(QUOTA)),
        (403, status("Forbidden", ENDING), ports.Unavailable(ENDING)),
        (
            404,
            status("NotFound", 'namespaces "demo" not found', "demo"),
            ports.Unavailable('namespaces "demo" not found'),
        ),
        (429, status("TooManyRequests", ""), ports.Unavailable("TooManyRequests")),
        (500, b"", ports.Unavailable("the API server responded with status 500")),
        (503, b"<html>", ports.Unavailable("the API server responded with status 503")),
    ],
)
def test_create_outcome(code: int, body: bytes, outcome: ports.Outcome | None) -> None:
    assert create_outcome(NAME, code, body) == outcome


@pytest.mark.parametrize(
    ("code", "body", "outcome"),
    [
        (200, encoded(job_json(suspend=True)), ports.AlreadyExists(SUSPENDED)),
        (
            200,
            encoded(job_json(condition("Complete"), ending=True)),
            ports.AlreadyExists(
                ports.ObservedJob(
                    NAME, UID, CLUSTER, RUN, ports.Phase.SUCCEEDED, ending=True, reason=ports.END_NOT_OBSERVED
                )
            ),
        ),
        (
            200,
            encoded(
                {**job_json(), "metadata": {"name": NAME, "uid": UID, "creationTimestamp": "2026-11-25T00:00:00Z"}}
            ),
            ports.Unavailable(f"{NAME} already exists and belongs to somebody else"),
        ),
        (
            404,
            status("NotFound", "not found"),
            ports.Unavailable(f"{NAME} already exists, and its owner cannot be determined: not found"),
        ),
    ],
)
def test_lookup_outcome(code: int, body: bytes, outcome: ports.Outcome) -> None:
    assert lookup_outcome(NAME, code, body) == outcome


OWN_LABELS = 'Job.batch "a" is invalid: [spec.template.metadata.labels[controller-uid]: Invalid value: {...}]'


@pytest.mark.parametrize(
    ("expected", "request_bytes", "text"),
    [
        (OWN_LABELS, 1_600_000, "it has 1562 KiB, and Kubernetes allows 1536 KiB"),
        ("Request entity too large: limit is 3145728", 3_300_000, "it has 3222 KiB, and"),
        (OWN_LABELS, 3_000, OWN_LABELS),
        ("spec: Required value", 1_600_000, "spec: Required value"),
    ],
)
def test_oversized_job_has_a_clear_message(expected: str, request_bytes: int, text: str) -> None:
    assert text in rejection_message(ports.Rejected(expected), request_bytes).detail


MODIFIED = "the object has been modified; please apply your changes to the latest version and try again"
PRECONDITION = "Precondition failed: UID in precondition: a, UID in object meta: b"
ANOTHER = (
    f'Operation cannot be fulfilled on Job.batch "{NAME}": the UID in the precondition (a) does not match the UID in '
    "record (b). The object might have been deleted and then recreated"
)


@pytest.mark.parametrize(
    ("code", "body", "outcome"),
    [
        (200, b"{}", ports.Accepted()),
        (202, b"{}", ports.Accepted()),
        (404, status("NotFound", "not found"), ports.Missing()),
        # The kind is not served here, or not yet. That says nothing about the object.
        (
            404,
            status("NotFound", "the server could not find the requested resource", ""),
            ports.Unavailable("the server could not find the requested resource"),
        ),
        (404, b"404 page not found", ports.Unavailable("the API server responded with status 404")),
        (422, status("Invalid", "field is immutable", NAME, "metadata.uid"), ports.Missing()),
        (409, status("Conflict", PRECONDITION), ports.Missing()),
        (409, status("Conflict", ANOTHER), ports.Missing()),
        (409, status("Conflict", MODIFIED), ports.Unavailable(MODIFIED)),
        (
            422,
            status("Invalid", "must be positive", NAME, "spec.activeDeadlineSeconds"),
            ports.Rejected("must be positive"),
        ),
        (403, status("Forbidden", "cannot patch jobs"), ports.Unavailable("cannot patch jobs")),
        (500, status("InternalError", "etcd is away"), ports.Unavailable("etcd is away")),
    ],
)
def test_update_outcome(code: int, body: bytes, outcome: ports.Outcome) -> None:
    assert update_outcome(NAME, code, body) == outcome
