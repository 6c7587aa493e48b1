"""`follow_logs` of a run whose live output is gone."""

import pytest

from slimjobs.client import NotFound
from tests.client.support.relay import BAD_GATEWAY, PASS, refuse_with, relay
from tests.support.nodes import node
from tests.support.processes import until

JOBS = {
    "twice": {"Command": ["sh", "-c", "echo why; exit 1"], "BackoffLimit": 1},
    "long": {"Command": ["sh", "-c", "seq 5000; exit 1"], "BackoffLimit": 0},
    "fine": {"Command": ["echo", "fine"]},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("kept") / "data", JOBS, SlimFaas__BackoffSeconds="0.01") as running:
        yield running.ready()


def removed_run(client, job, kept_attempts):
    """A run that is only in the history, as after its TTL."""
    run = client.wait(client.trigger(job))
    until(lambda: len(list(client.events(run=run, types="OutputKept"))) == kept_attempts, "its output is kept")
    client.delete(run)
    return run


def follow(client, run):
    gaps = []
    return b"".join(client.follow_logs(run, on_gap=lambda *gap: gaps.append(gap))), gaps


def test_kept_output_of_each_attempt_is_yielded(connect, served):
    assert follow(connect(served.url), removed_run(served.client, "twice", 2)) == (b"why\nwhy\n", [])


def test_missing_beginning_is_a_gap(connect, served):
    run = removed_run(served.client, "long", 1)
    output, gaps = follow(connect(served.url), run)
    assert (output.decode(), gaps) == (served.client.logs(run), [(1, None)])
    assert output.endswith(b"\n5000\n")


def test_output_that_was_not_kept_is_a_gap_with_its_cause(connect, served):
    output, [(attempt, error)] = follow(connect(served.url), removed_run(served.client, "fine", 0))
    assert (output, attempt, type(error)) == (b"", 1, NotFound)
    assert "failed" in str(error)


@pytest.mark.slow
def test_kept_output_outlasts_an_outage(connect, served):
    run = removed_run(served.client, "twice", 2)
    with relay(served, PASS, PASS, PASS, refuse_with(BAD_GATEWAY)) as proxy:
        assert follow(connect(proxy.url, retry_seconds=0), run) == (b"why\nwhy\n", [])
