"""Dismissals in a cluster with older nodes, whichever version leads. 0.6.0 knows no marks, and 0.7.0 no reasons."""

from contextlib import contextmanager

import pytest

from slimjobs.client import RequestRefused
from tests.support.builds import SEVENTH_CODE, SIXTH_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.nodes import configuration

pytestmark = pytest.mark.slow


@contextmanager
def mixed_cluster(tmp_path, release):
    settings = {"SlimFaas__JobsConfiguration": configuration({"report": {"Command": ["true"]}})}
    with Cluster(tmp_path, settings) as cluster:
        released, current, _ = cluster
        released.build = extract_release(tmp_path / "released", release=release)
        cluster.start().ready()
        yield cluster, released, current


def test_client_gets_no_marks_from_either_version(tmp_path):
    with mixed_cluster(tmp_path, SIXTH_CODE) as (cluster, released, current):
        for leader, follower in ((released, current), (current, released)):
            cluster.lead_with(leader)
            assert follower.client.dismiss("report") == []
        changes = cluster.request("GET", "/changes?kind=Queue", via=released).body
        assert [each["Action"] for each in changes] == ["Dismissed"] * 2


def test_reason_is_refused_by_either_version_at_level_7(tmp_path):
    with mixed_cluster(tmp_path, SEVENTH_CODE) as (cluster, released, current):
        for leader in (released, current):
            cluster.lead_with(leader)
            for asked, message in ((released, "unknown key 'Reason'"), (current, "level 8 is required for the reason")):
                with pytest.raises(RequestRefused, match=message):
                    asked.client.dismiss("report", reason="OPS-142")
        assert cluster.request("GET", "/changes?kind=Queue").body == []
