"""Callers' tokens: which ones are accepted, and how often they are reviewed."""

from __future__ import annotations

import json
from base64 import urlsafe_b64encode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

import pytest
import trio
import trio.testing

from slimjobs.core.orchestrators.kubernetes.callers import tokens
from tests.core.orchestrators.kubernetes.support.scripted_server import Exchange, ScriptedServer, client_of

CALLER: Final = "system:serviceaccount:demo:caller"
CALLER_ADDRESS: Final = "198.51.100.5"
TOO_DEEP: Final = "a." + urlsafe_b64encode(b'{"x":' + b"[" * 9000).decode() + ".c"


def token(**claims: object) -> str:
    """A token like those of the API server, except for the signature."""
    parts = ({"alg": "RS256"}, {"sub": CALLER, "aud": ["slimfaas"], **claims}, "signed")
    return ".".join(urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") for part in parts)


@pytest.mark.parametrize(
    ("status", "accepted"),
    [
        (tokens.ReviewStatus(True, tokens.User(CALLER), ("slimfaas",)), True),
        (tokens.ReviewStatus(True, tokens.User(CALLER), ("other", "slimfaas")), True),
        (tokens.ReviewStatus(False, tokens.User(CALLER), ("slimfaas",)), False),
        (tokens.ReviewStatus(True, tokens.User(CALLER), ()), False),
        (tokens.ReviewStatus(True, tokens.User(CALLER), ("https://kubernetes.default.svc",)), False),
        (tokens.ReviewStatus(True, tokens.User("system:serviceaccount:demo2:caller"), ("slimfaas",)), False),
        (tokens.ReviewStatus(True, tokens.User("system:serviceaccount:other:demo"), ("slimfaas",)), False),
        (tokens.ReviewStatus(True, tokens.User("system:node:demo"), ("slimfaas",)), False),
        (tokens.ReviewStatus(True, tokens.User("admin"), ("slimfaas",)), False),
        (tokens.ReviewStatus(), False),
    ],
    ids=str,
)
def test_review_accepts_own_namespace_and_audience(status: tokens.ReviewStatus, accepted: bool) -> None:
    assert tokens.is_accepted(status, "demo") is accepted


@pytest.mark.parametrize(
    ("shown", "needs_review"),
    [
        (token(), True),
        (token(aud="slimfaas"), True),
        (token(aud=["a", "slimfaas"]), True),
        (token(aud=["https://kubernetes.default.svc"]), False),
        (token(aud="slimfaas2"), False),
        (token(aud=None), False),
        (token(sub="system:serviceaccount:other:caller"), False),
        (token(sub=7), False),
        ("", False),
        ("opaque", False),
        ("a.b.c", False),
        ("..", False),
        ("a.////.c", False),
        (TOO_DEEP, False),
    ],
)
def test_tokens_for_other_audiences_are_not_sent(shown: str, needs_review: bool) -> None:
    assert tokens.may_be_for_us(tokens.claims_of(shown), "demo") is needs_review


def test_unreadable_token_has_no_claims() -> None:
    assert tokens.claims_of("a.b.c") == tokens.Claims()


# Reviews --------------------------------------------------------------------------------------------------------------


@pytest.fixture
def clock() -> trio.testing.MockClock:
    """Real time, which a test can put forward."""
    return trio.testing.MockClock(rate=1.0)


class ReviewApi:
    """Responds to token reviews with `status` and `verdict`, but not until `gate` is set."""

    def __init__(self) -> None:
        self.status = 201
        self.verdict: object = {"authenticated": True, "user": {"username": CALLER}, "audiences": ["slimfaas"]}
        self.gate = trio.Event()
        self.gate.set()

    async def respond(self, exchange: Exchange) -> None:
        assert (exchange.method, exchange.path) == ("POST", tokens.REVIEWS_PATH)
        await self.gate.wait()
        text: Any = {"status": self.verdict} if self.status == 201 else {"message": "may not create tokenreviews"}
        await exchange.respond(self.status, text)


@asynccontextmanager
async def reviewer_for(
    review_api: ReviewApi, directory: Path
) -> AsyncIterator[tuple[ScriptedServer, tokens.TokenReviewer]]:
    async with client_of(review_api.respond, directory) as (server, api), trio.open_nursery() as nursery:
        yield server, tokens.TokenReviewer(api, "demo", nursery)
        nursery.cancel_scope.cancel()


async def test_review_is_cached_for_ten_seconds(tmp_path: Path, clock: trio.testing.MockClock) -> None:
    review_api = ReviewApi()
    async with reviewer_for(review_api, tmp_path) as (server, reviewer):
        assert [await reviewer.accept(token(), CALLER_ADDRESS) for _ in range(3)] == [True] * 3
        assert len(server.requests) == 1
        review_api.verdict = {"authenticated": False, "error": "the token has expired"}
        clock.jump(tokens.CACHE_SECONDS / 2)
        assert await reviewer.accept(token(), CALLER_ADDRESS)
        clock.jump(tokens.CACHE_SECONDS / 2)
        assert [await reviewer.accept(token(), CALLER_ADDRESS) for _ in range(3)] == [False] * 3
        assert len(server.requests) == 2


async def test_concurrent_callers_share_one_review(tmp_path: Path) -> None:
    review_api = ReviewApi()
    review_api.gate = trio.Event()
    async with reviewer_for(review_api, tmp_path) as (server, reviewer), trio.open_nursery() as nursery:

        async def authenticate() -> None:
            assert await reviewer.accept(token(), CALLER_ADDRESS)

        with trio.CancelScope() as cancelled:
            nursery.start_soon(reviewer.accept, token(), CALLER_ADDRESS)
            await server.until(lambda: len(server.requests) == 1)
            cancelled.cancel()
        for _ in range(20):
            nursery.start_soon(authenticate)
        await trio.testing.wait_all_tasks_blocked()
        review_api.gate.set()
    assert len(server.requests) == 1


async def test_forbidden_review_rejects_and_is_cached(tmp_path: Path) -> None:
    review_api = ReviewApi()
    review_api.status = 403
    async with reviewer_for(review_api, tmp_path) as (server, reviewer):
        assert [await reviewer.accept(token(), CALLER_ADDRESS) for _ in range(3)] == [False] * 3
        assert len(server.requests) == 1


@pytest.mark.parametrize("status", [429, 500, 503])
async def test_temporary_error_rejects_and_is_not_cached(tmp_path: Path, status: int) -> None:
    review_api = ReviewApi()
    review_api.status = status
    async with reviewer_for(review_api, tmp_path) as (_, reviewer):
        assert not await reviewer.accept(token(), CALLER_ADDRESS)
        review_api.status = 201
        assert await reviewer.accept(token(), CALLER_ADDRESS)


async def test_timed_out_review_rejects_and_is_not_cached(tmp_path: Path, clock: trio.testing.MockClock) -> None:
    review_api = ReviewApi()
    review_api.gate = trio.Event()
    async with reviewer_for(review_api, tmp_path) as (_, reviewer):
        clock.rate = 20.0
        assert not await reviewer.accept(token(), CALLER_ADDRESS)
        clock.rate = 1.0
        review_api.gate.set()
        assert await reviewer.accept(token(), CALLER_ADDRESS)


async def test_unreadable_review_rejects(tmp_path: Path) -> None:
    review_api = ReviewApi()
    review_api.verdict = "yes"
    async with reviewer_for(review_api, tmp_path) as (_, reviewer):
        assert not await reviewer.accept(token(), CALLER_ADDRESS)


async def test_reviews_and_cache_are_bounded(tmp_path: Path) -> None:
    async with reviewer_for(ReviewApi(), tmp_path) as (server, reviewer):
        accepted = list[int]()

        async def authenticate(number: int) -> None:
            if await reviewer.accept(token(number=number), f"198.51.100.{number}"):
                accepted.append(number)

        async with trio.open_nursery() as nursery:
            for number in range(10 * tokens.REVIEW_BURST):
                nursery.start_soon(authenticate, number)
        assert len(accepted) == len(server.requests)
        assert tokens.REVIEW_BURST <= len(server.requests) <= 2 * tokens.REVIEW_BURST


async def test_forged_tokens_do_not_starve_other_callers(tmp_path: Path) -> None:
    review_api = ReviewApi()
    async with reviewer_for(review_api, tmp_path) as (server, reviewer):
        for number in range(2 * tokens.REVIEW_BURST):
            await reviewer.accept(token(number=number), "203.0.113.7")
        assert len(server.requests) < tokens.REVIEW_BURST
        assert await reviewer.accept(token(), CALLER_ADDRESS)


async def test_token_is_never_stored_or_logged(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    review_api = ReviewApi()
    review_api.status = 500
    async with reviewer_for(review_api, tmp_path) as (_, reviewer):
        shown = token()
        assert not await reviewer.accept(shown, CALLER_ADDRESS)
        assert shown not in repr(vars(reviewer))
    text = capsys.readouterr()
    assert "cannot review tokens of callers" in text.out + text.err
    assert shown not in text.out + text.err


async def test_right_to_review_is_asked_once_in_ten_seconds(tmp_path: Path, clock: trio.testing.MockClock) -> None:
    answers = [(201, True), (503, None), (201, False)]

    async def respond(exchange: Exchange) -> None:
        status, allowed = answers.pop(0)
        await exchange.respond(status, {"status": {"allowed": allowed}})

    async with client_of(respond, tmp_path) as (server, api), trio.open_nursery() as nursery:
        reviewer = tokens.TokenReviewer(api, "demo", nursery)
        for expected in (True, True, False):
            assert [await reviewer.has_right() for _ in range(3)] == [expected] * 3
            clock.jump(tokens.CACHE_SECONDS)
    assert len(server.requests) == 3
