"""`slimjobs result`, against a real node."""

import json
import secrets
from collections import Counter

import pytest

from slimjobs.client.blocking.transport import HttpTransport
from tests.deploy.cli.support.commands import in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

KEEPS = {"KeepResult": True, "BackoffLimit": 0}
# Counts its runs in the file $0, returns that number, and fails until it reaches $1.
COUNT = ["sh", "-c", 'echo >> "$0"; n=$(wc -l < "$0"); printf $n > "$SLIMFAAS_RESULT_FILE"; [ $n -ge $1 ]']
DEFINITIONS = {
    "say": {"Command": ["sh", "-c", 'printf %s "$0" > "$SLIMFAAS_RESULT_FILE"'], **KEEPS},
    "plain": {"Command": ["true"]},
    "count": {"Command": COUNT, **KEEPS},
    "flaky": {"Command": COUNT, "Requeue": {"Times": 1, "DelaySeconds": 1}, "KeepResult": True},
    "all": {"GroupOf": ["count", "flaky", "plain", "say"]},
}
TOKEN = secrets.token_hex(32)


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("result")
    (folder / "tokens").write_text(f"eye:{TOKEN} read all plain\n")
    with node(folder / "data", DEFINITIONS, SlimFaas__AccessTokenFile=str(folder / "tokens")) as running:
        yield running.ready()


@pytest.fixture
def command(served, monkeypatch, capfd):
    return in_process(served.url, monkeypatch, capfd)


def ended(served, *arguments, **options):
    return served.client.wait(served.client.trigger(*arguments, **options))


def results(printed):
    return [(row["Status"], row["Result"]) for row in map(json.loads, printed.out.splitlines())]


def test_pipe_gets_the_exact_text_and_a_terminal_no_control_characters(served, command, monkeypatch):
    text = "é\x1b[1m\nb"
    run = ended(served, "say", [text])
    assert tuple(command(f"result {run.id}")) == (text, "")
    assert results(command("result say --json")) == [("Succeeded", text)]
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    assert command(f"result {run.ref}").out == "é\\u001b[1m\nb\n"
    assert "truncated" in command(f"result {ended(served, 'say', ['x' * 5000]).id}").err


def test_missing_result_is_explained(served, command):
    served.client.pause_queue("count")
    waiting = served.client.trigger("count")
    for run, cause in {
        ended(served, "plain").id: "did not have KeepResult",
        ended(served, "say", [""]).id: "wrote nothing",
        waiting.id: "has not ended",
        "a" * 16: "has no run",
    }.items():
        out, err = command(f"result {run}", code=1)
        assert (out, cause in err) == ("", True), err
    served.client.cancel(waiting)
    served.client.resume_queue("count")


def test_requeued_run_gives_its_last_try_even_if_that_failed(served, command, tmp_path):
    first = served.client.trigger("flaky", [str(tmp_path / "runs"), "9"])
    last = served.client.wait(first)
    out, err = command(f"result {first}")
    assert out == "2"
    assert f"{last.ref} failed" in err


def test_retried_group_has_each_item_once(served, command, tmp_path):
    check_retried_group(served, command, tmp_path)


def check_retried_group(served, command, tmp_path):
    client, needs = served.client, [("count", 3), ("count", 1), ("count", 2), ("flaky", 4)]
    first = ended(served, "all", items=[{"Name": job, "Args": [f"{tmp_path}/{n}", str(n)]} for job, n in needs])

    def repair(group, need):
        [item] = [each for each in client.runs(group=group) if each.args[1] == need]
        assert client.wait(client.retry(item)).succeeded

    repair(first, "2")
    second = client.wait(client.retry(first))
    repair(second, "3")
    empty = client.wait(client.retry(second))
    done = [("Succeeded", each) for each in "3124"]
    assert results(command(f"result {first.id}")) == [("Failed", "1"), done[1], ("Failed", "1"), ("Failed", "2")]
    assert results(command(f"result {second.id}")) == [("Failed", "2"), *done[1:]]
    assert results(command(f"result {empty.id}")) == done
    assert results(command(f"result {empty.id} --directory {served.directory}")) == done


def test_hidden_items_make_the_list_incomplete(served, command, tmp_path, monkeypatch):
    group = ended(served, "all", items=[{"Name": "plain"}, {"Name": "count", "Args": [f"{tmp_path}/runs", "1"]}])
    monkeypatch.setenv("SLIMJOBS_TOKEN", TOKEN)
    printed = command(f"result {group.id}", code=1)
    assert results(printed) == [("Succeeded", None)]
    assert "incomplete" in printed.err


@pytest.fixture
def requests(monkeypatch):
    """Counts the requests for a single run and for lists."""
    counts, request = Counter(), HttpTransport.request

    def counted(transport, method, path, *arguments, **options):
        counts["list" if path.startswith("/runs?") else "single"] += 1
        return request(transport, method, path, *arguments, **options)

    monkeypatch.setattr(HttpTransport, "request", counted)
    return counts


def test_items_are_read_a_hundred_at_a_time(served, command, requests):
    client, arguments = served.client, [[str(number)] for number in range(250)]
    client.pause_queue("plain")
    client.cancel(first := client.trigger("all", items=[{"Name": "plain", "Args": each} for each in arguments]))
    client.cancel(second := client.retry(client.wait(first)))
    client.wait(second)
    client.resume_queue("plain")
    # One page lists the ids. Each of three batches is read, and then the retries of its items.
    for group, expected in ((first, {"single": 2, "list": 4}), (second, {"single": 3, "list": 7})):
        requests.clear()
        rows = [json.loads(line) for line in command(f"result {group.id}").out.splitlines()]
        assert requests == expected
        assert [row["Args"] for row in rows] == arguments
        assert {row["Id"] for row in rows} == {each.id for each in client.runs(group=group)}


def test_large_results_are_listed_in_shorter_pages(served, command):
    texts = [f"{number}\x01".ljust(4000, "x") for number in range(36)]
    group = ended(served, "all", items=[{"Name": "say", "Args": [text]} for text in texts])
    assert results(command(f"result {group.id}")) == [("Succeeded", text) for text in texts]
    assert [each.result for each in served.client.runs(group=group, results=True)] == texts[::-1]
    assert {each.result for each in served.client.runs(group=group)} == {None}
    assert len(served.client.request("GET", f"/runs?group={group.id}&results").body) < len(texts)
