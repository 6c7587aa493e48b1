"""One seed of the search: find a large request that is accepted, and take many of its runs through every stage.

The kernel's count of memory kills is the judge. Meanwhile a modest caller uses another job, whose runs write a ledger.
The seed decides the requests, but not how they interleave.
"""

import fcntl
import json
import random
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from slimjobs.client.transport import INDEX_HEADER
from tests.e2e.memory_search.support.requests import Request, RequestGenerator
from tests.e2e.memory_search.support.shapes import key_name
from tests.e2e.support.limit_filling import TIMEOUT_SECONDS
from tests.e2e.support.limited_pods import take_peaks_mib
from tests.support.processes import until
from tests.timing import HANG_SECONDS

ADMINISTRATOR, STRANGER, MODEST = "127.0.0.1", "127.0.9.2", "127.0.9.3"
HEAVY_JOBS = ("load", "many")
LARGE_BYTES = 15_000
MAX_DRAWS = 500
COPIES = 40
MAX_RUNS = 3000
"""More take too long. `test_memory_at_limits` fills the queue with small ones."""
POLL_SECONDS = 0.2


def settings(directory, slots):
    """A run of `load` is active while the file `gate` is locked. It then fails, is requeued, fails and notifies."""
    common = {"Image": "example/job:1", "TtlSecondsAfterFinished": 3600, "NumberParallelJob": slots}
    declared = {"Parameters": {key_name(number): {} for number in range(100)}}
    public, quick = {"Visibility": "Public"}, {"Command": ["true"], "AllowPublicParents": True}
    load = {
        "Command": ["sh", "-c", f'echo "$0"; exec flock --shared {directory}/gate false'],
        "AllowedOverrides": ["Args", "Environments", "Parameters", "DependsOn", "ConcurrencyKey", "Image", "Resources"],
        "Pool": "heavy",
        "Hook": {},
        "Requeue": {"Times": 1, "DelaySeconds": 1},
        "OnFailure": ["after"],
        "Notify": [{"Webhook": "alerts", "On": ["Failed"], "OutputLines": 5}],
    }
    jobs = {
        "load": common | public | declared | load,
        "many": public | declared | {"GroupOf": ["load"], "NumberParallelJob": slots},
        "after": common | declared | quick,
        "receiver": common | quick,
        "modest": common | public | {"Command": ["sh", "-c", f'echo "$SLIMFAAS_JOB_ID" >> {directory}/ledger']},
    }
    others = {"Pools": {"heavy": {"Slots": slots}}, "Webhooks": {"alerts": {"Job": "receiver"}}}
    return {
        "SlimFaas__JobsConfiguration": json.dumps({"Configurations": jobs, **others}),
        "SlimFaas__TrustedNetworks": f"{ADMINISTRATOR}/32",
        "SlimFaas__BackoffSeconds": "0.5",
        "SlimData__SnapshotIntervalEntries": "150",
        "SlimData__BackupIntervalSeconds": "2",
        "SlimData__ElectionMilliseconds": "2000",
    }


def run_episode(seed, directory, open_cluster):
    """Returns a summary. Raises AssertionError if a node is killed or the modest caller is not served."""
    chance = random.Random(seed)
    slots = chance.choice((4, 20, 20, 40))
    with (directory / "gate").open("w") as gate, open_cluster(directory, settings(directory, slots)) as cluster:
        episode = Episode(cluster, chance, slots, directory / "ledger")
        try:
            episode.run(gate)
        except AssertionError as error:
            error.add_note(f"seed {seed}, stage '{episode.stage}', after {episode.last}\nload: {episode.load}")
            raise
        peak, stage = max(episode.peaks)
        return f"{peak:.0f} MiB when {stage}; {slots} slots; {episode.load}; {dict(episode.statuses)}"


