"""No node of 0.7.0 drops the filter `param` from a bulk action, whichever version leads or answers."""

from datetime import timedelta

import pytest

from slimjobs.client import RequestRefused
from tests.support.builds import SEVENTH_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.nodes import configuration

pytestmark = pytest.mark.slow


def test_older_node_refuses_the_filter_and_older_leader_acts_only_on_the_selection(tmp_path):
    job = {"Command": ["true"], "Parameters": {"CUSTOMER": {"Type": "integer"}}}
    with Cluster(tmp_path, {"SlimFaas__JobsConfiguration": configuration({"invoice": job})}) as cluster:
        released, current, _ = cluster
        released.build = extract_release(tmp_path / "released", release=SEVENTH_CODE)
        cluster.start().ready()
        cluster.lead_with(released)
        for customer in (17, 170, 1742):
            current.client.trigger("invoice", parameters={"CUSTOMER": customer}, not_before=timedelta(days=1))
        only = {"job": "invoice", "parameters": {"CUSTOMER": 17}}
        for act in (released.client.cancel_runs, released.client.retry_runs, released.client.delete_runs):
            with pytest.raises(RequestRefused, match="unknown parameter 'param'"):
                act(**only)
        assert current.client.cancel_runs(**only) == 1
        assert current.client.retry_runs(reason="Cancelled", **only) == 1
        assert current.client.delete_runs(**only) == 2
        left = cluster.request("GET", "/runs?status=Queued", via=released).body
        assert [each["Parameters"]["CUSTOMER"] for each in left] == ["1742", "170"]
