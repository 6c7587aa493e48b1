"""Today's make-up command after edits that 0.9.0 has logged."""

import json

import pytest

from tests.deploy.cli.support.commands import in_process
from tests.support.builds import CURRENT, NINTH_CODE, extract_release
from tests.support.nodes import node

pytestmark = pytest.mark.slow

DAY = "--from 2030-01-01 --to 2030-01-01 --yes --json"


def test_times_from_before_the_edits_run_once_after_the_upgrade(tmp_path, monkeypatch, capfd):
    released = extract_release(tmp_path / "released", release=NINTH_CODE)
    ledger = tmp_path / "ledger"
    job = {"Command": ["sh", "-c", f'echo "$0 $SLIMFAAS_SCHEDULED_DATE" >> {ledger}'], "AllowedOverrides": ["Args"]}

    def started(build, time, argument="edited"):
        schedules = {"declared": [{"Schedule": "0 12 1 * *", "Args": [argument]}]}
        jobs = json.dumps({"Configurations": {"report": job, "declared": job}, "Schedules": schedules})
        build = build.under("datefudge", f"2030-01-{time} UTC")
        return node(tmp_path / "data", build=build, SlimFaas__JobsConfiguration=jobs)

    def states(running, name, code):
        printed = in_process(running.url, monkeypatch, capfd)(f"schedule run {name} {DAY}", code=code)
        rows = [json.loads(line) for line in printed.out.splitlines()]
        for run in filter(None, (row["QueuedAs"] for row in rows)):
            running.client.wait(run)
        return [row["State"] for row in rows]

    with started(released, "01 09:00", "former") as old:
        for alias in ("moves", "renews"):
            old.ready().client.set_schedule(
                "report", alias, "0 18 1 * *", time_zone="America/Los_Angeles", args=[alias]
            )
    with started(released, "03 09:00") as old:
        client = old.ready().client
        client.set_schedule("report", "moves", "0 18 1 * *", time_zone="Europe/Paris", args=["moves"])
        client.set_schedule(
            "report", "renews", "0 18 1 * *", time_zone="America/Los_Angeles", args=["renews"], not_after="2030-12-31"
        )
    with started(CURRENT, "05 09:00") as upgraded:
        upgraded.ready().until(lambda: any("Successor" in row for row in upgraded.get("/changes")), "the migration")
        assert states(upgraded, "report", code=0) == ["Missed", "Missed"]
        assert states(upgraded, "declared", code=0) == ["Missed"]
        assert states(upgraded, "report", code=0) == []
    assert sorted(ledger.read_text().splitlines()) == [f"{each} 2030-01-01" for each in ("edited", "moves", "renews")]
