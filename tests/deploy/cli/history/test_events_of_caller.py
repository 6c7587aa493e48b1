"""`slimjobs events --caller` gives the whole answer, or says that it cannot."""

import json

import pytest

from tests.http.support.roles import token_of, write_tokens
from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow

JOBS = {"smoke": {"Command": ["true"]}}


def test_cancellation_and_deletion_are_listed_for_administrators(tmp_path):
    with node(tmp_path / "data", JOBS, SlimFaas__AccessTokenFile=str(write_tokens(tmp_path / "tokens"))) as served:
        operator = {"SLIMJOBS_URL": served.url, "SLIMJOBS_TOKEN": token_of("operate")}
        assert slimjobs("queue", "pause", "smoke", "--url", served.url).returncode == 0
        runs = [served.trigger("smoke"), served.trigger("smoke")]
        for command, run in zip(("cancel", "delete"), runs, strict=True):
            assert slimjobs(command, run, **operator).returncode == 0
        listed = slimjobs("events", "--caller", "operate", "--json", "--url", served.url)
        assert ([json.loads(line)["Id"] for line in listed.stdout.splitlines()], listed.stderr) == (runs, "")
        refused = slimjobs("events", "--caller", "operate", **operator)
        assert (refused.returncode, "Only administrators" in refused.stderr) == (1, True)
        nobody = slimjobs("events", "--caller", "nobody", "--url", served.url)
        assert (nobody.returncode, nobody.stdout, nobody.stderr) == (0, "", "no events of this caller found\n")
        empty = slimjobs("events", "--caller", "", "--url", served.url)
        assert (empty.returncode, empty.stdout) == (2, "")


def test_dropped_beginning_is_named_with_its_time(tmp_path):
    retention = {"SlimData__SnapshotIntervalEntries": "10", "SlimData__RetentionBytes": "0"}
    with node(tmp_path, JOBS, SlimData__RetentionDays="0", **retention) as served:
        served.ready()
        while (tmp_path / "segment-000000000001.log").exists():
            served.client.request("DELETE", f"/job/smoke/{served.trigger('smoke', 'x' * 130_000)}")
        served.stop()
    with node(tmp_path, JOBS) as served:
        for period, code in (([], 0), (["--since", "7d"], 1)):
            printed = slimjobs("events", "--caller", "bob", *period, "--url", served.url)
            assert (printed.returncode, "incomplete" in printed.stderr) == (code, True)
            assert "the search began at 20" in printed.stderr