class Episode:
    def __init__(self, cluster, chance, slots, ledger):
        self._cluster, self._chance, self._slots, self._ledger = cluster, chance, slots, ledger
        self._modest_runs = set()
        is_on_kubernetes = cluster.nodes[0].settings["SlimFaas__Orchestrator"] == "Kubernetes"
        self._seconds = TIMEOUT_SECONDS if is_on_kubernetes else HANG_SECONDS
        self.stage, self.load, self.last = "starting", None, None
        self.peaks, self.statuses = [], Counter()
        self._requests = RequestGenerator(self._insist("GET", "/openapi.json"), chance, HEAVY_JOBS)

    def run(self, gate):
        fcntl.flock(gate, fcntl.LOCK_EX)
        self._insist("POST", "/pools/heavy/pause")
        self._enter("queued")
        self.load = self._find_load(MAX_DRAWS)
        assert self.load, "no large request was accepted"
        self._fill()
        self._read(some=self._chance.choice((0, 8)))  # a read that kills would hide the later stages in every seed

        self._enter("active")
        self._lift_restrictions()
        # If the orchestrator rejects the load, new runs keep taking the slots, and some are always pending.
        self._wait(
            lambda: not self._count("Pending") or self._ended("load") >= self._slots,
            "the admitted runs have started or were rejected",
        )
        if self._chance.random() < 0.3:  # another shape may fit into what the first has left
            self.load = self._find_load(MAX_DRAWS // 10) or self.load
            self._lift_restrictions()
        self._fill()
        self._read(some=8)
        if self._chance.random() < 0.5:
            self._restart()

        self._enter("failed, requeued and notified")
        opened_ms = int(time.time() * 1000)
        fcntl.flock(gate, fcntl.LOCK_UN)
        self._wait(lambda: self._ended("load") >= self._slots or self._is_idle(), "runs have failed")
        self._insist("POST", f"/runs/cancel?job=load&status=Queued&to={opened_ms}")  # so that the tries get the slots
        self._wait(lambda: self._ended("receiver") or self._is_idle(), "a last try has failed and was notified")
        self._insist("POST", "/pools/heavy/pause")
        self._wait(lambda: not self._count("Pending") + self._count("Running"), "the active runs have ended")

        self._enter("listed, exported and backed up")
        self._read()
        self._enter("retried, cancelled and deleted")
        for request in self._requests.actions():
            if not request.target.startswith("/pools"):
                self._burst(request, 2, ADMINISTRATOR)
        for job in HEAVY_JOBS:
            self._insist("POST", f"/runs/cancel?job={job}")

        self._enter("the load has ended")
        self._assert_modest_caller_is_served()
        self._restart()
        self._assert_modest_caller_is_served()
        self._enter("done")

    def _enter(self, stage):
        self.peaks.append((max(take_peaks_mib(self._cluster)), self.stage))
        self.stage = stage

    def _find_load(self, draws):
        """Send random bodies to all routes, until one has created something large."""
        for _ in range(draws):
            request = self._requests.with_body()
            if len(request.body) >= LARGE_BYTES:
                responses = self._burst(request, self._chance.choice((1, 1, 4)))
                if any(each.status in (201, 202) and self._is_stored(each) for each in responses):
                    return replace(request, headers={})  # with its idempotency key, it would create nothing more
        return None

    def _is_stored(self, response):
        return len(str(self._insist("GET", f"/log/records?from={response.headers[INDEX_HEADER]}"))) >= LARGE_BYTES

    def _fill(self):
        """Repeat the load until it is refused."""
        callers = self._chance.choice((1, 4, 8))
        for _ in range(COPIES // callers):
            if sum(pool["Queued"] for pool in self._insist("GET", "/pools") if pool["Name"] == "all") > MAX_RUNS:
                break
            if all(each.status == 429 for each in self._burst(self.load, callers, ADMINISTRATOR)):
                break

    def _read(self, some=None):
        for request in self._requests.reads()[:some]:
            self._burst(request, self._chance.choice((4, 4, 8)))

    def _lift_restrictions(self):
        """Also those that random requests have set."""
        for job in HEAVY_JOBS:
            self._insist("POST", f"/queues/{job}/resume")
            self._insist("DELETE", f"/queues/{job}/limit")
        self._insist("POST", "/pools/heavy/resume")

    def _restart(self):
        self._enter(f"restarted when {self.stage}")
        for node in self._cluster:
            node.kill()
        self._cluster.start().ready(self._seconds)
        for node in self._cluster:
            self._insist("GET", "/runs?limit=1", node)  # waits for the history

    def _burst(self, request, callers, source=None):
        """Send a request several times at once to one node. Now and then, the modest caller is among them."""
        node, self.last = self._chance.choice(self._cluster.nodes), f"{callers} times {request}"
        source = source or self._chance.choice((ADMINISTRATOR, STRANGER))
        with ThreadPoolExecutor(callers) as pool:
            sent = [pool.submit(self._send, node, request, source) for _ in range(callers)]
            if self._chance.random() < 0.1:
                self._trigger_modest(node)
        responses = [each.result() for each in sent]
        self._cluster.check()
        for response in responses:
            assert response.status != 500, response.text
            self.statuses[response.status] += 1
            self._remember(node, response)
        return responses

    def _remember(self, node, response):
        """Let later requests refer to what was created. A new schedule gets a run."""
        if response.status == 202 and isinstance(response.body, list):
            self._requests.subjects.append((response.body[0]["Name"], response.body[0]["Id"]))
        elif location := response.headers["Location"]:
            self._requests.subjects.append(location.split("/")[-2:])
            if response.status == 201:
                self._remember(node, self._send(node, Request("POST", f"{location}/run"), ADMINISTRATOR))

    def _send(self, node, request, source):
        return node.try_request(request.method, request.target, request.body, headers=request.headers, source=source)

    def _insist(self, method, target, node=None):
        """Repeat an administrator's request until it has an outcome, which must be a success."""
        node, self.last = node or self._cluster.nodes[0], f"{method} {target}"
        response = self._wait_for_outcome(lambda: self._send(node, Request(method, target), ADMINISTRATOR))
        assert response.status == 200, response.text
        return response.body

    def _wait_for_outcome(self, send, is_final=lambda response: not response.is_retryable):
        responses = []
        try:
            self._wait(lambda: responses.append(send()) or is_final(responses[-1]), f"a response to {self.last}")
        except AssertionError as error:
            error.add_note(f"last response: {responses[-1:]}")
            raise
        return responses[-1]

    def _wait(self, condition, what):
        until(lambda: self._cluster.check() or condition(), what, self._seconds, POLL_SECONDS)

    def _count(self, status):
        return len(self._insist("GET", f"/job/load?status={status}&limit=200"))

    def _ended(self, job):
        return sum(step["Failed"] + step["Succeeded"] for step in self._insist("GET", f"/stats?job={job}"))

    def _is_idle(self):
        """Whether no run is active or waits for its next try. Others may wait for dependencies that do not exist."""
        [status] = self._insist("GET", "/jobs/status?job=load")["Definitions"]
        return not status["Active"] and not any("Requeues" in row for row in status["Queue"])

    def _trigger_modest(self, node):
        response = self._send(node, Request("POST", "/job/modest", b'{"Args": ["a"]}'), MODEST)
        if response.status == 202:
            self._modest_runs.add(response.body["Id"])
        return response

    def _assert_modest_caller_is_served(self):
        """Each node accepts its first trigger. Only an election or a timeout, as on a slow machine, is waited out."""
        for node in self._cluster.nodes:
            response = self._wait_for_outcome(
                lambda node=node: self._trigger_modest(node),
                lambda each: not each.is_retryable or "memory" in each.text,
            )
            assert response.status == 202, f"the modest caller was refused: {response.text}"

        def is_done():
            executed = self._ledger.read_text().split() if self._ledger.exists() else ()
            lost = (each["Id"] for each in self._insist("GET", "/runs?job=modest&status=Failed") if each["Attempts"])
            return self._modest_runs <= {*executed, *lost}  # a restart ends the attempts of a node's own runner

        self._wait(is_done, "the modest caller's runs are in the ledger")
