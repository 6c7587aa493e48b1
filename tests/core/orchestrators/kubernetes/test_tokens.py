"""Callers' tokens: which ones make an insider, and how often the API server is asked about them."""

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

from slimjobs.core.orchestrators.kubernetes.tokens import (
    CACHE_SECONDS,
    REVIEW_BURST,
    REVIEWS_PATH,
    Claims,
    ReviewStatus,
    TokenReviewer,
    User,
    claims_of,
    is_accepted,
    may_be_for_us,
)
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
        (ReviewStatus(True, User(CALLER), ("slimfaas",)), True),
        (ReviewStatus(True, User(CALLER), ("other", "slimfaas")), True),
        (ReviewStatus(False, User(CALLER), ("slimfaas",)), False),
        (ReviewStatus(True, User(CALLER), ()), False),
        (ReviewStatus(True, User(CALLER), ("https://kubernetes.default.svc",)), False),
        (ReviewStatus(True, User("system:serviceaccount:demo2:caller"), ("slimfaas",)), False),
        (ReviewStatus(True, User("system:serviceaccount:other:demo"), ("slimfaas",)), False),
        (ReviewStatus(True, User("system:node:demo"), ("slimfaas",)), False),
        (ReviewStatus(True, User("admin"), ("slimfaas",)), False),
        (ReviewStatus(), False),
    ],
    ids=str,
)
def test_a_review_lets_in_who_is_a_service_account_of_the_namespace_and_speaks_to_us(
    status: ReviewStatus, accepted: bool
) -> None:
    assert is_accepted(status, "demo") is accepted


@pytest.mark.parametrize(
    ("shown", "worth_asking"),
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
def test_the_api_server_is_shown_only_what_says_that_it_is_for_us(shown: str, worth_asking: bool) -> None:
    assert may_be_for_us(claims_of(shown), "demo") is worth_asking


def test_what_cannot_be_read_says_nothing() -> None:
    assert claims_of("a.b.c") == Claims()


# Reviews --------------------------------------------------------------------------------------------------------------


@pytest.fixture
def clock() -> trio.testing.MockClock:
    """Real time, which a test can put forward."""
    return trio.testing.MockClock(rate=1.0)


class Judge:
    """The API server's answers about tokens: `status` and `verdict`. They wait until `gate` is set."""

    def __init__(self) -> None:
        self.status = 201
        self.verdict: object = {"authenticated": True, "user": {"username": CALLER}, "audiences": ["slimfaas"]}
        self.gate = trio.Event()
        self.gate.set()

    async def answer(self, exchange: Exchange) -> None:
        assert (exchange.method, exchange.path) == ("POST", REVIEWS_PATH)
        await self.gate.wait()
        said: Any = {"status": self.verdict} if self.status == 201 else {"message": "may not create tokenreviews"}
        await exchange.respond(self.status, said)


@asynccontextmanager
async def reviews_of(judge: Judge, directory: Path) -> AsyncIterator[tuple[ScriptedServer, TokenReviewer]]:
    async with client_of(judge.answer, directory) as (wire, api), trio.open_nursery() as nursery:
        yield wire, TokenReviewer(api, "demo", nursery)
        nursery.cancel_scope.cancel()


async def test_an_answer_is_remembered_for_ten_seconds_and_no_longer(
    tmp_path: Path, clock: trio.testing.MockClock
) -> None:
    judge = Judge()
    async with reviews_of(judge, tmp_path) as (wire, reviews):
        assert [await reviews.accept(token(), CALLER_ADDRESS) for _ in range(3)] == [True] * 3
        assert len(wire.requests) == 1
        judge.verdict = {"authenticated": False, "error": "the token has expired"}
        clock.jump(CACHE_SECONDS / 2)
        assert await reviews.accept(token(), CALLER_ADDRESS)
        clock.jump(CACHE_SECONDS / 2)
        assert [await reviews.accept(token(), CALLER_ADDRESS) for _ in range(3)] == [False] * 3
        assert len(wire.requests) == 2


async def test_many_who_ask_for_one_token_at_once_wait_for_one_review(tmp_path: Path) -> None:
    judge = Judge()
    judge.gate = trio.Event()
    async with reviews_of(judge, tmp_path) as (wire, reviews), trio.open_nursery() as nursery:

        async def ask() -> None:
            assert await reviews.accept(token(), CALLER_ADDRESS)

        with trio.CancelScope() as impatient:
            nursery.start_soon(reviews.accept, token(), CALLER_ADDRESS)
            await wire.until(lambda: len(wire.requests) == 1)
            impatient.cancel()
        for _ in range(20):
            nursery.start_soon(ask)
        await trio.testing.wait_all_tasks_blocked()
        judge.gate.set()
    assert len(wire.requests) == 1


async def test_who_may_not_ask_lets_nobody_in_and_does_not_ask_again_at_once(tmp_path: Path) -> None:
    judge = Judge()
    judge.status = 403
    async with reviews_of(judge, tmp_path) as (wire, reviews):
        assert [await reviews.accept(token(), CALLER_ADDRESS) for _ in range(3)] == [False] * 3
        assert len(wire.requests) == 1


async def test_without_an_answer_in_time_nobody_is_let_in_and_the_next_one_counts(
    tmp_path: Path, clock: trio.testing.MockClock
) -> None:
    judge = Judge()
    judge.gate = trio.Event()
    async with reviews_of(judge, tmp_path) as (_, reviews):
        clock.rate = 20.0
        assert not await reviews.accept(token(), CALLER_ADDRESS)
        clock.rate = 1.0
        judge.gate.set()
        assert await reviews.accept(token(), CALLER_ADDRESS)


async def test_an_answer_that_cannot_be_read_lets_nobody_in(tmp_path: Path) -> None:
    judge = Judge()
    judge.verdict = "yes"
    async with reviews_of(judge, tmp_path) as (_, reviews):
        assert not await reviews.accept(token(), CALLER_ADDRESS)


async def test_however_many_tokens_are_shown_only_so_many_are_reviewed_and_remembered(tmp_path: Path) -> None:
    async with reviews_of(Judge(), tmp_path) as (wire, reviews):
        accepted = list[int]()

        async def ask(number: int) -> None:
            if await reviews.accept(token(number=number), f"198.51.100.{number}"):
                accepted.append(number)

        async with trio.open_nursery() as nursery:
            for number in range(10 * REVIEW_BURST):
                nursery.start_soon(ask, number)
        assert len(accepted) == len(wire.requests)
        assert REVIEW_BURST <= len(wire.requests) <= 2 * REVIEW_BURST


async def test_who_makes_tokens_up_takes_no_turns_from_others(tmp_path: Path) -> None:
    judge = Judge()
    async with reviews_of(judge, tmp_path) as (wire, reviews):
        for number in range(2 * REVIEW_BURST):
            await reviews.accept(token(number=number), "203.0.113.7")
        assert len(wire.requests) < REVIEW_BURST
        assert await reviews.accept(token(), CALLER_ADDRESS)


async def test_a_token_is_neither_kept_nor_said(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    judge = Judge()
    judge.status = 500
    async with reviews_of(judge, tmp_path) as (_, reviews):
        shown = token()
        assert not await reviews.accept(shown, CALLER_ADDRESS)
        assert shown not in repr(vars(reviews))
    said = capsys.readouterr()
    assert "cannot review tokens of callers" in said.out + said.err
    assert shown not in said.out + said.err
