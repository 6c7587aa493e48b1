"""A dismissal works in a cluster with nodes of 0.6.0, which know no marks, whichever version leads or answers."""

import pytest

from tests.support.builds import SIXTH_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.nodes import configuration

pytestmark = pytest.mark.slow


def test_client_gets_no_marks_from_either_version(tmp_path):
    settings = {"SlimFaas__JobsConfiguration": configuration({"report": {"Command": ["true"]}})}
    with Cluster(tmp_path, settings) as cluster:
        released, current, _ = cluster
        released.build = extract_release(tmp_path / "released", release=SIXTH_CODE)
        cluster.start().ready()
        for leader, follower in ((released, current), (current, released)):
            cluster.lead_with(leader)
            assert follower.client.dismiss("report") == []
        changes = cluster.request("GET", "/changes?kind=Queue", via=released).body
        assert [each["Action"] for each in changes] == ["Dismissed"] * 2
