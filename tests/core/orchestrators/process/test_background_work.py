"""By default, an attempt waits for background processes that are working, and killing them is no success."""

import os
import shlex
import signal
import sys

import pytest

from slimjobs.core.orchestrators.process import RunnerSettings, process_executor
from slimjobs.core.orchestrators.process.attempts import Attempt
from slimjobs.core.ports import Phase, Stop
from tests.core.orchestrators.process.support.world import make_job, open_world, parent, pid_in
from tests.support import processes
from tests.support.nodes import node
from tests.timing import until

DEFAULTS = RunnerSettings(backoff_seconds=0.05, grace_seconds=9000)
WAITS = "the program has exited, and the run waits for its background processes: "
SUCCESS = Phase.SUCCEEDED, "", [("Completed", 0)]
KILLED = Phase.FAILED, "BackgroundKilled", [("BackgroundKilled", None)]


@pytest.fixture(autouse=True)
def frequent_looks(monkeypatch):
    monkeypatch.setattr(process_executor, "LOOK_MS", 100)


def bash_job(directory, script, **options):
    """The script has a FIFO named `gate`, on which a process can wait without doing anything."""
    os.mkfifo(directory / "gate")
    return make_job("bash", "-c", f"cd {directory}; {script}", backoff_limit=1, **options)


def open_gate(directory):
    """Let the process pass that waits with `read -u 3 3<> gate`, or will."""
    gate = os.open(directory / "gate", os.O_RDWR)
    os.write(gate, b"\n")
    return gate


def outcome(job):
    return job.phase, job.reason, [(attempt.reason, attempt.exit_code) for attempt in job.attempts]


def python(code):
    return shlex.join([sys.executable, "-ISc", code])


async def waits_for(world, job, names):
    await world.wait_for(lambda: job.name in world.jobs and world.jobs[job.name].detail == WAITS + names)


STALLED = "read -u 3 3<> gate"
READER = "echo data | tee >(echo $BASHPID > pid; exec sleep 600) > /dev/null"
START_WORKER = "import subprocess, time; worker = subprocess.Popen(['sleep', '600'], stdin=-1, stdout=-1)"

# The helper holds the reader's pipe as its stderr. So its end shows that the time for idle processes is over.
MARKER = "(exec 2> >(cat > /dev/null; : > marker); sleep 600 > /dev/null &)"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "script",
    [
        f"echo data | tee >({STALLED}; cat > archive) > /dev/null",
        f"echo data | {{ exec 4<&0; ({STALLED}; cat > archive) <&4 & }}",
        f"({STALLED}; echo data) | cat > archive &",
        f"mkfifo named; cat < named > archive & ({STALLED}; echo data) 4> named >&4 &",
        "(until [ -e marker ]; do :; done; echo data > archive) &",
        "(until [ -e marker ]; do echo >> progress; read -t 0.02 -u 3 3<> idle; done; echo data > archive) &",
    ],
    ids=["reads-a-pipe", "writes-to-the-output", "feeds-a-pipe", "named-pipe", "computes", "writes"],
)
async def test_work_goes_on_after_the_time_for_idle_processes(tmp_path, script):
    os.mkfifo(tmp_path / "idle")
    async with open_world(tmp_path / "runner", DEFAULTS) as world:
        job = await world.start(bash_job(tmp_path, f"{MARKER}; {script}"))
        await world.wait_for(lambda: job.name in world.jobs and world.jobs[job.name].detail)
        await until((tmp_path / "marker").exists)
        gate = open_gate(tmp_path)
        assert outcome(await world.ended(job)) == SUCCESS
        os.close(gate)
    assert (tmp_path / "archive").read_text() == "data\n"


@pytest.mark.parametrize(
    "script",
    [
        "sleep 600 &",
        python("import os, time\nfd = os.eventfd(0)\nwhile True: os.eventfd_write(fd, 1); time.sleep(0.1)") + " &",
        python(f"{START_WORKER}; time.sleep(600)") + " &",  # ssh's ControlMaster with ProxyJump, or gpg-agent
        python(START_WORKER),  # Java starts every helper like that
    ],
    ids=["sleeps", "event-loop", "daemon-with-worker", "worker-of-the-program"],
)
async def test_idle_helper_is_ended_and_the_run_succeeds(tmp_path, script):
    async with open_world(tmp_path / "runner", DEFAULTS) as world:
        ended = await world.run(bash_job(tmp_path, script))
    assert outcome(ended) == SUCCESS
    assert ended.detail == ""
    assert ended.attempts[0].warning.startswith("background processes were killed")


@pytest.mark.parametrize(
    "script",
    [
        "exec > >(tac > log) 2>&1; echo data; sleep 600 &",
        "exec > >(cat | tac > log); echo data; sleep 600 &",
        "(echo data; exec sleep 600) 2>&1 | tac > log &",
    ],
)
async def test_helper_whose_output_is_logged_is_ended_before_the_logger(tmp_path, script):
    async with open_world(tmp_path / "runner", DEFAULTS) as world:
        ended = await world.run(bash_job(tmp_path, script))
    assert outcome(ended) == SUCCESS
    assert (tmp_path / "log").read_text() == "data\n"


