"""The dashboard and alerts use only what exists: each expression is PromQL, and a real node has each series in it."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import promql_parser as promql
import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from slimjobs.http.metrics.table import METRICS, PREFIX, Origin
from tests.support.nodes import Node, node

MONITORING: Final = Path(__file__).parents[2] / "deploy" / "monitoring"
TARGET_LABELS: Final = {"job": {"slimjobs"}, "instance": {"127.0.0.1"}}
"""The labels that Prometheus adds to everything that it scrapes."""

WORDS: Final = re.compile(r"\w+(\|\w+)*")
VARIABLES: Final = {"$__rate_interval": "5m", "$job": "slimjobs"}

Series = Mapping[str, Mapping[str, set[str]]]
"""The labels of each series, with their values."""


def alerts() -> Iterator[tuple[str, str]]:
    for group in yaml.safe_load((MONITORING / "alerts.yaml").read_text())["groups"]:
        for rule in group["rules"]:
            yield rule["alert"], rule["expr"]


def panels() -> Iterator[Mapping[str, Any]]:
    for panel in json.loads((MONITORING / "dashboard.json").read_text())["panels"]:
        if panel["type"] != "row":
            yield panel


def queries() -> Iterator[tuple[str, str]]:
    for panel in panels():
        for target in panel["targets"]:
            expression = target["expr"]
            for variable, value in VARIABLES.items():
                expression = expression.replace(variable, value)
            yield f"{panel['title']} {target['refId']}", expression


EXPRESSIONS: Final = [*alerts(), *queries()]
LOG_METRICS: Final = {PREFIX + metric.name for metric in METRICS if metric.origin is Origin.LOG}


@pytest.fixture(scope="module")
def series(tmp_path_factory: pytest.TempPathFactory) -> Series:
    """The series of a node that ran jobs. It has no API server, so those series come from the table."""
    definitions = {"quick": {"Command": ["/bin/true"]}, "broken": {"Command": ["/bin/false"], "BackoffLimit": 0}}
    jobs = {"Configurations": definitions, "Schedules": {"quick": [{"Schedule": "@yearly"}]}}
    definitions["quick"]["Notify"] = ["ops"]
    jobs["Webhooks"] = {"ops": {"UrlVariable": "UNSET"}}
    directory = str(tmp_path_factory.mktemp("monitored"))
    with Node({"SlimData__Directory": directory, "SlimFaas__JobsConfiguration": json.dumps(jobs)}) as monitored:
        monitored.until_status("quick", monitored.trigger("quick"), "Succeeded")
        monitored.until_status("broken", monitored.trigger("broken"), "Failed")
        monitored.client.request("PUT", "/archives/9f86d081884c7d65", {"Through": 1})
        page = b"".join(monitored.client.stream("/metrics")).decode()
    found = {name: {label: set[str]() for label in labels} for name, labels in _api_server_series()}
    for family in text_string_to_metric_families(page):
        for sample in family.samples:
            labels = found.setdefault(sample.name, {})
            for label, value in sample.labels.items():
                labels.setdefault(label, set()).add(value)
    return found


def _api_server_series() -> Iterator[tuple[str, tuple[str, ...]]]:
    [metric] = [metric for metric in METRICS if metric.name == "kubernetes_request_seconds"]
    yield f"{PREFIX}{metric.name}_count", metric.labels
    yield f"{PREFIX}{metric.name}_bucket", (*metric.labels, "le")


@pytest.mark.parametrize(("title", "expression"), EXPRESSIONS, ids=[title for title, _ in EXPRESSIONS])
def test_expression_uses_existing_series(title: str, expression: str, series: Series) -> None:
    parts: list[promql.Expr] = []
    promql.walk(promql.parse(expression), parts.append)
    selectors = [part for part in parts if isinstance(part, promql.VectorSelector)]
    assert selectors
    for selector in selectors:
        name = str(selector.name)
        assert name in series, f"no node exports {name}"
        labels = {**series[name], **TARGET_LABELS}
        for matcher in selector.matchers.matchers:
            assert matcher.name in labels, f"{name} has no label {matcher.name}"
            if WORDS.fullmatch(matcher.value):
                assert set(matcher.value.split("|")) <= labels[matcher.name], matcher
    grouped = {label for part in parts if isinstance(part, promql.AggregateExpr) for label in _grouping_labels(part)}
    assert grouped <= TARGET_LABELS.keys() | {label for each in selectors for label in series[str(each.name)]}


def _grouping_labels(part: promql.AggregateExpr) -> list[str]:
    return [] if part.modifier is None else part.modifier.labels


@pytest.mark.parametrize(("title", "expression"), EXPRESSIONS, ids=[title for title, _ in EXPRESSIONS])
def test_log_metrics_are_never_summed(title: str, expression: str) -> None:
    enclosing: list[promql.Expr] = []
    innermost: dict[str, str] = {}

    def enter(part: promql.Expr) -> None:
        if isinstance(part, promql.VectorSelector):
            aggregations = [each for each in enclosing if isinstance(each, promql.AggregateExpr)]
            innermost[str(part.name)] = str(aggregations[-1].op) if aggregations else ""
        enclosing.append(part)

    def leave(_: promql.Expr) -> None:
        enclosing.pop()

    promql.walk(promql.parse(expression), enter, leave)
    log_series = {name for name in innermost if name.removesuffix("_bucket") in LOG_METRICS}
    assert {innermost[name] for name in log_series} <= {"max"}


@pytest.mark.slow
def test_log_counters_survive_a_restart(tmp_path: Path) -> None:
    accepted = f'{PREFIX}accepted_total{{definition="quick"}} 2.0'.encode()
    for runs in (2, 0):
        with node(tmp_path, {"quick": {"Command": ["/bin/true"]}}) as started:
            for _ in range(runs):
                started.trigger("quick")
            assert accepted in b"".join(started.ready().client.stream("/metrics")).splitlines()


def test_alerts_have_severity_and_description() -> None:
    for group in yaml.safe_load((MONITORING / "alerts.yaml").read_text())["groups"]:
        for rule in group["rules"]:
            assert rule["labels"]["severity"] in {"critical", "warning"}
            assert rule["annotations"].keys() == {"summary", "description"}


def test_panels_are_unique_and_do_not_overlap() -> None:
    shown = list(panels())
    assert len({panel["id"] for panel in shown}) == len({panel["title"] for panel in shown}) == len(shown)
    taken: set[tuple[int, int]] = set()
    for panel in shown:
        position = panel["gridPos"]
        cells = {
            (column, line)
            for column in range(position["x"], position["x"] + position["w"])
            for line in range(position["y"], position["y"] + position["h"])
        }
        assert not cells & taken, panel["title"]
        taken |= cells


def test_chart_has_a_copy_of_the_alerts() -> None:
    copy = MONITORING.parent / "chart" / "alerts.yaml"
    assert copy.read_text() == (MONITORING / "alerts.yaml").read_text(), "cp deploy/monitoring/alerts.yaml deploy/chart"
