"""`slimjobs try`: one job runs once, nothing else happens, and nothing stays."""

import json
import os
import shlex
import signal
import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.nodes import AT_A_TERMINAL, started
from tests.support.processes import alive, descendants, until
from tests.timing import HANG_SECONDS

SLIMJOBS = shlex.join([sys.executable, "-m", "slimjobs"])
CLEANS_UP = "trap 'echo cleaning; hold cleanup; echo clean; exit 0' TERM; echo working; hold"


@pytest.fixture
def scratch(tmp_path, monkeypatch):
    """The folder for temporary files, which must be empty in the end. Commands start in `tmp_path`."""
    (folder := tmp_path / "scratch").mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    monkeypatch.chdir(tmp_path)
    yield folder
    assert os.listdir(folder) == []


def write(jobs, **sections):
    Path("jobs.json").write_text(json.dumps({"Configurations": jobs, **sections}))


def shell(script, **keys):
    return {"Command": ["sh", "-c", script, "sh"], **keys}


@contextmanager
def trying(held, script):
    """A command whose job has reached `hold`, and all processes below it. They must end after the block."""
    write({"work": {"Command": held.command(script)}})
    with started([*AT_A_TERMINAL, "try", "jobs.json", "work"]) as command:
        held.ready()
        processes = descendants(command.pid)
        yield command
        until(lambda: not any(map(alive, processes)), "the node and the job have ended")


@pytest.mark.usefixtures("scratch")
def test_job_runs_once_and_nothing_else_happens(tmp_path):
    def mark(name, **keys):
        return shell(f"echo {name} >> marks", **keys)

    with socket.create_server(("127.0.0.1", 0)) as bystander:
        url = f"http://127.0.0.1:{bystander.getsockname()[1]}"
        keys = {"DependsOn": ["db"], "OnFailure": ["next"], "Notify": ["ops"], "Pool": "one", "BackoffLimit": 3}
        write(
            {
                "work": shell("echo work >> marks; echo out; echo err >&2; exit 3", TtlSecondsAfterFinished=0, **keys),
                "next": mark("next"),
            },
            Schedules={"next": [{"Schedule": "* * * * *"}], "work": [{"Schedule": "* * * * *", "Args": ["x"]}]},
            Dependencies={"db": mark("db", ReadyPort=bystander.getsockname()[1])},
            Webhooks={"ops": {"Url": url, "Faults": True}},
            Pools={"one": {"Slots": 1}},
        )
        of_a_service = {
            "SLIMJOBS_URL": url,
            "SLIMJOBS_TOKEN": "real",
            "SlimFaas__HttpPort": bystander.getsockname()[1],
            "SlimFaas__Orchestrator": "Kubernetes",
            "SlimFaas__Runner": f"unix:{tmp_path}/runner.sock",
            "slimfaas__maxqueuedjobs": "invalid",
            "SlimData__Directory": tmp_path / "data",
            "SLIMDATA_DIRECTORY": tmp_path / "data",
        }
        result = slimjobs_in_process("try", "jobs.json", "work", **of_a_service)
        bystander.setblocking(False)
        with pytest.raises(BlockingIOError):
            bystander.accept()
    assert (result.returncode, result.stdout) == (1, "out\nerr\n"), result.stderr
    assert Path("marks").read_text() == "work\n"
    assert sorted(os.listdir()) == ["jobs.json", "marks", "scratch"]
    for words in ("its real work", "no retry, follow-up or notification", "what its schedules override", "exit 3"):
        assert words in result.stderr


@pytest.mark.slow
def test_job_gets_its_input_but_no_access_to_a_service(scratch, tmp_path):
    (tmp_path / "secret").write_text("hunter22\n")
    (folder := tmp_path / "jobs").mkdir()
    script = tmp_path / "report.sh"
    script.write_text(f"""#!/bin/sh
        echo "$DAYS $* $PASSWORD [$SLIMJOBS_TOKEN]"
        stat -c %a {scratch}/*
        [ -e again ] || {{ touch again; {SLIMJOBS} run --param DAYS=1 report > /dev/null 2>&1; echo $?; }}
    """)
    script.chmod(0o755)
    (folder / "report.yaml").write_text(f"""
        Configurations:
          report:
            Command: [./report.sh]
            Args: [replaced]
            Visibility: Public
            Requeue: {{Times: 2}}
            Parameters: {{DAYS: {{Type: integer, Required: true}}}}
            Environments: [{{name: PASSWORD, valueFrom: {{file: {tmp_path}/secret}}}}]
    """)
    result = slimjobs_in_process("try", "jobs", "Report", "--param", "DAYS=7", "--", "-x", "y", SLIMJOBS_TOKEN="real")
    assert (result.returncode, result.stdout) == (0, "7 -x y *** []\n700\n1\n"), result.stderr


