"""The Helm chart, rendered by Helm's own engine."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import Any, Final

import yaml

from tests.cluster.binary import HELM, built
from tests.e2e.support.manifests import KINDS, Manifest, identity

CHART: Final = Path(__file__).parents[3] / "deploy" / "chart"


def helm(
    name: str, namespace: str, values: Mapping[str, Any], cluster: Sequence[str] = (), chart: Path = CHART
) -> subprocess.CompletedProcess[str]:
    """Render the chart with Helm's engine; without `cluster`, as `helm template` does."""
    command = [str(built(HELM)), str(chart), name, namespace, *cluster]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False)


def rendered(
    name: str, namespace: str, values: Mapping[str, Any], cluster: Sequence[str] = (), chart: Path = CHART
) -> Mapping[str, str]:
    result = helm(name, namespace, values, cluster, chart)
    assert result.returncode == 0, result.stderr
    texts: Mapping[str, str] = json.loads(result.stdout)
    return texts


def notes(name: str, namespace: str, **values: Any) -> str:
    """What Helm prints after it has installed the release."""
    return rendered(name, namespace, values)["slimjobs/templates/NOTES.txt"]


def release(
    name: str, namespace: str, cluster: Sequence[str] = (), chart: Path = CHART, **values: Any
) -> list[Manifest]:
    """The objects of a release, each in the namespace where Helm creates it."""
    texts = [text for file, text in rendered(name, namespace, values, cluster, chart).items() if file.endswith(".yaml")]
    objects: list[Manifest] = [*chain.from_iterable(map(yaml.safe_load_all, texts))]
    for each in objects:
        if not KINDS[each["kind"]].is_global:
            each["metadata"]["namespace"] = namespace
    return in_order(objects)


def in_order(objects: list[Manifest]) -> list[Manifest]:
    return sorted(objects, key=identity)
