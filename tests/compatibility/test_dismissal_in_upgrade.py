"""Dismissals in a cluster with older nodes, whichever version leads. 0.6.0 knows no marks, and 0.7.0 no reasons."""

from contextlib import contextmanager

import pytest

from slimjobs.client import Conflict, RequestRefused, ServerTooOld
from tests.support.builds import NINTH_CODE, SEVENTH_CODE, SIXTH_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.nodes import configuration, node

pytestmark = pytest.mark.slow


@contextmanager
def mixed_cluster(tmp_path, release):
    settings = {"SlimFaas__JobsConfiguration": configuration({"report": {"Command": ["false"], "BackoffLimit": 0}})}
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


def test_single_dismissal_is_refused_by_either_version_at_level_9(tmp_path):
    with mixed_cluster(tmp_path, NINTH_CODE) as (cluster, released, current):
        current.client.set_schedule("report", "acme", "@yearly")
        run = current.client.wait(current.client.trigger("report"))
        for leader in (released, current):
            cluster.lead_with(leader)
            for asked, error, text in ((released, ServerTooOld, "to dismiss one"), (current, Conflict, "level 10")):
                with pytest.raises(error, match=text):
                    asked.client.dismiss_run(run)
                with pytest.raises(error, match=text):
                    asked.client.dismiss_schedule("report", "acme")
        assert cluster.request("GET", "/changes?kind=Queue").body == []


def test_commands_of_release_nine_read_single_dismissals(tmp_path):
    build = extract_release(tmp_path / "released", release=NINTH_CODE)
    with node(tmp_path / "data", {"report": {"Command": ["false"], "BackoffLimit": 0}}) as served:
        client = served.ready().client
        client.set_schedule("report", "acme", "@yearly")
        client.dismiss_run(client.wait(client.trigger("report")))
        client.dismiss_schedule("report", "acme")
        for line in ("schedule run report --from 2020-01-01 --to 2020-01-02 --dry-run", "changes", "events"):
            done = build.run(*line.split(), "--url", served.url)
            assert done.returncode == 0, done.stderr
