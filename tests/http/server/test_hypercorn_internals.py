"""`server/adapter.py` and `server/adapter_http2.py` use Hypercorn's internals. This fails when those change."""

from __future__ import annotations

import ast
import hashlib
import inspect
import re
from importlib import import_module
from pathlib import Path

import pytest

import slimjobs.http.server

# For each module: a digest of the source that was reviewed, and what the adapters rely on.
REVIEWED = {
    "hypercorn.protocol.http_stream": (
        "b4288e146fcb",
        "it calls only `spawn_app` of its task group, and passes the body and the disconnect to what that returns; "
        "`handle` takes `Request`, `Body` and `EndBody`; a response is `Response`, `Body` unless it may have none, "
        "and `EndBody`; a stream that is dropped needs no `StreamClosed`",
    ),
    "hypercorn.protocol.h2": (
        "13f76ff971b3",
        "`_handle_events`, `_create_stream` (reads `task_group`), `_send_data`, `_flush`, `closed`; `_close_stream`, "
        "which forgets a stream; `_close_stream_buffer`, which is called whenever a response can no longer be sent; "
        "and `stream_buffers`, whose entry `_send_data` removes after END_STREAM",
    ),
    "hypercorn.trio.task_group": ("e5434ced4904", "the signature of `spawn_app`, and `spawn` inside `async with`"),
}


@pytest.mark.parametrize("module", REVIEWED)
def test_hypercorn_internals_are_unchanged(module):
    reviewed, relied_on = REVIEWED[module]
    digest = hashlib.sha256(inspect.getsource(import_module(module)).encode()).hexdigest()[:12]
    assert digest == reviewed, (
        f"{module} has changed. Check in its diff what http/slimjobs/http/server/adapter*.py rely on: {relied_on}. "
        f"Then run tests/http, and put {digest} here."
    )


@pytest.mark.slow
def test_only_the_adapters_import_hypercorn_internals():
    package = Path(slimjobs.http.server.__file__).parents[1]
    importers = {
        file.name
        for file in package.rglob("*.py")
        for node in ast.walk(ast.parse(file.read_bytes()))
        if isinstance(node, ast.ImportFrom) and re.match(r"hypercorn(?!\.typing$)", node.module or "")
    }
    assert importers == {"adapter.py", "adapter_http2.py"}
