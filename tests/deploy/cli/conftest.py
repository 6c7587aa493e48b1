"""Fixtures for the tests of commands."""

import time

import pytest


@pytest.fixture
def local_midday():
    """Gives the test and its commands a time zone in which it is midday.

    Commands leave out today's date, so they print the same time differently before and after midnight.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", f"MID{time.gmtime().tm_hour - 12:+}")
        time.tzset()
        yield
    time.tzset()


@pytest.fixture
def pauses(monkeypatch):
    """The pauses of commands in the test's process, in seconds. They take no time, and only they move the clock."""
    taken = []
    monkeypatch.setattr("slimjobs.client.blocking.runtime.sleep", taken.append)
    monkeypatch.setattr("slimjobs.client.blocking.runtime.now", lambda: sum(taken))
    return taken
