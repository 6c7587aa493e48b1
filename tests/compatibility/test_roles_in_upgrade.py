"""A restricted token at a follower, while a released node leads and after the upgrade."""

import pytest

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from tests.compatibility.mixed_versions.upgrade import settings_for
from tests.support.builds import CURRENT, SECOND_CODE, extract_release
from tests.support.clusters import Cluster

pytestmark = pytest.mark.slow

TOKEN = "3f9a1c7e5b2d8046a1b2c3d4e5f60718"


@pytest.fixture
def cluster(tmp_path, held):
    with Cluster(tmp_path, settings_for(tmp_path / "executions", held)) as cluster:
        yield cluster


def test_no_leader_widens_a_forwarded_request(cluster, tmp_path):
    leader, _, follower = cluster
    (tmp_path / "tokens").write_text(f"ci:{TOKEN} trigger blocked\n")
    leader.build = extract_release(tmp_path / "released-code", release=SECOND_CODE)
    follower.settings["SlimFaas__AccessTokenFile"] = tmp_path / "tokens"
    cluster.start().ready()

    def send(method, path, body=None):
        return cluster.request(method, path, body, via=follower, headers={"Authorization": f"Bearer {TOKEN}"})

    def refusals():
        return [
            send("POST", "/job/blocked", {"Args": ["x"]}).status,
            send("POST", "/jobs", [{"Name": "kept"}]).status,
            send("GET", f"/job/blocked/{foreign}").status,
            send("POST", f"/runs/{foreign}/cancel").status,
        ]

    cluster.lead_with(leader)
    foreign = cluster.trigger("blocked", via=leader)
    assert refusals() == [409] * 4
    assert "Event level 3 is required for roles" in send("POST", "/job/blocked").json()["detail"]
    assert send("GET", "/runs").json() == []

    leader.kill()
    leader.start(CURRENT)
    cluster.until(
        lambda: cluster.request("GET", "/cluster", via=follower).body["EventLevel"] == EVENT_LEVEL, "the rise"
    )
    cluster.lead_with(leader)
    assert cluster.request("GET", "/jobs/status", via=follower).status == 200  # a read makes it apply the new level
    assert refusals() == [403, 403, 404, 404]
    own = send("POST", "/job/blocked").json()["Id"]
    leader.kill()
    assert send("GET", f"/job/blocked/{own}").status == 200
    assert send("GET", f"/job/blocked/{foreign}").status == 404
