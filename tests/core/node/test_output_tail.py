"""Reading the last bytes of an output from an orchestrator that counts lines."""

from __future__ import annotations

import pytest
import trio

from slimjobs.core.node.output_tail import READ_SECONDS, read_output_tail
from slimjobs.core.ports import OutputMissing, OutputUnavailable
from slimjobs.core.supervisor.output_reads import ReadOutput
from slimjobs.eventlog.events.runs import RunId

REQUEST = ReadOutput(RunId(bytes(10)), "job", "job-1", "uid", 1, 100)


class Written:
    def __init__(self, content, then=None):
        self.content, self.then = content, then

    async def output(self, name, uid, attempt, tail_lines, follow):
        tail = b"".join(self.content.splitlines(keepends=True)[-tail_lines:])
        for at in range(0, len(tail), 70):
            yield tail[at : at + 70]
        if self.then == "hang":
            await trio.sleep_forever()
        elif self.then:
            raise self.then


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"one\n",
        b"x" * 100,
        b"x" * 101,
        b"\n" * 100,
        b"\n" * 101,
        b"a\n" * 30,
        b"a\n" * 500,
        b"\xff" * 9000 + b"\n",
    ],
    ids=len,
)
async def test_tail_is_the_last_bytes(content):
    result = await read_output_tail(Written(content), REQUEST)
    assert (result.output, result.truncated, result.error) == (content[-100:], len(content) > 100, "")


async def test_tail_begins_with_whole_character():
    result = await read_output_tail(Written(("€" * 50).encode()), REQUEST)
    assert result.output.decode() == "€" * 33


async def test_stalled_read_times_out(autojump_clock):
    result = await read_output_tail(Written(b"not the end", "hang"), REQUEST)
    assert (result.output, result.may_retry, trio.current_time()) == (b"", True, READ_SECONDS)


@pytest.mark.parametrize(("error", "may_retry"), [(OutputMissing("why"), False), (OutputUnavailable("why"), True)])
async def test_only_unavailable_output_is_retried(error, may_retry):
    result = await read_output_tail(Written(b"not the end", error), REQUEST)
    assert (result.output, result.error, result.may_retry) == (b"", "why", may_retry)


async def test_message_before_a_long_stack_is_kept():
    content = b"java.io.IOException: no room\n" + b"\tat Export.write(Export.java:7)\n" * 1024
    result = await read_output_tail(Written(content), ReadOutput(RunId(bytes(10)), "job", "job-1", "uid", 1, 4096))
    assert result.output.startswith(b"java.io.IOException: no room\n")
    assert len(result.output) <= 4096
    assert result.truncated
