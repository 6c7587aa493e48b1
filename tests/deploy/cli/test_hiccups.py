"""Commands get through a short outage, do nothing twice, and say how to go on if they cannot tell what happened."""

import json
import os
import re
import select
import shlex
import socket
from contextlib import contextmanager
from datetime import UTC, datetime
from itertools import count
from secrets import token_hex
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest

from slimjobs.client.blocking.base import SHORT_LIVED_KEY_PREFIX
from slimjobs.deploy.cli.arguments import options
from slimjobs.deploy.cli.reports import unknown_outcome
from slimjobs.testing import Simulation
from tests.client.support.proxy import recording_proxy
from tests.client.support.relay import PASS, cut_after, foreign, problem, refuse_with, relay, replace_with
from tests.client.support.scripted import from_node
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.nodes import node
from tests.support.ports import free_port

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("pauses")]

JOBS = {
    "pay": {"Command": ["pay"], "Visibility": "Public", "BackoffLimit": 0, "NumberParallelJob": 100},
    "mail": {"Command": ["mail"], "Parameters": {"TO": {}}},
    "many": {"GroupOf": ["pay"]},
}
NO_LEADER = refuse_with(problem(503, "no-leader"))
GATEWAY_DOWN = refuse_with(foreign(503))
LOST = replace_with(foreign(504))
FOR_EVER = 100
"""More requests than fit into 30 s."""
NO_HISTORY = from_node(503, {"type": "about:blank", "detail": "The history is being rebuilt."}, Retry_After=5)
CREATING = ["run pay", "retry {failed}", "retry --failed --since 30s --yes", "schedule run pay/acme"]


@pytest.fixture(scope="module")
def sim():
    with Simulation({"Configurations": JOBS}, start="2024-07-01T00:00Z", tokens={"app": "operate"}) as running:
        running.advance(3 * 86_400)
        yield running


@pytest.fixture
def service(sim, monkeypatch):
    """A service with the paused schedule pay/acme. Only one run, `failed`, needs a retry."""
    client = sim.client
    client.resume_queue("pay")
    client.set_schedule("pay", "acme", "0 2 * * *", paused=True)
    sim.job("pay", exit_codes=[0])
    client.retry_runs(status="Failed")
    sim.advance(60)
    sim.job("pay", exit_codes=[1])
    failed = client.wait(client.trigger("pay", args=[token_hex(4)]))  # no other test's run does the same work
    typed_at = count(failed.raw["FinishTimestamp"] / 1000, 0.011)  # no two commands resolve a duration alike
    monkeypatch.setattr(options, "time", SimpleNamespace(time=typed_at.__next__))
    sim.job("pay", exit_codes=[0])
    earlier = {run.id for run in client.runs()}
    return SimpleNamespace(
        sim=sim, client=client, port=urlsplit(sim.url).port, url=sim.url, failed=failed.ref, earlier=earlier
    )


def command(url, line, code=0, **settings):
    done = slimjobs_in_process(*shlex.split(line), SLIMJOBS_URL=url, **settings)
    assert done.returncode == code, done.stderr
    return done


def new_runs(service):
    return [run for run in service.client.runs() if run.id not in service.earlier]


@contextmanager
def failing_writes(service, *script):
    """A relay that lets reads pass, and treats the writes as the script says. `keys` has the key of each write."""
    with relay(service, *script) as writes, recording_proxy(service) as proxy:

        def choose_port(request):
            proxy.node_port = service.port if request.method == "GET" else urlsplit(writes.url).port

        proxy.replace = choose_port
        yield SimpleNamespace(url=proxy.url, script=writes.script, requests=writes.requests)


def keys(proxy):
    return [each.get("Idempotency-Key") for each in proxy.requests]


def advised(stderr):
    """The command that an error says to repeat."""
    [line] = re.findall(r"^    slimjobs (.*)", stderr, re.MULTILINE)
    return line


