"""Nodes on Kubernetes, with TLS, stay within the memory of their pods at the default limits. This decides the defaults.

Each default can be reached. When all are driven at once, the memory budget refuses the rest, and no node is killed.
Nor is one killed if all schedules fail and are reported by mail. Schedules with an alias and a parameter are larger, so
the budget may refuse the last of them.
"""

import pytest

from slimjobs.core.configuration.settings.settings import SETTINGS
from slimjobs.http.metrics.table import LIMITS
from tests.cluster.control_plane import control_plane
from tests.e2e.support.cgroups import POD_MIB
from tests.e2e.support.limit_scenario import (
    run_customers_that_catch_up,
    run_failing_customers,
    run_failing_schedules,
    run_scenario,
)

NOT_DRIVEN = {
    "definition_queued_jobs": "has no default, and is below queued_jobs",
    "external_requests": "has no default",
    "disk": "is not memory",
    "memory_bytes": "is the budget itself",
}
DRIVEN = LIMITS.keys() - NOT_DRIVEN.keys()
"""A new entry in `LIMITS` fails the test until the scenario reaches it."""

CUSTOMERS_IN_A_POD = 8000
"""As docs/performance.md says."""

pytestmark = pytest.mark.real_start


def test_nodes_fit_pods_at_default_limits(tmp_path, record_property):
    with control_plane(tmp_path / "plane") as plane:
        alone, together = run_scenario(plane, tmp_path, POD_MIB, record_property)
    assert alone.refused == set()
    assert DRIVEN - alone.reached == set()
    assert DRIVEN - together.reached - together.refused == set()


@pytest.mark.release_check
def test_failing_schedules_with_mail_fit_pods(tmp_path, record_property):
    with control_plane(tmp_path / "plane") as plane:
        peaks = run_failing_schedules(plane, tmp_path, POD_MIB)
    record_property("peaks", peaks)
    assert max(peaks) < POD_MIB


@pytest.mark.release_check
def test_schedules_of_customers_are_refused_before_a_node_is_killed(tmp_path, record_property):
    with control_plane(tmp_path / "plane") as plane:
        accepted, outcome, peaks = run_failing_customers(plane, tmp_path, POD_MIB)
    record_property("accepted and peaks", (accepted, peaks))
    assert accepted >= CUSTOMERS_IN_A_POD
    assert "schedules" in outcome.reached | outcome.refused
    assert max(peaks) < POD_MIB


@pytest.mark.release_check
def test_customers_that_catch_up_fit_pods_while_all_miss_a_month(tmp_path, record_property):
    with control_plane(tmp_path / "plane") as plane:
        accepted, missing, peaks = run_customers_that_catch_up(plane, tmp_path, POD_MIB, CUSTOMERS_IN_A_POD, days=30)
    record_property("peaks", peaks)
    assert accepted == CUSTOMERS_IN_A_POD
    assert missing == 30 * CUSTOMERS_IN_A_POD
    assert max(peaks) < POD_MIB


def test_limits_table_covers_all_settings():
    not_memory = {
        "SlimFaas__MaxOutputBytes",
        "SlimFaas__MaxStoredOutputBytes",
        "SlimFaas__MaxClockSkewSeconds",
        "SlimData__MaxBytes",
    }
    limits = {each.key for each in SETTINGS if "__Max" in each.key} - not_memory
    assert {key for key in limits if not any(f"`{key}`" in meaning for meaning in LIMITS.values())} == set()
