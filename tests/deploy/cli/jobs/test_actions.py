"""`retry`, `cancel`, `delete`, `queue` and the leading options of `run`, against a real node."""

import json
import os
import re
import subprocess
import time
from contextlib import contextmanager

import pytest

from slimjobs.deploy.cli import main
from slimjobs.deploy.cli.printing.tables import local_time
from tests.support.jobs import ENDLESS, HeldJob, held_command
from tests.support.nodes import SLIMJOBS, TIMEOUT_SECONDS, node
from tests.support.processes import environment, until

FAIL = {"Command": ["sh", "-c", "echo no $0; exit 3"], "BackoffLimit": 0}
DEFINITIONS = {
    "echo": {"Command": ["echo", "said:"]},
    "parent": {"Command": ["true"], "OnSuccess": ["echo"]},
    "requeued": {"Command": FAIL["Command"], "Requeue": {"Times": 1, "DelaySeconds": 1}},
    "patient": {"Command": FAIL["Command"], "Requeue": {"Times": 1, "DelaySeconds": 3600}},
    "index": {"Command": ["true"], "ReplaceQueued": True},
    "wide": {"Command": ENDLESS, "NumberParallelJob": 3},
    **dict.fromkeys(("fail", "flaky"), FAIL),
    "backlog": {"Command": ENDLESS},
    "asked": {"Command": ENDLESS},
    "held": {"Command": held_command("echo begun; hold")},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("actions") / "data", DEFINITIONS, SlimFaas__GraceSeconds="1") as running:
        yield running.ready()


@pytest.fixture
def command(served, monkeypatch, capfd):
    """Runs a command in this process, which saves its start. Its stdin is not a terminal."""
    monkeypatch.setenv("SLIMJOBS_URL", served.url)

    def run(*arguments, code=0):
        monkeypatch.setattr("sys.argv", ["slimjobs", *map(str, arguments)])
        with pytest.raises(SystemExit) as ended:
            main.main()
        printed = capfd.readouterr()
        assert ended.value.code == code, printed
        return printed

    return run


def test_retry_runs_again_and_both_runs_say_so(served, command):
    first = served.client.wait(served.client.trigger("fail", ["luck"]))
    assert command("retry", first.ref, "--logs", code=1).out == "no luck\n"
    again = command("retry", first.id, "--include-retried", "--key", "once").out.strip()
    assert json.loads(command("retry", first.ref, "--key", "once", "--json").out) == {"Id": again.partition("/")[2]}
    served.client.wait(again)
    for listing in (("show", again), ("list", "fail"), ("history", "fail"), ("history", "fail", "--failed")):
        assert f"retry of {first.id}" in command(*listing).out
    for listing in (("show", first.ref), ("list", "fail"), ("history", "fail"), ("history", "fail", "--failed")):
        assert " retried\n" in command(*listing).out
    assert again.partition("/")[2] in command("show", first.ref, "--directory", served.directory).out


@pytest.mark.slow
def test_retry_waits_for_a_cancelled_run_to_stop(tmp_path):
    job = HeldJob(tmp_path)
    jobs = {"slow": {"Command": job.command("trap 'hold cleanup; exit 0' TERM; hold")}}
    with node(tmp_path / "data", jobs, SlimFaas__GraceSeconds="300") as running:
        run = running.ready().client.trigger("slow")
        job.ready()
        running.client.cancel(run)
        job.ready("cleanup")
        arguments = [*SLIMJOBS, "retry", str(run), "--wait", "--url", running.url]
        with subprocess.Popen(arguments, env=environment({}), stderr=subprocess.PIPE, text=True) as retry:
            first_line = retry.stderr.readline()
            job.release("cleanup")
            job.release()
            assert (first_line, retry.wait(TIMEOUT_SECONDS)) == (f"waiting for {run} to stop\n", 0)
        assert len(job.pids()) == 2


@pytest.mark.slow
def test_retry_names_the_command_that_starts_the_waiting_try(served, command):
    first = served.client.trigger("patient")
    until(lambda: served.client.status(first).tries == 2, "it is requeued")
    command(*re.search("'slimjobs (start .*?)'", command("retry", first, code=1).err)[1].split())
    until(lambda: served.client.status(first).has_ended, "its last try has failed")
    retry = command("retry", first).out.strip()
    assert "its work is under way in patient/" in command("retry", first, code=1).err
    assert "its work is under way" in command("retry", first, "--skip-retried", code=1).err
    assert "either" in command("retry", first, "--skip-retried", "--include-retried", code=2).err
    command("cancel", retry)
    command("cancel", command("retry", first, "--include-retried").out.strip())


