"""Named tokens on a real node, with the command line, and with a file that changes as a mounted Secret does."""

import json
import secrets

import pytest

from slimjobs.deploy.exits import ExitCode
from tests.support.nodes import node, slimjobs
from tests.support.processes import until

pytestmark = pytest.mark.slow

OLD, NEW = secrets.token_hex(32), secrets.token_urlsafe(32)
JOBS = {"secret": {"Command": ["true"], "Visibility": "Private"}}


def mount(directory, version, text):
    """The kubelet writes each version into a new folder, and replaces the link to it."""
    (directory / version).mkdir()
    (directory / version / "tokens").write_text(text)
    (directory / "next").symlink_to(version)
    (directory / "next").rename(directory / "current")


def test_token_names_the_actor_and_is_rotated_without_restart(tmp_path):
    mount(tmp_path, "1", f"alice:{OLD}\n")
    settings = {"SlimFaas__AccessTokenFile": f"{tmp_path}/current/tokens", "SlimFaas__TrustedNetworks": "192.0.2.0/24"}
    with node(tmp_path / "data", JOBS, SlimFaas__LogLevel="debug", **settings) as served:
        assert slimjobs("run", "secret", SLIMJOBS_URL=served.url, SLIMJOBS_TOKEN=OLD).returncode == 0
        mount(tmp_path, "2", f"alice:{NEW}\n{OLD}\n")
        served.expect_log("read the changed access tokens")
        refused = slimjobs("run", "secret", SLIMJOBS_URL=served.url, SLIMJOBS_TOKEN=OLD)
        assert (refused.returncode, "token is not accepted" in refused.stderr) == (ExitCode.FAILED, True)
        signed_in = {"Authorization": f"Bearer {NEW}"}
        [run] = served.client.request("GET", "/runs?caller=alice", None, signed_in).body
        assert (run["Caller"]["Kind"], run["Caller"]["User"]) == ("Internal", "alice")
        [problem] = until(lambda: served.get("/jobs/status", headers=signed_in)["Problems"], "the problem is listed")
        assert "line 2" in problem
        served.stop()
    stored = b"".join(each.read_bytes() for each in (tmp_path / "data").rglob("*") if each.is_file())
    assert [token for token in (OLD, NEW) if token in json.dumps(served.messages) or token.encode() in stored] == []


def test_node_does_not_start_with_a_weak_token(tmp_path):
    (tmp_path / "tokens").write_text("alice:hunter2\n")
    failed = slimjobs(
        "serve",
        SlimFaas__AccessTokenFile=str(tmp_path / "tokens"),
        SlimData__Directory=str(tmp_path),
        SlimFaas__HttpPort="0",
    )
    assert (failed.returncode, "line 1" in failed.stderr, "hunter2" in failed.stderr) == (ExitCode.USAGE, True, False)
