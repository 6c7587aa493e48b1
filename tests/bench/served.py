"""A real node as a process, run by `slimjobs serve`, with limits that are too high to matter."""

from __future__ import annotations

import json
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.support.nodes import Node

DEFINITIONS: Mapping[str, Any] = {
    "fibonacci": {"Command": ["/bin/sleep", "3600"], "Visibility": "Public"},
    "stamp": {"Command": ["/bin/date", "+%s%N"], "Visibility": "Public", "NumberParallelJob": 8},
}


@contextmanager
def served_node(directory: Path | None = None, **settings: str) -> Iterator[Node]:
    """A node in this directory, or in a temporary one. The settings are environment variables."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        given = {
            "SlimFaas__GraceSeconds": "1",
            "SlimFaas__MaxQueuedJobs": "10000000",
            "SlimFaas__MaxQueuedBytes": "1Gi",
            "SlimFaas__JobsConfiguration": json.dumps({"Configurations": DEFINITIONS}),
            "SlimData__Directory": str(directory or folder),
        }
        with Node(given | settings) as node:
            yield node.ready()
            node.stop()
