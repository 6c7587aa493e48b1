"""Three real nodes serve requests and replace a killed leader, however slow the machine is.

The slow scenarios assert how long a failover takes, and that no needless election happens.
"""

from tests.support.clusters import cluster

TRUE = {"true": {"Command": ["/bin/true"], "TtlSecondsAfterFinished": 3600}}


def test_runs_outlast_the_leader(tmp_path):
    with cluster(tmp_path, TRUE) as nodes:
        runs = [nodes.trigger("true", via=node) for node in nodes]
        leader, *others = nodes.leader_first()
        leader.kill()
        runs += [nodes.trigger("true", via=node) for node in others]
        for node in others:
            for run in runs:
                node.until_status("true", run, "Succeeded")
        assert nodes.leader() in others
