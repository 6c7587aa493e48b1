"""The three programs of the second tier, each with its REST routes, its backups and its sender of notifications.

Requests enter at the ASGI application, and notifications leave at the sender's connection. The second tier's checks of
the log are left out, because they need all of it from the first entry on, which a restored cluster does not have.
"""

from __future__ import annotations

import io
import json
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from ipaddress import ip_network
from itertools import count
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import NamedTuple
from unittest.mock import patch

import h11
import trio
from msgspec.structs import replace

from slimjobs.core.node import program, startup
from slimjobs.core.node.backups import recovery
from slimjobs.core.node.backups.blocks import BlockReader
from slimjobs.core.node.backups.full_backup import FullBackups
from slimjobs.core.node.backups.restoration import restore_directory
from slimjobs.core.node.history.store.schema import STORE_NAME
from slimjobs.core.node.notifications import sender
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.task import WebhookTask
from slimjobs.eventlog.raft import Membership
from slimjobs.eventlog.storage.files import LOCK, DirectoryOnDisk
from slimjobs.eventlog.storage.identity import read_identity
from slimjobs.http.application import create_app
from slimjobs.http.context import api_settings
from slimjobs.http.middleware import tracing
from tests.simulation.application import jobs
from tests.simulation.application.records import Callback, Records
from tests.simulation.checkers.consistency_checker import raft_of
from tests.simulation.programs.checked_machine import ProcessMachine
from tests.simulation.programs.cluster import NAMES, ProgramCluster
from tests.simulation.programs.determinism import Secrets
from tests.simulation.programs.disk_task import DiskTask
from tests.simulation.programs.process import EPOCH_MS, NodeProcess, current_process

TIMEOUT_SECONDS = 120


class Response(NamedTuple):
    status: int
    headers: dict[bytes, bytes]
    body: bytes

    @property
    def json(self):
        return json.loads(self.body)


class RestProcess(NodeProcess):
    def add_parts(self, node, opened, source) -> None:
        settings = self.host.settings
        webhooks = WebhookTask(node, source, NotificationLinks(settings.public_url, settings.logs_url))
        node.send_notification = webhooks.send
        self.nursery.start_soon(webhooks.run)
        api = replace(api_settings(settings), trusted_networks=(ip_network("127.0.0.1/32"),))
        self._app = create_app(node, api, backups=FullBackups(node, opened.machine, opened.log_source(self.files)))

    async def http(self, method: str, target: str, body: bytes, headers: dict[str, str]) -> Response | None:
        """None if the process dies first."""
        path, _, query = target.partition("?")
        scope = {
            "type": "http",
            "asgi": {"version": "3.0"},
            "http_version": "1.1",
            "scheme": "http",
            "method": method,
            "root_path": "",
            "path": path,
            "raw_path": path.encode(),
            "query_string": query.encode(),
            "headers": [(name.encode(), value.encode()) for name, value in {"host": "localhost", **headers}.items()],
            "client": ("127.0.0.1", 1),
            "server": ("127.0.0.1", 80),
        }
        unread, sent = [{"type": "http.request", "body": body, "more_body": False}], []

        async def receive():
            return unread.pop() if unread else await trio.sleep_forever()

        async def send(event):
            sent.append(event)

        async def call(_):
            await self._app(scope, receive, send)
            start, *parts = sent
            return Response(start["status"], dict(start["headers"]), b"".join(each["body"] for each in parts))

        with trio.fail_after(TIMEOUT_SECONDS):
            response = await self.request(call, float("inf"))
        return None if self.dead else response


class RestCluster(ProgramCluster):
    """Its history keeps every run, so that each id must stay readable."""

    process_type = RestProcess
    configuration = staticmethod(jobs.configuration)
    retention_seconds = (30 * 86_400,)

    def __init__(self, seed: int, nursery: trio.Nursery, records: Records) -> None:
        super().__init__(seed, nursery)
        self.records = records
        self.server.objects = jobs.LedgerObjects(records.ledger, self.random)
        for host in self.hosts.values():
            host.configuration = self.configuration(0)

    @property
    def membership(self) -> Membership:
        """The leader's membership; none unless it has committed all its entries."""
        raft = self.leader and raft_of(self.leader.machine)
        return raft.membership if raft and raft.commit == raft.last_index else Membership()

    def restore(self, backup: bytes) -> tuple[str, ...]:
        """Give the first host the directory that `cluster recover --from` makes. Returns the queues that it pauses."""
        with TemporaryDirectory() as folder:
            directory = Path(folder)
            recovered = restore_directory(BlockReader(io.BytesIO(backup).read), directory, NAMES[0])
            history = self.histories.folder_of(read_identity(DirectoryOnDisk(directory)).incarnation)
            for file in sorted(directory.iterdir()):
                if file.name.startswith(STORE_NAME):
                    shutil.copy(file, history)
                elif file.name != LOCK:
                    self.hosts[NAMES[0]].files.replace(file.name, file.read_bytes())
        return recovered.paused


class _UncheckedDisk(DiskTask):
    def _check_startup(self) -> None:
        pass

    def _check_snapshot(self, index) -> None:
        pass


class _CallbackConnection:
    """Replaces the connection to the application. It takes its time, and loses some responses."""

    body = b""
    forwarder = None

    @classmethod
    async def connect(cls, endpoint, thread):
        return cls()

    async def post(self, endpoint, headers, body):
        cluster = current_process().cluster
        callback = Callback(trio.current_time(), dict(headers)["webhook-id"], json.loads(body))
        is_first = all(each.webhook_id != callback.webhook_id for each in cluster.records.callbacks)
        cluster.records.callbacks.append(callback)
        cluster.trace.record("callback:", body)
        await trio.sleep(cluster.random.uniform(0, 0.1))
        if is_first and cluster.random.random() < 0.03:
            raise ConnectionResetError
        return h11.Response(status_code=204, headers=[])

    async def is_reusable(self):
        return False

    def close(self):
        pass


@contextmanager
def simulated_parts(random: Random) -> Iterator[None]:
    """What this tier replaces, beyond `determinism.seeded`."""
    clock = SimpleNamespace(time_ns=lambda: (EPOCH_MS + int(trio.current_time() * 1000)) * 10**6)
    with ExitStack() as stack:
        for module, name, part in (
            (startup, "Machine", ProcessMachine),
            (startup, "DiskThread", _UncheckedDisk),
            (sender, "connect", _CallbackConnection.connect),
            (program, "secrets", Secrets(random)),
            (recovery, "secrets", Secrets(random)),
            (recovery, "time", clock),
            # Records have the id of their request, so its length changes when segments fill.
            (tracing, "_numbers", count(1)),
            (tracing, "_ID_PREFIX", "0" * 8),
        ):
            stack.enter_context(patch.object(module, name, part))
        yield
