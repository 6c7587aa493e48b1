"""How a terminal words a failure, and what `show` and `status` add to it."""

import json

import pytest

from tests.deploy.cli.support.commands import in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

ERROR = "no rows since 2020-01-01T00:00:00+00:00"
FAILING = {"Command": ["sh", "-c", rf"seq 20; printf '\033[31m{ERROR}\033[0m\n\n'; exit 3"], "BackoffLimit": 0}
JOBS = {
    **dict.fromkeys(("Default", "import", "item"), FAILING),
    "flaky": {"Command": FAILING["Command"], "Requeue": {"Times": 1, "DelaySeconds": 3000}},
    "bell": {"Command": ["sh", "-c", r"printf '\033]0;title\007'; exit 1"], "BackoffLimit": 0},
    "slow": {"Command": ["sleep", "600"], "ActiveDeadlineSeconds": 1},
    "absent": {"Command": ["/no/such/program"], "BackoffLimit": 0},
    "wide": {"Command": ["true"], "NumberParallelJob": 3},
    "all": {"GroupOf": ["item"]},
}
LAST_LINES = [f"  | {line}" for line in (*range(13, 21), ERROR, "")]


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("failures") / "data", JOBS) as running:
        yield running.ready()


@pytest.fixture
def command(served, monkeypatch, capfd):
    return in_process(served.url, monkeypatch, capfd)


@pytest.fixture
def terminal(command, monkeypatch):
    def lines(line, code=0):
        with monkeypatch.context() as patch:
            patch.setattr("sys.stdout.isatty", lambda: True)
            return command(line, code).out.splitlines()

    return lines


def fail(served, job):
    run = served.client.trigger(job)
    served.until_status(*run, "Failed")
    served.until(lambda: "Output" in served.client.request("GET", f"/runs?id={run.id}&tail=1").body[0], "it is kept")
    return run


def line_after(lines, run):
    return lines[next(number for number, line in enumerate(lines) if run.id in line) + 1]


@pytest.mark.parametrize("job", ["import", "undeclared"])
def test_show_ends_with_the_output_and_commands_that_work(served, command, terminal, job):
    run = fail(served, job)
    *shown, retry, dismiss = terminal(f"show {run.id}")
    assert (shown[-10:], "  | 12" in shown) == (LAST_LINES, False)
    command(dismiss.partition(": slimjobs ")[2])
    assert run.id not in [each.subject for each in served.client.attention()]
    again = command(retry.partition(": slimjobs ")[2]).out.strip()
    assert served.client.wait(again).raw["RetryOf"] == run.id
    assert terminal(f"show {run.id}")[-1] == f"to see its retry: slimjobs show {again}"


def test_status_has_the_error_and_pipes_and_json_get_nothing_new(served, command, terminal):
    run = fail(served, "import")
    assert line_after(terminal("status", 1), run) == f"  exit 3: {ERROR}"
    assert ERROR not in command("status", 1).out + "".join(terminal("status --json", 1))
    assert not {"|", "retry", "dismiss"} & set(command(f"show {run}").out.split())
    assert json.loads("".join(terminal(f"show {run} --json")))["Id"] == run.id


def test_status_names_a_cause_other_than_the_exit_code(served, terminal):
    run = served.client.wait(served.client.trigger("slow"))
    assert line_after(terminal("status", 1), run).startswith("  timed out")


def test_directory_has_the_output_but_no_service_to_command(served, terminal):
    run = fail(served, "import")
    served.settle()
    assert terminal(f"show {run} --directory {served.directory}")[-10:] == LAST_LINES


def test_requeued_run_names_its_next_try_and_a_cancelled_one_nothing(served, command, terminal):
    run = fail(served, "flaky")
    next_try = f"flaky/{served.client.get(run).requeued_as}"
    assert terminal(f"show {run}")[-11:] == [*LAST_LINES, f"to see its next try: slimjobs show {next_try}"]
    command(f"cancel {next_try}")
    assert not any(": slimjobs " in line for line in terminal(f"show {next_try}"))


def test_group_has_the_commands_and_no_output(served, terminal):
    group = served.client.wait(served.client.trigger("all", items=[{"Args": ["a"]}]))
    shown = terminal(f"show {group.ref}")
    assert (shown[-2], "output" in "".join(shown)) == (f"to run it again: slimjobs retry {group.ref}", False)


def test_output_cannot_control_the_terminal(served, terminal):
    run = fail(served, "bell")
    for line in (terminal(f"show {run}")[-3], line_after(terminal("status", 1), run)):
        assert ("title" in line, line.isprintable()) == (True, True)


@pytest.mark.parametrize(("job", "words"), [("import", "exit 3"), ("absent", "could not start"), ("slow", "timed out")])
def test_every_view_of_a_failure_has_plain_words_only_on_a_terminal(served, command, terminal, job, words):
    run = served.client.wait(served.client.trigger(job))
    views = {f"wait {run.ref}": 1, f"show {run.ref}": 0, f"list {job}": 0, f"history {job}": 0}
    views[f"history --failed {job}"] = 0
    for line, code in views.items():
        shown = "\n".join(terminal(line, code))
        assert words in shown, line
        assert run.reason not in shown, line
        assert run.reason in command(line, code).out, line


def test_piped_list_has_only_the_name_of_the_reason(served, command):
    run = fail(served, "import")
    (row,) = [line for line in command("list import").out.splitlines() if line.split()[:1] == [run.id]]
    assert row.endswith(" BackoffLimitExceeded")


def test_stderr_has_plain_words_only_if_it_is_a_terminal_itself(command, monkeypatch):
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    assert "failed: BackoffLimitExceeded: the only attempt failed" in command("run --logs import", 1).err
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    assert command("run --logs import", 1).err.endswith(" failed: exit 3\n")


def test_words_in_the_reason_filter_get_the_name_that_it_takes(command, monkeypatch):
    assert "--reason" not in command("history --reason evicted").err
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    assert "--reason BackoffLimitExceeded" in command("history --reason evicted").err


def test_lifting_a_restriction_says_what_was_done_and_what_remains(command, terminal):
    command("queue pause wide")
    command("queue limit wide 2")
    assert terminal("queue resume wide") == ["wide is resumed, but is still limited to 2"]
    command("queue pause wide")
    assert terminal("queue limit wide --remove") == ["wide has its usual slots again, but is still paused"]
    assert terminal("queue resume wide") == ["wide is resumed"]
    assert command("queue resume wide").out == "wide is not paused or limited\n"
    assert terminal("pool resume all") == ["the pool all is resumed"]


def test_show_has_one_wording_for_a_timeout(served, command, terminal):
    run = served.client.wait(served.client.trigger("slow"))
    first, *others = terminal(f"show {run.ref}")
    assert any(line.endswith(f"  failed  {first.partition('failed: ')[2]}") for line in others)
    assert "not finished" not in "".join(others)
    assert "not finished" in command(f"show {run.ref}").out
