"""Clients that send operations over HTTP, and record the responses. They use no product code, and never retry."""

import itertools
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException

from tests.e2e.linearizability.workload import NO_RESPONSE, WRITES
from tests.support.ports import LOOPBACK
from tests.support.processes import until
from tests.timing import HANG_SECONDS

CLIENTS_PER_NODE = 3
"""For each workload."""
BURST_OPERATIONS = 5

ROUTES = {
    "trigger": "POST /job/{Job}",
    "delete": "DELETE /job/{Job}/{Id}",
    "pause": "POST /queues/{Job}/pause",
    "resume": "POST /queues/{Job}/resume",
    "list": "GET /job/{Job}",
    "show": "GET /job/{Job}/{Id}",
    "history": "GET /runs/{Id}",
    "status": "GET /jobs/status?job={Job}&rows=0",
}


class Recorder:
    """`ports` has the nodes' HTTP ports by name. A client stays with its node, so a silent node blocks only its own."""

    def __init__(self, ports, workloads):
        self.operations = []
        self._ports = ports
        self._workloads = workloads
        self._numbers = itertools.count()
        self._pool = ThreadPoolExecutor(max_workers=1000)  # a thread for each client
        self._clients = []
        self._stopping = threading.Event()

    @contextmanager
    def running(self, period):
        """During the block, all clients send a burst every `period` seconds. So requests overlap even at a low rate."""
        for node, workload, _ in itertools.product(self._ports, self._workloads, range(CLIENTS_PER_NODE)):
            self._start_client(node, workload, self._bursts(period))
        try:
            yield
        finally:
            self._stopping.set()
            self._pool.shutdown()
            for client in self._clients:
                client.result()

    def trigger_now(self, node):
        """Send triggers from additional clients, since the node's own may be waiting. Returns their futures."""
        return [self._start_client(node, self._workloads[0], ["trigger"]) for _ in range(CLIENTS_PER_NODE)]

    def read_now(self, node):
        """List each job of the first workload once, from additional clients. Returns their futures."""
        jobs = self._workloads[0].jobs
        reads = [self._pool.submit(self._read_once, node, {"Job": job, "Kind": "list"}) for job in jobs]
        self._clients += reads
        return reads

    def until_all_nodes_write(self):
        start = len(self.operations)

        def writing():
            return {each["Node"] for each in self.operations[start:] if each["Kind"] in WRITES and _succeeded(each)}

        until(lambda: writing() == self._ports.keys(), "every node acknowledges a write", pause=0.1)

    def read_all_jobs(self):
        """Read the final state of each job at each node, which shows any write that was lost or applied late."""
        reads = itertools.product({each["Job"] for each in self.operations}, ("list", "status"), self._ports)
        with ThreadPoolExecutor(24) as pool:
            for read in [pool.submit(self._read, node, {"Job": job, "Kind": kind}) for job, kind, node in reads]:
                read.result()

    def _read(self, node, request):
        until(lambda: _succeeded(self._read_once(node, request)), f"{node} responds to {request}")

    def _read_once(self, node, request):
        with self._connection(node) as connection:
            return self._record(connection, node, next(self._numbers), request)

    def _bursts(self, period):
        while not self._stopping.wait(period - time.monotonic() % period):
            yield from [None] * BURST_OPERATIONS

    def _start_client(self, node, workload, kinds):
        self._clients.append(self._pool.submit(self._run_client, node, next(self._numbers), workload, kinds))
        return self._clients[-1]

    def _run_client(self, node, number, workload, kinds):
        with self._connection(node) as connection:
            for kind in kinds:
                try:
                    if connection.sock is None:
                        connection.connect()
                except OSError:
                    continue  # nothing was sent
                workload.end(self._record(connection, node, number, workload.begin(kind)))

    def _connection(self, node):
        return closing(HTTPConnection(LOOPBACK, self._ports[node], timeout=HANG_SECONDS))

    def _record(self, connection, node, number, request):
        called = time.monotonic_ns()
        response = _send(connection, request)
        operation = request | response | {"Node": node, "Client": number, "Call": called, "Return": time.monotonic_ns()}
        self.operations.append(operation)
        return operation


def _succeeded(operation):
    return operation["Status"] in (200, 202)


def _send(connection, request):
    kind, body, headers = request["Kind"], None, {}
    if kind == "trigger":
        body = {"Args": [request["Name"]], "Priority": request["Priority"]}
        headers = {"Idempotency-Key": request["Name"]} if request["Name"].startswith("key") else {}
    elif kind == "pause":
        body = {"Reason": request["Reason"]}
    try:
        connection.request(*ROUTES[kind].format_map(request).split(), body and json.dumps(body), headers)
        response = connection.getresponse()
        content = response.read()
    except OSError, HTTPException:
        connection.close()
        return {"Status": NO_RESPONSE}
    result = {"Status": response.status}
    if response.getheader("X-SlimFaas-History-From", "0") != "0":
        result["HasGaps"] = True
    return result | _fields(kind, json.loads(content)) if _succeeded(result) else result


def _fields(kind, body):
    """The parts of a successful response that the model predicts."""
    match kind:
        case "trigger":
            return {"Id": body["Id"]}
        case "pause" | "resume":
            return _pause(body)
        case "list":
            return {"Rows": [_row(each) for each in body]}
        case "show" | "history":
            return {"Rows": [_row(body)], "Name": body["Definition"]["Args"][0]}
        case "status":
            (job,) = body["Definitions"]
            return _pause(job) | {"Queued": job["Queued"]}
    return {}


def _pause(queue):
    return {"Pause": queue["Pause"]["Reason"] if queue["Pause"] else ""}


def _row(run):
    return {key: run[key] for key in ("Id", "Status", "PositionInQueue")}
