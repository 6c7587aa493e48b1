"""The beginning and the end of a job's output are kept, and can be read while it runs."""

from __future__ import annotations

import errno
import os
import threading
from contextlib import closing
from pathlib import Path

import pytest
import trio
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.orchestrators.process import RunnerSettings
from slimjobs.core.orchestrators.process.attempts import Attempt
from slimjobs.core.orchestrators.process.guard.output import TimedOutput
from slimjobs.core.orchestrators.process.outputs.directory import OutputFiles, times_path
from slimjobs.core.orchestrators.process.outputs.reading import OutputReader, OutputStream
from slimjobs.core.ports import OutputMissing, Phase
from slimjobs.core.ports.output import OutputBytes, OutputGap, OutputPosition, OutputQuery, OutputSelection
from slimjobs.eventlog.utc import utc_millis
from tests.core.orchestrators.process.support.world import make_job, ready, script_job
from tests.timing import HANG_SECONDS, until


def reader(file, tail=None, follow=False, **selection):
    return OutputReader(file, OutputQuery("", "", None, tail, follow, OutputSelection(**selection)))


def read(file, tail=None, **selection) -> bytes:
    return b"".join(part.content for part in iter(reader(file, tail, **selection).next, None))


def written(path: Path, limit: int, *chunks: bytes) -> OutputFiles:
    """Append chunks, of which the nth is printed n seconds after 1970."""
    with closing(TimedOutput(bytes(path), bytes(times_path(path)), limit)) as output:
        for second, chunk in enumerate(chunks):
            output.write(chunk, second * 1000)
    return OutputFiles(path, times_path(path))


def test_short_output_is_kept_whole(tmp_path: Path) -> None:
    assert read(written(tmp_path / "output", 10, b"01234", b"56789")) == b"0123456789"


def test_long_output_keeps_head_and_tail(tmp_path: Path) -> None:
    file = written(tmp_path / "output", 10, b"0123456789", b"abc")
    assert read(file) == b"01234\n[... 3 bytes left out ...]\n89abc"


@given(limit=st.integers(2, 50), chunks=st.lists(st.binary(min_size=1, max_size=40), max_size=8))
def test_ring_is_correct_for_any_limit_and_writes(
    tmp_path_factory: pytest.TempPathFactory, limit: int, chunks: list[bytes]
) -> None:
    file = written(tmp_path_factory.mktemp("output") / "output", limit, *chunks)
    whole, head = b"".join(chunks), limit // 2
    left_out = len(whole) - limit
    marker = b"\n[... %d bytes left out ...]\n" % left_out
    assert read(file) == (whole if left_out <= 0 else whole[:head] + marker + whole[head + left_out :])


@given(
    lines=st.lists(st.sampled_from([b"", b"a", b"long line"]), max_size=12),
    wanted=st.integers(0, 14),
    ended=st.booleans(),
)
def test_tail_starts_at_the_last_lines(
    tmp_path_factory: pytest.TempPathFactory, lines: list[bytes], wanted: int, ended: bool
) -> None:
    text = b"\n".join(lines) + (b"\n" if ended and lines else b"")
    file = written(tmp_path_factory.mktemp("output") / "output", 1000, *([text] if text else []))
    expected = text.splitlines(keepends=True)[-wanted:] if wanted else []
    assert read(file, wanted) == b"".join(expected)
    for size in (1, 2, 11, 500):
        assert read(file, wanted, tail_bytes=size) == b"".join(expected)[-size:]


def test_last_bytes_count_those_of_a_gap(tmp_path: Path) -> None:
    file, marker = written(tmp_path / "output", 10, b"0123456789abc"), b"\n[... %d bytes left out ...]\n"
    expected = [b"89abc", marker % 2 + b"89abc", b"4" + marker % 3 + b"89abc"]
    assert [read(file, 1, tail_bytes=size) for size in (5, 7, 9)] == expected


async def test_cancelled_read_of_last_bytes_does_not_wait_for_the_disk(tmp_path: Path) -> None:
    file, stalled, released = written(tmp_path / "output", 10, b"40%"), threading.Event(), threading.Event()

    def open_slowly():
        stalled.set()
        released.wait(HANG_SECONDS)
        stalled.clear()
        return file

    stream = OutputStream(open_slowly, OutputQuery("", "", 1, 1, selection=OutputSelection(tail_bytes=5)), None)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(stream.__anext__)
        await until(stalled.is_set)
        nursery.cancel_scope.cancel()
    assert stalled.is_set()
    released.set()


def test_overrun_reader_skips_ahead(tmp_path: Path) -> None:
    follower = reader(written(tmp_path / "output", 10, b"01234567"), follow=True)
    assert follower.next().content == b"01234"
    written(tmp_path / "output", 10, b"89abcdef")
    gap = follower.next()
    assert (gap.content, gap.position.offset) == (b"\n[... 6 bytes left out ...]\n", 11)
    assert gap.gap == OutputGap(6, "SlimFaas__MaxOutputBytes")
    assert b"".join(part.content for part in iter(follower.next, None)) == b"bcdef"


@given(chunks=st.lists(st.text("a\n", min_size=1, max_size=5).map(str.encode), max_size=6), start=st.integers(0, 9))
def test_line_has_the_time_of_its_first_byte_wherever_the_reader_resumes(tmp_path_factory, chunks, start):
    file = written(tmp_path_factory.mktemp("output") / "output", 40, *chunks)
    expected = []
    for second, chunk in enumerate(chunks):
        for byte in chunk:
            begins_line = not expected or expected[-1].endswith("\n")
            expected.append(f"1970-01-01T00:00:0{second}.000Z " * begins_line + chr(byte))
    assert read(file, timestamps=True, position=OutputPosition(start)).decode() == "".join(expected[start:])