def test_cancel_keeps_the_output(served, command, held):
    run = served.client.trigger("held", [held.argument])
    next(served.client.follow_logs(run))
    assert "409" in command("retry", run, code=1).err
    assert command("cancel", run).out == f"{run} is cancelled\n"
    assert served.client.wait(run).reason == "Cancelled"
    assert command("logs", run).out == "begun\n"
    assert "409" in command("cancel", run.id, code=1).err
    assert json.loads(command("delete", run.id, "--json").out) == {"Id": run.id, "Certain": True}


@pytest.mark.usefixtures("local_midday")
def test_id_alone_names_a_run_in_every_command(served, command):
    run = served.client.wait(served.client.trigger("fail", ["name"]))
    until(lambda: any(served.client.events(run=run, types="OutputKept")), "its output is kept")
    for name in ("show", "logs", "explain"):
        for source in (("--url", served.url), ("--directory", served.directory)):
            assert command(name, run.id, *source).out == command(name, run.ref, *source).out
            assert f"no run {'a' * 16}" in command(name, "a" * 16, *source, code=1).err


def test_filters_need_yes_without_a_terminal(served, command):
    served.client.request("POST", "/jobs", [{"Name": "backlog", "Args": [each]} for each in ("a", "b1", "b2", "b3")])
    assert command("cancel", "backlog", "--status", "queued", "--dry-run").out == "3 runs would be cancelled\n"
    refused = command("cancel", "--job", "backlog", code=2)
    assert refused.err == "slimjobs: 4 runs would be cancelled; stdin is not a terminal, so confirm with --yes\n"
    assert command("cancel", "backlog", "-q", "b", "--since", "1h", "--yes").out == "3 runs cancelled\n"
    assert command("retry", "--job", "backlog", "--failed", "-y") == (
        "0 runs retried\n",
        "slimjobs: left out 3 cancelled runs; --reason Cancelled selects them\n",
    )
    retry = ("retry", "--job", "backlog", "--reason", "Cancelled")
    for _ in range(2):
        assert command(*retry, "-y", "--key", "k").out == "3 runs retried\n"
    assert command(*retry, "--dry-run") == (
        "0 runs would be retried\n",
        "slimjobs: left out 3 runs with a retry, a make-up or a replacement; --include-retried adds them\n",
    )
    assert json.loads(command(*retry, "-y", "--json").out) == {"Count": 0, "SkippedRetried": 3, "SkippedCancelled": 0}
    assert command(*retry, "--include-retried", "--dry-run") == ("3 runs would be retried\n", "")
    assert json.loads(command("delete", "--job", "backlog", "--yes", "--json").out) == {"Count": 7}
    assert list(served.client.current_runs("backlog")) == []


@contextmanager
def question(served, *arguments):
    """A command at a terminal. Yields its question, and a function that answers and returns exit code and stdout."""
    ours, theirs = os.openpty()
    with (
        open(ours, "wb", buffering=0) as keyboard,
        open(theirs, "rb") as terminal,
        subprocess.Popen(
            [*SLIMJOBS, *arguments, "--url", served.url],
            env=environment({}),
            stdin=terminal,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        ) as process,
    ):

        def answer(text):
            keyboard.write(text)
            printed = process.communicate(timeout=TIMEOUT_SECONDS)[0]
            return process.returncode, printed.decode()

        try:
            yield process.stderr.read1().decode(), answer
        finally:
            process.kill()