async def test_helper_lasts_as_long_as_the_work_that_may_need_it(tmp_path):
    script = f"tail -f /dev/null & echo $! > helper; {MARKER}; : | tee >({STALLED})"
    async with open_world(tmp_path / "runner", DEFAULTS) as world:
        job = await world.start(bash_job(tmp_path, script))
        helper = await pid_in(tmp_path / "helper")
        await until((tmp_path / "marker").exists)
        await waits_for(world, job, "bash")
        assert processes.alive(helper)
        gate = open_gate(tmp_path)
        assert outcome(await world.ended(job)) == SUCCESS
        os.close(gate)
        assert not processes.alive(helper)


@pytest.mark.parametrize("cause", ["ten-minutes", "deadline", "keeper-sigterm", "keeper-sigkill"])
async def test_killed_work_fails_the_run_without_another_attempt(tmp_path, mock_clock, cause):
    mock_clock.rate = 1
    async with open_world(tmp_path / "runner", DEFAULTS) as world:
        job = await world.start(bash_job(tmp_path, READER, deadline_seconds=300 if cause == "deadline" else None))
        await waits_for(world, job, "sleep")
        assert world.jobs[job.name].has_finished is None
        pid = await pid_in(tmp_path / "pid")
        if cause.startswith("keeper"):
            os.kill(parent(pid), signal.SIGTERM if cause == "keeper-sigterm" else signal.SIGKILL)
        else:
            mock_clock.jump(300 if cause == "deadline" else 600)
        ended = await world.ended(job)
    assert outcome(ended) == KILLED
    assert ended.detail.endswith(": sleep")
    assert not processes.alive(pid)


async def test_failed_program_keeps_its_exit_code_and_its_further_attempt(tmp_path, mock_clock):
    mock_clock.rate = 1
    async with open_world(tmp_path / "runner", DEFAULTS) as world:
        job = await world.start(bash_job(tmp_path, f"[ -e pid ] && exit; {READER}; exit 3"))
        await waits_for(world, job, "sleep")
        mock_clock.jump(600)
        assert outcome(await world.ended(job)) == (Phase.SUCCEEDED, "", [("Error", 3), ("Completed", 0)])


async def test_stop_lets_the_work_clean_up_and_is_no_success(tmp_path, open_world):
    reader = f"trap ': > cleaned; exit' TERM; echo $BASHPID > pid; {STALLED}"
    async with open_world(tmp_path / "runner", DEFAULTS) as world:
        job = await world.start(bash_job(tmp_path, f": | tee >({reader})"))
        await pid_in(tmp_path / "pid")
        await waits_for(world, job, "bash")
        await world.runner.carry_out(Stop(job.run, job.name, job.uid))
        ended = await world.ended(job)
    assert (ended.phase, ended.reason, ended.has_finished) == (Phase.FAILED, "Stopped", None)
    assert (tmp_path / "cleaned").exists()


@pytest.mark.parametrize(("watches_work", "reason"), [(True, "BackgroundKilled"), (False, "Completed")])
def test_background_process_that_runs_out_of_memory_in_its_cgroup_fails_the_attempt(watches_work, reason):
    attempt = Attempt(1)
    attempt._watches_work = watches_work
    attempt._on_report(["memory", "background"], None)
    assert attempt._on_report(["ended", "0"], None).judged().reason == reason


def dump_node(tmp_path):
    jobs = {"dump": {"Command": ["bash", "-c", f"cd {tmp_path}; echo >> attempts; {READER}"], "OnSuccess": ["tidy"]}}
    return node(tmp_path / "data", jobs | {"tidy": {"Command": ["true"]}})


def waiting_run(served):
    run = served.trigger("dump")
    processes.until(
        lambda: [each["Detail"] for each in served.get(f"/job/dump/{run}")["Why"]] == [WAITS + "sleep"], "it waits"
    )
    return run


@pytest.mark.slow
@pytest.mark.parametrize("end", ["stop", "kill"])
def test_run_fails_and_is_not_repeated_if_the_node_ends_during_the_wait(tmp_path, end):
    with dump_node(tmp_path) as served:
        run = waiting_run(served)
        getattr(served, end)()
        served.start().ready()
        assert served.until_status("dump", run, "Failed")["Reason"] == "BackgroundKilled"
        assert served.get("/job/tidy") == []
    assert (tmp_path / "attempts").read_text() == "\n"
    assert not processes.alive(int((tmp_path / "pid").read_text()))


@pytest.mark.slow
def test_waiting_run_can_be_cancelled_and_its_deletion_records_no_success(tmp_path):
    with dump_node(tmp_path) as served:
        run = waiting_run(served)
        assert served.request("POST", f"/runs/{run}/cancel").status < 300
        assert served.until_status("dump", run, "Failed")["Reason"] == "Cancelled"
        run = waiting_run(served)
        assert served.request("DELETE", f"/job/dump/{run}").status < 300
        assert served.get(f"/runs/{run}")["Status"] == "Deleted"
        assert served.get("/job/tidy") == []