@pytest.mark.usefixtures("scratch")
@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("jobs.json reprot", "has no job 'reprot'; did you mean 'report'?"),
        ("jobs.json default", "has no job 'default'; it has all, image, report"),
        ("jobs.json all", "'all' is a group, which has no program; try one of its jobs: report"),
        ("jobs.json image", "add --orchestrator Docker"),
        ("jobs.json report --dry-run", "put `--` before ARGS"),
        ("jobs.json report --orchestrator Kubernetes", "is not one of"),
        ("missing.json report", "missing.json"),
        pytest.param("jobs.json report", "--param DAYS=VALUE", marks=pytest.mark.release_check),
    ],
)
def test_mistake_is_named_and_nothing_runs(line, message):
    report = shell("touch ran", Parameters={"DAYS": {"Required": True}})
    write({"report": report, "all": {"GroupOf": ["report"]}, "image": {"Image": "a:1"}})
    result = slimjobs_in_process("try", *line.split())
    assert (result.returncode, result.stdout) == (2, "")
    assert message in result.stderr
    assert "real work" not in result.stderr
    assert not Path("ran").exists()


@pytest.mark.release_check
@pytest.mark.usefixtures("scratch")
def test_undeclared_job_runs_as_default_without_its_further_tries():
    write({"Default": shell("echo $SLIMFAAS_JOB_NAME; exit 1", Requeue={"Times": 1, "DelaySeconds": 1})})
    result = slimjobs_in_process("try", "jobs.json", "other")
    assert (result.returncode, result.stdout) == (1, "other\n")
    assert "'other' runs with the settings of Default" in result.stderr


@pytest.mark.release_check
@pytest.mark.usefixtures("scratch")
def test_job_is_its_own_first_try():
    write({"pay": shell('test "${SLIMFAAS_JOB_FIRST_ID:?}" = "$SLIMFAAS_JOB_ID"')})
    assert slimjobs_in_process("try", "jobs.json", "pay").returncode == 0


@pytest.mark.release_check
@pytest.mark.usefixtures("scratch")
def test_missing_engine_is_an_error_and_no_wait():
    write({"image": {"Image": "a:1"}})
    result = slimjobs_in_process("try", "--orchestrator", "docker", "jobs.json", "image")
    assert result.returncode == 1
    assert "the container engine at /dev/null/no-engine is unavailable" in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "code"),
    [(signal.SIGINT, 130), pytest.param(signal.SIGTERM, -signal.SIGTERM, marks=pytest.mark.release_check)],
)
def test_signal_lets_the_job_clean_up(scratch, held, number, code):
    with trying(held, CLEANS_UP) as command:
        command.send_signal(number)
        held.ready("cleanup")
        command.terminate()  # `timeout` sends it twice
        held.release("cleanup")
        output, errors = command.communicate(timeout=HANG_SECONDS)
        assert (command.returncode, output, os.listdir(scratch)) == (code, "working\ncleaning\nclean\n", [])
        assert "continues" not in errors


@pytest.mark.release_check
def test_second_ctrl_c_kills_the_job(scratch, held):
    with trying(held, CLEANS_UP) as command:
        command.send_signal(signal.SIGINT)
        job = held.ready("cleanup")
        command.send_signal(signal.SIGINT)
        assert (command.wait(HANG_SECONDS), alive(job), os.listdir(scratch)) == (130, False, [])
        assert "Traceback" not in command.stderr.read()


@pytest.mark.release_check
@pytest.mark.parametrize("stage", ["node starts", "directory exists"])
def test_ctrl_c_during_the_start(held, scratch, stage):
    write({"work": {"Command": held.command()}})
    with started([*AT_A_TERMINAL, "try", "jobs.json", "work"]) as command:
        until(lambda: descendants(command.pid) if stage == "node starts" else os.listdir(scratch), stage)
        processes = descendants(command.pid)
        command.send_signal(signal.SIGINT)
        _, errors = command.communicate(timeout=HANG_SECONDS)
    assert (command.returncode, any(map(alive, processes))) == (130, False)
    assert "Traceback" not in errors


