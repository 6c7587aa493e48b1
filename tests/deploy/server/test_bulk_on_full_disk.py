"""Cancelling and deleting many runs is the way out of a disk that the queue has filled."""

import pytest

from slimjobs.client import RequestRefused
from tests.deploy.support.volumes import max_bytes, tmpfs
from tests.support.builds import CURRENT
from tests.support.nodes import Node, configuration

pytestmark = pytest.mark.slow

DISK_FULL = 507
DEFINITIONS = {"waiting": {"Command": ["/bin/true"], "DependsOn": ["absent"]}}
BATCH = [{"Name": "waiting", "Args": ["x" * 300]}] * 200


def is_accepted(client):
    try:
        client.request("POST", "/jobs", BATCH)
    except RequestRefused as refused:
        if refused.status != DISK_FULL:
            raise
        return False
    return True


@pytest.mark.parametrize(("volume", "action"), [(tmpfs, "cancel"), (max_bytes, "delete")])
def test_bulk_action_frees_full_disk(tmp_path, volume, action):
    settings = {
        "SlimData__Directory": str(tmp_path / "data"),
        "SlimFaas__JobsConfiguration": configuration(DEFINITIONS),
        "SlimFaas__MaxQueuedBytes": "64Mi",
    }
    with (
        volume(tmp_path / "data") as volumes,
        Node(settings | volumes.settings, build=CURRENT.under(*volumes.prefix)) as node,
    ):
        client, queued = node.ready().client, 0
        while is_accepted(client):
            queued += len(BATCH)
        assert queued >= 1000
        assert client.request("POST", f"/runs/{action}?job=waiting&status=Queued").body == {"Count": queued}
        node.until(lambda: is_accepted(client), "new work is accepted")
