"""A node in a StatefulSet finds the volume of its data in its pod. Elsewhere it only warns if it sees no mount."""

import os
import re
from pathlib import Path

import pytest
import yaml
from structlog.testing import capture_logs

from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.node.host import detect_environment
from slimjobs.core.orchestrators.kubernetes.discovery import own_pod
from slimjobs.deploy.server.volume import MOUNT_INFO, find_volume
from tests.core.orchestrators.kubernetes.support.clients import api
from tests.support.api_server import FORBIDDEN, SILENCE, CannedResponse, listing
from tests.support.nodes import node
from tests.support.ports import free_port

__all__ = ["api"]

MIB = 1 << 20
POD = "slimfaas-0"
VOLUMES = [
    {"name": "small", "emptyDir": {"sizeLimit": "10Mi"}},
    {"name": "large", "emptyDir": {"sizeLimit": "1G"}},
    {"name": "memory", "emptyDir": {"sizeLimit": "8Mi", "medium": "Memory"}},
    {"name": "least", "emptyDir": {"sizeLimit": "4Mi"}},
    {"name": "tiny", "emptyDir": {"sizeLimit": "4M"}},
    {"name": "unlimited", "emptyDir": {}},
    {"name": "claim", "persistentVolumeClaim": {"claimName": f"claim-{POD}"}},
    {"name": "host", "hostPath": {"path": "/srv"}},
]


def container(mounts, name="slimfaas", variables=("SlimData__Directory",)):
    """`mounts` has the name of a volume for each path."""
    mounted = [{"name": volume, "mountPath": str(path)} for path, volume in mounts.items()]
    return {"name": name, "volumeMounts": mounted, "env": [{"name": each} for each in variables]}


def pod(*containers, volumes=VOLUMES, **spec):
    return listing({"metadata": {"name": POD}, "spec": {"containers": containers, "volumes": volumes, **spec}})


@pytest.fixture
def find(api, tmp_path, monkeypatch):
    """Returns the limit and the faults of a node that gets this response. Its mounts are in `mounted`."""
    monkeypatch.setattr("socket.gethostname", lambda: POD)

    async def find(response, mounted=(), **given):
        api.respond_with(response)
        mount_info = tmp_path / "mountinfo"
        mount_info.write_text("".join(f"7 6 8:1 / {point} rw - ext4 /dev/sda1 rw\n" for point in ("/", *mounted)))
        variables = {"SlimData__Directory": "/database", "SlimData__Peers": f"{POD}=127.0.0.1:3262", **given}
        settings = read_settings(variables, {}, detect_environment({})).settings
        found, faults = await find_volume(settings, variables | api.environment, api.service_account, mount_info)
        return found.max_bytes, faults

    return find


@pytest.mark.parametrize(
    ("mounts", "limit"),
    [
        ({"/database": "small"}, 10 * MIB),
        ({"database/": "small"}, 10 * MIB),
        ({"/database": "large"}, 10**9),
        ({"/database": "memory"}, 8 * MIB),
        ({"/database": "least"}, 4 * MIB),
        ({"/database": "tiny"}, None),
        ({"/database": "unlimited"}, None),
        ({"/database": "claim", "/tmp": "small"}, None),
        ({"/database": "host"}, None),
        ({"/database": "claim", "/database/node": "small"}, 10 * MIB),
        ({"/database/node": "claim", "/database": "small"}, None),
        ({"/database": "claim", "/database/node/runner": "small"}, None),
    ],
)
async def test_limit_is_that_of_the_innermost_mount(find, mounts, limit):
    assert await find(pod(container(mounts)), SlimData__Directory="/database/node") == (limit, ())


def limited(written, limit, **more):
    return {**written, "resources": {"limits": {"cpu": "1", "ephemeral-storage": limit}}, **more}


OWN = container({"/database": "unlimited"})
OTHER = container({}, "other", ())
ONLY_DATA = [{"name": "unlimited", "emptyDir": {}}]


