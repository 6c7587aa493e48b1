"""The launcher of local clusters: nodes on this machine, and the runner that they share."""

import tempfile
import time
import uuid
from contextlib import ExitStack, contextmanager

from tests.support import stall
from tests.support.builds import CURRENT
from tests.support.nodes import Node, configuration, run_id_of, settled_index, trigger_body
from tests.support.ports import LOOPBACK, free_port
from tests.support.processes import until
from tests.timing import HANG_SECONDS

NAMES = ("node-0", "node-1", "node-2")
TRANSFER_SECONDS = 2
"""The pause between requests for a transfer of leadership."""


class Cluster:
    """Nodes with these settings, each with a folder in `directory`. They end with the `with` statement.

    Nothing runs before `start`, so a test can first give single nodes their own `settings` or `build`.

    - `cgroup` makes a control group for each node, for example `partial(memory_group, POD_MIB)`.
    - `network` makes links between the nodes that the test can cut: `Network`. Without it they connect directly.
    - `shared_runner` adds `runner`. Several nodes have one by default, unless their jobs run on Kubernetes.
    """

    def __init__(
        self, directory, settings, *, names=NAMES, build=CURRENT, cgroup=None, network=None, shared_runner=None
    ):
        if shared_runner is None:
            shared_runner = len(names) > 1 and settings.get("SlimFaas__Orchestrator") != "Kubernetes"
        self.checks = []
        """Further functions that every wait calls. They raise an exception if the test has failed."""
        self.raft_ports = {name: free_port() for name in names}
        self.runner, self.nodes = None, []
        with ExitStack() as stack:
            self.network = network and stack.enter_context(network(self.raft_ports))
            if shared_runner:
                # pytest's directories can exceed the 108 bytes of a socket's path.
                folder = stack.enter_context(tempfile.TemporaryDirectory())
                settings = {"SlimFaas__Runner": f"unix:{folder}/runner.sock", **settings}
                own = {"SlimData__Directory": directory / "runner"}
                self.runner = stack.push(Node(settings | own, "runner", build=build))
            for name in names:
                group = cgroup and stack.enter_context(cgroup())
                own = self._settings_of(name, directory)
                self.nodes.append(stack.push(Node(settings | own, build=build, cgroup=group, network=self.network)))
            self._stack = stack.pop_all()

    def _settings_of(self, name, directory):
        peers = [
            f"{other}={LOOPBACK}:{self.network.port(name, other) if self.network and other != name else port}"
            for other, port in self.raft_ports.items()
        ]
        own = {"SlimData__Name": name, "SlimData__Directory": directory / name, "SlimFaas__HttpPort": free_port()}
        return own | {"SlimData__Peers": ",".join(peers)} if len(peers) > 1 else own

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self._stack.__exit__(*exception)

    def __iter__(self):
        return iter(self.nodes)

    def __getitem__(self, name):
        return {node.name: node for node in self.nodes}[name]

    @property
    def started(self):
        """The nodes that the test has started, and not stopped or killed."""
        return [node for node in self.nodes if node.is_started]

    def start(self, *nodes):
        """Start the runner if it is down, and these nodes, by default all that are down. They may not be ready yet."""
        if self.runner and not self.runner.is_started:
            self.runner.start().ready()
        for node in nodes or [each for each in self.nodes if not each.is_started]:
            node.start()
        return self

    def stop(self):
        """Stop the nodes, but not the runner."""
        for node in self.started:
            node.stop()

    # Waits ------------------------------------------------------------------------------------------------------------

    def check(self):
        """Fail if a process has ended by itself, or one of `checks` fails."""
        for process in filter(None, (*self.nodes, self.runner)):
            process.check()
        for check in self.checks:
            check()

    def until(self, probe, description, seconds=HANG_SECONDS):
        """Like the function `until`, but fail as soon as `check` does."""
        return until(lambda: self.check() or probe(), description, seconds, pause=0.05)

    def ready(self, seconds=HANG_SECONDS):
        """Wait until all started nodes are ready. Returns the cluster."""
        self.until(lambda: all(node.is_ready for node in self.started), "the nodes are ready", seconds)
        return self

    def settle(self, seconds=HANG_SECONDS):
        """Like `Node.settle`, for all started nodes at once."""
        return self.until(lambda: settled_index(self.started), "the nodes have settled", seconds)

    def view(self):
        """The body of `GET /cluster`, once a started node leads."""

        def with_leader():
            for node in self.started:
                response = node.try_request("GET", "/cluster", seconds=10)
                if response.status == 200 and response.body["Leader"] in (each.name for each in self.started):
                    return response.body
            return None

        return self.until(with_leader, "a leader is known")

    def members(self):
        """The members as the leader sees them, by name."""
        return {row["Name"]: row for row in self.view()["Members"]}

    def leader(self):
        return self[self.view()["Leader"]]

    def leader_first(self):
        """All nodes, as in `leader, *followers = cluster.leader_first()`."""
        leader = self.leader()
        return [leader, *(node for node in self.nodes if node is not leader)]

    def lead_with(self, node, seconds=HANG_SECONDS):
        """Make this node the leader."""
        ask_at = 0.0

        def leads():
            nonlocal ask_at
            if self.leader() is node:
                return True
            if time.monotonic() > ask_at:
                ask_at = time.monotonic() + TRANSFER_SECONDS
                response = node.try_request("POST", "/cluster/transfer", {"To": node.name})
                assert response.is_retryable or response.status in (202, 409), response
            return False

        self.until(leads, f"{node.name} leads", seconds)

    # Requests that outlast an election, which a busy machine can cause at any time ------------------------------------

    def request(self, method, target, body=None, *, via=None, total_seconds=HANG_SECONDS, **options):
        """Repeat a request until its outcome is certain. It goes to the node `via`, or to the first that is started."""

        def certain():
            response = (via or self.started[0]).try_request(method, target, body, **options)
            return None if response.is_retryable else response

        return self.until(certain, f"{method} {target} has an outcome", total_seconds)

    def trigger(self, job, *arguments, via=None, headers=None, **fields):
        """Like `Node.trigger`. The request has an idempotency key, so that repeating it adds no run."""
        headers = {"Idempotency-Key": uuid.uuid4().hex, **(headers or {})}
        return run_id_of(self.request("POST", f"/job/{job}", trigger_body(arguments, fields), via=via, headers=headers))


@contextmanager
def cluster(directory, definitions, settings=None, **options):
    """A `Cluster` with these public jobs, started and ready."""
    settings = {"SlimFaas__JobsConfiguration": configuration(definitions), **(settings or {})}
    with Cluster(directory, settings, **options) as launched:
        with stall.pause_after():
            launched.start().ready()
        yield launched