def test_times_take_bounded_space_and_the_last_lines_keep_theirs(tmp_path):
    file = written(tmp_path / "output", 4, *[b"a\n"] * 5000)
    assert times_path(tmp_path / "output").stat().st_size < 66_000
    assert read(file, timestamps=True).decode().endswith(f"left out ...]\n{utc_millis(4_999_000)} a\n")


def test_file_of_an_earlier_release_has_no_times(tmp_path):
    (path := tmp_path / "output").write_bytes(b"".join(each.to_bytes(8) for each in (5, 5, 4, 4)) + b"old\n")
    file = OutputFiles(path, times_path(path))
    assert (read(file, timestamps=True), reader(file).summary.has_times) == (b"old\n", False)


@pytest.mark.parametrize("space", [0, 64, 4064])
def test_full_disk_keeps_the_end_and_counts_the_rest(tmp_path, monkeypatch, space):
    def pwrite(fd, content, offset, real=os.pwrite):
        if offset >= 32 + space:
            raise OSError(errno.ENOSPC, "full")
        return real(fd, content[: 32 + space - offset], offset)

    monkeypatch.setattr(os, "pwrite", pwrite)
    lines = [b"%9d\n" % number for number in range(1000)]
    file, whole, gap = written(tmp_path / "output", 2**20, *lines), b"".join(lines), OutputGap(10_000 - space, "disk")
    assert reader(file).summary.gap == gap
    assert read(file) == whole[: space // 2] + gap.marker + whole[10_000 - space // 2 :]


async def test_stdout_and_stderr_keep_their_order(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        ended = await world.run(script_job("echo one; echo two >&2; echo three; printf end"))
        assert await world.output(ended) == b"one\ntwo\nthree\nend"
        assert await world.output(ended, tail=2) == b"three\nend"


async def test_output_is_readable_while_running(held, open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(script_job(held.script("echo early; hold; echo late")))
        await ready(held)
        await world.has_written(job, b"early\n")
        held.release()
        await world.ended(job)
        assert await world.output(job) == b"early\nlate\n"


async def test_follow_streams_until_the_end(held, open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path / "runner") as world:
        script = held.script("for n in 1 2 3; do echo line $n; hold $n; done")
        job = await world.start(script_job(script))
        await world.reached(job, Phase.RUNNING)
        lines = []
        async for chunk in world.runner.output(job.name, job.uid, None, None, True):
            lines.append(chunk)
            held.release(len(lines))
        assert lines == [b"line 1\n", b"line 2\n", b"line 3\n"]


async def test_follow_finds_output_of_attempt_that_ends_during_the_open(tmp_path):
    path, attempt = tmp_path / "output", Attempt(1)

    def open_too_early():
        if attempt.ended:
            return written(path, 4096, b"quick\n")
        attempt.ended = True
        raise OutputMissing

    stream = OutputStream(open_too_early, OutputQuery("", "", follow=True), attempt)
    assert [chunk async for chunk in OutputBytes(stream)] == [b"quick\n"]


@pytest.mark.slow_after(1)
async def test_followers_are_independent(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        job = await world.start(script_job("for n in $(seq 200); do echo $n; sleep 0.001; done"))
        await world.reached(job, Phase.RUNNING, Phase.SUCCEEDED)
        found: list[bytes] = []

        async def follow(pause_seconds: float) -> None:
            text = b""
            async for chunk in world.runner.output(job.name, job.uid, None, None, True):
                text += chunk
                await trio.sleep(pause_seconds)
            found.append(text)

        async with trio.open_nursery() as nursery:
            for pause_seconds in (0, 0.01, 0.05):
                nursery.start_soon(follow, pause_seconds)
        assert found == ["".join(f"{n}\n" for n in range(1, 201)).encode()] * 3


async def test_delete_ends_a_follow(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        job = await world.start(script_job("echo begun; exec sleep 600"))
        await world.reached(job, Phase.RUNNING)
        async with trio.open_nursery() as nursery:
            text = bytearray()

            async def follow() -> None:
                async for chunk in world.runner.output(job.name, job.uid, None, None, True):
                    text.extend(chunk)

            nursery.start_soon(follow)
            await until(lambda: bool(text))  # the follower has opened the output, which the deletion removes
            await world.delete(job)
        assert text == b"begun\n"


async def test_flood_is_truncated_to_the_limit(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path, RunnerSettings(max_output_bytes=1000)) as world:
        ended = await world.run(script_job("seq 1 100000"))
        text = await world.output(ended)
        assert text.startswith(b"1\n2\n3\n")
        assert text.endswith(b"\n99999\n100000\n")
        assert b"\n[... 587895 bytes left out ...]\n" in text
        assert (await world.output(ended, tail=2)) == b"99999\n100000\n"


async def test_missing_output_has_a_reason(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        job = await world.create(make_job("true"))
        with pytest.raises(OutputMissing, match=r"no attempt .* has started yet"):
            await world.output(job)
        await world.release(job)
        await world.ended(job)
        with pytest.raises(OutputMissing, match="has no attempt 2"):
            await world.output(job, attempt=2)
        await world.delete(job)
        await world.gone(job)
        with pytest.raises(OutputMissing, match="is gone"):
            await world.output(job)
