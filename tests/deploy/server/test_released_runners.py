"""A shared runner is upgraded last, and may lag for several releases. Only one from before 0.5.0 is refused."""

from contextlib import contextmanager

import pytest

from slimjobs.client import Client, RunRef
from tests.support.builds import CURRENT, FIFTH_CODE, FIRST_CODE, FOURTH_CODE, LAST_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.jobs import held_command
from tests.support.nodes import configuration, slimjobs
from tests.support.processes import until

pytestmark = pytest.mark.slow

JOBS = {
    "greet": {"Command": ["echo", "hello"], "TtlSecondsAfterFinished": 3600, "BackoffLimit": 0},
    "held": {"Command": held_command("echo first; hold; echo last"), "TtlSecondsAfterFinished": 3600},
}
REFUSAL = "is older than 0.5.0: upgrade and restart it"


def build_of(release, tmp_path):
    return CURRENT if release is None else extract_release(tmp_path / str(release), release=release)


@contextmanager
def serving(tmp_path, node_build, runner_build):
    settings = {"SlimFaas__JobsConfiguration": configuration(JOBS)}
    with Cluster(tmp_path, settings, names=["node"], shared_runner=True, build=node_build) as nodes:
        nodes.runner.build = runner_build
        [served] = nodes.start().ready()
        yield served, nodes.runner


@pytest.mark.parametrize(("node", "runner"), [(None, FIFTH_CODE), (None, LAST_CODE), (LAST_CODE, None)], ids=str)
def test_runs_and_their_output_work_across_releases(tmp_path, held, node, runner):
    with serving(tmp_path, build_of(node, tmp_path), build_of(runner, tmp_path)) as (served, _):
        client = Client(served.url, on_warning=pytest.fail)
        run = client.trigger("held", [held.argument])
        output = client.follow_logs(run)
        assert next(output) == b"first\n"
        held.release()
        assert b"".join(output) == b"last\n"
        assert client.wait(run).succeeded
        assert client.logs(run, tail=1) == "last\n"
        assert client.logs(run, timestamps=True).endswith("Z last\n")

        expired = client.wait(client.trigger("greet", overrides={"TtlSecondsAfterFinished": 1})).ref
        until(lambda: not list(client.current_runs("greet")), "the run has expired")
        assert client.logs(expired) == "hello\n"
        client.delete_logs(expired)


@pytest.mark.parametrize("release", [pytest.param(FIRST_CODE, marks=pytest.mark.release_check), FOURTH_CODE], ids=str)
def test_runs_wait_for_the_upgrade_of_a_refused_runner(tmp_path, held, release):
    old = build_of(release, tmp_path)
    with serving(tmp_path, old, old) as (served, runner):
        active = served.trigger("held", held.argument)
        held.ready()
        served.until_status("held", active, "Running")
        served.stop()
        served.start(CURRENT).ready()

        waiting = RunRef("greet", served.trigger("greet"))
        assert REFUSAL in served.expect_log("cannot reach the runner")["reason"]
        until(lambda: REFUSAL in slimjobs("show", str(waiting), "--url", served.url).stdout, "the run says why")
        until(lambda: REFUSAL in slimjobs("status", "--url", served.url).stdout, "the status says why")
        held.release()
        served.until_status("held", active, "Succeeded")
        assert not served.client.get(waiting).has_ended

        runner.stop()
        runner.start(CURRENT)
        ended = served.client.wait(waiting)
        assert ended.succeeded
        assert ended.attempts == 1
        assert served.client.logs(waiting) == "hello\n"
        assert served.client.logs(RunRef("held", active)) == "first\nlast\n"
