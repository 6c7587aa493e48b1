"""One seed of the search with callers that wait: hundreds follow a run that is silent, and then writes megabytes.

Idle callers take little memory, so a node admits many. They then all wake at the same moment.
"""

import fcntl
import json
import random
import selectors
import socket
from collections import Counter
from contextlib import ExitStack, suppress
from urllib.parse import urlsplit

from tests.e2e.memory_search.support.episode import ADMINISTRATOR, STRANGER
from tests.e2e.memory_search.support.requests import RequestGenerator
from tests.e2e.support.limit_filling import TIMEOUT_SECONDS
from tests.e2e.support.limited_pods import take_peaks_mib

FOLLOWERS = (100, 190, 300)
OTHER_WAITERS = 8
"""Of each other request that waits."""
LINE_LETTERS = (1, 10, 100, 100_000)
WRITTEN_BYTES = 3_000_000
READ_BYTES = 600_000
"""A caller stops reading after this much, and stays connected. More would take time, but no more memory."""
POLL_SECONDS = 0.2


def settings(directory, letters):
    """A run of `chatty` writes when the file `gate` is unlocked."""
    (directory / "text").write_text(("a" * letters + "\n") * (WRITTEN_BYTES // (letters + 1)))
    common = {"Image": "example/job:1", "Visibility": "Public", "TtlSecondsAfterFinished": 3600}
    command = ["flock", "--shared", f"{directory}/gate", "cat", f"{directory}/text"]
    jobs = {"chatty": common | {"Command": command}, "modest": common | {"Command": ["true"]}}
    return {
        "SlimFaas__JobsConfiguration": json.dumps({"Configurations": jobs}),
        "SlimFaas__TrustedNetworks": f"{ADMINISTRATOR}/32",
        "SlimData__ElectionMilliseconds": "2000",
    }


def run_crowd(seed, directory, open_cluster):
    """Returns a summary. Raises AssertionError if a node is killed, or the callers are not served."""
    chance = random.Random(seed)
    count, letters = chance.choice(FOLLOWERS), chance.choice(LINE_LETTERS)
    with (directory / "gate").open("w") as gate, open_cluster(directory, settings(directory, letters)) as cluster:
        fcntl.flock(gate, fcntl.LOCK_EX)
        node = chance.choice(cluster.nodes)

        def insist(method, target, is_final=lambda body: True, source=ADMINISTRATOR):
            def send():
                response = node.try_request(method, target, source=source)
                return response.status in (200, 202) and is_final(response.body) and response.body

            return cluster.until(send, f"{method} {target}", TIMEOUT_SECONDS)

        run = insist("POST", "/job/chatty", source=STRANGER)["Id"]  # so that the crowd may read its output
        insist("GET", f"/job/chatty/{run}?wait=1", lambda row: row["Status"] == "Running")
        requests = RequestGenerator(insist("GET", "/openapi.json"), chance, ["chatty"])
        requests.subjects = [("chatty", run)]
        waiting = [each for each in requests.waiting() if each.method != "HEAD"]
        followed = _find_followed(requests, chance, lambda target: node.try_request("HEAD", target).status == 200)
        what = f"{count} times {followed}, lines of {letters}"
        try:
            with Crowd(urlsplit(node.url).port, cluster) as crowd:
                crowd.join([followed] * count, until_answered=True)
                crowd.join(waiting * OTHER_WAITERS, until_answered=False)
                fcntl.flock(gate, fcntl.LOCK_UN)
                statuses = crowd.read_followed()
            insist("POST", "/job/modest")
            cluster.check()
            assert statuses["200"], f"no follower was served: {statuses}"
        except AssertionError as error:
            error.add_note(f"seed {seed}, {what}")
            raise
        return f"{max(take_peaks_mib(cluster)):.0f} MiB with {what}; {dict(statuses)}"


def _find_followed(requests, chance, exists):
    """A request that follows an output. Others ask for an attempt that does not exist."""
    for _ in range(100):
        request = chance.choice([each for each in requests.waiting() if "follow=true" in each.target])
        if request.method == "GET" and exists(request.target):
            return request
    raise AssertionError("the output cannot be read")


class Crowd(ExitStack):
    """External callers, each with a connection of its own."""

    def __init__(self, port, cluster):
        super().__init__()
        self._port, self._cluster = port, cluster
        self._reading = self.enter_context(selectors.DefaultSelector())
        self._received, self._statuses = Counter(), {}

    def join(self, requests, *, until_answered):
        """Send these requests. The responses are read only with `until_answered`, which waits for their heads."""
        for number, request in enumerate(requests):
            caller = self.enter_context(socket.socket())
            caller.bind((f"127.0.9.{10 + number % 4}", 0))
            headers = "".join(f"{name}: {value}\r\n" for name, value in request.headers.items())
            with suppress(ConnectionError):
                caller.connect(("127.0.0.1", self._port))
                caller.sendall(f"{request.method} {request.target} HTTP/1.1\r\nHost: test\r\n{headers}\r\n".encode())
            if until_answered:
                self._reading.register(caller, selectors.EVENT_READ)
        if until_answered:
            self._read_until(lambda: len(self._statuses) == len(requests), "all callers have a response")

    def read_followed(self):
        """Read until each caller has enough or is disconnected. Returns how often each status has occurred."""
        self._read_until(lambda: not self._reading.get_map(), "all followers have their output")
        return Counter(self._statuses.values())

    def _read_until(self, is_done, what):
        def read():
            while not is_done() and (ready := self._reading.select(POLL_SECONDS)):
                for key, _ in ready:
                    self._read(key.fileobj)
            return is_done()

        self._cluster.until(read, what, TIMEOUT_SECONDS)

    def _read(self, caller):
        content = b""
        with suppress(OSError):
            content = caller.recv(1 << 20)
        status = self._statuses.setdefault(caller, content[9:12].decode() or "closed")
        self._received[caller] += len(content)
        if not content or status != "200" or self._received[caller] >= READ_BYTES:
            self._reading.unregister(caller)