@pytest.mark.parametrize(
    ("containers", "init_containers", "mib"),
    [
        pytest.param([limited(OWN, "250Mi")], [], 150, id="own"),
        pytest.param([limited(OWN, "300Mi"), OTHER], [], 150, id="logs of another container"),
        pytest.param([limited(OWN, "200Mi"), limited(OTHER, "100Mi")], [], 150, id="sum"),
        pytest.param([OWN, limited(OTHER, "300Mi")], [], 150, id="limit of another container"),
        pytest.param([limited(OWN, "200Mi")], [limited(OTHER, "100Mi", restartPolicy="Always")], 150, id="sidecar"),
        pytest.param([limited(OWN, "250Mi")], [limited(OTHER, "100Mi")], 150, id="smaller init container"),
        pytest.param([OWN], [limited(OTHER, "250Mi")], 150, id="larger init container"),
        pytest.param(
            [OWN],
            [limited(OTHER, "50Mi", restartPolicy="Always"), limited(OTHER, "250Mi")],
            150,
            id="init container after a sidecar",
        ),
        pytest.param([limited(OWN, "40Mi")], [], 10, id="less than the logs"),
        pytest.param([limited(OWN, "8Mi")], [], 4, id="less than the smallest volume"),
    ],
)
async def test_data_leaves_room_within_the_pods_ephemeral_storage(find, containers, init_containers, mib):
    assert await find(pod(*containers, initContainers=init_containers, volumes=ONLY_DATA)) == (mib * MIB, ())


async def test_other_empty_dirs_on_disk_count_against_ephemeral_storage(find):
    volumes = [*ONLY_DATA, VOLUMES[0], VOLUMES[2]]
    assert await find(pod(limited(OWN, "260Mi"), volumes=volumes)) == (150 * MIB, ())


@pytest.mark.parametrize(
    ("volume", "limit"),
    [
        ({"emptyDir": {"sizeLimit": "10Mi"}}, 10 * MIB),
        ({"emptyDir": {"sizeLimit": "250Mi"}}, 150 * MIB),
        ({"emptyDir": {"sizeLimit": "1Gi", "medium": "Memory"}}, 1024 * MIB),
        ({"emptyDir": {"medium": "Memory"}}, None),
        ({"persistentVolumeClaim": {"claimName": "data"}}, None),
        ({"hostPath": {"path": "/srv"}}, None),
    ],
)
async def test_lowest_limit_that_applies_to_the_volume_counts(find, volume, limit):
    own = limited(container({"/database": "data"}), "250Mi")
    assert await find(pod(own, volumes=[{"name": "data", **volume}])) == (limit, ())


@pytest.mark.parametrize(("own", "mib"), [(limited(container({}), "250Mi"), 150), (container({}), 675)])
async def test_data_on_no_volume_keeps_to_the_limits_of_its_container_and_pod(find, own, mib):
    limit, [fault] = await find(pod(own, limited(OTHER, "1000Mi"), volumes=[]))
    assert limit == mib * MIB
    assert fault.kind == "NoVolume"


async def test_setting_takes_precedence(find):
    assert await find(pod(container({"/database": "small"})), SlimData__MaxBytes="6Mi") == (6 * MIB, ())


async def test_relative_directory_and_symbolic_links_are_resolved(find, tmp_path, monkeypatch):
    (tmp_path / "data").symlink_to("real/node")
    (tmp_path / "mount").symlink_to("real")
    monkeypatch.chdir(tmp_path)
    assert await find(pod(container({tmp_path / "mount": "small"})), SlimData__Directory="./data") == (10 * MIB, ())


async def test_link_that_leaves_the_volume_is_a_fault(find, tmp_path):
    (tmp_path / "volume").mkdir()
    (tmp_path / "volume" / "data").symlink_to("/elsewhere")
    _, [fault] = await find(
        pod(container({tmp_path / "volume": "small"})), SlimData__Directory=str(tmp_path / "volume" / "data")
    )
    assert 'mountPath: "/elsewhere"' in fault.remedy


@pytest.mark.parametrize(
    ("backups", "limit"),
    [("/database/backups", 10 * MIB), ("/other", 10 * MIB), ("/nowhere", 10 * MIB), ("/by-sub-path", 7.5 * MIB)],
)
async def test_backups_beside_the_data_get_a_share_of_its_volume(find, backups, limit):
    mounts = {"/database": "small", "/by-sub-path": "small", "/other": "large"}
    assert await find(pod(container(mounts)), SlimData__BackupDirectory=backups) == (limit, ())