# Several URLs ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("line", ["run pay", "queue pause pay", "show {failed}", "logs {failed}"])
def test_frozen_first_url_gets_only_probes(service, monkeypatch, line):
    monkeypatch.setattr("slimjobs.deploy.cli.client.PROBE_SECONDS", 0.5)
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        command(f"http://127.0.0.1:{frozen.getsockname()[1]},{service.url}", line.format(failed=service.failed))
        received = []
        waiting = select.poll()
        waiting.register(frozen, select.POLLIN)
        while waiting.poll(0):
            with frozen.accept()[0] as connection:
                received.append(connection.recv(100).split()[1])
    assert set(received) == {b"/health"}


def test_healthy_url_is_probed_once_and_a_single_one_never(service):
    with recording_proxy(service) as first, recording_proxy(service) as only:
        command(f"{first.url},{service.url}", f"retry --include-retried {service.failed}")
        command(only.url, f"retry --include-retried {service.failed}")
    assert [each.target for each in first.requests] == ["/health", *(each.target for each in only.requests)]


def test_proxy_that_forbids_the_probe_gets_the_request(service):
    with relay(service, refuse_with(foreign(403))) as proxy:
        command(f"{proxy.url},http://127.0.0.1:{free_port()}", "run pay")
    assert len(new_runs(service)) == 1


# Keys -----------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("line", CREATING)
def test_lost_responses_create_one_run_and_print_nothing(service, line):
    with failing_writes(service, GATEWAY_DOWN, LOST, NO_LEADER, LOST) as proxy:
        done = command(proxy.url, line.format(failed=service.failed))
    [key] = set(keys(proxy))
    assert key.startswith(SHORT_LIVED_KEY_PREFIX)
    assert len(new_runs(service)) == 1
    assert done.stderr == ""


@pytest.mark.parametrize("line", [*CREATING, "retry --skip-retried {failed}"])
def test_role_gets_through_a_lost_response(service, line):
    token = service.sim.tokens["app"]
    with failing_writes(service, LOST) as proxy:
        command(proxy.url, line.format(failed=service.failed), SLIMJOBS_TOKEN=token)
    assert len(new_runs(service)) == 1


def test_group_is_created_once(service, tmp_path):
    (tmp_path / "items").write_text("a\nb\n")
    with failing_writes(service, LOST) as proxy:
        command(proxy.url, f"run --items {tmp_path}/items many")
    assert sorted(run.job for run in new_runs(service)) == ["many", "pay", "pay"]


def test_two_equal_commands_create_two_runs(service):
    assert command(service.url, "run pay").stdout != command(service.url, "run pay").stdout


@pytest.mark.parametrize("line", CREATING)
def test_given_key_replaces_the_generated_one(service, line):
    line = line.replace("30s", str(service.client.get(service.failed).raw["InQueueTimestamp"]))
    with failing_writes(service) as proxy:
        first = command(proxy.url, f"{line.format(failed=service.failed)} --key order-17")
        second = command(proxy.url, f"{line.format(failed=service.failed)} --key order-17")
    assert keys(proxy) == ["order-17", "order-17"]
    assert second.stdout == first.stdout
    assert second.stderr == ""


@pytest.mark.parametrize("times", ["--for 2024-07-01T02:00Z", "--from 2024-07-02 --to 2024-07-02 --yes"])
def test_make_up_has_no_key_and_is_not_repeated(service, times):
    with failing_writes(service, LOST) as proxy:
        failed = command(proxy.url, f"schedule run pay/acme {times}", code=1)
    assert keys(proxy) == [None]
    assert "--key" not in failed.stderr
    assert "--key is only for a run now" in command(service.url, f"schedule run pay/acme {times} --key k", 2).stderr


def test_full_table_of_keys_fails_only_a_given_key(tmp_path):
    with node(tmp_path, {"pay": {"Command": ["true"]}}, SlimFaas__MaxIdempotencyKeys="0") as served:
        done = command(served.ready().url, "run pay")
        assert "HTTP 429" in command(served.url, "run --key k pay", code=1).stderr
        assert [f"{run.ref}\n" for run in served.client.runs()] == [done.stdout]
    assert done.stderr == ""


def test_request_that_had_no_room_for_its_key_is_not_repeated(service):
    with failing_writes(service, refuse_with(problem(429, "too-many-keys")), LOST) as proxy:
        failed = command(proxy.url, "run pay", code=1)
    assert keys(proxy)[1:] == [None]
    assert "safe to repeat" not in failed.stderr


