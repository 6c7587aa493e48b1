"""`slimjobs pool` against a real node."""

import json

import pytest

from tests.support.jobs import held_command
from tests.support.nodes import node, slimjobs

# The folder stands for a resource that takes one user: `mkdir` fails while another run has it.
JOB = {"Command": held_command('mkdir "$1" && hold $SLIMFAAS_JOB_ID && rmdir "$1"'), "Pool": "db", "BackoffLimit": 0}
CONFIGURATION = json.dumps({"Pools": {"db": {"Slots": 1}}, "Configurations": {"import": JOB, "report": JOB}})


@pytest.mark.slow
def test_pool_and_its_pause_outlast_a_kill(tmp_path, held):
    with node(tmp_path / "data", SlimFaas__JobsConfiguration=CONFIGURATION) as first:
        paused = slimjobs("pool", "pause", "db", "--reason", "upgrade", SLIMJOBS_URL=first.url)
        assert paused.stdout == "the pool db is paused: upgrade\n"
        runs = {first.trigger(job, held.argument, tmp_path / "lock"): job for job in ("import", "report") * 2}
        first.kill()
    with node(tmp_path / "data", SlimFaas__JobsConfiguration=CONFIGURATION) as second:
        listed = slimjobs("pool", "list", SLIMJOBS_URL=second.url).stdout
        assert " ".join(listed.split()).endswith("all 4 0 (every job) db 4 0 of 1 import, report paused: upgrade")
        assert "The pool 'db' is paused: upgrade" in slimjobs("list", SLIMJOBS_URL=second.url).stderr
        assert slimjobs("pool", "resume", "db", SLIMJOBS_URL=second.url).stdout == "the pool db is resumed\n"
        while runs:
            [run] = second.until(lambda: list(filter(held.pids, runs)), "a run has the resource")
            job = runs.pop(run)
            assert all(second.row(runs[other], other)["Status"] == "Queued" for other in runs)
            held.release(run)
            second.until_status(job, run, "Succeeded")
