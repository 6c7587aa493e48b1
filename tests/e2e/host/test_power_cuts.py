"""Power cuts amid triggers, judged by what the jobs and their callers have recorded outside the guest's disk."""

import json
import random
import sys
import time

from tests.e2e.host.support.guest import PROGRAMS
from tests.e2e.host.support.host import HELD, job, until

CUTS = 10
RUNS_BETWEEN_CUTS = 20
WORK = "record started; echo output of $SLIMFAAS_JOB_ID; record finished"
# The runs of `brief` expire at once, so the cuts also meet output that is being moved into the store.
JOBS = {
    "lasting": job(WORK, NumberParallelJob=2, MaxQueuedJobs=8),
    "brief": job(WORK, NumberParallelJob=2, MaxQueuedJobs=8, TtlSecondsAfterFinished=0, StoreOutputDays=1),
}


def runs_that_recorded(host, word):
    return {run for run, words in host.ledger().items() if word in words}


def statuses(host):
    rows = host.guest.request("GET", "/runs?format=ndjson")
    assert rows.status == 200, rows
    return {row["Id"]: row["Status"] for row in map(json.loads, rows.text.splitlines())}


def have_all_ended(host):
    return set(statuses(host).values()) <= {"Succeeded", "Failed"}


def cut_amid_triggers(host):
    """Returns the runs that the node has reported as succeeded shortly before the cut."""
    goal = len(runs_that_recorded(host, "acknowledged")) + RUNS_BETWEEN_CUTS
    host.sh(f"systemd-run --quiet --uid=slimjobs python3 {PROGRAMS}/trigger_forever.py {' '.join(JOBS)}")
    until(lambda: len(runs_that_recorded(host, "acknowledged")) >= goal, "runs are acknowledged")
    reported = {run for run, status in statuses(host).items() if status == "Succeeded"}
    time.sleep(random.uniform(0, 0.3))
    host.cut_power_and_boot()
    return reported


def test_power_cuts_lose_no_run_or_output_and_repeat_none(host):
    host.install(JOBS)
    reported = set()
    for cut in range(CUTS):
        if cut == CUTS // 2:
            until(lambda: have_all_ended(host), "no run is active")
            host.install_runner(is_enforced=True)
        reported |= cut_amid_triggers(host)
    until(lambda: have_all_ended(host), "all runs end")

    runs, ledger = statuses(host), host.ledger()
    succeeded = {run for run, status in runs.items() if status == "Succeeded"}
    failed = runs.keys() - succeeded
    sys.stdout.write(f"{len(succeeded)} runs succeeded, {len(failed)} failed\n")
    assert ledger.keys() <= runs.keys(), "runs were acknowledged or started, and then forgotten"
    assert [run for run, words in ledger.items() if words.count("started") > 1] == []
    assert reported <= succeeded <= runs_that_recorded(host, "finished")
    assert {host.outcome(run) for run in failed} == {("Failed", "NodeLost")}
    assert len(failed) <= CUTS * sum(each["NumberParallelJob"] for each in JOBS.values())
    outputs = {run: host.guest.request("GET", f"/runs/{run}/logs")[:2] for run in succeeded}
    assert {run: output for run, output in outputs.items() if output != (200, f"output of {run}\n")} == {}


def test_output_that_a_power_cut_takes_from_an_active_attempt_is_reported(host):
    host.install({"held": job(HELD)})
    run = host.start("held")
    until(lambda: host.guest.request("GET", f"/runs/{run}/logs").text == "before\n", "the runner has the output")
    host.cut_power_and_boot()
    assert host.outcome(run) == ("Failed", "NodeLost")
    output = host.guest.request("GET", f"/runs/{run}/logs")
    assert output.text == "before\n" or output.headers.get("x-slimfaas-left-out-by") == "disk", output