def test_bulk_retry_of_nothing_succeeds_on_a_full_disk(service):
    with failing_writes(service, refuse_with(problem(507, "no-room"))) as proxy:
        assert command(proxy.url, "retry --failed --job mail --yes").stdout == "0 runs retried\n"
    assert keys(proxy)[1:] == [None]


# What is repeated -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("line", ["run pay", "status", "schedule pause pay/acme", "retry {failed}"])
def test_command_gives_up_after_30_seconds_in_all(service, pauses, line):
    with relay(service, *[NO_LEADER] * FOR_EVER) as proxy:
        failed = command(proxy.url, line.format(failed=service.failed), code=1)
    assert sum(pauses) == pytest.approx(30)
    assert failed.stderr == "slimjobs: (HTTP 503)\n"


@pytest.mark.parametrize("urls", [1, 3])
@pytest.mark.parametrize("line", ["run pay", "status", "schedule run pay/acme --from 2024-07-01 --to 2024-07-01"])
def test_refused_connection_to_every_url_fails_at_once(pauses, line, urls):
    failed = command(",".join(f"http://127.0.0.1:{free_port()}" for _ in range(urls)), line, code=1)
    assert pauses == []
    assert failed.stderr.count("Connection refused") == urls


@pytest.mark.parametrize("line", ["queue pause pay", "delete {failed}", "schedule add pay '0 3 * * *'"])
def test_write_without_a_key_is_repeated_only_if_nothing_was_done(service, line):
    with failing_writes(service, NO_LEADER, LOST) as proxy:
        failed = command(proxy.url, line.format(failed=service.failed), code=1)
    assert len(proxy.requests) == 2
    assert failed.stderr.endswith("may or may not have been carried out\n")


@pytest.mark.parametrize("action", ["pause", "resume", "remove"])
def test_change_of_a_schedule_is_repeated(service, action):
    with failing_writes(service, LOST) as proxy:
        assert command(proxy.url, f"schedule {action} pay/acme").stdout.startswith(f"pay/acme is {action}")


def test_bulk_action_that_is_partly_done_keeps_its_count(service):
    with failing_writes(service, refuse_with(from_node(503, {"Count": 7}))) as proxy:
        assert "7 runs cancelled before this error" in command(proxy.url, "cancel --job pay --yes", code=1).stderr


@pytest.mark.parametrize("hiccup", [GATEWAY_DOWN, NO_LEADER, cut_after(b"")], ids=["gateway", "election", "reset"])
@pytest.mark.parametrize("line", ["history", "show {failed}", "logs {failed}"])
def test_each_read_survives_a_hiccup_unnoticed(service, line, hiccup):
    line = line.format(failed=service.failed)
    with relay(service, *[hiccup, PASS] * FOR_EVER) as proxy:
        done = command(proxy.url, line)
    usual = command(service.url, line)
    assert done.stdout == usual.stdout
    assert done.stderr == usual.stderr


@pytest.mark.parametrize("line", ["show {failed}", "schedule remove pay/acme"])
def test_command_that_can_do_without_the_history_does_not_wait_for_it(service, pauses, line):
    service.sim.job("pay", takes=30)
    running = service.client.trigger("pay")
    with recording_proxy(service) as proxy:
        proxy.replace = lambda request: NO_HISTORY if request.target.startswith("/runs") else None
        command(proxy.url, line.format(failed=running))
    assert any(request.target.startswith("/runs") for request in proxy.requests)
    assert pauses == []


def test_logs_turns_to_the_history_without_waiting_for_the_runner(service, pauses):
    with recording_proxy(service) as proxy:
        proxy.replace = lambda request: NO_HISTORY if request.target.startswith(f"/job/{service.failed}/logs") else None
        command(proxy.url, f"logs {service.failed}")
    assert pauses == []


def test_terminal_is_told_of_each_repetition(service, monkeypatch):
    monkeypatch.setattr(os, "isatty", lambda _: True)
    with failing_writes(service, GATEWAY_DOWN, GATEWAY_DOWN) as proxy:
        assert command(proxy.url, "run pay").stderr.count("; retrying\n") == 2


