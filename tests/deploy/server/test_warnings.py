"""A real node and the command line name the input that they accept but cannot honour."""

import json

import pytest

from tests.support.nodes import Node, configuration, node, slimjobs

pytestmark = pytest.mark.slow

EVENT = "the configuration may not do what is meant"
IGNORED = "both: Image is ignored: the Process orchestrator runs programs on its host, not in containers"
JOBS = {"plain": {"Command": ["true"]}, "both": {"Command": ["true"], "Image": "a:1"}, "image": {"Image": "a:1"}}


def test_start_reload_and_responses_name_what_is_not_honoured(tmp_path):
    (file := tmp_path / "jobs.json").write_text(configuration(JOBS))
    with node(tmp_path / "data", SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=str(file)) as running:

        def post(path, body):
            return running.client.request("POST", path, body).body

        at_start = [running.expect_log(EVENT, times=times)["warning"] for times in (1, 2, 3)]
        assert [each.split(" is ")[0] for each in at_start] == ["both: Image", "image: Command", "image: Image"]
        for route in ("job", "dry-run"):
            assert post(f"/{route}/both", {})["Warnings"] == [IGNORED]
            assert post(f"/{route}/image", {})["Warnings"] == at_start[1:]
            assert "Warnings" not in post(f"/{route}/plain", {"Args": ["1"]})
        batch = post("/jobs", [{"Name": name} for name in ("plain", "both", "plain", "both")])
        assert [each.get("Warnings") for each in batch] == [[IGNORED], None, None, None]
        for command in (("run",), ("run", "--dry-run")):
            assert f"slimjobs: {IGNORED}\n" in slimjobs(*command, "--url", running.url, "both").stderr
        added = slimjobs("schedule", "add", "both", "0 0 */45 1 *", "--url", running.url)
        assert (added.returncode, "*/45 means only day of month 1" in added.stderr) == (0, True)
        assert IGNORED in added.stderr
        file.write_text(configuration({"later": {"Command": ["true"], "StopSidecars": True}}))
        later = running.expect_log(EVENT, warning="later: StopSidecars")["warning"]
        assert later.startswith("later: StopSidecars")
        running.stop()
        assert [each["warning"] for each in running.logged(EVENT)] == [*at_start, later]


def test_earlier_variables_are_read_unless_the_default_directory_has_a_log(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    earlier = {"SLIMFAAS_JOBS_CONFIGURATION": configuration(JOBS), "SLIMDATA_DIRECTORY": "database"}

    def serve(settings):
        with Node({"SlimData__Directory": "", **settings}) as running:
            status = running.ready().client.request("GET", "/jobs/status").body
            running.stop()
            [ready] = running.logged("ready")
            return ready["directory"], len(status["Definitions"]), json.dumps(running.messages)

    directory, definitions, messages = serve(earlier)
    assert (directory, definitions, (tmp_path / "data").exists()) == ("database", 4, False)
    assert all(f"{name}: an earlier variable of SlimFaas" in messages for name in earlier)
    assert serve({})[:2] == ("data", 1)
    directory, definitions, messages = serve(earlier)
    assert (directory, definitions, "./data already has a log" in messages) == ("data", 4, True)
