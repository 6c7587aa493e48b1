"""The end of a followed output, from pods that lose their log as soon as they have ended. Time is virtual."""

from __future__ import annotations

import weakref
from contextlib import asynccontextmanager

import pytest
import trio

from slimjobs.core.node import followed_output
from slimjobs.core.node.followed_output import INCOMPLETE, OutputFollowers
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.ports import OutputMissing, OutputUnavailable
from slimjobs.core.supervisor.output_reads import MAX_CONCURRENT_READS, FollowOutput, ReadOutput
from slimjobs.eventlog.events.runs import RunId

LIMIT = 4096


class Stream:
    """An open log. `fault` is "hang", or an error that it raises."""

    def __init__(self, pod, at, follow):
        self.pod, self.at, self.follow, self.fault = pod, at, follow, pod.fault

    def __aiter__(self):
        return self

    async def __anext__(self):
        await trio.lowlevel.checkpoint()
        while self.fault == "hang" or (self.at == len(self.pod.log) and self.follow and not self.pod.is_gone):
            if isinstance(self.fault, Exception):
                break
            await self.pod.changed.park()
        if self.fault:
            self.pod.streams.discard(self)
            raise self.fault
        if not (chunk := bytes(self.pod.log[self.at : self.at + 8192])):
            raise StopAsyncIteration
        self.at += len(chunk)
        self.pod.served += len(chunk)
        return chunk


class Pod:
    """The orchestrator, in which all runs have this pod."""

    def __init__(self, log=b"working\n"):
        self.log, self.is_gone, self.fault = bytearray(log), False, None
        self.streams, self.changed = weakref.WeakSet(), trio.lowlevel.ParkingLot()
        self.served = self.requests = 0

    def output(self, name, uid, attempt, tail_lines, follow):
        self.requests += 1
        if self.is_gone:
            raise OutputMissing("it is gone")
        at = len(self.log) - sum(map(len, bytes(self.log).splitlines(keepends=True)[-tail_lines:]))
        self.streams.add(stream := Stream(self, at, follow))
        return stream

    def print(self, text):
        self.log += text
        self.changed.unpark_all()

    def end(self, text=b"stopping\n"):
        self.is_gone = True
        self.print(text)

    def break_streams(self, fault):
        for stream in self.streams:
            stream.fault = fault
        self.changed.unpark_all()


class Memory(MemoryBudget):
    free_bytes = 20 << 20

    def free(self, needed=0):
        return self.free_bytes


def run_id(number=0):
    return RunId(number.to_bytes(10))


@asynccontextmanager
async def following(pod, runs=1, memory=None):
    followers = OutputFollowers(pod, memory or MemoryBudget())
    async with trio.open_nursery() as nursery:
        for number in range(runs):
            followers.start(FollowOutput(run_id(number), "job-1", "uid", 1, LIMIT), nursery)
        await trio.sleep(1)
        yield followers
        for number in range(runs):
            followers.stop(run_id(number))
    assert not pod.streams


async def read(followers, number=0, max_bytes=LIMIT):
    result = await followers.read(ReadOutput(run_id(number), "job", "job-1", "uid", 1, max_bytes, is_followed=True))
    return result.error or (result.output, result.truncated)


@pytest.mark.parametrize("max_bytes", [10, LIMIT])
@pytest.mark.parametrize("before", [b"", b"working\n", b"a longer line\n" * 5000, b"x" * (3 << 20)], ids=len)
async def test_end_outlasts_the_pod(before, max_bytes, autojump_clock):
    async with following(pod := Pod(before)) as followers:
        pod.end()
        assert await read(followers, 0, max_bytes) == (pod.log[-max_bytes:], len(pod.log) > max_bytes)


@pytest.mark.parametrize("is_gone", [True, False])
async def test_very_short_lines_are_completed_from_the_pod_or_marked(is_gone, autojump_clock):
    async with following(pod := Pod(b".\n" * 5000)) as followers:
        pod.end()
        await trio.sleep(1)
        pod.is_gone = is_gone
        assert await read(followers) == (b".\n" * 500 + b"stopping\n" if is_gone else pod.log[-LIMIT:], True)


@pytest.mark.parametrize("fault", ["hang", OutputUnavailable("reset")], ids=["silently", "with an error"])
async def test_stream_that_breaks_within_an_hour_is_replaced(fault, autojump_clock):
    async with following(pod := Pod()) as followers:
        await trio.sleep(1800)
        pod.break_streams(fault)
        pod.print(b"saving\n")
        await trio.sleep(1800)
        assert len(pod.streams) == 1
        pod.end()
        assert await read(followers) == (b"working\nsaving\nstopping\n", False)


@pytest.mark.parametrize("fault", ["hang", OutputUnavailable("reset")], ids=["silently", "with an error"])
async def test_output_without_its_end_says_so(fault, autojump_clock):
    async with following(pod := Pod()) as followers:
        pod.break_streams(fault)
        pod.end()
        with trio.fail_after(followed_output.SILENCE_SECONDS + 1):
            assert await read(followers) == (b"working\n" + INCOMPLETE, False)


async def test_unreachable_machine_is_asked_ever_less_often(autojump_clock):
    pod = Pod()
    pod.fault = OutputUnavailable("no route")
    async with following(pod) as followers:
        await trio.sleep(3600)
        assert 120 <= pod.requests < 130
        assert await read(followers) == "no route"


@pytest.mark.parametrize("seconds_left", [0, 1])
async def test_flood_is_skipped_while_the_pod_exists_and_read_through_afterwards(seconds_left, autojump_clock):
    async with following(pod := Pod()) as followers:
        pod.print((b"x" * 99 + b"\n") * 100_000)
        await trio.sleep(seconds_left)
        pod.end()
        assert await read(followers) == (pod.log[-LIMIT:], True)
        assert pod.served < 2 << 20 if seconds_left else pod.served == len(pod.log)


async def test_streams_share_one_pace(autojump_clock):
    async with following(pod := Pod(), runs=20):
        pod.end(b"x" * (1 << 20))
        await trio.sleep(1)
        assert 1 << 20 < pod.served < 5 << 20


async def test_streams_are_closed_while_memory_is_short(autojump_clock):
    async with following(pod := Pod(), 20, memory := Memory(76 << 20)) as followers:
        assert len(pod.streams) == 20
        memory.free_bytes = 2 << 20
        pod.print(b"saving\n")
        await trio.sleep(60)
        assert len(pod.streams) == MAX_CONCURRENT_READS
        memory.free_bytes = 20 << 20
        await trio.sleep(1)
        pod.end()
        assert {await read(followers, number) for number in range(20)} == {(b"working\nsaving\nstopping\n", False)}
