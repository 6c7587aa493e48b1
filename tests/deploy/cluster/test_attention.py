"""`slimjobs status` at every node of a real cluster shows what only one node knows."""

import pytest

from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.clusters import cluster
from tests.support.nodes import Node, configuration

HOOK = {"Command": ["true"], "Hook": {"Signature": "GitHub", "SecretVariable": "HOOK_SECRET"}}
FINE = "nothing needs attention\n0 running, 0 queued\n"


def command(member, *arguments):
    return slimjobs_in_process(*arguments, "--url", member.url)


def status_with(member, text):
    member.until(lambda: any(text in each.text for each in member.client.attention()), f"{member.name} lists {text}")
    return command(member, "status")


@pytest.fixture
def second_runner(tmp_path):
    address = f"unix:{tmp_path / 'second.sock'}"
    with Node({"SlimFaas__Runner": address, "SlimData__Directory": tmp_path / "second"}, "runner") as runner:
        runner.ready()
        yield address


@pytest.mark.slow
def test_refused_hook_old_configuration_and_second_runner(tmp_path, second_runner):
    jobs = {"deploy": HOOK, "new": {"Command": ["true"]}}
    with cluster(tmp_path, jobs, {"HOOK_SECRET": "pear-orchard-41"}) as running:
        _, odd, other = running.leader_first()
        for headers, cause in (({}, "X-Hub-Signature-256 is missing"), ({"Content-Length": "9999999"}, "1048576")):
            response = odd.request("POST", "/hooks/deploy", b"{}", headers={"Via": "1.1 proxy", **headers})
            assert "X-Hub" not in response.json()["detail"]
            shown = status_with(other, cause)
            assert (shown.returncode, shown.stdout, cause in shown.stderr) == (0, FINE, True)
            odd.expect_log("a delivery to a hook was refused", cause=cause)

        odd.stop()
        odd.start(SlimFaas__Runner=second_runner, SlimFaas__JobsConfiguration=configuration({"deploy": HOOK}))
        running.ready()
        for member in running:
            status_with(member, "has removed this job")
            shown = status_with(member, f"one for {odd.name}")
            assert (shown.returncode, "different runners" in shown.stdout) == (1, True)
            assert "notice: new: " in shown.stderr
        running.until(lambda: command(other, "cluster", "status").returncode == 0, "the warning keeps the exit code")
        assert "different runners" in command(other, "cluster", "status").stderr
        running.leader().expect_log("new problem", problem="different runners")

        odd.stop()
        odd.start()
        running.ready()
        running.until(lambda: not any(each.client.attention() for each in running), "all entries have ended")
