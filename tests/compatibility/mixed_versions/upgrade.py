"""Three nodes and a shared runner under load, and the steps of an operator who upgrades them.

Every wait also checks that no process has exited and that no client got a wrong response.
"""

import json
from collections import defaultdict
from contextlib import contextmanager

from tests.compatibility.mixed_versions.load import REQUEST_SECONDS, TIMEOUT_SECONDS, Load, Trigger
from tests.compatibility.public_surface import run_json
from tests.support.clusters import Cluster
from tests.support.jobs import HeldJob

NAMES = ("a", "b", "c")
CHECKPOINT_INTERVAL_ENTRIES = 40
EVERY_MINUTE = "* * * * *"


def settings_for(executions, held):
    """The jobs append their run id and argument to `executions`. Runs of `blocked` then wait for their release."""

    def job(script="", **keys):
        command = ["sh", "-c", f'echo "$SLIMFAAS_JOB_ID $1" >> "$0"; {script}', str(executions)]
        return {"Command": command, "BackoffLimit": 0, "NumberParallelJob": 2, "TtlSecondsAfterFinished": 3600} | keys

    jobs = {
        "kept": job(Environments=[{"name": "TOKEN", "value": "none"}], Resources={"Limits": {"cpu": "1"}}),
        "expiring": job(TtlSecondsAfterFinished=1),
        "blocked": job(held.script(), NumberParallelJob=1),
        "scheduled": job(),
    }
    schedules = {"scheduled": [{"Schedule": EVERY_MINUTE, "TimeZone": "Europe/Paris", "Args": ["declared"]}]}
    return {
        "SlimFaas__JobsConfiguration": json.dumps({"Configurations": jobs, "Schedules": schedules}),
        "SlimData__SnapshotIntervalEntries": CHECKPOINT_INTERVAL_ENTRIES,
    }


def inspect_log(node, subcommand):
    """The result of `slimjobs log SUBCOMMAND --json` on the node's directory, with the build that it ran last."""
    return run_json("log", subcommand, "--directory", node.directory, build=node.build)


@contextmanager
def upgrade_from(build, directory):
    """An `Upgrade` whose cluster runs this build, and is under load."""
    executions, held = directory / "executions", HeldJob(directory)
    with Cluster(directory, settings_for(executions, held), names=NAMES, build=build) as cluster:
        upgrade = Upgrade(cluster.start().ready(TIMEOUT_SECONDS), executions, held)
        try:
            upgrade.start_load()
            yield upgrade
        finally:
            upgrade.load.abort()


