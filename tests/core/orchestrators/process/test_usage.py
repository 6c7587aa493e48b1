"""An attempt records the processor time of its own processes."""

import shlex
import sys

from slimjobs.core.orchestrators.process import RunnerSettings, attempts
from tests.core.orchestrators.process.support.world import make_job, open_world, script_job

BURN = f"{shlex.quote(sys.executable)} -S -c 'import time\nwhile time.process_time() < 0.2: pass'"


async def test_time_includes_background_processes_but_no_earlier_attempt(tmp_path, monkeypatch):
    monkeypatch.setattr(attempts, "KEEPER_IDLE_SECONDS", 3600)
    async with open_world(tmp_path, RunnerSettings(linger_seconds=3600)) as world:
        jobs = script_job(f"{BURN} &"), make_job("true"), make_job("no-such-program")
        busy, idle, unstarted = [(await world.run(job)).attempts[0] for job in jobs]
    assert idle.cpu_ms < 195 <= busy.cpu_ms
    assert (busy.peak_memory_bytes, unstarted.cpu_ms) == (None, None)
