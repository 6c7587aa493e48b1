"""Prometheus' own rule tester evaluates the alerts about missing nodes, faults and failing runs."""

import json
import subprocess
from pathlib import Path

import pytest

ALERTS = Path(__file__).parents[2] / "deploy" / "monitoring" / "alerts.yaml"
UP, DOWN, RESTARTED = "{0}x1600", "{0}x4 stale", "{0}x4 stale _x1 {0}x1600"
"""A gauge that is scraped every minute."""


@pytest.mark.parametrize(
    ("clusters", "minute", "firing"),
    [
        ({"a": [UP, UP, UP]}, 15, []),
        ({"a": [UP]}, 15, []),
        ({"a": [UP, UP, RESTARTED]}, 11, []),
        ({"a": [UP, UP, DOWN]}, 15, [("SlimjobsNodeIsDown", "a")]),
        ({"a": [DOWN, DOWN, DOWN]}, 15, [("SlimjobsIsDown", "a")]),
        ({"a": [DOWN], "b": [UP]}, 15, [("SlimjobsIsDown", "a")]),
        ({"a": [DOWN]}, 1500, [("SlimjobsIsDown", "")]),
    ],
)
def test_alerts_fire_for_missing_nodes_only(clusters, minute, firing, tmp_path):
    series = [
        {"series": f'slimfaas_jobs_{name}{{job="{job}",instance="{number}"}}', "values": values.format(value)}
        for job, nodes in clusters.items()
        for number, values in enumerate(nodes)
        for name, value in (("ready", 1), ("leads", int(number == 0)), ("voters", len(nodes)))
        if name != "voters" or number == 0  # the other nodes are of 0.1.0, which lacks this metric
    ]
    assert_firing(series, minute, firing, tmp_path)


@pytest.mark.parametrize(("items", "firing"), [("0 1x70", [("SlimjobsWorkIsMissing", "a")]), ("0x20 1x50", [])])
def test_missing_work_fires_after_an_hour(items, firing, tmp_path):
    series = [{"series": 'slimfaas_jobs_missing_times{job="a",instance="0",definition="invoice"}', "values": items}]
    series += [{"series": f'slimfaas_jobs_{name}{{job="a"}}', "values": "1x70"} for name in ("ready", "leads")]
    assert_firing(series, 65, firing, tmp_path)


@pytest.mark.parametrize(("of_leader", "firing"), [("0 1x20", [("SlimjobsHasFaults", "a")]), ("0x8 1x2", [])])
def test_alert_fires_for_a_lasting_fault_at_one_node(of_leader, firing, tmp_path):
    series = [
        {"series": f'slimfaas_jobs_{name}{{job="a",instance="{number}"}}', "values": values}
        for name, number, values in (
            ("ready", 0, "1x20"),
            ("leads", 0, "1x20"),
            ("faults", 0, of_leader),
            ("faults", 1, "0x20"),
        )
    ]
    assert_firing(series, 10, firing, tmp_path)


def failing_runs(definition, failures, successes, in_a_row):
    """Three nodes, with these failures and successes in each minute. An older node has None `in_a_row`."""
    values = {
        "ready{": "1x40",
        "leads{": "1x40",
        f'outcomes_total{{definition="{definition}",outcome="BackoffLimitExceeded",': f"0+{failures}x40",
        f'outcomes_total{{definition="{definition}",outcome="Succeeded",': f"0+{successes}x40",
        f'consecutive_failures{{definition="{definition}",': in_a_row,
    }
    return [
        {"series": f'slimfaas_jobs_{start}job="a",instance="{number}"}}', "values": each}
        for start, each in values.items()
        for number in range(3)
        if each is not None
    ]


@pytest.mark.parametrize(
    ("definition", "failures", "successes", "in_a_row", "fires"),
    [
        ("(others)", 1, 100, "0+1x40", True),
        ("(hidden)", 1, 100, "0+1x40", True),
        ("(others)", 1, 100, "4x40", False),
        ("(others)", 0, 100, "9x40", False),
        ("(others)", 2, 1, None, True),
        ("(others)", 1, 2, None, False),
        ("report", 1, 100, "5x40", False),
        ("report", 2, 1, "2x40", True),
    ],
)
def test_alert_fires_for_failing_runs(definition, failures, successes, in_a_row, fires, tmp_path):
    series = failing_runs(definition, failures, successes, in_a_row)
    assert_firing(series, 35, [("SlimjobsRunsFail", "a")] * fires, tmp_path)


@pytest.mark.parametrize(
    ("definition", "summary", "command"),
    [
        ("(others)", "A job among (others) keeps failing", "history --failed"),
        ("report", "Most runs of report failed within the last half hour", "list report"),
    ],
)
def test_alert_for_failing_runs_names_a_command_that_works(definition, summary, command, tmp_path):
    description = f"slimjobs {command} shows the reasons, and slimjobs logs the output."
    alert = {
        "exp_labels": {"job": "a", "definition": definition, "severity": "warning"},
        "exp_annotations": {"summary": summary, "description": description},
    }
    check = {"alertname": "SlimjobsRunsFail", "eval_time": "35m", "exp_alerts": [alert]}
    run_promtool(failing_runs(definition, 1, 0, "0+1x40"), tmp_path, alert_rule_test=[check])


def assert_firing(series, minute, firing, tmp_path):
    check = {
        "expr": 'count by (alertname, job) (ALERTS{alertstate="firing"})',
        "eval_time": f"{minute}m",
        "exp_samples": [
            {"labels": f'{{alertname="{name}"{f",job={job!r}" * bool(job)}}}', "value": 1} for name, job in firing
        ],
    }
    run_promtool(series, tmp_path, promql_expr_test=[check])


def run_promtool(series, tmp_path, **checks):
    test = {"interval": "1m", "input_series": series, **checks}
    file = tmp_path / "test.yaml"
    file.write_text(json.dumps({"rule_files": [str(ALERTS)], "tests": [test]}))
    result = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
