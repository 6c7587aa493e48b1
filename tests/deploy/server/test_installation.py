"""A node in a pod derives its installation from its StatefulSet, and warns if its directory is not on a volume."""

from pathlib import Path

import pytest
from structlog.testing import capture_logs

from slimjobs.core.configuration.settings import setting_types
from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.stateful_set import StatefulSet
from slimjobs.deploy.cli.arguments.options import load_settings
from slimjobs.deploy.server.installation import MOUNT_INFO, warn_without_volume, with_installation
from slimjobs.deploy.server.peer_discovery import OwnPod
from tests.support.nodes import node, slimjobs
from tests.support.ports import free_port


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


@pytest.mark.parametrize(
    ("directory", "warns"),
    [("/database", False), ("/database/new", False), ("/my data/log", False), ("/database2", True), ("/etc", True)],
)
def test_warns_only_for_a_directory_outside_every_volume(tmp_path, directory, warns):
    mount_info = tmp_path / "mountinfo"
    mount_info.write_text(
        "700 600 0:50 / / rw,relatime - overlay overlay rw\n"
        "701 700 8:16 / /database rw,relatime - ext4 /dev/sdb rw\n"
        "702 700 8:32 / /my\\040data rw,relatime - ext4 /dev/sdc rw\n"
        "703 700 8:1 /pods/1/etc-hosts /etc/hosts rw - ext4 /dev/sda1 rw\n"
    )
    with capture_logs() as messages:
        warn_without_volume(Path(directory), mount_info)
    assert ["not on a volume" in message["event"] for message in messages] == [True] * warns


@pytest.mark.slow
@pytest.mark.parametrize("in_pod", [False, True])
def test_node_warns_of_the_root_file_system_only_in_a_pod(tmp_path, in_pod):
    if tmp_path.stat().st_dev != Path("/").stat().st_dev or " /tmp " in MOUNT_INFO.read_text():
        pytest.skip("the temporary directory is on a mount of its own")
    pod = {
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        "SlimData__Name": "a",
        "SlimData__Peers": f"a=127.0.0.1:{free_port()}",
    }
    with node(tmp_path, **(pod if in_pod else {})) as serving:
        serving.ready().stop()
        assert len(serving.logged("the data directory is not on a volume")) == in_pod


def test_symbolic_link_to_a_real_mount_gives_no_warning(tmp_path):
    (tmp_path / "link").symlink_to("/proc")
    with capture_logs() as messages:
        warn_without_volume(tmp_path / "link" / "data")
    assert messages == []