# An unknown outcome ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "line",
    [
        *CREATING,
        "run --in 1h --priority -3 --concurrency-key 'a b' --json pay",
        "run --key order-18 pay",
        "retry pay --status Failed --status Deleted --from 30s --to 2030-01-01 -y",
    ],
)
def test_printed_command_finds_the_run_of_the_first(service, line):
    with failing_writes(service, *[LOST] * FOR_EVER) as proxy:
        failed = command(proxy.url, line.format(failed=service.failed), code=1)
    [run] = new_runs(service)
    again = command(service.url, advised(failed.stderr))
    assert f"--key {keys(proxy)[0]}" in advised(failed.stderr)
    assert again.stdout == "1 run retried\n" or run.id in again.stdout
    assert len(new_runs(service)) == 1


def test_error_has_the_command_with_its_url_and_until_when_it_is_safe(service, monkeypatch, local_midday):
    began = datetime(2024, 7, 3, 12, tzinfo=UTC).timestamp()
    monkeypatch.setattr(unknown_outcome, "time", SimpleNamespace(time=lambda: began))
    until = datetime.fromtimestamp(began + 300).astimezone()
    with failing_writes(service, *[LOST] * FOR_EVER) as proxy:
        failed = command(service.url, f"run --wait --url {proxy.url} pay", code=1)
    assert failed.stderr.splitlines()[1:] == [
        f"  until {until:%Y-%m-%d %H:%M:%S %Z}, it is safe to repeat it in this form:",
        f"    slimjobs run --wait --key {keys(proxy)[0]} --url {proxy.url} pay",
        "  after that, first look for its runs with `slimjobs history`",
    ]


@pytest.mark.parametrize(("key", "period"), [("k", "24 hours"), (f"{SHORT_LIVED_KEY_PREFIX}k", "5 minutes")])
def test_period_of_a_given_key_counts_from_its_first_use(service, key, period):
    with failing_writes(service, *[LOST] * FOR_EVER) as proxy:
        failed = command(proxy.url, f"run --key {key} pay", code=1)
    assert re.search(f"for {period} from .* first use, it is safe", failed.stderr)


@pytest.mark.parametrize("rest", ["--param TO=secret mail", "pay secret"])
def test_input_is_not_printed_but_the_options_to_add_are(service, rest):
    with failing_writes(service, *[LOST] * FOR_EVER) as proxy:
        failed = command(proxy.url, f"run --in 1h {rest}", code=1)
    [added] = re.findall("if you remove --in, and put this right after `run`: (.*)", failed.stderr)
    again = command(service.url, f"run {added} {rest}")
    assert "secret" not in failed.stderr
    assert [f"{run.ref}\n" for run in new_runs(service)] == [again.stdout]


def test_confirmed_bulk_retry_is_repeated_for_the_same_period(service, monkeypatch):
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr("slimjobs.deploy.cli.jobs.actions.confirm", lambda _: None)
    with failing_writes(service, PASS, *[LOST] * FOR_EVER) as proxy:
        failed = command(proxy.url, "retry --failed --job pay --json", code=1)
    assert json.loads(command(service.url, advised(failed.stderr)).stdout)["Count"] == 1
    assert len(new_runs(service)) == 1


def test_later_refusal_is_named_and_leaves_the_outcome_unknown(service):
    full = from_node(429, {"type": "urn:slimjobs:problem:queue-full", "detail": "The queue is full."})
    with failing_writes(service, LOST, refuse_with(full)) as proxy:
        failed = command(proxy.url, "run pay", code=1)
    assert "a later try was refused: The queue is full." in failed.stderr
    assert advised(failed.stderr) == f"run --key {keys(proxy)[0]} pay"


def test_interrupted_repetition_prints_the_command_too(service, monkeypatch):
    def interrupt(_):
        raise KeyboardInterrupt

    monkeypatch.setattr("slimjobs.client.blocking.runtime.sleep", interrupt)
    with failing_writes(service, LOST) as proxy:
        failed = command(proxy.url, "run pay", code=130)
    assert advised(failed.stderr) == f"run --key {keys(proxy)[0]} pay"
