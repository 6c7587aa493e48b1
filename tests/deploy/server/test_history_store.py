"""The history store of a node that runs as a process."""

import pytest

from slimjobs.core.node.history.offline import open_history
from slimjobs.projections.history.views import RunFilter
from tests.support.nodes import Node, configuration, slimjobs


@pytest.mark.slow
def test_history_survives_a_kill_and_a_recovery(tmp_path):
    jobs = configuration({"quick": {"Command": ["/bin/true"], "NumberParallelJob": 2}})
    settings = {"SlimData__Directory": str(tmp_path), "SlimFaas__JobsConfiguration": jobs}
    ids = []
    for is_recovered in (False, False, True):
        if is_recovered:
            recovered = slimjobs("cluster", "recover", "--yes", **settings)
            assert recovered.returncode == 0, recovered.stderr
        with Node(settings) as node:
            ids.insert(0, node.trigger("quick"))
            assert [row["Id"] for row in node.client.request("GET", "/runs").body] == ids
            ids.insert(0, node.trigger("quick"))
            with open_history(tmp_path) as history:
                assert len(history.runs(RunFilter(), 100).value) == len(ids)
            ids.insert(0, node.trigger("quick"))
        with open_history(tmp_path) as history:
            assert len(history.runs(RunFilter(), 100).value) == len(ids)
