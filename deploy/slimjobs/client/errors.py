"""The exceptions of the client. All derive from `ClientError`, and all can be pickled."""

from __future__ import annotations

import re
import string
import urllib.parse
from collections.abc import Mapping
from email.message import Message
from typing import Any, Final, NamedTuple

from .retry_after import retry_after_seconds

UNAVAILABLE: Final = frozenset({502, 503, 504})
"""Statuses of a temporary outage, if they come from a node."""

_UNSUPPORTED: Final = (501, 505)
"""A server that lacks the method or the version of HTTP is no gateway in front of slimjobs."""

PROXY_CAUSES: Final = {
    413: "says that the request is too large",
    429: "limits the rate of requests",
    **{status: "says that the service is unavailable" for status in range(500, 600) if status not in _UNSUPPORTED},
}
"""What a status means if it comes from a proxy. Some have statuses of their own, such as Cloudflare's 520 to 530."""

PROBLEM_URN: Final = "urn:slimjobs:problem:"
_MAY_BE_DONE: Final = "; the request may or may not have been carried out"
_PASSWORD: Final = re.compile(r"(//[^:/?#]*:)[^/?#]*@")


class ClientError(Exception):
    """The base of all errors of the client."""

    is_temporary = False
    """Whether the same request may succeed once the service is available again."""

    outcome_unknown = False
    """Whether the request may have been carried out nevertheless."""

    idempotency_key: str | None = None
    """The key that the request had. Repeating the call with it is safe; with a generated one, for 5 minutes."""


class InvalidArgument(ClientError, ValueError):
    """An argument or a setting of the client is unusable. `subject` is its name. Nothing was sent."""

    def __init__(self, subject: str, reason: str) -> None:
        super().__init__(subject, reason)
        self.subject, self.reason = subject, reason

    def __str__(self) -> str:
        return f"{self.subject} {self.reason}".strip()


class ServiceUnreachable(ClientError):
    """No node responded. `reasons` has the cause for each URL; `is_untrusted` is set if a certificate was rejected."""

    is_temporary = True

    def __init__(self, reasons: Mapping[str, str], is_untrusted: bool = False) -> None:
        super().__init__(reasons, is_untrusted)
        self.reasons, self.is_untrusted = reasons, is_untrusted

    def __str__(self) -> str:
        where = ", nor at ".join(f"{url} ({reason})" for url, reason in self.reasons.items())
        return f"no {'trusted ' if self.is_untrusted else ''}service answers at {where}"


class ResponseLost(ClientError):
    """The connection broke before the response was complete. The outcome of a write is then unknown."""

    is_temporary = True

    def __init__(self, url: str, reason: str, is_write: bool) -> None:
        super().__init__(url, reason, is_write)
        self.url, self.reason, self.outcome_unknown = url, reason, is_write

    def __str__(self) -> str:
        note = _MAY_BE_DONE if self.outcome_unknown else ""
        return f"no complete response from {self.url} ({self.reason}){note}"


class UnexpectedServer(ClientError):
    """The response is not from slimjobs. With 413, 429 or 5xx it is probably from a proxy in front of it."""

    def __init__(self, url: str, status: int, is_write: bool = False, headers: Message | None = None) -> None:
        super().__init__(url, status, is_write)
        self.url, self.status = url, status
        self.is_temporary = status in PROXY_CAUSES and status != 413
        self.outcome_unknown = is_write and not 300 <= status < 500
        headers = headers or Message()
        self.retry_after = retry_after_seconds(headers)
        """The seconds after which the server expects to accept the request, if it says so."""
        location = without_password(str(headers.get("Location", "")))
        self._location = urllib.parse.quote(location, safe=string.punctuation)

    def __str__(self) -> str:
        note = _MAY_BE_DONE if self.outcome_unknown and self.status >= 500 else ""
        if self.status in (302, 303, 401, 403):
            note = "; if that is a proxy's sign-in, use the node's own address and a token"
        if self.status in PROXY_CAUSES:
            cause = f"the proxy at {self.url} {PROXY_CAUSES[self.status]}"
        elif self._location and 300 <= self.status < 400:
            cause = f"the server at {self.url} redirects to {self._location}"
        else:
            cause = f"the server at {self.url} is not slimjobs"
        return f"{cause} (it answered {self.status}){note}"


