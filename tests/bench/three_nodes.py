"""Three nodes, run by `slimjobs serve` as processes with their own directories, with fsync and default settings.

The first run takes the only slot for as long as they run, so that all others stay queued. Only the limits are raised
that so many queued runs and callers would reach.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.support.builds import CURRENT, Build
from tests.support.clusters import Cluster
from tests.support.nodes import configuration

JOB: Final = "bench"
START_SECONDS: Final = 120.0

SETTINGS: Final = {
    "SlimFaas__MaxQueuedJobs": "100000000",
    "SlimFaas__MaxQueuedBytes": "64Gi",
    "SlimFaas__MaxConnections": "2000",
    "SlimFaas__MaxConnectionsPerAddress": "2000",
    "SlimFaas__JobsConfiguration": configuration({JOB: {"Command": ["/bin/sleep", "3600"], "NumberParallelJob": 1}}),
    "SlimData__ElectionMilliseconds": "1000",
}


@contextmanager
def three_nodes(
    directory: Path, absent: Collection[str] = (), build: Build = CURRENT, **settings: str
) -> Iterator[Cluster]:
    """A `Cluster` that is ready, except for the nodes that are named in `absent`. Its runner has default settings."""
    with Cluster(directory.resolve(), {}, build=build) as nodes:
        for node in nodes:
            node.settings |= SETTINGS | settings
        yield nodes.start(*(node for node in nodes if node.name not in absent)).ready(START_SECONDS)
