"""Messages on stderr, as their readers see them."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.timing import HANG_SECONDS

SCRIPT = """
import logging
import structlog
from slimjobs.core.configuration.settings.settings import LogFormat, LogLevel
from slimjobs.deploy.server.log_messages import configure_logging
configure_logging(LogLevel.INFO, LogFormat("{}"))
theirs = "/job/\\x1b]0;mine\\x07"
try:
    raise ValueError(theirs)
except ValueError:
    structlog.get_logger().exception("request", path=theirs, name="café")
logging.error(theirs)  # as libraries do
"""


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("form", ["console", "json"])
def test_log_messages_escape_control_characters(form: str) -> None:
    stderr = subprocess.run(
        [sys.executable, "-c", SCRIPT.format(form)], stderr=subprocess.PIPE, text=True, check=True
    ).stderr
    assert stderr.count("mine") == 3
    assert all(line.isprintable() for line in stderr.splitlines())
    assert form == "console" or all(line.startswith("{") for line in stderr.splitlines())


def test_unread_stderr_does_not_block() -> None:
    script = """
from slimjobs.deploy.streams import drop_unread_messages, print_stderr, waiting_for_stderr
drop_unread_messages()
with waiting_for_stderr(3600): pass
for _ in range(1000): print_stderr('x' * 5000)
"""
    with subprocess.Popen([sys.executable, "-c", script], stderr=subprocess.PIPE) as process:
        try:
            assert process.wait(HANG_SECONDS) == 0
        finally:
            process.kill()
