"""An application follows its work at a follower, while a released node leads and after that has crashed."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.builds import LAST_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.nodes import configuration

pytestmark = pytest.mark.slow


def test_wait_outlasts_a_requeue_and_the_released_leader(tmp_path, held):
    job = {
        "Command": held.command("echo 40%; hold $SLIMFAAS_JOB_ID"),
        "Requeue": {"Times": 1, "DelaySeconds": 1},
        "Parameters": {"CUSTOMER": {}},
    }
    settings = {"SlimFaas__JobsConfiguration": configuration({"convert": job})}
    with ThreadPoolExecutor(1) as pool, Cluster(tmp_path, settings) as cluster:
        leader, _, follower = cluster
        leader.build = extract_release(tmp_path / "released", release=LAST_CODE)
        cluster.start().ready().lead_with(leader)
        original = cluster.trigger("convert", via=follower, Parameters={"CUSTOMER": "acme"})

        def status(run, query=""):
            return cluster.request("GET", f"/runs/{run}/status{query}", via=follower).body

        cluster.until(lambda: status(original, "?progress=true")["Percent"] == 40, "the progress is shown")
        queued = [cluster.trigger("convert", via=follower) for _ in range(3)]
        assert [status(run, "?progress=true")["RunsAhead"] for run in queued] == [0, 1, 2]
        cluster.request("POST", f"/runs/cancel?id={'&id='.join(queued)}", via=follower)
        held.release(original)
        cluster.until(lambda: status(original)["HasEnded"], "the original has ended")
        key = {"Idempotency-Key": "once"}
        first = cluster.request("POST", f"/runs/{original}/retry", via=follower, headers=key).body["Id"]

        def end():
            found = status(first, "?wait=30")
            return found if found["HasEnded"] else None

        waiting = pool.submit(cluster.until, end, "the work has ended")
        held.release(first, code=1)
        second = follower.until_status("convert", first, "Failed")["RequeuedAs"]
        held.ready(second)
        leader.kill()
        held.release(second)

        ended = waiting.result()
        assert (ended["Status"], ended["CurrentId"], ended["Tries"]) == ("Succeeded", second, 2)
        assert ended["Parameters"] == {"CUSTOMER": "acme"}
