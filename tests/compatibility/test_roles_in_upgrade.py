"""A restricted token at a follower, while a released node leads and after the upgrade."""

import pytest

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from tests.compatibility.mixed_versions.cluster import Cluster
from tests.support.builds import CURRENT, SECOND_CODE, extract_release

pytestmark = pytest.mark.slow

TOKEN = "3f9a1c7e5b2d8046a1b2c3d4e5f60718"


@pytest.fixture
def cluster(tmp_path):
    cluster = Cluster(tmp_path)
    yield cluster
    cluster.close()


def test_no_leader_widens_a_forwarded_request(cluster, tmp_path):
    leader, other, follower = cluster.nodes
    (tmp_path / "tokens").write_text(f"ci:{TOKEN} trigger blocked\n")
    leader.start(extract_release(tmp_path / "released-code", release=SECOND_CODE))
    for process in (cluster.runner, other):
        process.start(CURRENT)
    follower.start(CURRENT, SlimFaas__AccessTokenFile=str(tmp_path / "tokens"))

    def leads():
        leader.request("POST", "/cluster/transfer", {"To": leader.name})
        return cluster.status()["Leader"] == leader.name

    def send(method, path, body=None):
        def attempt():
            response = follower.request(method, path, body, token=TOKEN)
            return None if response.is_retryable else response

        return cluster.wait_for(f"{method} {path}", attempt)

    def refusals():
        return [
            send("POST", "/job/blocked", {"Args": ["x"]}).status,
            send("POST", "/jobs", [{"Name": "kept"}]).status,
            send("GET", f"/job/blocked/{foreign}").status,
            send("POST", f"/runs/{foreign}/cancel").status,
        ]

    cluster.wait_for("the released node to lead", leads)
    foreign = cluster.request(leader, "POST", "/job/blocked").json()["Id"]
    assert refusals() == [409] * 4
    assert "Event level 3 is required for roles" in send("POST", "/job/blocked").json()["detail"]
    assert send("GET", "/runs").json() == []

    leader.kill()
    leader.start(CURRENT)
    cluster.wait_for("the new level", lambda: cluster.event_level(follower) == EVENT_LEVEL)
    cluster.wait_for("the upgraded node to lead", leads)
    cluster.request(follower, "GET", "/jobs/status")  # a read makes the follower apply the new level
    assert refusals() == [403, 403, 404, 404]
    own = send("POST", "/job/blocked").json()["Id"]
    leader.kill()
    assert send("GET", f"/job/blocked/{own}").status == 200
    assert send("GET", f"/job/blocked/{foreign}").status == 404
