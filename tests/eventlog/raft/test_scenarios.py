"""Every scenario of `scenarios.json` holds."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.eventlog.raft.support.scenario import Scenario

SCENARIOS = json.loads(Path(__file__).with_name("scenarios.json").read_text())["scenarios"]


def test_scenario_count() -> None:
    assert len(SCENARIOS) == 63


@pytest.mark.parametrize("spec", SCENARIOS, ids=[spec["id"] for spec in SCENARIOS])
def test_scenario_passes(spec: dict[str, Any]) -> None:  # parsed JSON has no narrower type
    Scenario(spec).play()
