"""A real node on a released data directory, with a configuration that needs a higher event level."""

import json

import pytest

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from tests.compatibility.public_surface import open_archive
from tests.compatibility.releases import FIRST_RELEASE, THIRD_RELEASE, Archive
from tests.support.nodes import slimjobs

EXTERNAL = {"Origin": "https://elsewhere.example"}
WAITING = "The configuration is not active yet. Event level 2 is required for AllowedOverrides"


def problems(node):
    return node.get("/jobs/status")["Problems"]


def allowed_overrides(node):
    [greet] = [each for each in node.get("/jobs/status")["Definitions"] if each["Name"] == "greet"]
    return greet["Definition"]["AllowedOverrides"]


def external_trigger(node, body):
    return node.request("POST", "/job/greet", body, headers=EXTERNAL).status


@pytest.mark.slow
@pytest.mark.parametrize("from_file", [True, False], ids=["file", "variable"])
def test_configuration_with_allowed_overrides_waits_until_the_hold_is_lifted(from_file, tmp_path):
    archive = Archive(FIRST_RELEASE, "stopped.tar.gz")
    file = archive.unpack(tmp_path) / "jobs.json"
    configuration = json.loads(file.read_text())
    configuration["Configurations"]["greet"]["AllowedOverrides"] = ["Environments/REPORT_*"]
    settings = {}
    if from_file:
        file.write_text(json.dumps(configuration))
    else:
        file.unlink()
        settings["SlimFaas__JobsConfiguration"] = json.dumps(configuration)

    with open_archive(archive, tmp_path, SlimData__HoldEventLevel="true", **settings) as cluster:
        [node] = cluster
        [problem] = node.until(lambda: problems(node), "the waiting configuration to be listed")
        assert problem.startswith(WAITING)
        assert "SlimData__HoldEventLevel" in problem
        assert (node.get("/cluster")["EventLevel"], allowed_overrides(node)) == (1, None)
        assert external_trigger(node, {"Args": ["1"]}) == 202
        assert external_trigger(node, {"Environments": [{"name": "BASH_ENV", "value": "x"}]}) == 403
        node.stop()

    with open_archive(archive, tmp_path, **settings) as cluster:
        [node] = cluster
        # A restarted node is ready with the configuration that its log has.
        node.until(lambda: allowed_overrides(node), "the new configuration to be active")
        assert (node.get("/cluster")["EventLevel"], allowed_overrides(node)) == (EVENT_LEVEL, ["Environments/REPORT_*"])
        assert external_trigger(node, {"Args": ["1"]}) == 403
        assert external_trigger(node, {"Environments": [{"name": "REPORT_DAY", "value": "1"}]}) == 202
        node.until(lambda: WAITING not in "".join(problems(node)), "the configuration to leave the problems")
        # The released schedule of this job overrides more than the list allows.
        [problem] = node.until(lambda: problems(node), "the schedule to be listed")
        assert problem.startswith("The schedule greet/xofdo5xnr6aypel4 has no recorded author")
        node.stop()


@pytest.mark.slow
def test_diff_ignores_what_the_held_level_leaves_out(tmp_path):
    archive = Archive(THIRD_RELEASE, "stopped.tar.gz")
    file = archive.unpack(tmp_path) / "jobs.json"
    configuration = json.loads(file.read_text())
    configuration["Configurations"]["quiet"] = {"Command": ["true"], "KeepSucceededOutputBytes": 0}
    file.write_text(json.dumps(configuration))
    with open_archive(archive, tmp_path, SlimData__HoldEventLevel="true") as cluster:
        [node] = cluster
        node.until(lambda: "quiet" in [each["Name"] for each in node.get("/jobs/status")["Definitions"]], "the new job")
        for name in ("dana", "support"):  # the roles admin and read
            token = THIRD_RELEASE.authorization(name)["Authorization"].removeprefix("Bearer ")
            printed = slimjobs("diff", str(file), SLIMJOBS_URL=node.url, SLIMJOBS_TOKEN=token).stdout
            assert printed.startswith("no differences"), printed


@pytest.mark.slow
def test_hook_waits_for_level_4(tmp_path):
    archive = Archive(THIRD_RELEASE, "stopped.tar.gz")
    file = archive.unpack(tmp_path) / "jobs.json"
    configuration = json.loads(file.read_text())
    configuration["Configurations"]["greet"]["Hook"] = {}
    file.write_text(json.dumps(configuration))
    with open_archive(archive, tmp_path, SlimData__HoldEventLevel="true") as cluster:
        [node] = cluster
        node.until(lambda: "level 4 is required for Hook" in "".join(problems(node)), "the waiting configuration")
        assert node.request("POST", "/hooks/greet", {}).status == 404
