"""Runs the tests against `Client`, and against `AsyncClient` under asyncio and trio."""

from contextlib import ExitStack

import pytest
from anyio.from_thread import start_blocking_portal

from slimjobs.client import AsyncClient, Client
from tests.client.support.portal import ThroughPortal

KINDS = ["blocking", *(pytest.param(each, marks=pytest.mark.slow) for each in ("asyncio", "trio"))]


@pytest.fixture(scope="module", params=KINDS)
def connect(request):
    """Takes the arguments of `Client`, and returns a client of each kind."""
    if request.param == "blocking":
        yield Client
        return
    with start_blocking_portal(request.param) as portal, ExitStack() as clients:

        def connect(*arguments, **settings):
            opened = portal.wrap_async_context_manager(AsyncClient(*arguments, **settings))
            return ThroughPortal(portal, clients.enter_context(opened))

        yield connect


@pytest.fixture
def set_constant(monkeypatch):
    """Sets a constant such as "watch.POLL_SECONDS" in both clients."""

    def set_in_both(name, value):
        for package in ("asynchronous", "blocking"):
            monkeypatch.setattr(f"slimjobs.client.{package}.{name}", value)

    return set_in_both