class ServerTooOld(ClientError):
    """The server lacks the route or a query parameter. `feature` ends the message: "too old to FEATURE"."""

    def __init__(self, url: str, feature: str) -> None:
        super().__init__(url, feature)
        self.url, self.feature = url, feature

    def __str__(self) -> str:
        return f"the server at {self.url} is too old to {self.feature}"


class WaitTimeout(ClientError, TimeoutError):
    """The run did not end in time. It goes on."""


class InvalidField(NamedTuple):
    """One error in a request. `pointer` is a JSON pointer into its body, such as `/Priority`; empty for the whole."""

    pointer: str
    detail: str


class RequestRefused(ClientError):
    """The service refused the request. `problem` is its whole problem document (RFC 9457)."""

    def __init__(self, status: int, problem: Mapping[str, Any], headers: Message | None = None) -> None:
        super().__init__(status, problem)
        self.status, self.problem, self.headers = status, problem, headers or Message()
        self.kind: str = problem.get("type", "").removeprefix(PROBLEM_URN)
        """The end of the problem's type, such as `queue-full`; `about:blank` if the status says it all."""
        self.title: str = problem.get("title", "")
        self.detail: str = problem.get("detail", "")
        self.errors = tuple(
            InvalidField(each.get("pointer", ""), each.get("detail", "")) for each in problem.get("errors", ())
        )
        self.is_temporary = status in UNAVAILABLE
        self.outcome_unknown = status in (500, 504)

    @property
    def retry_after(self) -> int | None:
        """The seconds after which the service expects to accept the request, if it says so."""
        return retry_after_seconds(self.headers)

    def __str__(self) -> str:
        detail, errors = self.detail, self.errors
        # The detail begins with the text of the first error. If it is clear which field that error is about, it is not
        # repeated on a line of its own.
        if errors and detail.startswith(errors[0].detail):
            is_only_top_level = len(errors) == 1 and errors[0].pointer.count("/") <= 1
            if is_only_top_level and _text_lacks_subject(errors[0]):
                detail = f"{errors[0].pointer[1:]} {detail}".strip()
            if is_only_top_level or _text_names_parameter(errors[0]):
                errors = errors[1:]
        lines = (
            each.detail if _text_names_parameter(each) else f"{each.pointer or '/'}: {each.detail}" for each in errors
        )
        return "\n  ".join((f"{detail or self.title} (HTTP {self.status})".strip(), *lines))


# A node sends an error only as a pointer and a text. These two decide whether the pointer is printed as well.
def _text_lacks_subject(error: InvalidField) -> bool:
    return error.detail.startswith("must ")


def _text_names_parameter(error: InvalidField) -> bool:
    return f"'{error.pointer.removeprefix('/Parameters/')}'" in error.detail


class RequestInvalid(RequestRefused):
    """400: a value is wrong. `errors` lists each one."""


class AccessDenied(RequestRefused):
    """401 or 403: this caller may not do this."""


class NotFound(RequestRefused):
    """404: the run, the schedule or the output does not exist."""


class Conflict(RequestRefused):
    """409: the state of the run, of the queue or of the cluster does not allow this."""


class Changed(RequestRefused):
    """412: what the call acts on is no longer as `if_version` says. Nothing was done."""


class LimitReached(RequestRefused):
    """429: a limit is reached, such as that of the queue. `retry_after` says when to try again."""


_REFUSALS: Final = {
    400: RequestInvalid,
    401: AccessDenied,
    403: AccessDenied,
    404: NotFound,
    409: Conflict,
    412: Changed,
    429: LimitReached,
}


def refusal(status: int, problem: Mapping[str, Any], headers: Message | None = None) -> RequestRefused:
    """The most specific exception for a problem document."""
    return _REFUSALS.get(status, RequestRefused)(status, problem, headers)


def is_throttled(error: ClientError) -> bool:
    """Whether it is a gateway's 429. That of a node is not temporary."""
    return isinstance(error, RequestRefused | UnexpectedServer) and error.status == 429 and error.is_temporary


def requested_pause(error: ClientError) -> int:
    """The `Retry-After` of the error's response, or 0."""
    return (error.retry_after or 0) if isinstance(error, RequestRefused | UnexpectedServer) else 0


def without_password(url: str) -> str:
    """The URL for a message."""
    return _PASSWORD.sub(r"\1***@", url)
