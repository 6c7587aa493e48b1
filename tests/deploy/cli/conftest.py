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
