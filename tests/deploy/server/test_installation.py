"""A node in a pod derives its installation from its StatefulSet."""

import pytest

from slimjobs.core.configuration.settings import setting_types
from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.stateful_set import StatefulSet
from slimjobs.deploy.cli.arguments.options import load_settings
from slimjobs.deploy.server.installation import with_installation
from slimjobs.deploy.server.peer_discovery import OwnPod
from tests.support.nodes import slimjobs


@pytest.fixture
def installation(monkeypatch):
    def derive(stateful_set=None, host="host", namespace="jobs", **variables):
        for name, value in {"SlimFaas__Namespace": "jobs", "SlimFaas__Orchestrator": "Kubernetes", **variables}.items():
            monkeypatch.setenv(name, value)
        pod = OwnPod(StatefulSet(stateful_set, namespace, "service", 3), 1) if stateful_set else None
        return with_installation(load_settings({}), Environment(host, namespace=namespace), pod).installation

    return derive


def test_installation_is_the_stateful_set_unless_set(installation):
    assert installation() is None
    assert installation("blue") == "blue"
    assert installation("blue", SlimFaas__Installation="green") == "green"


def test_other_namespaces_get_distinct_labels(installation):
    names = {installation("s" * 50, namespace=each) for each in ("jobs", "a", "n" * 62 + "1", "n" * 62 + "2")}
    assert len(names) == 4
    assert {setting_types.LABEL_VALUE.read(name) for name in names} == names


@pytest.mark.parametrize(
    ("host", "peers", "expected"),
    [
        ("blue-1", "blue-0=10.0.0.1:3262,blue-1=10.0.0.2:3262", "blue"),
        ("blue-1", "a=blue-0.blue:3262,blue-1=blue-1.blue:3262", "blue"),
        ("blue-1", "blue-1=127.0.0.1:3262", None),  # blue-0 is another installation
        ("blue-7d4b9c8f6d-x2k4p", "blue-1=127.0.0.1:3262", None),
    ],
)
def test_installation_from_peers_needs_pod_zero(installation, host, peers, expected):
    assert installation(host=host, SlimData__Name="blue-1", SlimData__Peers=peers) == expected


@pytest.mark.slow
def test_invalid_installation_is_refused():
    refused = slimjobs("serve", SlimFaas__Installation="no/label")
    assert refused.returncode == 2
    assert "SlimFaas__Installation" in refused.stderr
    assert "label value" in refused.stderr
