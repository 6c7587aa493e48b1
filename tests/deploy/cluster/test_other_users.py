"""Real nodes of two Unix users on one machine."""

import shutil

import pytest

from tests.eventlog.transport.support.users import AS_OTHER_USER, OTHER_UID, as_root
from tests.support.builds import CURRENT, LAST_CODE, extract_release, patched
from tests.support.clusters import Cluster, cluster

pytestmark = [pytest.mark.slow, pytest.mark.real_start, as_root]

JOBS = {"echo": {"Command": ["echo"]}}
SECRET = "the-password-of-the-database"
REFUSAL = f"different users, uid 0 and uid {OTHER_UID}: run all nodes of this machine as one user, or use TLS"


def holds_secret(node):
    return any(SECRET.encode() in path.read_bytes() for path in node.directory.rglob("*") if path.is_file())


@pytest.mark.parametrize("release", [None, LAST_CODE], ids=["current", "previous"])
def test_node_of_another_user_cannot_take_a_stopped_nodes_name(tmp_path, release):
    build = CURRENT if release is None else extract_release(tmp_path / "release", release=release)
    with cluster(tmp_path, JOBS, build=build) as nodes:
        *upgraded, replaced = nodes  # the last keeps the cluster at its event level
        for node in upgraded:
            node.stop()
            node.start(CURRENT).ready()
        nodes.trigger("echo", SECRET)
        replaced.stop()
        shutil.rmtree(replaced.directory)

        replaced.start(build.under(*AS_OTHER_USER))
        for node in upgraded:
            node.expect_log(f"no connection to {replaced.name}", REFUSAL)
        replaced.expect_log("different users", "as one user")
        nodes.trigger("echo", SECRET, via=upgraded[0])
        assert not holds_secret(replaced)
        replaced.stop()
        shutil.rmtree(replaced.directory)

        replaced.start(build)
        nodes.until(lambda: holds_secret(replaced), "the node of the same user has the log")
        replaced.ready()


def test_users_may_differ_if_the_check_of_peers_is_off(tmp_path):
    with cluster(tmp_path, JOBS) as nodes:
        nodes.trigger("echo", SECRET)
        nodes.stop()
        replaced = nodes["node-2"]
        shutil.rmtree(replaced.directory)
        replaced.build = CURRENT.under(*AS_OTHER_USER)
        for node in nodes:
            node.start(SlimData__CheckPeerAddresses="false")
        nodes.until(lambda: holds_secret(replaced), "the node of the other user has the log")


def test_nodes_that_cannot_find_users_form_a_cluster_and_say_so(tmp_path):
    blind = patched("from slimjobs.eventlog.transport import socket_owners as s; s._working_search = lambda: None")
    with Cluster(tmp_path, {}, build=blind) as nodes:
        nodes.start().ready()
        node = nodes["node-0"]
        assert node.request("GET", "/cluster").status == 403
        node.headers["Authorization"] = f"Bearer {(node.directory / 'local-token').read_text().strip()}"
        [problem] = [each for each in node.get("/jobs/status")["Problems"] if "cannot find the user" in each]
        assert "Local callers need a token" in problem
        assert "Any local user can pose as a peer" in problem
