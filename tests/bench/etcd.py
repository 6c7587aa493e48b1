"""etcd as a contender: three members, where a trigger is the put of a new key through the JSON gateway."""

from __future__ import annotations

import base64
import json
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from signal import Signals

from tests.bench import outage
from tests.bench.contenders import PAGE_SIZE, PAYLOAD_BYTES, LeaderApi
from tests.bench.wrk import KEY, HttpRequest
from tests.cluster.binary import built
from tests.cluster.etcd import EtcdCluster, three_members


class Etcd:
    """It starts no processes, so it only shows what a replicated write and a linearizable read cost in Go."""

    name = "etcd"

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    @contextmanager
    def accepting(self) -> Iterator[LeaderApi]:
        """A keyed trigger is a transaction that puts a key unless it exists."""
        with self._members() as members:
            leader = members.leader

            def request(call: str, **body: object) -> HttpRequest:
                return HttpRequest(int(leader.endpoint.rpartition(":")[2]), "POST", f"/v3/kv/{call}", json.dumps(body))

            value = _base64("x" * PAYLOAD_BYTES)
            for number in range(PAGE_SIZE):
                request("put", key=_base64(f"page/{number}"), value=value).send()
            read_page = request("range", key=_base64("page/"), range_end=_base64("page0"))
            assert len(read_page.send()["kvs"]) == PAGE_SIZE
            put = {"key": _base64("run") + KEY, "value": value}
            is_new = {"key": put["key"], "target": "CREATE", "result": "EQUAL", "create_revision": 0}
            keyed = request("txn", compare=[is_new], success=[{"request_put": put}])
            assert keyed.send()["succeeded"]
            read_run = request("range", key=_base64("page/0"))
            yield LeaderApi(leader.component.pid, request("put", **put), keyed, read_run, read_page)

    def outage_seconds(self, how: Signals, callers: int) -> float:
        """The callers use etcd's own client with all three endpoints, and retry 5 ms after a failure."""
        with self._members() as members:
            command = [str(built()), "puts", f"-endpoints={','.join(members.endpoints)}", f"-bytes={PAYLOAD_BYTES}"]
            command += [f"-clients={callers}", f"-timeout={outage.REQUEST_TIMEOUT_SECONDS}"]
            command += [f"-seconds={outage.MAX_SECONDS}", "-marks"]
            return outage.outage_seconds(command, members.leader.component.pid, how)

    @contextmanager
    def _members(self) -> Iterator[EtcdCluster]:
        with tempfile.TemporaryDirectory(dir=self._directory) as directory, three_members(Path(directory)) as members:
            yield members


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
