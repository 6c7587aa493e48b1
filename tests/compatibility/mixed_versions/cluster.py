"""Three nodes and a shared runner under load, and the steps of an operator who upgrades them.

Every wait also checks that no process has exited and that no client got a wrong response.
"""

import json
import sys
from collections import defaultdict

from tests.compatibility.mixed_versions.load import Load, Trigger
from tests.compatibility.mixed_versions.processes import TIMEOUT_SECONDS, Member, Node
from tests.support.ports import LOOPBACK, free_ports
from tests.support.processes import until

NAMES = ("a", "b", "c")
CHECKPOINT_INTERVAL_ENTRIES = 40
POLL_SECONDS = 0.1
EVERY_MINUTE = "* * * * *"


def configuration(executions, release_file):
    """Jobs that append their run id and argument to `executions`. Runs of `blocked` then wait for `release_file`."""

    def job(script="", **keys):
        command = ["sh", "-c", f'echo "$SLIMFAAS_JOB_ID $2" >> "$0"; {script}', str(executions), str(release_file)]
        return {"Command": command, "BackoffLimit": 0, "NumberParallelJob": 2, "TtlSecondsAfterFinished": 3600} | keys

    jobs = {
        "kept": job(Environments=[{"name": "TOKEN", "value": "none"}], Resources={"Limits": {"cpu": "1"}}),
        "expiring": job(TtlSecondsAfterFinished=1),
        "blocked": job('until [ -e "$1" ]; do sleep 0.5; done', NumberParallelJob=1),
        "scheduled": job(),
    }
    schedules = {"scheduled": [{"Schedule": EVERY_MINUTE, "TimeZone": "Europe/Paris", "Args": ["declared"]}]}
    return json.dumps({"Configurations": jobs, "Schedules": schedules})


