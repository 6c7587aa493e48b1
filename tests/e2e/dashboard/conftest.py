"""A browser for each module, and a page for each test that must stay free of errors."""

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import WIDE, chromium
from tests.timing import HANG_SECONDS

# This only ends a test that hangs. test_update_times.py asserts how soon the page is updated.
expect.set_options(timeout=1000 * HANG_SECONDS)


@pytest.fixture(scope="module")
def browser():
    with chromium() as started:
        yield started


@pytest.fixture
def timezone():
    """The viewer's zone. Its offset is no whole number of hours."""
    return "Asia/Kolkata"


@pytest.fixture
def context(browser, request, timezone):
    """The test fails on an exception in any page, and on any warning or error in a console.

    Chromium logs each failed request there, so a test that provokes one asks for `failing_requests`.
    """
    opened, wrong = browser.new_context(viewport=WIDE, timezone_id=timezone), []
    opened.set_default_timeout(1000 * HANG_SECONDS)

    def record(message):
        if message.type in ("warning", "error"):
            wrong.append(f"{message.text} ({message.location['url']})")

    opened.on("weberror", lambda error: wrong.append(str(error.error)))
    opened.on("console", record)
    yield opened
    opened.close()
    may_fail = "failing_requests" in request.fixturenames
    assert [text for text in wrong if not (may_fail and text.startswith("Failed to load resource"))] == []


@pytest.fixture
def failing_requests():
    """Lets the requests of this test's pages fail."""


@pytest.fixture
def page(context):
    return context.new_page()
