"""The output of an attempt, as the kubelet keeps it: finds its pod and container, and streams their log.

Implements the port's `output`. Nothing is stored here: when Kubernetes has removed a pod, its output is gone.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Final, NamedTuple
from urllib.parse import urlencode

import msgspec
import trio

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, ApiError, ApiResponse, NoResponse, api_error
from slimjobs.core.orchestrators.kubernetes.api_server.pump import Pump, Send
from slimjobs.core.orchestrators.kubernetes.runs.log_lines import LogLines
from slimjobs.core.orchestrators.kubernetes.status import attempts as kubernetes_attempts
from slimjobs.core.orchestrators.kubernetes.status.numbering import NO_STARTS, AttemptStarts, first_numbers
from slimjobs.core.ports import OutputMissing, OutputUnavailable
from slimjobs.core.ports.output import OutputPart, OutputSelection
from slimjobs.eventlog.utc import utc_seconds

IDLE_SECONDS: Final = 30.0
"""The idle timeout of a read of output. A followed output has none."""

MAX_CONCURRENT_STREAMS: Final = 100
"""How many outputs all callers together may read at once: each needs a connection to the API server."""

CHUNK_BYTES: Final = 8 << 10
"""The most that is read from a socket at once. Every stream holds several copies of a chunk."""

TIMEOUT_SECONDS: Final = 5.0
"""The limit for finding an output, since its reader waits."""

EXIT_CHECK_PAUSES: Final = (0, 0.5, 1, 1.5, 3, 4)
"""The pauses (s) before each check of a pod whose followed log has ended. Its status lags behind the exit."""

_WATCH_CHECK_SECONDS: Final = 0.25
_ENDED_EARLY: Final = "the kubelet has ended the output, although the container still runs"

_OVERLAP_SECONDS: Final = 2
"""A resumed read begins this much earlier, since the times of stdout and stderr are not strictly in order."""

_MISSING_STATUSES: Final = frozenset({400, 404})
"""The API server knows that there is no such output: the container has not started, or the pod is gone."""

_KUBELET_ERRORS: Final = (
    b"unable to retrieve container logs for ",
    b'failed to try resolving symlinks in path "',
    b'failed to open log file "',
)
"""How the kubelet says that a container or its log file was removed. It has sent the status 200 by then, so the message
is the whole body, without a line end.
"""

_MAX_KUBELET_ERROR_BYTES: Final = 2048


class OutputRequest(NamedTuple):
    """The requested output; see the port. `starts` are the attempts of its run in the log."""

    name: str
    uid: str
    attempt: int | None
    tail_lines: int | None
    follow: bool
    starts: AttemptStarts = NO_STARTS
    selection: OutputSelection = OutputSelection()


class ContainerRef(NamedTuple):
    """Where the output of an attempt is. `previous`: in the log of the container before its last restart."""

    pod: str
    container: str
    previous: bool


class PodOutput(AsyncIterator[OutputPart]):
    """The output of an attempt. Raises `OutputMissing`, or `OutputUnavailable` if the API server does not respond.

    It needs no closing: it ends with its last reference.
    """

    def __init__(
        self, nursery: trio.Nursery, stream: Callable[[Send[OutputPart | OutputMissing]], Awaitable[None]]
    ) -> None:
        self._chunks = Pump(nursery, stream)

    async def __anext__(self) -> OutputPart:
        chunk = await anext(self._chunks)
        if isinstance(chunk, OutputMissing):
            raise chunk
        return chunk


class OutputSource:
    """Finds an output and streams it.

    `watched` returns the pod and the container in which the watch sees the attempt running. Following it then takes
    one request. That matters when a machine is drained: each list of pods would delay the streams of all others.
    """

    def __init__(
        self,
        api: Api,
        namespace: str,
        request: OutputRequest,
        watched: Callable[[], tuple[str, str] | None] = lambda: None,
    ) -> None:
        self._watched = watched
        self._api = api
        self._namespace = namespace
        self._request = request

    async def stream_as_reader(self, readers: trio.Semaphore, send: Send[OutputPart | OutputMissing]) -> None:
        """Like `stream`, but holds one of the `readers`. If none is free, it sends `OutputUnavailable`."""
        try:
            readers.acquire_nowait()
        except trio.WouldBlock:
            await send(
                OutputUnavailable(f"{MAX_CONCURRENT_STREAMS} outputs are already being read, which is the limit")
            )
            return
        try:
            await self.stream(send)
        finally:
            readers.release()

    async def stream(self, send: Send[OutputPart | OutputMissing]) -> None:
        """Send the parts of the output, and then the error if there is one."""
        lines = LogLines(self._request.selection)

        async def send_parts(chunk: bytes) -> None:
            for part in list(lines.feed(chunk)):  # a suspended generator would hold further copies
                await send(part)

        try:
            watched = self._watched() if self._request.follow else None
            ref, running = (ContainerRef(*watched, False), None) if watched else await self._find_container()
            path = log_path(self._namespace, ref, self._request)
            idle_seconds = None if self._request.follow else IDLE_SECONDS
            async with self._api.stream(path, idle_seconds=idle_seconds, chunk_bytes=CHUNK_BYTES) as chunks:
                await pass_on_output(chunks, send_parts)
            if lines.failure:
                raise OutputUnavailable(f"the kubelet has ended the output: {lines.failure}")
            if watched:
                await self._await_watched_exit(ref)
            elif self._request.follow and running is not None:
                await self._confirm_exit(ref, running)
            await send_parts(b"")
        except OutputMissing as missing:
            await send(missing)
        except ApiError as rejected:
            await send((OutputMissing if rejected.status in _MISSING_STATUSES else OutputUnavailable)(str(rejected)))
        except NoResponse as error:
            await send(OutputUnavailable(str(error)))

    async def _confirm_exit(self, ref: ContainerRef, running: int) -> None:
        """Check that the container has exited after its followed log has ended, or raise `OutputUnavailable`.

        The kubelet also ends a followed log cleanly after an error of its own. The reader must then resume.
        """
        for seconds in EXIT_CHECK_PAUSES:
            await trio.sleep(seconds)
            if _running_instance(await self._list_pods(), ref) != running:
                return
        raise OutputUnavailable(_ENDED_EARLY)

    async def _await_watched_exit(self, ref: ContainerRef) -> None:
        """Like `_confirm_exit`, but it asks the API server only if the watch shows no exit in that time."""
        for _ in range(round(sum(EXIT_CHECK_PAUSES) / _WATCH_CHECK_SECONDS)):
            if self._watched() is None:
                return
            await trio.sleep(_WATCH_CHECK_SECONDS)
        if _running_instance(await self._list_pods(), ref) is not None:
            raise OutputUnavailable(_ENDED_EARLY)

    # By default, a Job that is deleted with kubectl is gone before its pods are.
    async def _find_container(self) -> tuple[ContainerRef, int | None]:
        """The container of the attempt, and its `_running_instance`."""
        name, uid, attempt, _, _, starts, _ = self._request
        response = await self._get(objects.jobs_path(self._namespace, name))
        job = None if response.status == 404 else _decode(response, objects.JobObject)
        del response  # it has the whole Job
        pods, lost = await self._list_pods(), 0
        if job is not None and job.metadata.uid == uid:
            terminated = sum(pod.status.phase in kubernetes_attempts.TERMINAL_PHASES for pod in pods)
            lost = kubernetes_attempts.pod_counts(job).lost(len(pods), terminated)
        elif not pods:
            raise OutputMissing(f"{name} is gone, and so is its output")
        ref = find_container(name, pods, lost, attempt, starts)
        return ref, _running_instance(pods, ref)

    async def _list_pods(self) -> Sequence[objects.PodObject]:
        query = urlencode({"labelSelector": f"{objects.OWNER_UID}={self._request.uid}"})
        return _decode(await self._get(f"{objects.pods_path(self._namespace)}?{query}"), objects.PodList).items

    async def _get(self, path: str) -> ApiResponse:
        return await self._api.get(path, timeout_seconds=TIMEOUT_SECONDS)


def _running_instance(pods: Sequence[objects.PodObject], ref: ContainerRef) -> int | None:
    """The container's number of restarts, or None if it does not run."""
    pod = next((each for each in pods if each.metadata.name == ref.pod), None)
    if ref.previous or pod is None or pod.status.phase in kubernetes_attempts.TERMINAL_PHASES:
        return None
    running = {each.name: each.restart_count for each in pod.status.container_statuses if each.state.running}
    return running.get(ref.container)


