"""A search in steps finds each line once, wherever its steps end, and says what it could not read."""

import random
from itertools import batched

import pytest
import trio
from msgspec.structs import replace

from slimjobs.core.orchestrators import output_search
from slimjobs.core.orchestrators.kubernetes.runs.log_lines import LogLines
from slimjobs.core.orchestrators.output_search import search_by_reading
from slimjobs.core.ports import OutputMissing, OutputUnavailable
from slimjobs.core.ports.output import OutputGap, OutputPart, OutputPosition
from slimjobs.core.ports.output_search import Findings, OutputSearch, SearchOutcome, SearchTarget

TARGET = SearchTarget("name", "uid", 1, is_live=True, is_stored=True)
GAP = OutputGap(12, "disk")


class Port:
    def __init__(self, read):
        self.read_output = read


def runner_with(output, size):
    async def read(query):
        start = query.selection.position.offset if query.selection.position else 0
        for at in range(start, len(output), size):
            yield OutputPart(output[at : at + size], OutputPosition(min(len(output), at + size)))

    return Port(read)


def kubelet_with(output, size):
    lines = output.replace(b"\r", b"\n").splitlines(keepends=True)
    log = b"".join(b"2026-03-01T02:30:00.%09dZ %b" % (number // 3, line) for number, line in enumerate(lines))

    async def read(query):
        parts = LogLines(query.selection)
        for chunk in (*map(bytes, batched(log, size * 9, strict=False)), b""):
            for part in parts.feed(chunk):
                yield part

    return Port(read)


def sending(*items):
    async def read(_):
        for item in items:
            if isinstance(item, Exception):
                raise item
            yield item

    return Port(read)


async def step(port, *targets):
    return await search_by_reading(port, OutputSearch("ab", False, targets))


@pytest.mark.parametrize("source", [runner_with, kubelet_with])
@pytest.mark.parametrize("seed", range(10))
async def test_steps_find_each_line_once(monkeypatch, source, seed):
    chance = random.Random(seed)
    monkeypatch.setattr(output_search, "STEP_BYTES", chance.randint(1, 40))
    output = bytes(chance.choices(b"aabbc\n\r", k=300))
    port = source(output, chance.randint(1, 9))
    steps = list(await step(port, TARGET))
    while steps[-1].resume_at is not None:
        steps += await step(port, replace(TARGET, position=steps[-1].resume_at))
    assert [line for each in steps for line in each.lines] == [x for x in output.decode().splitlines() if "ab" in x]
    assert {each.outcome for each in steps} == {SearchOutcome.WHOLE}
    assert len(steps) > 2


async def test_step_ends_when_it_has_found_enough():
    [first] = await step(runner_with(b"ab\n" * 100_000, 3000), TARGET, TARGET)
    assert len(first.lines) < 6000
    assert first.resume_at is not None


async def test_gap_is_reported_and_neither_searched_nor_bridged():
    port = sending(OutputPart(b"ab a", None), OutputPart(b"\nab\n", None, GAP), OutputPart(b"b", None))
    assert await step(port, TARGET) == [Findings(SearchOutcome.HAS_GAP, ("ab a",))]


async def test_output_that_breaks_off_keeps_its_lines_and_is_not_whole():
    port = sending(OutputPart(b"ab\n", None), OutputUnavailable("away"))
    assert await step(port, TARGET) == [Findings(SearchOutcome.UNAVAILABLE, ("ab",), "away")]
    port = sending(OutputPart(b"ab\n", None), OutputMissing("removed"))
    assert await step(port, TARGET) == [Findings(SearchOutcome.MISSING, ("ab",))]


async def test_stored_output_is_read_only_if_the_target_allows_it():
    def read(query):
        if not query.selection.stored:
            raise OutputMissing("expired")
        return runner_with(b"ab", 9).read_output(query)

    live = replace(TARGET, is_stored=False)
    findings = await step(Port(read), TARGET, live, replace(live, is_live=False))
    assert findings == [Findings(SearchOutcome.WHOLE, ("ab",)), *[Findings(SearchOutcome.MISSING)] * 2]


async def test_source_that_stalls_is_unavailable_and_ends_the_step(autojump_clock):
    async def read(_):
        yield await trio.sleep_forever()

    [findings] = await step(Port(read), TARGET, TARGET)
    assert findings.outcome is SearchOutcome.UNAVAILABLE
