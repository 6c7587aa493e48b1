"""How commands word a failure, and what `show` and `status` add to it."""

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
    "bell": {"Command": ["sh", "-c", r"printf '\302\233locked\033]0;title\007'; exit 1"], "BackoffLimit": 0},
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
def lines_of(command):
    return lambda line, code=0: command(line, code).out.splitlines()


def fail(served, job):
    run = served.client.trigger(job)
    served.until_status(*run, "Failed")
    served.until(lambda: "Output" in served.client.request("GET", f"/runs?id={run.id}&tail=1").body[0], "it is kept")
    return run


def line_after(lines, run):
    return lines[next(number for number, line in enumerate(lines) if run.id in line) + 1]


@pytest.mark.parametrize("job", ["import", "undeclared"])
def test_show_ends_with_the_output_and_commands_that_work(served, command, lines_of, job):
    run = fail(served, job)
    *shown, retry, dismiss = lines_of(f"show {run.id}")
    assert (shown[-10:], "  | 12" in shown) == (LAST_LINES, False)
    command(dismiss.partition(": slimjobs ")[2])
    assert run.id not in [each.subject for each in served.client.attention()]
    again = command(retry.partition(": slimjobs ")[2]).out.strip()
    assert served.client.wait(again).raw["RetryOf"] == run.id
    assert lines_of(f"show {run.id}")[-1] == f"to see its retry: slimjobs show {again}"


def test_status_has_the_error_and_json_gets_nothing_new(served, command, lines_of):
    run = fail(served, "import")
    assert line_after(lines_of("status", 1), run) == f"  exit 3: {ERROR}"
    assert ERROR not in command("status --json", 1).out
    assert json.loads(command(f"show {run} --json").out)["Id"] == run.id


def test_status_names_a_cause_other_than_the_exit_code(served, lines_of):
    run = served.client.wait(served.client.trigger("slow"))
    assert line_after(lines_of("status", 1), run).startswith("  timed out")


def test_directory_has_the_output_but_no_service_to_command(served, lines_of):
    run = fail(served, "import")
    served.settle()
    assert lines_of(f"show {run} --directory {served.directory}")[-10:] == LAST_LINES


def test_requeued_run_names_its_next_try_and_a_cancelled_one_nothing(served, command, lines_of):
    run = fail(served, "flaky")
    next_try = f"flaky/{served.client.get(run).requeued_as}"
    assert lines_of(f"show {run}")[-11:] == [*LAST_LINES, f"to see its next try: slimjobs show {next_try}"]
    command(f"cancel {next_try}")
    assert not any(": slimjobs " in line for line in lines_of(f"show {next_try}"))


def test_group_has_the_commands_and_no_output(served, lines_of):
    group = served.client.wait(served.client.trigger("all", items=[{"Args": ["a"]}]))
    shown = lines_of(f"show {group.ref}")
    assert (shown[-2], "output" in "".join(shown)) == (f"to run it again: slimjobs retry {group.ref}", False)


def test_output_cannot_control_the_terminal(served, lines_of):
    run = fail(served, "bell")
    for line in (lines_of(f"show {run}")[-3], line_after(lines_of("status", 1), run)):
        assert ("locked" in line, line.isprintable()) == (True, True)


@pytest.mark.parametrize(("job", "words"), [("import", "exit 3"), ("absent", "could not start"), ("slow", "timed out")])
def test_every_view_of_a_failure_has_plain_words_and_only_tables_the_name(served, command, job, words):
    run = served.client.wait(served.client.trigger(job))
    for line, code in {f"wait {run.ref}": 1, f"show {run.ref}": 0, f"history --failed {job}": 0}.items():
        shown = command(line, code).out
        assert words in shown, line
        assert run.reason not in shown, line
    for line in (f"list {job}", f"history {job}"):
        assert f" {run.reason} ({words}" in command(line).out, line


def test_stderr_has_plain_words(command):
    assert command("run --logs import", 1).err.endswith(" failed: exit 3\n")


def test_words_in_the_reason_filter_get_the_name_that_it_takes(command):
    assert "--reason BackoffLimitExceeded" in command("history --reason evicted").err
    assert "--reason" not in command("history --reason BackoffLimitExceeded").err


def test_lifting_a_restriction_says_what_was_done_and_what_remains(command, lines_of):
    command("queue pause wide")
    command("queue limit wide 2")
    assert lines_of("queue resume wide") == ["wide is resumed, but is still limited to 2"]
    command("queue pause wide")
    assert lines_of("queue limit wide --remove") == ["wide has its usual slots again, but is still paused"]
    assert lines_of("queue resume wide") == ["wide is resumed"]
    assert lines_of("pool resume all") == ["the pool all is resumed"]


def test_show_has_one_wording_for_a_timeout(served, lines_of):
    run = served.client.wait(served.client.trigger("slow"))
    first, *others = lines_of(f"show {run.ref}")
    assert any(line.endswith(f"  failed  {first.partition('failed: ')[2]}") for line in others)
    assert "not finished" not in "".join(others)
