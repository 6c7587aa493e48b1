"""Records the history of a new cluster of three nodes, under one fault after another."""

from collections import Counter
from random import Random

from tests.e2e.linearizability.faults import cut_to_follower
from tests.e2e.linearizability.recorder import Recorder
from tests.e2e.linearizability.workload import DEFINITION, WRITES, Workload
from tests.support.clusters import cluster
from tests.support.network import Network

MAX_REPEATED_CUTS = 5


def record(directory, seed, faults, *, period, workload_count=1, operations_per_fault=0):
    """The operations of clients that send a burst every `period` seconds. The seed does not fix their timing."""
    random = Random(seed)
    workloads = [Workload(f"job-{number}", random.random()) for number in range(workload_count)]
    definitions = {job: DEFINITION for each in workloads for job in each.jobs}
    with cluster(directory, definitions, {"SlimData__SnapshotIntervalEntries": "500"}, network=Network) as nodes:
        recorder = Recorder({member.name: member.port for member in nodes}, workloads)
        _until_healed(nodes)
        with recorder.running(period):
            recorder.until_all_nodes_write()
            for number, fault in enumerate(_schedule(faults, recorder.operations, random), 1):
                fault(nodes, recorder, random)
                nodes.network.heal()
                _until_healed(nodes)
                recorder.until_all_nodes_write()
                while len(recorder.operations) < number * operations_per_fault:
                    recorder.until_all_nodes_write()
        recorder.read_all_jobs()
    return recorder.operations


def write_statuses(operations):
    return Counter(each["Status"] for each in operations if each["Kind"] in WRITES)


def _schedule(faults, operations, random):
    """The faults in random order. On a busy machine, the cut for 503 and 504 can miss its moment, and is repeated."""
    yield from random.sample(faults, len(faults))
    for _ in range(MAX_REPEATED_CUTS):
        if cut_to_follower in faults and not write_statuses(operations).keys() >= {503, 504}:
            yield cut_to_follower


def _until_healed(nodes):
    """Wait as the manual requires before the next volume is replaced."""

    def is_healed(member):
        if not member.is_ready or (view := member.try_request("GET", "/cluster", seconds=10)).status != 200:
            return False
        return all(each["Voter"] and each["History"] == "Complete" for each in view.body["Members"])

    nodes.until(lambda: all(map(is_healed, nodes)), "all nodes vote and have the history")