async def pass_on_output(chunks: AsyncIterator[bytes], send: Send[bytes]) -> None:
    """Send the body of a pod's log. Raises `OutputMissing` if it is an error message of the kubelet."""
    held, is_output = b"", False
    async for chunk in chunks:
        held += chunk
        if is_output := is_output or not _may_be_kubelet_error(held):
            await send(held)
            held = b""
    if held.startswith(_KUBELET_ERRORS):
        raise OutputMissing(f"the kubelet no longer has this output: {held.decode(errors='replace')}")
    if held:
        await send(held)


def _may_be_kubelet_error(head: bytes) -> bool:
    is_short_line = len(head) <= _MAX_KUBELET_ERROR_BYTES and b"\n" not in head
    return is_short_line and any(error.startswith(head[: len(error)]) for error in _KUBELET_ERRORS)


def log_path(namespace: str, ref: ContainerRef, request: OutputRequest) -> str:
    """The path of an output. The log before a restart is complete, so it is never followed."""
    query: dict[str, str | int] = {"container": ref.container}
    if ref.previous:
        query["previous"] = "true"
    elif request.follow:
        query["follow"] = "true"
    if request.tail_lines is not None:
        query["tailLines"] = request.tail_lines
    if (position := request.selection.position) and position.since_ns:
        query["sinceTime"] = utc_seconds(position.since_ns // 10**6 - _OVERLAP_SECONDS * 1000)
    return f"{objects.pods_path(namespace, ref.pod)}/log?{urlencode(query)}&timestamps=true"


def find_container(
    name: str, pods: Sequence[objects.PodObject], lost: int, attempt: int | None, starts: AttemptStarts = NO_STARTS
) -> ContainerRef:
    """Find the container that has the output of this attempt (None: the latest). Raises `OutputMissing`.

    An attempt that failed in an init container has that container's output.
    """
    refs: dict[int, ContainerRef] = {}
    scheduled = (pod for pod in pods if not pod.spec.scheduling_gates)
    ordered = sorted(scheduled, key=lambda pod: pod.metadata.creation_timestamp)
    reported = [kubernetes_attempts.attempts_of(pod) for pod in ordered]
    for pod, attempts, first in zip(ordered, reported, first_numbers(reported, lost, starts), strict=True):
        container, restarts = (
            kubernetes_attempts.failed_init_container(pod)[0] or kubernetes_attempts.main_container_name(pod),
            attempts.count - 1,
        )
        for each in attempts.attempts:
            refs[first + each.number] = ContainerRef(pod.metadata.name, container, each.number < restarts)
        for failure in kubernetes_attempts.init_failures(pod)[1]:
            refs[first + failure.attempt.number] = ContainerRef(pod.metadata.name, failure.container, failure.previous)
    latest = max((*refs, *starts), default=lost)
    if not latest:
        raise OutputMissing(f"no attempt of {name} has started yet")
    number = latest if attempt is None else attempt
    if number not in refs:
        available = ", ".join(map(str, sorted(refs))) or "none"
        raise OutputMissing(
            f"the output of attempt {number} of {name} does not exist (any more, or yet); available: {available}"
        )
    return refs[number]


def _decode[T](response: ApiResponse, kind: type[T]) -> T:
    if response.status != 200:
        raise api_error(response)
    try:
        return msgspec.json.decode(response.body, type=kind)
    except msgspec.DecodeError as error:
        raise OutputUnavailable(f"the API server's response cannot be read: {error}") from None
