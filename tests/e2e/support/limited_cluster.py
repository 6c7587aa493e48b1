"""Three nodes on Kubernetes with mutual TLS and backups, each under a memory limit."""

import shutil
import time
from contextlib import suppress

from slimjobs.client import RequestRefused, ResponseLost, ServiceUnreachable
from slimjobs.client.transport import INDEX_HEADER
from tests.e2e.support.cgroups import memory_group
from tests.e2e.support.limit_filling import CONFIGURATION, INTERNAL_NETWORK, TIMEOUT_SECONDS
from tests.e2e.support.log_seeding import append_events
from tests.e2e.support.manifests import NAMESPACE
from tests.e2e.support.node_pods import pod_by_name
from tests.eventlog.transport.support.certificates import Authority
from tests.support.ports import free_ports
from tests.support.processes import until

NAMES = ("slimfaas-0", "slimfaas-1", "slimfaas-2")
LEADER = NAMES[0]
SNAPSHOT_ENTRIES = 400
TRANSFER_SECONDS = 5


class LimitedCluster:
    """The nodes and their control groups, by name."""

    def __init__(self, plane, directory, limit_mib, stack, configuration=CONFIGURATION, **settings):
        self._plane, self._directory, self._stack = plane, directory, stack
        self.groups = {name: stack.enter_context(memory_group(limit_mib)) for name in NAMES}
        tls = stack.enter_context(Authority.temporary()).files(*NAMES)
        peers = zip(NAMES, free_ports(len(NAMES)), strict=True)
        self._settings = {
            "MALLOC_ARENA_MAX": "2",  # as in the image
            "SlimFaas__JobsConfiguration": configuration,
            "SlimFaas__HttpPort": "0",
            "SlimFaas__TrustedNetworks": INTERNAL_NETWORK,
            "SlimData__Peers": ",".join(f"{name}=127.0.0.1:{port}" for name, port in peers),
            "SlimData__TlsCertificate": str(tls.certificate),
            "SlimData__TlsKey": str(tls.key),
            "SlimData__TlsAuthority": str(tls.authority),
            "SlimData__SnapshotIntervalEntries": str(SNAPSHOT_ENTRIES),
            "SlimData__BackupIntervalSeconds": "10",
            "SlimData__ElectionMilliseconds": "5000",  # the control plane keeps the processors busy
            **settings,
        }
        self.nodes, self.leader = {}, LEADER
        self.start(*NAMES)

    def start(self, *names):
        """Start these nodes, and wait until they are ready."""
        self.nodes |= {name: self._start(name) for name in names}
        self.wait(lambda: all(self.nodes[name].logged("ready") for name in names), f"{names} are ready")

    def _start(self, name):
        directory = self._directory / name
        launcher = (*self.groups[name].launcher, "env", f"SlimData__BackupDirectory={directory / 'backup'}")
        return self._stack.enter_context(pod_by_name(self._plane, NAMESPACE, name, self._settings, directory, launcher))

    def check_alive(self):
        for name, node in self.nodes.items():
            assert self.groups[name].oom_kills == 0, f"{name} was OOM-killed"
            assert node.is_running, node.messages[-5:]

    def wait(self, condition, what):
        until(lambda: self.check_alive() or condition(), what, TIMEOUT_SECONDS)

    def lead_with(self, name):
        """Make this node the leader."""
        self.leader, client = name, self.nodes[name].client
        asked_at = -TRANSFER_SECONDS

        def leads():
            nonlocal asked_at
            with suppress(
                RequestRefused, ResponseLost, ServiceUnreachable
            ):  # no leader yet, the node is behind, or it sheds connections
                if client.request("GET", "/cluster").body["Leader"] == name:
                    return True
                if time.monotonic() > asked_at + TRANSFER_SECONDS:
                    asked_at = time.monotonic()
                    client.request("POST", "/cluster/transfer", {"To": name})
            return False

        self.wait(leads, f"{name} leads")

    def snapshot_and_back_up(self, schedules):
        """Pause and resume a schedule until every node has a snapshot and a backup of the present state."""
        client = self.nodes[LEADER].client
        filled = int(client.request("GET", "/cluster").headers[INDEX_HEADER.lower()])

        def has_snapshot(name):
            return any(int(file.stem[-20:]) > filled for file in self.nodes[name].directory.rglob("snapshot-*.snap"))

        def has_backup(name):
            return any(each["index"] > filled for each in self.nodes[name].logged("schedules backed up"))

        for _ in range(SNAPSHOT_ENTRIES // 2 + 1):
            client.request("POST", f"{schedules[0]}/resume")
            client.request("POST", f"{schedules[0]}/pause")
        self.wait(lambda: all(map(has_snapshot, NAMES)), "every node has a snapshot")
        self.wait(lambda: all(map(has_backup, NAMES)), "every node has a backup")

    def start_empty(self):
        """Replace the cluster by a new one, without a log or a backup."""
        for name in NAMES:
            self.nodes.pop(name).kill()
            shutil.rmtree(self._directory / name)
        self.start(*NAMES)
        self.lead_with(LEADER)

    def append_to_log(self, make_events):
        """Stop all nodes, extend the leader's log, and let the others catch up."""
        self.lead_with(LEADER)
        directory = self.nodes[LEADER].directory
        for name in reversed(NAMES):
            self.nodes.pop(name).kill()
        append_events(directory, make_events)
        # Of two nodes, only the one with the longer log can be elected.
        self.start(*NAMES[:2])
        self.start(*NAMES[2:])
        self.lead_with(LEADER)

    def wait_for_deletion(self, job):
        admin, path = self._plane.api("admin"), f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs/{job}"
        self.wait(lambda: admin.get(path).status == 404, f"{job} is deleted")
