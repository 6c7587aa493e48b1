"""The progress that real jobs print, through real nodes and `slimjobs show`."""

import sys

import pytest

from tests.deploy.cli.support.commands import in_process
from tests.support.builds import CURRENT, SIXTH_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.jobs import held_command
from tests.support.nodes import configuration, node
from tests.support.processes import paused, until

pytestmark = pytest.mark.slow

JOBS = {"script": {"Command": held_command('eval "$1"'), "BackoffLimit": 1, "Visibility": "Private"}}
LONG_BAR = """
import time, tqdm
bar = tqdm.tqdm(total=5000, desc="pages", mininterval=0, miniters=1)
for _ in range(2000):
    bar.update()
time.sleep(86400)
"""


def progress(served, run, query="?progress=true"):
    status = served.get(f"/runs/{run}/status{query}")
    return status["Percent"], status["ProgressText"]


def until_progress(served, run, *expected):
    until(lambda: progress(served, run) == expected, f"the progress is {expected}", pause=0.1)


def test_progress_is_that_of_the_running_attempt(tmp_path, held):
    script = "hold start; echo 40% page 200; hold page; echo 80%; hold"
    with node(tmp_path / "data", JOBS, SlimFaas__BackoffSeconds="3600") as served:
        run, queued = (served.trigger("script", held.argument, script) for _ in range(2))
        served.until_status("script", run, "Running")
        assert progress(served, run) == progress(served, queued) == (None, None)
        held.release("start")
        until_progress(served, run, 40, "page 200")
        assert progress(served, run, "") == (None, None)
        outside = served.request("GET", f"/runs/{run}/status?progress=true", headers={"X-Forwarded-For": "192.0.2.1"})
        assert outside.status == 404
        held.release("page")
        until_progress(served, run, 80, None)
        held.release(code=1)
        served.until_status("script", run, "Pending")
        assert progress(served, run) == (None, None)
        served.stop()
        reads = [each for each in served.messages if each["event"] == "read"]
        assert {(each["what"], each["path"]) for each in reads} == {("progress", f"/runs/{run}/status")}


def test_show_prints_masked_progress(tmp_path, held, monkeypatch, capfd):
    (secret := tmp_path / "secret").write_text("correct-horse")
    secret.chmod(0o600)
    variables = [{"name": "KEY", "valueFrom": {"file": str(secret)}}]
    jobs = {"leak": {"Command": held.command('echo "$((4 * 10))% with $KEY"; hold'), "Environments": variables}}
    with node(tmp_path / "data", jobs) as served:
        run, command = served.trigger("leak"), in_process(served.url, monkeypatch, capfd)
        until_progress(served, run, 40, "with ***")
        assert "  progress: 40% with ***\n" in command(f"show {run}").out
        assert "40%" not in command(f"show {run} --json").out


@pytest.mark.parametrize("release", [None, SIXTH_CODE], ids=["current", "0.6.0"])
def test_tqdm_at_a_shared_runner_that_hangs_and_dies(tmp_path, release):
    settings = {"SlimFaas__JobsConfiguration": configuration({"bar": {"Command": [sys.executable, "-c", LONG_BAR]}})}
    with Cluster(tmp_path, settings, names=["data"], shared_runner=True) as nodes:
        nodes.runner.build = extract_release(tmp_path / "release", release=release) if release else CURRENT
        [served] = nodes.start().ready()
        run = served.trigger("bar")
        until(lambda: (progress(served, run)[1] or "").startswith("pages: 2000/5000 ["), "the bar has stopped")
        with paused(nodes.runner.pid):
            until_progress(served, run, None, None)
        until(lambda: progress(served, run)[0] == 40, "the runner responds again")
        nodes.runner.kill()
        until_progress(served, run, None, None)
