"""Another file fills the real volume of a node that has a history."""

import shutil
from contextlib import contextmanager, suppress

import pytest

from slimjobs.client import RequestRefused
from slimjobs.core.node.history.store.limits import ballast_of
from slimjobs.core.node.history.store.schema import STORE_NAME
from tests.core.node.history.support.month import JOBS, NODE, write_month
from tests.deploy.support.volumes import VOLUME_BYTES, tmpfs
from tests.support.builds import CURRENT
from tests.support.nodes import Node, configuration

pytestmark = pytest.mark.slow

RUNS = 2000


@contextmanager
def serving(tmp_path):
    """A node with a history, and the path of another file on its volume."""
    write_month(tmp_path / "source", RUNS)
    with tmpfs(tmp_path / "data") as volumes:
        shutil.copytree(tmp_path / "source", volumes.path(tmp_path / "data"), dirs_exist_ok=True)
        settings = {
            "SlimData__Directory": str(tmp_path / "data"),
            "SlimData__Name": NODE,
            "SlimFaas__JobsConfiguration": configuration({JOBS[0]: {"Command": ["/bin/true"], "DependsOn": ["none"]}}),
        }
        with Node(settings, build=CURRENT.under(*volumes.prefix)) as running:
            running.until(lambda: count_runs(running.ready()) == RUNS, "the history is built", 60)
            yield running, volumes.path(tmp_path / "data") / "other"


def count_runs(running):
    """None while the history is unavailable."""
    with suppress(RequestRefused):
        return sum(1 for _ in running.client.transport.pages("/runs?limit=1000"))
    return None


def is_accepted(running, size=0):
    try:
        running.client.request("POST", f"/job/{JOBS[0]}", {"Args": ["x" * size]})
    except RequestRefused as refused:
        if refused.status != 507:
            raise
        return False
    return True


def history_problems(running):
    return [each for each in running.client.request("GET", "/jobs/status").body["Problems"] if "history" in each]


def has_dropped_history(running):
    return any("dropped its oldest history" in each for each in history_problems(running))


def fill(path):
    with pytest.raises(OSError, match="No space left"):
        path.write_bytes(bytes(VOLUME_BYTES))


def test_full_volume_costs_at_most_the_oldest_rows(tmp_path):
    with serving(tmp_path) as (running, other):
        running.until(lambda: ballast_of(other.with_name(STORE_NAME)).exists(), "the store is prepared")
        fill(other)
        accepted = sum(is_accepted(running) for _ in range(5))
        running.until(lambda: count_runs(running) == RUNS + accepted, "no row is lost while the log needs no space")
        assert not history_problems(running)

        for _ in range(40):
            accepted += is_accepted(running, 20_000)
            if has_dropped_history(running):
                break
        running.until(lambda: has_dropped_history(running), "the loss is listed")
        other.unlink()
        running.until(lambda: is_accepted(running), "new work is accepted")
        kept = running.until(lambda: count_runs(running), "the history is available")
        assert RUNS / 2 < kept < RUNS + accepted
        [problem] = history_problems(running)
        assert "dropped its oldest history" in problem
