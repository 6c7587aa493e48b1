"""What real nodes record for audits: the source of their configuration, and the output of failed processes."""

from __future__ import annotations

import json

import pytest

from tests.support.builds import FIFTH_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.nodes import configuration, node, slimjobs

FAILING = {
    "Command": ["sh", "-c", "seq 100000; echo no database >&2; exit 3"],
    "BackoffLimit": 1,
    "TtlSecondsAfterFinished": 0,
    "KeepFailedOutputBytes": 19,
}
QUICK = {"SlimFaas__BackoffSeconds": "0.01"}


def events(served, query):
    return [json.loads(line) for line in b"".join(served.client.stream(f"/events?{query}")).splitlines()]


@pytest.mark.slow
@pytest.mark.parametrize("runner", ["own", "shared", "released"])
def test_output_of_each_failed_attempt_is_kept(tmp_path, runner):
    settings = {"SlimFaas__JobsConfiguration": configuration({"failing": FAILING}), **QUICK}
    with Cluster(tmp_path, settings, names=["node"], shared_runner=runner != "own") as nodes:
        if runner == "released":
            nodes.runner.build = extract_release(tmp_path / "released", release=FIFTH_CODE)
        [served] = nodes.start().ready()
        run = served.trigger("failing")
        served.until(lambda: len(events(served, f"run={run}&type=OutputKept")) == 2, "both outputs are kept")
        printed = slimjobs("events", "--run", f"failing/{run}", "--type", "OutputKept", "--json", "--url", served.url)
    kept = [json.loads(line) for line in printed.stdout.splitlines()]
    assert [(each["Attempt"], each["Output"], each["Truncated"]) for each in kept] == [
        (attempt, "100000\nno database\n", True) for attempt in (1, 2)
    ]


@pytest.mark.slow
def test_configuration_and_recovery_name_their_source(tmp_path):
    file, data = tmp_path / "jobs.json", tmp_path / "data"
    file.write_text(configuration({"failing": FAILING}))
    settings = {"SlimFaas__JobsConfiguration": "", "SlimFaas__JobsConfigurationFile": str(file), "SlimData__Name": "a"}
    with node(data, **settings) as served:
        [declared] = events(served, "type=DefinitionDeclared&job=failing")
        served.stop()
    assert declared["Actor"] == {"Kind": "Configuration", "Name": str(file), "Node": "a"}
    recovered = slimjobs("cluster", "recover", "--yes", "--directory", str(data))
    assert recovered.returncode == 0, recovered.stderr
    with node(data, **settings) as served:
        actor = events(served, "type=ClusterFounded")[-1]["Actor"]
    assert (actor["Kind"], actor["Node"], bool(actor["User"])) == ("Offline", "a", True)
