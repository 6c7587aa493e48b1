"""The three watches of a namespace, combined into discovery events."""

import trio

from slimjobs.core.orchestrators.kubernetes.discovery.discovery import open_discovery
from slimjobs.core.orchestrators.kubernetes.discovery.workloads import deployments_path, stateful_sets_path
from slimjobs.core.ports import DiscoveryUnavailable, ServicesListed
from tests.core.orchestrators.kubernetes.support.clients import connected_to
from tests.support.api_server import ApiServer, listing
from tests.timing import HANG_SECONDS


async def test_services_are_listed_while_cron_jobs_fail(tmp_path, monkeypatch):
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    api = ApiServer()
    api.responses["GET", deployments_path("demo")] = listing({"metadata": {"name": "web"}})
    api.responses["GET", stateful_sets_path("demo")] = listing({"metadata": {"name": "db"}})
    async with connected_to(api, tmp_path) as client, open_discovery(client, "demo") as discovery:
        with trio.fail_after(HANG_SECONDS):
            watch = discovery.watch()
            events = {type(event): event for event in (await anext(watch), await anext(watch))}
    assert [service.name for service in events[ServicesListed].services] == ["db", "web"]
    assert events[DiscoveryUnavailable] == DiscoveryUnavailable("definitions", "not found")