@pytest.mark.slow
def test_confirmation_spares_later_runs(served):
    client = served.client
    client.pause_queue("asked")
    for _ in range(2):
        client.trigger("asked")
    for declined in (b"\n", b"\x04"):
        with question(served, "cancel", "--job", "asked") as (_, answer):
            assert answer(declined) == (1, "")
    with question(served, "cancel", "asked", "--since", "1h") as (text, answer):
        assert text == "Cancel 2 runs? [y/N] "
        later = client.trigger("asked")
        assert answer(b"y\n") == (0, "2 runs cancelled\n")
    assert [run.ref for run in client.runs(job="asked", status="Queued")] == [later]
    with question(served, "retry", "--job", "flaky") as (text, answer):
        assert (
            text == "slimjobs: no ended run matches the filters; without --status or --day, they take only failures\n"
        )
        assert answer(b"") == (0, "0 runs retried\n")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["delete"], "or at least one filter"),
        (["delete", "--yes"], "or at least one filter"),
        (["delete", "--job", "", "--yes"], "must not be empty"),
        (["delete", "", "--failed", "--yes"], "must not be empty"),
        (["delete", "echo", "--yes"], "is not NAME/ID"),
        (["delete", f"echo/{'a' * 16}", "--dry-run"], "--dry-run needs filters"),
        (["cancel", f"echo/{'a' * 16}", "--failed"], "either one run or filters"),
        (["cancel", "a" * 16, "--status", "Queued"], "either one run or filters"),
        (["retry", "--failed", "--wait"], "need one run"),
        (["run", "--priority", "10", "echo"], "-9<=x<=9"),
        (["run", "--at", "1h", "echo"], "not a valid time"),
        (["run", "--in", "soon", "echo"], "not a valid duration"),
        (["run", "--in", "400d", "echo"], "366"),
        (["run", "--in", "1h", "--at", "2030-01-01", "echo"], "only one of --at and --in"),
        (["run", "--in", "1h", "--key", "k", "echo"], "use --at"),
        (["queue", "limit", "wide"], "Give SLOTS, or --remove"),
        (["queue", "limit", "wide", "1", "--remove"], "--remove takes no"),
        (["queue", "limit", "wide", "3"], "from 1 to 2"),
        (["queue", "pause", "wide", "--reason", "two\nlines"], "Reason must be one line"),
        (["queue", "pause", "wide", "--until", "2020-01-01"], "future"),
    ],
)
def test_wrong_usage_exits_2(command, arguments, message):
    printed = command(*arguments, code=2)
    assert (printed.out, message in printed.err) == ("", True), printed.err


@pytest.mark.usefixtures("local_midday")
def test_queue_commands_show_everywhere(served, command):
    assert "NOTE" not in command("list", "wide").out
    assert command("queue", "limit", "wide", "2").out == "wide is limited to 2\n"
    paused, _ = command("queue", "pause", "wide", "--for", "2h", "--reason", "new disk").out.splitlines()
    assert paused.startswith("wide is paused until ")
    assert paused.endswith(": new disk")
    assert f"{paused.removeprefix('wide is ')}; limited to 2" in command("list").out
    run = served.client.trigger("wide")
    assert "waiting: The queue of 'wide' is paused" in command("show", run).out
    assert "paused" in command("explain", run, "--url", served.url).out
    changes = command("changes", "wide", "--kind", "queue").out
    assert "queue wide: Paused by " in changes
    assert re.search(r"Until: \d{4}-", changes)
    assert json.loads(command("queue", "resume", "wide", "--json").out)["Pause"] is None
    assert command("queue", "limit", "wide", "--remove").out == "wide has its usual slots again\n"
    assert "404" in command("queue", "pause", "nobody", code=1).err


@pytest.mark.usefixtures("local_midday")
def test_priority_and_delay_are_shown(served, command):
    before = time.time()
    printed = command("run", "--priority=-3", "--in", "1h30m", "echo")
    run = served.client.get(printed.out.strip())
    assert (run.status, run.priority) == ("Queued", -3)
    assert before - 1 <= run.not_before.timestamp() - 5400 <= time.time()
    due = run.raw["NotBeforeTimestamp"]
    assert printed.err == f"{run.ref} is due at {local_time(due, dated=True)}\n"
    for listing in ("list", "history"):
        assert f"priority -3, due {local_time(due)}" in command(listing, "echo").out
    assert f"  priority -3\n  due {local_time(due)}\n" in command("show", run.ref).out


@pytest.mark.slow
def test_time_that_has_passed_means_now_and_a_wrong_year_gets_a_warning(command):
    for at, is_warned in ((str(int(time.time() - 3600) * 1000), False), ("2020-01-01", True)):
        late = command("run", "--at", at, "--wait", "echo")
        assert ", which has passed\n" in late.err
        assert ("days ago, so the run is not delayed" in late.err) is is_warned


