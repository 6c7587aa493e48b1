"""Messages on stderr, as their readers see them."""

from __future__ import annotations

import subprocess
import sys

import pytest

SAY = """
import logging
import structlog
from slimjobs.core.configuration.settings import LogFormat, LogLevel
from slimjobs.deploy.server.log_messages import configure_messages
configure_messages(LogLevel.INFO, LogFormat("{}"))
theirs = "/job/\\x1b]0;mine\\x07"
try:
    raise ValueError(theirs)
except ValueError:
    structlog.get_logger().exception("request", path=theirs, name="café")
logging.error(theirs)  # as libraries do
"""


@pytest.mark.parametrize("form", ["console", "json"])
def test_what_callers_say_is_no_command_to_the_terminal_that_shows_it(form: str) -> None:
    told = subprocess.run(
        [sys.executable, "-c", SAY.format(form)], stderr=subprocess.PIPE, text=True, check=True
    ).stderr
    assert told.count("mine") == 3
    assert all(line.isprintable() for line in told.splitlines())
    assert form == "console" or all(line.startswith("{") for line in told.splitlines())


def test_a_node_whose_messages_nobody_reads_is_not_stopped_by_having_something_to_say() -> None:
    talk = "from slimjobs.deploy.streams import print_stderr\nfor _ in range(1000): print_stderr('x' * 5000)"
    with subprocess.Popen([sys.executable, "-c", talk], stderr=subprocess.PIPE) as talker:
        try:
            assert talker.wait(30) == 0
        finally:
            talker.kill()
