"""Measures a node's processor time, and the longest step of any task in its event loop.

The node sends no heartbeat during a step, whether that is a turn of the machine or the encoding of a response.
"""

from contextlib import contextmanager
from dataclasses import dataclass

from tests.bench.cpu_time import processor_seconds
from tests.support.builds import patched

PROBE = """
import functools, time, trio

class Probe(trio.abc.Instrument):
    def before_task_step(self, task):
        self.began = time.thread_time()

    def after_task_step(self, task):
        if (ms := 1000 * (time.thread_time() - self.began)) >= 1:
            print(ms, file=steps, flush=True)

steps = open({path!r}, "a")
trio.run = functools.partial(trio.run, instruments=[Probe()])
"""


@dataclass
class Cost:
    """In milliseconds of processor time."""

    node_ms: float = 0
    longest_step_ms: float = 0
    client_ms: float = 0
    """Of the command or the page."""
    was_overloaded: bool = False


class Meter:
    """Create it before the node starts."""

    def __init__(self, node, directory):
        self._node = node
        self._steps = directory / "steps"
        node.build = patched(PROBE.format(path=str(self._steps)))

    @contextmanager
    def measure(self):
        """Yields a `Cost`, which has the node's figures after the block."""
        cost = Cost()
        with self._steps.open() as steps:
            steps.read()
            began = processor_seconds(self._node.pid)
            yield cost
            self._node.get("/health")  # the step that has sent the last response has ended after this
            cost.node_ms = 1000 * (processor_seconds(self._node.pid) - began)
            cost.longest_step_ms = max(map(float, steps), default=0)
