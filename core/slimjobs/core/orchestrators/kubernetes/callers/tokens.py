"""Checks callers' bearer tokens by a TokenReview of the API server, and caches the results for 10 s.

    a token with our audience -> cache, by digest -> rate limit -> TokenReview -> accepted or not

Unverified claims never authenticate a caller. They only keep tokens for other services from being sent to the API
server. Once a token is accepted, they name the caller and its pod.
"""

from __future__ import annotations

import math
from base64 import urlsafe_b64decode
from contextlib import suppress
from hashlib import blake2b
from typing import Final

import msgspec
import structlog
import trio

from slimjobs.core.json.nesting import decode_json
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, ApiError, NoResponse, api_error
from slimjobs.core.orchestrators.kubernetes.api_server.rights import is_allowed
from slimjobs.core.rate_limit import KeyedRateLimiter, RateLimiter

AUDIENCE: Final = "slimfaas"
REVIEWS_PATH: Final = "/apis/authentication.k8s.io/v1/tokenreviews"

CACHE_SECONDS: Final = 10.0
TIMEOUT_SECONDS: Final = 3.0
"""The timeout of a review, within the 5 s of a request. After it, the caller counts as external."""

RIGHT_TIMEOUT_SECONDS: Final = 1.0
"""How long `GET /whoami` may wait to learn whether the node has the right to review tokens."""

REVIEWS_PER_SECOND, REVIEW_BURST = 20.0, 50
"""The rate limit of all reviews. It also bounds the cache to 250 entries, since each expires after 10 s."""

PER_CALLER_RATE, PER_CALLER_BURST = 2.0, 5
"""The limit for one address while reviews are busy, so that forged tokens cannot starve real ones."""

MAX_CONCURRENT_REVIEWS: Final = 2
"""A small part of `api.MAX_CONCURRENT_CALLS`, since runs need the others."""

_GROUP: Final = "authentication.k8s.io"
_CREATED: Final = 201
_TEMPORARY_STATUSES: Final = frozenset({401, 408, 429, *range(500, 600)})
"""Statuses after which a later review may succeed. 401 rejects the node's own token, which the kubelet renews."""

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.kubernetes")


class BoundObject(msgspec.Struct, frozen=True):
    """An object to whose lifetime a token is bound."""

    name: str = ""
    uid: str = ""


class KubernetesClaims(msgspec.Struct, frozen=True):
    """The private claims of a service account's token."""

    pod: BoundObject = BoundObject()


class Claims(msgspec.Struct, frozen=True):
    """A token's claims about itself (RFC 7519 §4.1): its subject and audience."""

    sub: str = ""
    aud: str | tuple[str, ...] = ()
    kubernetes: KubernetesClaims = msgspec.field(default=KubernetesClaims(), name="kubernetes.io")


class User(msgspec.Struct, frozen=True):
    """The owner of a token."""

    username: str = ""


class ReviewStatus(msgspec.Struct, frozen=True):
    """The result of a review. A token without audiences is for the API server itself, whatever was requested."""

    authenticated: bool = False
    user: User = User()
    audiences: tuple[str, ...] = ()


class TokenReview(msgspec.Struct, frozen=True):
    """The response (authentication.k8s.io/v1, TokenReview)."""

    status: ReviewStatus = ReviewStatus()


_REVIEWS: Final = msgspec.json.Decoder(TokenReview)


def claims_of(token: str) -> Claims:
    """The claims of a token. Empty if it cannot be read."""
    _, _, rest = token.partition(".")
    payload = rest.partition(".")[0].encode()
    if b"+" in payload or b"/" in payload:  # not in base64url (RFC 7515); Python 3.15 warns of them
        return Claims()
    try:
        return decode_json(urlsafe_b64decode(payload + b"=" * (-len(payload) % 4)), Claims)
    except ValueError, msgspec.MsgspecError:
        return Claims()


def may_be_for_us(claims: Claims, namespace: str) -> bool:
    """Whether a review is worthwhile: the token names a service account of the namespace, and our audience."""
    audiences = (claims.aud,) if isinstance(claims.aud, str) else claims.aud
    return AUDIENCE in audiences and _is_account_of(namespace, claims.sub)


def is_accepted(status: ReviewStatus, namespace: str) -> bool:
    """Whether the API server confirms that the token is for us, and of a service account of the namespace."""
    return status.authenticated and AUDIENCE in status.audiences and _is_account_of(namespace, status.user.username)


