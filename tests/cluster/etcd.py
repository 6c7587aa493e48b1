"""Three members of etcd on loopback, each with its own data directory and the default settings, including fsync."""

from __future__ import annotations

import json
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final, NamedTuple

from tests.cluster.components import START_SECONDS, Component
from tests.support.ports import free_ports
from tests.support.processes import until

HEARTBEAT_MS: Final = 100
ELECTION_MS: Final = 1000


class EtcdMember(NamedTuple):
    """One of the members: its process, and its address."""

    component: Component
    endpoint: str

    def status(self) -> Mapping[str, Any] | None:
        """Its status: header.member_id, leader, raftIndex, raftAppliedIndex. None if it does not respond."""
        request = urllib.request.Request(f"{self.endpoint}/v3/maintenance/status", data=b"{}", method="POST")
        try:
            with urllib.request.urlopen(request, timeout=2) as response:
                status: Mapping[str, Any] = json.loads(response.read())
                return status
        except OSError:
            return None


class EtcdCluster:
    """The three members. All run, unless one was killed."""

    def __init__(self, members: tuple[EtcdMember, ...]) -> None:
        self.all = members

    @property
    def endpoints(self) -> tuple[str, ...]:
        return tuple(member.endpoint for member in self.all)

    @property
    def leader(self) -> EtcdMember:
        """The leader, once all three follow it and have caught up."""
        return until(self._agreed_leader, "the members of etcd agree", START_SECONDS, pause=0.05)

    def _agreed_leader(self) -> EtcdMember | None:
        statuses = [status for member in self.all if (status := member.status())]
        leaders = {status.get("leader", "0") for status in statuses}
        applied = [int(status.get("raftAppliedIndex", 0)) for status in statuses]
        if len(statuses) < len(self.all) or len(leaders) != 1 or "0" in leaders or max(applied) - min(applied) > 1000:
            return None
        ids = [status["header"]["member_id"] for status in statuses]
        return self.all[ids.index(leaders.pop())]


@contextmanager
def three_members(directory: Path) -> Iterator[EtcdCluster]:
    """Three members with a leader, and with their files in this directory. They end with the block."""
    directory.mkdir(parents=True, exist_ok=True)
    urls = [f"http://127.0.0.1:{port}" for port in free_ports(6)]
    peers = {f"member-{number}": url for number, url in enumerate(urls[:3])}
    members = tuple(_member(directory, name, endpoint, peers) for name, endpoint in zip(peers, urls[3:], strict=True))
    with ExitStack() as stack:
        for member in members:
            stack.enter_context(member.component)
        three = EtcdCluster(members)
        assert three.leader.component.is_running
        yield three


def _member(directory: Path, name: str, endpoint: str, peers: Mapping[str, str]) -> EtcdMember:
    peer = peers[name]
    everyone = ",".join(f"{each}={url}" for each, url in peers.items())
    urls = ["--listen-client-urls", endpoint, "--advertise-client-urls", endpoint]
    peer_urls = ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", everyone]
    pace = [f"--heartbeat-interval={HEARTBEAT_MS}", f"--election-timeout={ELECTION_MS}", "--log-level=error"]
    files = ["--name", name, "--data-dir", str(directory / name)]
    return EtcdMember(Component(["etcd", *files, *urls, *peer_urls, *pace], directory / f"{name}.log"), endpoint)
