"""`ForwardOutput` prints each line as JSON, and counts those that its reader does not take."""

import json
import os
from datetime import datetime

import pytest
import trio
from msgspec.structs import replace

from slimjobs.core.orchestrators.process import runner
from slimjobs.core.orchestrators.process.outputs import forwarding
from slimjobs.eventlog.events.definitions import EnvironmentVariable
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.orchestrators.process.support.world import QUICK, open_world, script_job
from tests.timing import HANG_SECONDS, until

FORWARDING = replace(QUICK, forward_output=True)


@pytest.fixture
async def records(monkeypatch):
    """Reads the runner's stdout until its records satisfy a condition."""
    reader, writer = os.pipe()
    monkeypatch.setattr(runner, "_STDOUT", writer)

    async def read_until(is_complete):
        found, rest = [], b""
        with trio.fail_after(HANG_SECONDS):
            while not is_complete(found):
                *lines, rest = (rest + await stream.receive_some()).split(b"\n")
                found += map(json.loads, lines)
        return found

    async with trio.lowlevel.FdStream(reader) as stream:
        yield read_until
    os.close(writer)


async def test_lines_are_masked_and_labelled(records, tmp_path):
    (secret := tmp_path / "secret").write_text("hunter2")
    job = script_job(r'printf "is \"$KEY\"\n\n\377end"; false', backoff_limit=1)
    job = replace(job, definition=replace(job.definition, environments=(EnvironmentVariable("KEY", file=str(secret)),)))
    async with open_world(tmp_path / "runner", FORWARDING) as world:
        await world.delete(await world.run(job))
        found = sorted(await records(lambda found: len(found) >= 6), key=lambda each: each["attempt"])
    assert all(datetime.fromisoformat(each.pop("time")).tzinfo for each in found)
    assert found == [
        {"job": "test", "run": run_id_text(job.run), "attempt": attempt, "line": line}
        for attempt in (1, 2)
        for line in ('is "***"', "", "\ufffdend")
    ]


async def test_long_line_is_split_between_characters(records, tmp_path):
    async with open_world(tmp_path, FORWARDING) as world:
        await world.start(script_job("yes € | head -n 60000 | tr -d '\\n'; echo ."))
        found = await records(lambda found: found and found[-1]["line"].endswith("."))
    assert len(found) > 1
    assert "".join(each["line"] for each in found) == "€" * 60000 + "."


@pytest.mark.slow
async def test_reader_that_stalls_delays_no_job_and_learns_what_it_missed(records, tmp_path, monkeypatch):
    def count(found):
        return sum(each.get("dropped_lines", 1) for each in found)

    monkeypatch.setattr(forwarding, "PATIENCE_SECONDS", 0.01)
    async with open_world(tmp_path, FORWARDING) as world:
        job = await world.run(script_job("seq 30000"))
        assert len((await world.output(job)).split()) == 30000
        await until(lambda: world.runner._forwarder._dropped_lines)
        found = await records(lambda found: count(found) >= 30000)
    assert len(found) < count(found) == 30000