async def test_mounts_of_a_sidecar_do_not_count(find):
    sidecar = container({"/database": "small"}, "proxy", ["PROXY_PORT"])
    assert await find(pod(sidecar, container({"/database": "claim"})), ["/database"]) == (None, ())
    _, [fault] = await find(pod(sidecar, container({})))
    assert "to the container slimfaas," in fault.remedy


async def test_container_without_variables_is_known_by_its_mounts(find):
    containers = container({"/certificates": "memory"}, "proxy", ()), container({"/database": "small"}, variables=())
    assert await find(pod(*containers), ["/database"]) == (10 * MIB, ())


def lines_to_add(fault):
    return yaml.safe_load("\n".join(re.findall("`(.*?)`", fault.remedy)))


@pytest.mark.parametrize("mounts", [{}, {"/database2": "large"}, {"/database/runner": "large"}])
async def test_fault_has_the_mount_of_an_unused_volume(find, mounts):
    limit, [fault] = await find(pod(container(mounts), volumes=VOLUMES[:2]))
    assert limit is None
    assert lines_to_add(fault) == {"volumeMounts": [{"name": "small", "mountPath": "/database"}]}


async def test_fault_prefers_an_unused_claim(find):
    _, [fault] = await find(pod(container({}), securityContext={"fsGroup": 1}), SlimData__MaxBytes="6Mi")
    assert lines_to_add(fault) == {"volumeMounts": [{"name": "claim", "mountPath": "/database"}]}


async def test_fault_declares_a_claim_if_no_volume_suits(find):
    shared = {"name": "shared", "persistentVolumeClaim": {"claimName": "shared"}}
    volumes = [shared, VOLUMES[0], VOLUMES[2], {"name": "keys", "secret": {"secretName": "keys"}}]
    _, [fault] = await find(pod(container({}), volumes=volumes, initContainers=[container({"/work": "small"})]))
    lines = lines_to_add(fault)
    [claim] = lines["volumeClaimTemplates"]
    assert lines["volumeMounts"] == [{"name": claim["metadata"]["name"], "mountPath": "/database"}]
    assert lines["securityContext"] == {"fsGroup": os.getgid()}


@pytest.mark.parametrize("response", [FORBIDDEN, SILENCE, CannedResponse(200, b"<html>"), CannedResponse(503, {})])
async def test_node_starts_without_a_limit_if_its_pod_cannot_be_read(find, response, monkeypatch):
    monkeypatch.setattr(own_pod, "TIMEOUT_SECONDS", 0.2)
    with capture_logs() as messages:
        assert await find(response, ["/database"]) == (None, ())
    assert [each["event"].partition(";")[0] for each in messages] == ["cannot read this node's pod"]


async def test_pod_is_found_by_its_host_name(find, api):
    named = {"SlimData__Name": "a", "SlimData__Peers": "a=127.0.0.1:3262"}
    assert await find(pod(container({"/database": "small"})), **named) == (10 * MIB, ())
    assert [request.query for request in api.requests] == [{"fieldSelector": f"metadata.name={POD}"}]


@pytest.mark.parametrize(
    ("directory", "warns"),
    [("/database", False), ("/database/new", False), ("/my data/log", False), ("/database2", True), ("/etc", True)],
)
async def test_node_outside_a_stateful_set_only_warns(find, api, directory, warns):
    mounted = ["/database", "/my\\040data", "/etc/hosts"]
    with capture_logs() as messages:
        assert await find(pod(container({})), mounted, SlimData__Directory=directory, SlimData__Peers="") == (None, ())
    assert ["not on a volume" in message["event"] for message in messages] == [True] * warns
    assert api.requests == []


@pytest.mark.slow
@pytest.mark.parametrize("in_pod", [False, True])
def test_node_warns_of_the_root_file_system_only_in_a_pod(tmp_path, in_pod):
    if tmp_path.stat().st_dev != Path("/").stat().st_dev or " /tmp " in MOUNT_INFO.read_text():
        pytest.skip("the temporary directory is on a mount of its own")
    variables = {
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        "SlimData__Name": "a",
        "SlimData__Peers": f"a=127.0.0.1:{free_port()}",
    }
    with node(tmp_path, **(variables if in_pod else {})) as serving:
        serving.ready().stop()
        assert len(serving.logged("the data directory is not on a volume")) == in_pod