def _is_account_of(namespace: str, username: str) -> bool:
    return username.startswith(f"system:serviceaccount:{namespace}:")


class _Review:
    """One review. `done` is set when it is over, with or without a response."""

    def __init__(self, requested_at: float) -> None:
        self.requested_at = requested_at
        self.done = trio.Event()
        self.accepted = False


class TokenReviewer:
    """Reviews tokens, and caches the results by the tokens' digests. The tokens themselves are not kept."""

    def __init__(self, api: Api, namespace: str, nursery: trio.Nursery) -> None:
        self._api = api
        self._namespace = namespace
        self._nursery = nursery
        self._rate = RateLimiter(REVIEWS_PER_SECOND, REVIEW_BURST)
        self._per_caller = KeyedRateLimiter(PER_CALLER_RATE, PER_CALLER_BURST)
        self._concurrency = trio.CapacityLimiter(MAX_CONCURRENT_REVIEWS)
        self._cache: dict[bytes, _Review] = {}  # the oldest first
        self._in_flight = 0
        self._error = ""
        self._has_right = False
        self._right_expires_at = -math.inf
        self._right_lock = trio.Lock()

    # Anybody can make the node ask, so a failed request is not repeated at once either.
    async def has_right(self) -> bool:
        """Whether this node may review tokens, as of `CACHE_SECONDS` ago. Without an answer, the last one stays."""
        async with self._right_lock:
            if trio.current_time() >= self._right_expires_at:
                self._right_expires_at = trio.current_time() + CACHE_SECONDS
                with suppress(ApiError, NoResponse):
                    self._has_right = await is_allowed(
                        self._api, "create", "tokenreviews", group=_GROUP, timeout_seconds=RIGHT_TIMEOUT_SECONDS
                    )
        return self._has_right

    async def accept(self, token: str, address: str) -> bool:
        """Whether the API server accepts this token, now or some seconds ago. Concurrent calls share one review."""
        now = trio.current_time()
        self._expire(now - CACHE_SECONDS)
        digest = blake2b(token.encode()).digest()
        review = self._cache.get(digest)
        if review is None:
            if not may_be_for_us(claims_of(token), self._namespace):
                return False
            is_busy = self._rate.is_busy or self._in_flight >= MAX_CONCURRENT_REVIEWS
            if is_busy and not self._per_caller.try_acquire(address):
                return False
            if not self._rate.try_acquire():
                return False
            review = self._cache[digest] = _Review(now)
            self._in_flight += 1
            self._nursery.start_soon(self._review, token, digest, review)
        await review.done.wait()
        return review.accepted

    def _expire(self, requested_before: float) -> None:
        while self._cache:
            digest, oldest = next(iter(self._cache.items()))
            if oldest.requested_at > requested_before:
                return
            del self._cache[digest]

    # A permanent error is cached: a node without the right to review would get one for every request. A temporary one
    # is not, since the next review may accept the token. The rate limits protect an overloaded API server.
    async def _review(self, token: str, digest: bytes, review: _Review) -> None:
        try:
            review.accepted = is_accepted(await self._request_review(token), self._namespace)
            self._log_error("")
        except ApiError as rejected:
            self._log_error(str(rejected))
            if rejected.status in _TEMPORARY_STATUSES:
                self._cache.pop(digest, None)
        except NoResponse as error:
            self._log_error(str(error))
            self._cache.pop(digest, None)
        finally:
            self._in_flight -= 1
        review.done.set()

    async def _request_review(self, token: str) -> ReviewStatus:
        """Send a TokenReview. Raises `ApiError` and `NoResponse`."""
        spec = {"token": token, "audiences": [AUDIENCE]}
        body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": spec}
        try:
            with trio.fail_after(TIMEOUT_SECONDS):
                async with self._concurrency:
                    response = await self._api.call("POST", REVIEWS_PATH, body, timeout_seconds=TIMEOUT_SECONDS)
        except trio.TooSlowError:
            raise NoResponse(f"the token was not reviewed within {TIMEOUT_SECONDS:g} s") from None
        if response.status != _CREATED:
            raise api_error(response)
        try:
            return _REVIEWS.decode(response.body).status
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise NoResponse(f"the review cannot be read: {error}") from error

    def _log_error(self, error: str) -> None:
        """Log once that reviews fail, and once that they work again."""
        if error and not self._error:
            _log.warning("cannot review tokens of callers: they count as external", reason=error)
        elif self._error and not error:
            _log.info("tokens of callers can be reviewed again")
        self._error = error