@pytest.mark.slow
def test_command_with_a_key_can_be_repeated_after_its_time(command):
    words = ("run", "--at", str(int(time.time() - 3600) * 1000), "--key", "late", "echo")
    first = command(*words)
    assert first.err.endswith(", which has passed\n")
    assert command(*words).out == first.out


@pytest.mark.slow
def test_estimated_start_is_shown(served, command):
    for _ in range(10):
        served.client.wait(served.client.trigger("echo"))
    run = served.client.trigger("echo", not_before=int(time.time() + 600) * 1000)
    assert "  estimated start " in command("show", run).out


@pytest.mark.parametrize(
    ("words", "arguments"),
    [
        ("--priority 5 echo a -- --priority high", "a --priority high"),
        ("--key --at echo --dry-runs", "--dry-runs"),
        ("echo --key --in a", "a"),
        ("echo -- --dry-run", "--dry-run"),
        ("-- echo --dry-run", "--dry-run"),
    ],
)
def test_other_words_after_name_go_to_the_job(served, command, words, arguments):
    run = served.client.get(command("run", *words.split()).out.strip())
    assert list(run.args) == arguments.split()
    assert run.priority == (5 if words.startswith("--priority") else 0)


@pytest.mark.parametrize(
    "option", ["--dry-run", "--param A=1", "--items -", "--priority 5", "--concurrency-key k", "--at=noon", "--in 1h"]
)
def test_leading_option_after_name_is_refused(served, command, option):
    before = {run.id for run in served.client.runs()}
    refusal = command("run", "echo", "a", *option.split(), code=2).err
    assert f"{re.split('[ =]', option)[0]} stands after NAME" in refusal
    assert "after `--`" in refusal
    assert {run.id for run in served.client.runs(job="echo")} <= before


def test_dry_run_triggers_nothing(served, command):
    printed = command("run", "--dry-run", "flaky", "--wait", "a b").out
    assert printed == "flaky would be accepted, and start at once\n  sh -c 'echo no $0; exit 3' 'a b'\n"
    assert json.loads(command("run", "--dry-run", "--json", "flaky", "x").out)["Definition"]["Args"] == ["x"]
    assert "a_name" in command("run", "--dry-run", "a_name", code=2).err
    assert list(served.client.runs(job="flaky")) == []


def test_show_names_parent_and_follow_ups(served, command):
    parent = served.client.wait(served.client.trigger("parent"))
    [child] = parent.follow_ups
    assert f"  follow-up echo/{child.id}\n" in command("show", parent.ref).out
    assert f"  follow-up of {parent.id}\n" in command("show", f"echo/{child.id}").out
    served.until_status("echo", child.id, "Succeeded")


@pytest.mark.dated
def test_schedule_takes_a_priority_and_an_instant(served, command):
    schedule = command("schedule", "add", "echo", "0 0 1 1 *", "--priority", "4", "--", "--priority").out.strip()
    assert command("schedule", "list", "echo").out.split()[-2:] == ["--priority", "4"]
    made_up = command("schedule", "run", schedule, "--for", "2025-01-01T01:00+01:00").out
    assert command("schedule", "run", schedule, "--for", "2025-01-01").out == made_up
    assert served.client.get(made_up.strip()).priority == 4
    assert "must be an instant of" in command("schedule", "run", schedule, "--for", "2025-01-02", code=2).err


@pytest.mark.slow
def test_run_follows_its_tries(served, command):
    printed = command("run", "requeued", "luck", "--logs", code=1)
    last, first = served.client.runs(job="requeued")
    assert (printed.out, served.client.wait(first).id) == ("no luck\n" * 2, last.id)
    assert f"{last.ref} failed" in printed.err
    assert f"requeued as {last.id}" in command("show", first.ref).out


def test_run_with_a_key_replaces_and_start_ends_its_delay(served, command):
    old, _, new = (command("run", "--concurrency-key", key, "--in", "1h", "index").out.strip() for key in "aba")
    assert command("start", new).out == f"{new} is due\n"
    assert served.client.wait(new, TIMEOUT_SECONDS).succeeded
    assert new.partition("/")[2] in command("start", old, code=1).err
    for source in ((), ("--directory", served.directory)):
        listed = command("history", "--concurrency-key", "a", *source).out
        assert (listed.count("key a"), "key b" in listed, "replaced by" in listed) == (2, False, True)