class Cluster:
    """The processes, their clients, and what was observed of them.

    `events` is the committed log from its beginning. It is collected along the way, since a node that receives a
    snapshot drops its earlier log. `hashes` maps the index of a checkpoint to the state hash of each node.
    """

    def __init__(self, workspace):
        self.executions, self._release_file = workspace / "executions", workspace / "release"
        ports = free_ports(2 * len(NAMES))
        peers = [f"{name}={LOOPBACK}:{ports.pop()}" for name in NAMES]
        shared = {"SlimFaas__Runner": "unix:runner.sock", "SlimFaas__Orchestrator": "Process"}
        settings = shared | {
            "SlimFaas__JobsConfiguration": configuration(self.executions, self._release_file),
            "SlimData__Peers": ",".join(peers),
            "SlimData__SnapshotIntervalEntries": str(CHECKPOINT_INTERVAL_ENTRIES),
        }
        self.runner = Member(workspace, "runner", "runner", shared)
        self.nodes = [Node(workspace, name, ports.pop(), settings) for name in NAMES]
        self.processes = [*self.nodes, self.runner]
        self.load = Load(self.nodes)
        self.events = []
        self.hashes = defaultdict(dict)
        self.schedule_ids = set()

    # Observation ----------------------------------------------------------------------------------------------------

    def wait_for(self, description, condition):
        """Poll until the condition returns a true value, and return that value."""

        def probe():
            for process in self.processes:
                process.check_running()
            self.load.check()
            return condition()

        return until(probe, description, TIMEOUT_SECONDS, POLL_SECONDS)

    def request(self, node, method, path, body=None, key=None):
        """Repeat a request until the response is definite. It must be a success."""

        def attempt():
            response = node.request(method, path, body, key)
            return None if response.is_retryable else response

        response = self.wait_for(f"{method} {path} at {node.name}", attempt)
        assert response.status < 300, f"{method} {path} at {node.name} ({node.build.name}): {response}"
        return response

    @property
    def _running_nodes(self):
        return [node for node in self.nodes if node.process is not None]

    def status(self):
        """The result of `GET /cluster` once there is a leader. Records the checkpoint hashes in it."""

        def with_leader():
            status = self.request(self._running_nodes[0], "GET", "/cluster").json()
            return status if status["Leader"] else None

        status = self.wait_for("a leader", with_leader)
        for member in status["Members"]:
            if member["CheckpointIndex"] >= 0:
                self.hashes[member["CheckpointIndex"]][member["Name"]] = member["CheckpointHash"]
        return status

    def event_level(self, node):
        """The event level of the cluster, according to a node that is newer than release 0.1.0."""
        return self.request(node, "GET", "/cluster").json()["EventLevel"]

    def collect_events(self):
        """Append the newly committed events to `events`, from a node whose log reaches back far enough."""

        def read_page():
            cursor = self.events[-1]["Index"] if self.events else "1"
            for node in self._running_nodes:
                response = node.request("GET", f"/events?from={cursor}&limit=1000")
                if response.status == 200:
                    page = [json.loads(line) for line in response.content.splitlines()]
                    new = [event for event in page if event["Index"] != cursor]
                    self.events += new
                    return len(page) < 1000
                assert response.is_retryable or response.status == 410, response
            return False

        self.wait_for("the events", read_page)

    def events_of_type(self, name):
        return [event for event in self.events if event["Type"] == name]

    def verify_progress(self):
        """Wait until new runs are acknowledged, and all three nodes report the same hash for a new checkpoint."""
        start = max(member["Index"] for member in self.status()["Members"])
        acknowledged = len(self.load.acknowledged)

        def agreed():
            self.status()
            complete = [hashes for index, hashes in self.hashes.items() if index > start and len(hashes) == len(NAMES)]
            return any(len(set(hashes.values())) == 1 for hashes in complete)

        self.wait_for(f"equal hashes of a checkpoint after index {start}", agreed)
        self.wait_for("new runs", lambda: len(self.load.acknowledged) > acknowledged)
        for node in self.nodes:
            assert self._list_schedule_ids(node) == self.schedule_ids, f"{node.name} lists other schedules"
        self.collect_events()

    def verify_history(self):
        """Wait until the history of every node has every run that was acknowledged so far, also the expired ones."""
        acknowledged = {run for _, ids in list(self.load.acknowledged) for run in ids}
        for node in self.nodes:

            def has_every_run(node=node):
                rows = self.request(node, "GET", "/runs?format=ndjson").content.splitlines()
                return acknowledged <= {json.loads(row)["Id"] for row in rows}

            self.wait_for(f"the history of {node.name} ({node.build.name}) to have every run", has_every_run)

    def _list_schedule_ids(self, node):
        return {schedule["Id"] for schedule in self.request(node, "GET", "/job-schedules/scheduled").json()}

    # Steps ----------------------------------------------------------------------------------------------------------

    def start(self, build):
        """Found the cluster and start the load. One run stays active, and two stay queued, until `drain`."""
        for process in self.processes:
            process.start(build)
        for node in self.nodes:
            self.request(node, "GET", "/ready")
        self.schedule_ids = self.wait_for("the declared schedule", lambda: self._list_schedule_ids(self.nodes[0]))
        self.add_schedule(self.nodes[0], "added")
        for token in ("blocked-0", "blocked-1", "blocked-2"):
            self.load.submit(Trigger("/job/blocked", {"Args": [token]}, (token,)))
        self.load.start()
        self.verify_progress()

    def add_schedule(self, node, argument):
        body = {"Schedule": EVERY_MINUTE, "Args": [argument]}
        self.schedule_ids.add(self.request(node, "POST", "/job-schedules/scheduled", body, argument).json()["Id"])

    def restart(self, node, build, **settings):
        """Stop a node and start it with this build, as one step of a rolling upgrade or rollback."""
        node.stop()
        self.rejoin(node, build, **settings)

    def rejoin(self, node, build, **settings):
        """Start a node that is down, and wait until it agrees with the others."""
        node.start(build, **settings)
        self.request(node, "GET", "/ready")
        self.verify_progress()

    def lead(self, node):
        """Make a node the leader for at least one checkpoint. Starts over if an election interrupts that."""

        def led_throughout():
            before = self.status()
            if before["Leader"] != node.name:
                response = node.request("POST", "/cluster/transfer", {"To": node.name})
                assert response.is_retryable or response.status in (202, 409), response
                return False
            self.verify_progress()
            return self.status()["Term"] == before["Term"]

        self.wait_for(f"{node.name} to lead", led_throughout)

    def crash_and_rejoin_by_snapshot(self, node):
        """Kill a node with SIGKILL, and start it again once the others can only send it a snapshot."""
        node.check_running()
        node.kill()
        last_index = node.inspect_log("stat")["LastIndex"]

        # A leader replicates entries from its second newest snapshot on, and reports a hash before the snapshot is
        # published. So it takes three checkpoints.
        def compacted():
            self.status()
            newer = [hashes for index, hashes in self.hashes.items() if index > last_index]
            return all(sum(other.name in hashes for hashes in newer) >= 3 for other in self._running_nodes)

        self.wait_for(f"the others to compact their logs beyond index {last_index}", compacted)
        self.rejoin(node, node.build)
        # Retention keeps 30 days, so only a received snapshot makes a log begin after its former end.
        first_index = node.inspect_log("stat")["FirstIndex"]
        assert first_index > last_index + 1, f"{node.name} caught up from index {last_index} without a snapshot"

    def drain(self):
        """End the load and the schedules, and wait until every run has ended."""
        self.wait_for("the clients to finish", self.load.finish)
        for schedule in self.schedule_ids:
            self.request(self.nodes[0], "POST", f"/job-schedules/scheduled/{schedule}/pause")
        self._release_file.touch()

        def all_ended():
            self.collect_events()
            paused = {event["Schedule"] for event in self.events_of_type("SchedulePaused")}
            ended = {event["Id"] for event in self.events if event["Type"] in ("RunSucceeded", "RunFailed")}
            return paused == self.schedule_ids and ended >= {run["Id"] for run in self.events_of_type("RunEnqueued")}

        self.wait_for("all runs to end", all_ended)

    def close(self):
        """Kill all processes, and print their last log messages, which pytest shows if the test has failed."""
        for process in self.processes:
            process.kill()
            sys.stdout.write(process.output_tails())
        self.load.abort()