class Upgrade:
    """A cluster, its clients, and what was observed of them.

    `events` is the committed log from its beginning. It is collected along the way, since a node that receives a
    snapshot drops its earlier log. `hashes` maps the index of a checkpoint to the state hash of each node.
    """

    def __init__(self, cluster, executions, held):
        self.cluster, self.executions, self._held = cluster, executions, held
        self.load = Load(cluster.nodes)
        cluster.checks.append(self.load.check)
        self.events = []
        self.hashes = defaultdict(dict)
        self.schedule_ids = set()

    # Observation ----------------------------------------------------------------------------------------------------

    def _succeed(self, node, method, path, body=None, **options):
        """Like `Cluster.request`, but the outcome must be a success."""
        response = self.cluster.request(
            method, path, body, via=node, seconds=REQUEST_SECONDS, total_seconds=TIMEOUT_SECONDS, **options
        )
        assert response.status < 300, f"{method} {path} at {node.name} ({node.build.name}): {response}"
        return response

    def status(self):
        """The result of `GET /cluster` once there is a leader. Records the checkpoint hashes in it."""

        def with_leader():
            status = self._succeed(self.cluster.started[0], "GET", "/cluster").json()
            return status if status["Leader"] else None

        status = self.cluster.until(with_leader, "a leader", TIMEOUT_SECONDS)
        for member in status["Members"]:
            if member["CheckpointIndex"] >= 0:
                self.hashes[member["CheckpointIndex"]][member["Name"]] = member["CheckpointHash"]
        return status

    def event_level(self, node):
        """The event level of the cluster, according to this node."""
        return self._succeed(node, "GET", "/cluster").json()["EventLevel"]

    def collect_events(self):
        """Append the newly committed events to `events`, from a node whose log reaches back far enough."""

        def read_page():
            cursor = self.events[-1]["Index"] if self.events else "1"
            for node in self.cluster.started:
                response = node.try_request("GET", f"/events?from={cursor}&limit=1000", seconds=REQUEST_SECONDS)
                if response.status == 200:
                    page = [json.loads(line) for line in response.content.splitlines()]
                    new = [event for event in page if event["Index"] != cursor]
                    self.events += new
                    return len(page) < 1000
                assert response.is_retryable or response.status == 410, response
            return False

        self.cluster.until(read_page, "the events", TIMEOUT_SECONDS)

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

        self.cluster.until(agreed, f"equal hashes of a checkpoint after index {start}", TIMEOUT_SECONDS)
        self.cluster.until(lambda: len(self.load.acknowledged) > acknowledged, "new runs", TIMEOUT_SECONDS)
        for node in self.cluster:
            assert self._list_schedule_ids(node) == self.schedule_ids, f"{node.name} lists other schedules"
        self.collect_events()

    def verify_history(self):
        """Wait until the history of every node has every run that was acknowledged so far, also the expired ones."""
        acknowledged = {run for _, ids in list(self.load.acknowledged) for run in ids}
        for node in self.cluster:

            def has_every_run(node=node):
                rows = self._succeed(node, "GET", "/runs?format=ndjson").content.splitlines()
                return acknowledged <= {json.loads(row)["Id"] for row in rows}

            self.cluster.until(
                has_every_run, f"the history of {node.name} ({node.build.name}) to have every run", TIMEOUT_SECONDS
            )

    def _list_schedule_ids(self, node):
        return {schedule["Id"] for schedule in self._succeed(node, "GET", "/job-schedules/scheduled").json()}

    # Steps ----------------------------------------------------------------------------------------------------------

    def start_load(self):
        """One run stays active, and two stay queued, until `drain`."""
        first = self.cluster.nodes[0]
        self.schedule_ids = self.cluster.until(lambda: self._list_schedule_ids(first), "the declared schedule")
        self.add_schedule(first, "added")
        for token in ("blocked-0", "blocked-1", "blocked-2"):
            self.load.submit(Trigger("/job/blocked", {"Args": [token]}, (token,)))
        self.load.start()
        self.verify_progress()

    def add_schedule(self, node, argument):
        body = {"Schedule": EVERY_MINUTE, "Args": [argument]}
        added = self._succeed(node, "POST", "/job-schedules/scheduled", body, headers={"Idempotency-Key": argument})
        self.schedule_ids.add(added.json()["Id"])

    def restart(self, node, build, **settings):
        """Stop a node and start it with this build, as one step of a rolling upgrade or rollback."""
        node.stop()
        self.rejoin(node, build, **settings)

    def rejoin(self, node, build, **settings):
        """Start a node that is down, and wait until it agrees with the others."""
        node.start(build, **settings)
        self.cluster.ready(TIMEOUT_SECONDS)
        self.verify_progress()

    def lead(self, node):
        """Make a node the leader for at least one checkpoint. Starts over if an election interrupts that."""

        def led_throughout():
            self.cluster.lead_with(node, TIMEOUT_SECONDS)
            before = self.status()
            if before["Leader"] != node.name:
                return False
            self.verify_progress()
            return self.status()["Term"] == before["Term"]

        self.cluster.until(led_throughout, f"{node.name} to lead", TIMEOUT_SECONDS)

    def crash_and_rejoin_by_snapshot(self, node):
        """Kill a node with SIGKILL, and start it again once the others can only send it a snapshot."""
        node.check()
        node.kill()
        last_index = inspect_log(node, "stat")["LastIndex"]

        # A leader replicates entries from its second newest snapshot on, and reports a hash before the snapshot is
        # published. So it takes three checkpoints.
        def compacted():
            self.status()
            newer = [hashes for index, hashes in self.hashes.items() if index > last_index]
            return all(sum(other.name in hashes for hashes in newer) >= 3 for other in self.cluster.started)

        self.cluster.until(compacted, f"the others to compact their logs beyond index {last_index}", TIMEOUT_SECONDS)
        self.rejoin(node, node.build)
        # Retention keeps 30 days, so only a received snapshot makes a log begin after its former end.
        first_index = inspect_log(node, "stat")["FirstIndex"]
        assert first_index > last_index + 1, f"{node.name} caught up from index {last_index} without a snapshot"

    def drain(self):
        """End the load and the schedules, and wait until every run has ended."""
        self.cluster.until(self.load.finish, "the clients to finish", TIMEOUT_SECONDS)
        for schedule in self.schedule_ids:
            self._succeed(self.cluster.nodes[0], "POST", f"/job-schedules/scheduled/{schedule}/pause")
        self._held.release()

        def all_ended():
            self.collect_events()
            paused = {event["Schedule"] for event in self.events_of_type("SchedulePaused")}
            ended = {event["Id"] for event in self.events if event["Type"] in ("RunSucceeded", "RunFailed")}
            return paused == self.schedule_ids and ended >= {run["Id"] for run in self.events_of_type("RunEnqueued")}

        self.cluster.until(all_ended, "all runs to end", TIMEOUT_SECONDS)
