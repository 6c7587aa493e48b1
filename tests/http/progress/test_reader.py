"""Reads of progress are shared, bounded and logged, and never fail."""

import math
from types import SimpleNamespace

import pytest
import trio
from structlog.testing import capture_logs

from slimjobs.core.ports import OutputMissing, OutputUnavailable
from slimjobs.core.ports.output import OutputPart, OutputQuery
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.http.middleware.caller import Caller
from slimjobs.http.middleware.read_log import ReadLog
from slimjobs.http.progress.reader import MAX_CONCURRENT_READS, MAX_LOGGED, READ_SECONDS, ProgressReader
from slimjobs.http.progress.reports import NO_REPORT

INSIDE, OUTSIDE = Caller("127.0.0.1", ADMINISTRATOR), Caller("192.0.2.1", EXTERNAL)


class Outputs:
    """A reader whose n-th read of any output finds n percent. The output ends after `seconds`, or with `error`."""

    def __init__(self, seconds=0.0, error=None):
        self.seconds, self.error, self.reads = seconds, error, 0
        self._reader = ProgressReader(SimpleNamespace(job_output=self), ReadLog(), READ_SECONDS)

    async def read_output(self, query):
        self.reads += 1
        yield OutputPart(b"%d" % self.reads, None)
        yield OutputPart(b"%\n", None)
        await trio.sleep(self.seconds)
        if self.error:
            raise self.error

    async def read(self, run="a", caller=INSIDE, attempt=1):
        return await self._reader.read(OutputQuery(run, f"uid-{run}", attempt), caller, f"/runs/{run}/status", "r1")

    async def read_together(self, runs, caller=INSIDE):
        reports = []

        async def read(run):
            reports.append(await self.read(run, caller))

        async with trio.open_nursery() as nursery:
            for run in runs:
                nursery.start_soon(read, run)
        return reports


async def test_equal_reads_share_one_for_a_second(autojump_clock):
    outputs = Outputs(seconds=0.5)
    assert await outputs.read_together("a" * 50) == [(1, None)] * 50
    await trio.sleep(0.75)
    assert (await outputs.read()).percent == 1
    await trio.sleep(0.25)
    assert (await outputs.read()).percent == 2
    assert (await outputs.read(attempt=2)).percent == 3


@pytest.mark.parametrize("error", [OutputMissing("gone"), OutputUnavailable("unreachable")])
async def test_failed_read_reports_nothing_and_is_shared_too(error, autojump_clock):
    outputs = Outputs(error=error)
    assert (await outputs.read_together("aaa"), outputs.reads) == ([NO_REPORT] * 3, 1)


async def test_hanging_reads_delay_no_caller_beyond_two_seconds(autojump_clock):
    outputs, began = Outputs(seconds=math.inf), trio.current_time()
    assert await outputs.read_together([str(each % 30) for each in range(90)]) == [NO_REPORT] * 90
    assert (trio.current_time() - began, outputs.reads) == (2, MAX_CONCURRENT_READS)


async def test_next_caller_reads_if_the_first_is_cancelled(nursery, autojump_clock):
    outputs = Outputs(seconds=1)

    async def give_up():
        with trio.move_on_after(0.5):
            await outputs.read()

    nursery.start_soon(give_up)
    await trio.sleep(0.25)
    assert (await outputs.read()).percent == 2


async def test_external_callers_cannot_use_up_the_turns_of_others(nursery, autojump_clock):
    outputs = Outputs(seconds=math.inf)
    nursery.start_soon(outputs.read_together, "abcdefghijkl", OUTSIDE)
    await trio.sleep(1)
    outputs.seconds = 0
    with trio.fail_after(0.5):
        assert (await outputs.read("a")).percent == MAX_CONCURRENT_READS + 1


async def test_each_caller_and_run_is_logged_once_a_minute(autojump_clock):
    outputs, alice = Outputs(), Caller("127.0.0.1", ADMINISTRATOR, user="alice")
    with capture_logs() as logged:
        for attempt in range(1, 5):
            for run, caller in (("a", INSIDE), ("a", alice), ("b", alice)):
                await outputs.read(run, caller, attempt)
            await trio.sleep(30)
    expected = [("/runs/a/status", None), ("/runs/a/status", "alice"), ("/runs/b/status", "alice")]
    assert [(each["path"], each.get("user")) for each in logged] == expected * 2
    assert {(each["event"], each["what"]) for each in logged} == {("read", "progress")}


async def test_flood_of_reads_hides_none_and_is_not_remembered(autojump_clock):
    outputs, runs = Outputs(), [*range(MAX_LOGGED + 1), 0]
    with capture_logs() as logged:
        for run in runs:
            await outputs.read(str(run))
    assert len(logged) == outputs.reads == len(runs)
