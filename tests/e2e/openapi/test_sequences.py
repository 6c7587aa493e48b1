"""schemathesis knows only the node's OpenAPI document, makes good and bad requests from it, and checks every response.

Two processors share the operations. That takes several minutes, nearly all of it to generate the requests; with
`SLIMJOBS_SOAK=1` there are a hundred of each kind. HEAD and OPTIONS, which GET implies, have tests of their own.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import pytest

from tests.support.nodes import node
from tests.support.processes import environment

EXAMPLES: Final = 100 if os.environ.get("SLIMJOBS_SOAK") else 3
SECONDS: Final = 1800
CONFIGURATION: Final = Path(__file__).with_name("schemathesis.toml")
SCHEMATHESIS: Final = (sys.executable, "-c", "from schemathesis.cli import schemathesis; schemathesis()")

HALVES: Final = (("--include-path-regex", "^/job/"), ("--exclude-path-regex", "^/job/"))

ONE: Final = {"cpu": "1", "memory": "1"}
OPEN: Final = {
    "Image": "any/image",
    "ImagesWhitelist": ["*"],
    "Command": ["/bin/sh", "-c", "sleep 1"],  # slow, or the largest batches would keep a processor busy
    "NumberParallelJob": 2,
    "Resources": {"Requests": ONE, "Limits": ONE},
}


@pytest.mark.release_check
def test_api_conforms_to_openapi_document(tmp_path: Path) -> None:
    with node(tmp_path / "data", {"fibonacci": OPEN | {"Hook": {}}, "Default": OPEN}) as running:
        processes = [start_schemathesis(running.url, half, tmp_path) for half in HALVES]
        try:
            results = [(each.communicate(timeout=SECONDS)[0], each.returncode) for each in processes]
        finally:
            for each in processes:
                each.kill()
                each.communicate()
        for output, code in results:
            assert code == 0, output
        running.stop()


def start_schemathesis(url: str, operations: Sequence[str], directory: Path) -> subprocess.Popen[str]:
    """Start schemathesis for these operations. It leaves its notes in this directory."""
    words = [
        "--config-file",
        str(CONFIGURATION),
        "run",
        f"{url}/openapi.json",
        "--seed=1",
        f"--max-examples={EXAMPLES}",
        "--generation-database=none",
        "--exclude-method=HEAD",
        "--exclude-method=OPTIONS",
        "--continue-on-failure",
        "--suppress-health-check=too_slow",  # it measures how fast this machine generates requests
        "--no-color",
        *operations,
    ]
    paths = {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    return subprocess.Popen(
        [*SCHEMATHESIS, *words],
        cwd=directory,
        env=environment(paths),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
