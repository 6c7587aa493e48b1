"""`slimjobs show` advises a dismissal that gives up only the run that it shows."""

import re
from datetime import timedelta

import pytest

from slimjobs.testing import AttemptOutcome, Simulation
from tests.support.nodes import slimjobs

pytestmark = pytest.mark.slow


def test_advised_dismissal_leaves_the_other_days():
    report = {"Command": ["true"], "BackoffLimit": 0, "CatchUpSeconds": 604_800}
    with Simulation(
        {"Configurations": {"report": report}, "Schedules": {"report": [{"Schedule": "0 6 * * *"}]}}
    ) as sim:
        sim.job("report", behaviour=lambda _: AttemptOutcome(exit_code=1))
        sim.advance(timedelta(days=3))
        first, *others = (attempt.run_id for attempt in sim.attempts)
        advice = re.search(r"slimjobs (dismiss \S+)", slimjobs("show", first, SLIMJOBS_URL=sim.url).stdout)[1]
        assert slimjobs(*advice.split(), SLIMJOBS_URL=sim.url).returncode == 0
        assert {each["Id"] for each in sim.client.request("GET", "/runs?unresolved=all").body} == set(others)
        assert slimjobs("status", SLIMJOBS_URL=sim.url).returncode == 1
