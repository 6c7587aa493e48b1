"""Commands wait for the reader of their messages. A node does not."""

import os
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.support.forking import SLIMJOBS
from tests.support.nodes import node
from tests.support.processes import environment, until
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow


@contextmanager
def with_full_stderr(command, *, is_blocking=True, **settings):
    """Yields a process whose stderr is a pipe that is full from the start, and the pipe's other end."""
    read_end, write_end = os.pipe()
    os.set_blocking(write_end, False)
    with suppress(BlockingIOError):
        while True:
            os.write(write_end, b"\n" * 4096)
    os.set_blocking(write_end, is_blocking)
    with (
        open(read_end, encoding="utf-8") as reader,
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=write_end, env=environment(settings)) as process,
    ):
        os.close(write_end)
        try:
            yield process, reader
        finally:
            process.kill()


def until_asleep_or_ended(process):
    """For a process that has printed its last line on stdout, and so can only wait for stderr."""
    stat = Path(f"/proc/{process.pid}/stat")
    until(lambda: stat.read_text().rpartition(") ")[2][0] in "SZ", "the process waits or has ended")


def printing(count):
    lines = ["from slimjobs.deploy.streams import print_stderr", "print(flush=True)", f"print_stderr('x' * {count})"]
    return [sys.executable, "-c", "\n".join(lines)]


def test_message_that_the_run_has_failed_waits_for_its_reader(tmp_path):
    with node(tmp_path, {"fail": {"Command": ["sh", "-c", "exit 3"], "BackoffLimit": 0}}) as served:
        run = served.ready().client.trigger("fail")
        served.client.wait(run)
        words = [*SLIMJOBS, "wait", str(run), str(run), "--json"]
        with with_full_stderr(words, SLIMJOBS_URL=served.url) as (command, reader):
            command.stdout.peek()
            until_asleep_or_ended(command)
            assert reader.read().strip() == "slimjobs: 2 of 2 runs did not succeed"
            assert command.wait(HANG_SECONDS) == 1


@pytest.mark.parametrize("is_blocking", [True, False])
def test_message_that_is_longer_than_the_pipe_arrives_whole(is_blocking):
    with with_full_stderr(printing(200_000), is_blocking=is_blocking) as (command, reader):
        command.stdout.readline()
        until_asleep_or_ended(command)
        assert reader.read().strip() == "x" * 200_000


def test_command_ends_when_its_reader_leaves():
    with with_full_stderr(printing(1)) as (command, reader):
        command.stdout.readline()
        until_asleep_or_ended(command)
        reader.close()
        assert command.wait(HANG_SECONDS) == 0


@pytest.mark.parametrize("name", ["serve", "runner"])
def test_node_that_fails_exits_although_nobody_reads_why(name):
    with with_full_stderr([*SLIMJOBS, name, "--log-level", "wrong"]) as (process, _):
        assert process.wait(HANG_SECONDS) == 2
