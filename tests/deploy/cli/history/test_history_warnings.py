"""History commands say on stderr when their result is not all that was requested."""

from contextlib import closing

import pytest

from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.events.runs import OutputKept, run_id_text
from slimjobs.eventlog.storage.log_start import write_log_start
from slimjobs.eventlog.storage.requests import LogStart
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory
from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow


@pytest.fixture
def log(tmp_path):
    builder = LogBuilder()
    builder.append((LevelRaised(2),))
    builder.configure({"fib": FIB})
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        yield log


def offline(log, *arguments):
    log.write()
    result = slimjobs(*arguments, "--directory", str(log.directory))
    assert result.returncode == 0, result.stderr
    return result


def test_output_of_earlier_attempt_is_labelled(log):
    builder = log.builder
    run = builder.enqueue("fib")
    builder.observe(run, Phase.FAILED, ObservedAttempt(1, 1, 2, 3, "Error"), ObservedAttempt(2, 3, 4, 3, "Error"))
    builder.append((OutputKept(run, "fib", 1, b"boom\n"),))
    logs = offline(log, "logs", f"fib/{run_id_text(run)}")
    assert (logs.stdout, "attempt 1 of 2" in logs.stderr) == ("boom\n", True)
    assert offline(log, "logs", f"fib/{run_id_text(run)}", "--attempt", "1").stderr == ""
    assert "attempt 1 of 2" in offline(log, "history", "--failed").stdout
    assert '"OutputAttempt": 1' in offline(log, "history", "--failed", "--tail", "1", "--json").stdout


def test_directory_does_not_call_live_output_gone(log):
    run = log.builder.enqueue("fib")
    log.builder.observe(run, Phase.SUCCEEDED, ObservedAttempt(1, 1, 2, 0, "Completed"))
    log.write()
    result = slimjobs("logs", f"fib/{run_id_text(run)}", "--directory", str(log.directory))
    assert result.returncode == 1
    assert ("--url" in result.stderr, "is gone" in result.stderr) == (True, False)


def test_service_labels_output_of_earlier_attempt(tmp_path, held):
    script = f"test -e {tmp_path}/ran || {{ touch {tmp_path}/ran; echo boom; exit 1; }}; hold"
    jobs = {"flaky": {"Command": held.command(script), "BackoffLimit": 1}}
    with node(tmp_path / "data", jobs, SlimFaas__BackoffSeconds="0.01") as running:
        run = running.trigger("flaky")
        running.until(lambda: any(running.client.events(run=run, types="OutputKept")), "the first output is kept")
        held.release()
        running.until(lambda: running.get(f"/runs/{run}")["Status"] == "Succeeded", "the history has its success")
        running.client.request("DELETE", f"/job/flaky/{run}")
        logs = slimjobs("logs", f"flaky/{run}", "--url", running.url)
    assert (logs.stdout, "attempt 1 of 2" in logs.stderr) == ("boom\n", True)


def test_partial_history_is_reported_with_since(log):
    builder = log.builder
    builder.enqueue("fib")
    log.snapshot()
    builder.wait(1)
    builder.enqueue("fib")
    log.write()
    write_log_start(log.files, LogStart(log.snapshots[0], DropReason.AGE))
    assert "partial" in offline(log, "history", "--since", str(builder.now)).stderr


@pytest.mark.parametrize("command", ["show", "explain"])
def test_partial_run_is_reported(log, command):
    builder = log.builder
    early = builder.enqueue("fib")
    log.snapshot()
    late = builder.enqueue("fib")
    log.write()
    write_log_start(log.files, LogStart(log.snapshots[0], DropReason.AGE))
    assert "incomplete" in offline(log, command, f"fib/{run_id_text(early)}").stderr
    [note] = offline(log, command, f"fib/{run_id_text(late)}").stderr.splitlines()
    assert note.startswith("slimjobs: this run may have gone on: the data directory ends at 20")


@pytest.mark.parametrize("arguments", [["history", "--since"], ["history", "--active-at"], ["changes", "--since"]])
def test_period_after_the_log_names_its_end(log, arguments):
    end = log.builder.state.at
    assert "the log ends at 20" in offline(log, *arguments, str(end + 1)).stderr
    assert "the log ends" not in offline(log, *arguments, str(end)).stderr
