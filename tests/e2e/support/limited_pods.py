"""The installations of the memory tests. Each node has the control group of a pod to itself."""

from contextlib import contextmanager
from functools import partial

from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.e2e.support.image_environment import image_environment
from tests.e2e.support.limit_filling import INTERNAL_NETWORK, TIMEOUT_SECONDS
from tests.e2e.support.manifests import NAMESPACE
from tests.e2e.support.node_pods import PODS, three_pods
from tests.eventlog.transport.support.certificates import Authority
from tests.support.nodes import node

LEADER, FOLLOWER, _ = PODS
SNAPSHOT_ENTRIES = 400
SETTLE_SECONDS = 120
"""After many writes, the history may be far behind."""


@contextmanager
def limited_node(directory, definitions=None, /, **settings):
    """A single node with its own runner, started."""
    with (
        memory_group(POD_MIB) as pod,
        node(directory, definitions, cgroup=pod, **image_environment(), **settings) as started,
    ):
        yield started


@contextmanager
def limited_pods(plane, directory, settings, limit_mib=POD_MIB):
    """A ready `Cluster` on Kubernetes, with mutual TLS and backups."""
    with Authority.temporary() as authority:
        tls = authority.files(*PODS)
        settings = {
            **image_environment(),
            "SlimFaas__TrustedNetworks": INTERNAL_NETWORK,
            "SlimData__TlsCertificate": tls.certificate,
            "SlimData__TlsKey": tls.key,
            "SlimData__TlsAuthority": tls.authority,
            "SlimData__SnapshotIntervalEntries": SNAPSHOT_ENTRIES,
            "SlimData__BackupIntervalSeconds": 10,
            "SlimData__ElectionMilliseconds": 5000,  # the control plane keeps the processors busy
            **settings,
        }
        with three_pods(plane, NAMESPACE, settings, directory, cgroup=partial(memory_group, limit_mib)) as cluster:
            enable_backups(cluster)
            yield cluster.start().ready(TIMEOUT_SECONDS)


def enable_backups(cluster):
    for each in cluster:
        each.settings["SlimData__BackupDirectory"] = f"{each.directory}-backup"


def take_peaks_mib(cluster):
    """The highest anonymous memory of each node since the last call."""
    return [each.cgroup.take_peak_mib() for each in cluster]
