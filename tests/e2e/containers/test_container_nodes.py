"""Whole nodes with the Docker orchestrator, while they and their engine are killed."""

import pytest

from tests.core.orchestrators.shared.support.shared_world import free_address
from tests.e2e.containers.support.engines import BUSYBOX
from tests.e2e.containers.support.worlds import node_on
from tests.support.nodes import Node
from tests.support.processes import memory_mib, until
from tests.timing import HANG_SECONDS

RUNS = 60
"""A kill only meets the runs that have a slot. With this many, each slot is used three times between two kills."""
BACKOFF_LIMITS = {"once": 0, "retried": 3}
CAP = 2
KILLS = 3
UNKNOWN_EXITS = (None, 255)
"""Of a container that started or exited just as the engine died: `ContainerLost`, and Docker's code for unknown."""


def job(folder, script, **keys):
    container = {"Mounts": [f"{folder}:/shared"], "Network": "host"}
    return {"Image": BUSYBOX, "Command": ["sh", "-c", script], "Container": container, **keys}


@pytest.mark.real_start
def test_no_run_is_lost_or_doubled_when_node_and_engine_are_killed(engine, held, tmp_path):
    (marks := tmp_path / "marks").touch()
    script = "echo $SLIMFAAS_JOB_ID $SLIMFAAS_JOB_ATTEMPT >> /shared/marks"
    jobs = {
        name: job(tmp_path, script, NumberParallelJob=CAP, BackoffLimit=limit, TtlSecondsAfterFinished=3600)
        for name, limit in BACKOFF_LIMITS.items()
    }
    jobs["long"] = job(tmp_path, held.script("echo before; hold; echo after"), BackoffLimit=0)

    def start_node():
        return node_on(engine, tmp_path / "node", jobs, SlimFaas__BackoffSeconds="0.1")

    def until_marked(share):
        for count in range(int(share * len(runs))):
            until(lambda count=count: marks.read_text().count("\n") > count, f"more than {count} runs have run")

    def ended(run):
        found = node.get(f"/runs/{run}")
        return found["Status"] in ("Succeeded", "Failed") and found

    def is_outage_listed():
        return any("container engine" in each for each in node.get("/jobs/status")["Problems"])

    with start_node() as node:
        long = node.trigger("long")
        node.until_status("long", long, "Running")
        until(lambda: node.client.logs(long), "the long job has started", pause=0.1)
        runs = {node.trigger(name): name for _ in range(RUNS // 2) for name in BACKOFF_LIMITS}
        until_marked(0.2)
    with start_node() as node:
        until_marked(0.4)
        engine.kill()
        try:
            until(is_outage_listed, "the outage is listed", pause=0.1)
        finally:
            engine.start()
        until_marked(0.6)
        engine.kill()
    with start_node() as node:
        node.ready()
        engine.start()
        ends = {run: until(lambda run=run: ended(run), f"{run} has ended", pause=0.1) for run in runs}
        held.release()
        node.until_status("long", long, "Succeeded")
        assert node.client.logs(long) == "before\nafter\n"
        digest = node.client.get(long).image_digest
        until(engine.has_none, "no container is left", 2 * HANG_SECONDS, pause=0.5)
        until(lambda: not is_outage_listed(), "the outage is over", pause=0.1)
        assert memory_mib(node.pid, "VmHWM") < 76

    executions, unknown = {run: [] for run in runs}, 0
    for run, attempt in map(str.split, marks.read_text().splitlines()):
        executions[run].append(int(attempt))
    for run, end in ends.items():
        ran, allowed = executions[run], BACKOFF_LIMITS[runs[run]] + 1
        codes = [each["ExitCode"] for each in end["AttemptList"]]
        # Each execution is a recorded attempt of its own, which follows a recorded failure within BackoffLimit.
        assert ran == [number for number in range(1, len(codes) + 1) if number in ran], end
        assert len(codes) <= allowed, end
        assert {each["ImageDigest"] for each in end["AttemptList"]} == {digest}, end
        assert all(code in UNKNOWN_EXITS for code in codes[:-1]), end
        if end["Status"] == "Succeeded":
            assert (codes[-1], ran[-1:]) == (0, [len(codes)]), end
        else:
            assert codes[-1] in UNKNOWN_EXITS, end
            assert len(codes) == allowed or end["Reason"] == "ContainerLost", end
        unknown += sum(code != 0 for code in codes)
    assert unknown <= KILLS * CAP * len(BACKOFF_LIMITS)  # only attempts that a kill has met


def test_shared_runner_takes_container_jobs_only_with_the_docker_orchestrator(engine, tmp_path):
    jobs = {"where": job(tmp_path, f"touch {tmp_path}/on-host || touch /shared/in-container")}
    with free_address() as address:
        shared = {"SlimFaas__Runner": f"unix:{address.path}"}
        settings = shared | engine.environment | {"SlimData__Directory": str(tmp_path / "runner")}
        with node_on(engine, tmp_path / "node", jobs, **shared) as node:
            for orchestrator, status in (("Process", "Failed"), ("Docker", "Succeeded")):
                with Node(settings | {"SlimFaas__Orchestrator": orchestrator}, "runner") as runner:
                    node.until_status("where", node.trigger("where"), status)
                    runner.stop()
    assert (tmp_path / "in-container").exists()
    assert not (tmp_path / "on-host").exists()