@pytest.mark.slow
@pytest.mark.usefixtures("scratch")
def test_nothing_outlives_a_killed_command(held):
    with trying(held, "trap '' TERM; setsid sleep 600 & hold") as command:
        command.kill()


@pytest.mark.release_check
@pytest.mark.usefixtures("scratch")
def test_killed_node_is_an_error_and_no_wait(held):
    with trying(held, "hold") as command:
        node = subprocess.check_output(["pgrep", "--parent", str(command.pid)])
        os.kill(int(node), signal.SIGKILL)
        assert command.wait(HANG_SECONDS) == 1
        assert "the temporary node was killed by signal 9" in command.stderr.read()


@pytest.mark.release_check
@pytest.mark.usefixtures("scratch")
def test_closed_pipe_does_not_cut_the_job_short(held):
    with trying(held, "hold; seq 100000; touch finished; exit 4") as command:
        command.stdout.close()
        held.release()
        assert (command.wait(HANG_SECONDS), Path("finished").exists()) == (1, True)


NEEDS_DAY = {"report": shell('set -u; echo "$SLIMFAAS_SCHEDULED_DATE $SLIMFAAS_SCHEDULED_AT"')}
MONDAYS = {"Schedule": "30 2 * * MON", "TimeZone": "Europe/Paris"}


@pytest.mark.slow
@pytest.mark.usefixtures("scratch")
@pytest.mark.parametrize(
    ("schedules", "day", "time"),
    [
        ([MONDAYS], "2026-03-02", "2026-03-02T01:30:00Z"),
        ([MONDAYS, {"Schedule": "0 */6 * * *", "TimeZone": "Asia/Tokyo"}], "2026-03-02", "2026-03-01T15:00:00Z"),
        ([MONDAYS, {"Schedule": "0 9 * * *", "NotBefore": "2200-01-01"}], "2026-03-03", "2026-03-03T09:00:00Z"),
        ([{"Schedule": "30 2 * * *", "TimeZone": "Europe/Paris"}], "2026-03-29", "2026-03-29T01:00:00Z"),
        ([], "2026-03-02", "2026-03-02T00:00:00Z"),
    ],
    ids=["zone", "several schedules", "before its first day", "clocks skip the time", "no schedule"],
)
def test_day_gives_the_job_its_date_and_first_due_time(schedules, day, time):
    write(NEEDS_DAY, Schedules={"report": schedules})
    result = slimjobs_in_process("try", "--day", day, "jobs.json", "report")
    assert (result.returncode, result.stdout) == (0, f"{day} {time}\n"), result.stderr
    assert f"SLIMFAAS_SCHEDULED_AT={time}" in result.stderr


@pytest.mark.usefixtures("scratch")
@pytest.mark.parametrize(
    ("day", "words"),
    [
        ("2026-03-01", "not due on 2026-03-01, a Sunday; the last day before it with a due time is 2026-02-23"),
        ("2206-03-03", "has not begun yet"),
        ("2026-02-30", "is not a valid day"),
        ("yesterday", "is not a valid day"),
        ("0001-01-01", "the year must be"),
    ],
)
def test_wrong_day_is_refused_before_the_job_runs(day, words):
    write(NEEDS_DAY, Schedules={"report": [MONDAYS]})
    result = slimjobs_in_process("try", "--day", day, "jobs.json", "report")
    assert (result.returncode, result.stdout) == (2, "")
    assert words in result.stderr


@pytest.mark.slow
@pytest.mark.usefixtures("scratch")
@pytest.mark.parametrize(
    ("schedules", "options", "is_advised"),
    [([MONDAYS], (), True), ([MONDAYS], ("--day", "2026-03-02"), False), ([], (), False)],
)
def test_failure_of_a_scheduled_job_without_a_day_advises_one(schedules, options, is_advised):
    write({"report": shell("exit 3")}, Schedules={"report": schedules})
    result = slimjobs_in_process("try", *options, "jobs.json", "report")
    assert result.returncode == 1
    assert "exit 3" in result.stderr
    assert ("add --day DATE" in result.stderr) == is_advised
