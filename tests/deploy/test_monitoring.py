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
from tests.deploy.support.nodes import Node, node

MONITORING: Final = Path(__file__).parents[2] / "deploy" / "monitoring"
OF_TARGET: Final = {"job": {"slimjobs"}, "instance": {"127.0.0.1"}}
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
OF_LOG: Final = {PREFIX + metric.name for metric in METRICS if metric.origin is Origin.LOG}


@pytest.fixture(scope="module")
def series(tmp_path_factory: pytest.TempPathFactory) -> Series:
    """The series of a node that ran jobs. It has no API server, so those series come from the table."""
    definitions = {"quick": {"Command": ["/bin/true"]}, "broken": {"Command": ["/bin/false"], "BackoffLimit": 0}}
    jobs = {"Configurations": definitions, "Schedules": {"quick": [{"Schedule": "@yearly"}]}}
    directory = str(tmp_path_factory.mktemp("monitored"))
    monitored = Node({"SlimData__Directory": directory, "SlimFaas__JobsConfiguration": json.dumps(jobs)})
    try:
        monitored.until_status("quick", monitored.trigger("quick"), "Succeeded")
        monitored.until_status("broken", monitored.trigger("broken"), "Failed")
        page = b"".join(monitored.client.stream("/metrics")).decode()
    finally:
        monitored.kill()
    told = {name: {label: set[str]() for label in labels} for name, labels in _of_api_server()}
    for family in text_string_to_metric_families(page):
        for sample in family.samples:
            labels = told.setdefault(sample.name, {})
            for label, value in sample.labels.items():
                labels.setdefault(label, set()).add(value)
    return told


def _of_api_server() -> Iterator[tuple[str, tuple[str, ...]]]:
    [metric] = [metric for metric in METRICS if metric.name == "kubernetes_request_seconds"]
    yield f"{PREFIX}{metric.name}_count", metric.labels
    yield f"{PREFIX}{metric.name}_bucket", (*metric.labels, "le")


@pytest.mark.parametrize(("title", "expression"), EXPRESSIONS, ids=[title for title, _ in EXPRESSIONS])
def test_what_is_asked_for_is_there(title: str, expression: str, series: Series) -> None:
    parts: list[promql.Expr] = []
    promql.walk(promql.parse(expression), parts.append)
    selectors = [part for part in parts if isinstance(part, promql.VectorSelector)]
    assert selectors
    for selector in selectors:
        name = str(selector.name)
        assert name in series, f"no node tells {name}"
        labels = {**series[name], **OF_TARGET}
        for matcher in selector.matchers.matchers:
            assert matcher.name in labels, f"{name} has no label {matcher.name}"
            if WORDS.fullmatch(matcher.value):
                assert set(matcher.value.split("|")) <= labels[matcher.name], matcher
    grouped = {label for part in parts if isinstance(part, promql.AggregateExpr) for label in _kept(part)}
    assert grouped <= OF_TARGET.keys() | {label for each in selectors for label in series[str(each.name)]}


def _kept(part: promql.AggregateExpr) -> list[str]:
    return [] if part.modifier is None else part.modifier.labels


@pytest.mark.parametrize(("title", "expression"), EXPRESSIONS, ids=[title for title, _ in EXPRESSIONS])
def test_what_is_the_same_at_every_node_is_never_summed_up_over_them(title: str, expression: str) -> None:
    around: list[promql.Expr] = []
    innermost: dict[str, str] = {}

    def enter(part: promql.Expr) -> None:
        if isinstance(part, promql.VectorSelector):
            aggregations = [each for each in around if isinstance(each, promql.AggregateExpr)]
            innermost[str(part.name)] = str(aggregations[-1].op) if aggregations else ""
        around.append(part)

    def leave(_: promql.Expr) -> None:
        around.pop()

    promql.walk(promql.parse(expression), enter, leave)
    of_log = {name for name in innermost if name.removesuffix("_bucket") in OF_LOG}
    assert {innermost[name] for name in of_log} <= {"max"}


def test_what_is_counted_in_the_log_outlives_the_node(tmp_path: Path) -> None:
    accepted = f'{PREFIX}accepted_total{{definition="quick"}} 2.0'.encode()
    for runs in (2, 0):
        with node(tmp_path, {"quick": {"Command": ["/bin/true"]}}) as started:
            for _ in range(runs):
                started.trigger("quick")
            assert accepted in b"".join(started.ready().client.stream("/metrics")).splitlines()


def test_an_alert_says_how_bad_it_is_what_is_wrong_and_what_to_do() -> None:
    for group in yaml.safe_load((MONITORING / "alerts.yaml").read_text())["groups"]:
        for rule in group["rules"]:
            assert rule["labels"]["severity"] in {"critical", "warning"}
            assert rule["annotations"].keys() == {"summary", "description"}


def test_panels_have_names_of_their_own_and_do_not_lie_on_each_other() -> None:
    shown = list(panels())
    assert len({panel["id"] for panel in shown}) == len({panel["title"] for panel in shown}) == len(shown)
    taken: set[tuple[int, int]] = set()
    for panel in shown:
        place = panel["gridPos"]
        cells = {
            (column, line)
            for column in range(place["x"], place["x"] + place["w"])
            for line in range(place["y"], place["y"] + place["h"])
        }
        assert not cells & taken, panel["title"]
        taken |= cells
