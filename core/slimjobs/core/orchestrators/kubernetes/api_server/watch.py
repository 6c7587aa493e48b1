"""List and watch: all objects of one kind, and then every change, for as long as the caller iterates.

    Relisting -> (received) -> a list, in pages -> FullList -> Put, Removal ... -> the watch is lost -> Relisting

A watch that ends, breaks or falls silent resumes after the last version that it has seen. If that fails for a while, or
the API server no longer knows the version (410), the watch is lost, and everything is listed again.
"""

from __future__ import annotations

import io
import random
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing
from typing import Final
from urllib.parse import urlencode

import msgspec
import trio

from slimjobs.core.orchestrators.kubernetes.api_server import api as kubernetes_api
from slimjobs.core.orchestrators.kubernetes.api_server.connection import CHUNK_BYTES
from slimjobs.core.orchestrators.kubernetes.api_server.html_escapes import without_html_escapes
from slimjobs.core.orchestrators.kubernetes.api_server.server_messages import WithMessage

PAGE_SIZE: Final = 150
WATCH_SECONDS: Final = 25
"""We ask the API server to end each watch after this time. A watch that lasts much longer has a dead connection."""

MIN_WATCH_SECONDS: Final = 1.0
"""While watches end sooner than this, the pauses between them grow."""

MAX_LINE_BYTES: Final = 4 << 20
"""The limit of a change: an object has at most 1.5 MiB in etcd, and JSON writes some characters with six bytes."""

MAX_PAGE_BYTES: Final = 1 << 20
"""The limit of a page of several objects. It is in memory as a whole, also on a new leader that is short of memory.

150 usual pods take 0.6 MiB. Runs may have arguments of 256 KiB, which are in their Jobs and pods too; pages then become
smaller.
"""

GATHERED_BYTES: Final = CHUNK_BYTES // 2
"""After a chunk of at least this size, the next is read without a pause, so that the watch does not fall behind."""

IDLE_TIMEOUT_SECONDS: Final = 30.0
RESUME_TIMEOUT_SECONDS: Final = 5.0
INITIAL_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS = 0.1, 10.0

_OK, _GONE = 200, 410
_CHANGES: Final = frozenset({"ADDED", "MODIFIED", "DELETED"})


class ResourceKind[T](msgspec.Struct, frozen=True):
    """A kind of object: the path of its list, the type to decode, and selectors by labels and fields.

    `page` is the largest number of objects in a page, which is in memory as a whole.
    """

    path: str
    item: type[T]
    selector: str = ""
    fields: str = ""
    page: int = PAGE_SIZE


class Relisting(msgspec.Struct, frozen=True):
    """A list is about to begin, and nothing is seen until then. `detail` says why the last watch was lost, if any."""

    detail: str


class FullList[T](msgspec.Struct, frozen=True):
    """All objects."""

    items: tuple[T, ...]


class Put[T](msgspec.Struct, frozen=True):
    """An object was created or changed."""

    item: T


class Removal[T](msgspec.Struct, frozen=True):
    """An object was deleted. `item` is its last state."""

    item: T


class _ListMeta(msgspec.Struct):
    resource_version: str = msgspec.field(default="", name="resourceVersion")
    more: str = msgspec.field(default="", name="continue")


class _Page(msgspec.Struct):
    metadata: _ListMeta
    items: list[msgspec.Raw] = []


class _Event(msgspec.Struct):
    type: str
    object: msgspec.Raw


class _Versioned(WithMessage, frozen=True):
    metadata: _ListMeta = msgspec.field(default_factory=_ListMeta)
    code: int = 0


class _WatchLost(Exception):
    """The watch cannot be resumed. `retry_after` is the requested pause in seconds, if there was one."""

    def __init__(self, detail: str, retry_after: float | None = None) -> None:
        super().__init__(detail)
        self.retry_after = retry_after


_PAGES: Final = msgspec.json.Decoder(_Page)
_EVENTS: Final = msgspec.json.Decoder(_Event)
_VERSIONS: Final = msgspec.json.Decoder(_Versioned)


def list_and_watch[T](
    api: kubernetes_api.Api, kind: ResourceKind[T]
) -> AsyncGenerator[Relisting | FullList[T] | Put[T] | Removal[T]]:
    """All objects of a kind and their changes, until it is closed or the task that iterates is cancelled."""
    return list_and_watch_reduced(api, kind, lambda item: item)


async def list_and_watch_reduced[T, S](
    api: kubernetes_api.Api,
    kind: ResourceKind[T],
    reduce: Callable[[T], S | None],
    on_message: Callable[[], None] = lambda: None,
    gather_seconds: Callable[[], float] = lambda: 0.0,
) -> AsyncGenerator[Relisting | FullList[S] | Put[S] | Removal[S]]:
    """Like `list_and_watch`, with each object replaced by the result of `reduce`; None leaves it out.

    `on_message` is called whenever the API server has sent anything, even if nothing has changed: at least every
    `WATCH_SECONDS` while the watch is healthy. Lists are reduced page by page: ten thousand pods take 26 MB whole, and
    5 MB reduced. After each read of the watch, further changes may gather for `gather_seconds`, and then come together.
    """
    watch, detail, backoff = _Watch(api, kind, reduce, on_message), "", _Backoff()
    while True:
        yield Relisting(detail)
        started_at, at_least = trio.current_time(), 0.0
        try:
            yield FullList(await watch.list())
            async with aclosing(watch.changes(gather_seconds)) as changes:
                async for change in changes:
                    backoff.reset()
                    yield change
        except (_WatchLost, kubernetes_api.NoResponse, kubernetes_api.ApiError) as lost:
            detail, at_least = str(lost), _retry_after(lost)
        if trio.current_time() - started_at > MAX_BACKOFF_SECONDS:
            backoff.reset()
        await backoff.wait(at_least)


def _retry_after(lost: _WatchLost | kubernetes_api.NoResponse | kubernetes_api.ApiError) -> float:
    """The pause that the API server has requested, limited to `MAX_BACKOFF_SECONDS`."""
    seconds = None if isinstance(lost, kubernetes_api.NoResponse) else lost.retry_after
    return min(seconds or 0.0, MAX_BACKOFF_SECONDS)


class _Backoff:
    """Exponential back-off with jitter."""

    def __init__(self) -> None:
        self._next = 0.0

    def reset(self) -> None:
        self._next = 0.0

    async def wait(self, at_least: float) -> None:
        await trio.sleep(max(self._next * random.uniform(0.5, 1), at_least))
        self._next = min(max(2 * self._next, INITIAL_BACKOFF_SECONDS), MAX_BACKOFF_SECONDS)


class _Watch[T, S]:
    """The watch of one kind, and the last version that it has seen."""

    def __init__(
        self,
        api: kubernetes_api.Api,
        kind: ResourceKind[T],
        reduce: Callable[[T], S | None],
        on_message: Callable[[], None],
    ) -> None:
        self._api = api
        self._kind = kind
        self._reduce = reduce
        self._on_message = on_message
        self._items = msgspec.json.Decoder(kind.item)
        self._version = ""

    async def list(self) -> tuple[S, ...]:
        items: list[S] = []
        token, limit = "", self._kind.page
        while True:
            query: dict[str, str | int] = {"limit": limit, **self._selector()}
            if token:
                query["continue"] = token
            max_bytes = MAX_PAGE_BYTES if limit > 1 else kubernetes_api.MAX_BYTES
            try:
                response = await self._api.get(f"{self._kind.path}?{urlencode(query)}", max_bytes=max_bytes)
            except kubernetes_api.ResponseTooLarge:
                if limit == 1:
                    raise
                limit = max(1, limit // 4)
                continue
            limit = min(2 * limit, self._kind.page)
            if response.status != _OK:
                raise kubernetes_api.api_error(response)
            page = _decoded(_PAGES, response.body)
            items += (item for item in map(self._read, page.items) if item is not None)
            token, self._version = page.metadata.more, page.metadata.resource_version
            del response, page  # not kept while the next one is read
            if not token:
                return tuple(items)

    async def changes(self, gather_seconds: Callable[[], float]) -> AsyncGenerator[Put[S] | Removal[S]]:
        """Changes since that version. Raises `_WatchLost` when they are no longer available."""
        backoff, received_at, was_lost = _Backoff(), trio.current_time(), False
        while True:
            started_at, at_least = trio.current_time(), 0.0
            try:
                if was_lost:
                    await self._check_version()
                    was_lost = False
                async with self._api.stream(self._path(), idle_seconds=IDLE_TIMEOUT_SECONDS) as chunks:
                    async with aclosing(split_lines(chunks, gather_seconds)) as lines:
                        async for line in lines:
                            received_at = trio.current_time()
                            change = self._change(line)
                            self._on_message()
                            del line  # not kept while the next one is read
                            if change is not None:
                                yield change
                    received_at = trio.current_time()
                    self._on_message()
            except (kubernetes_api.ApiError, kubernetes_api.NoResponse) as lost:
                is_gone = isinstance(lost, kubernetes_api.ApiError) and lost.status == _GONE
                if is_gone or trio.current_time() - received_at > RESUME_TIMEOUT_SECONDS:
                    raise _WatchLost(str(lost), _retry_after(lost)) from lost
                at_least, was_lost = _retry_after(lost), True
            if trio.current_time() - started_at > MIN_WATCH_SECONDS:
                backoff.reset()
            await backoff.wait(at_least)

    # An API server that was restored from a backup waits silently for our version, as if it were in the future.
    async def _check_version(self) -> None:
        """Raises `_WatchLost` if the API server is at an earlier version than the last one that was seen."""
        path = f"{self._kind.path}?{urlencode({'limit': 1, **self._selector()})}"
        response = await self._api.call("GET", path, timeout_seconds=kubernetes_api.READ_SECONDS)
        if response.status != _OK:
            raise kubernetes_api.api_error(response)
        versions = _decoded(_PAGES, response.body).metadata.resource_version, self._version
        if all(version.isdecimal() for version in versions) and int(versions[0]) < int(versions[1]):
            raise _WatchLost("the API server is back at an earlier version")

    def _path(self) -> str:
        seconds = random.randint(WATCH_SECONDS - 5, WATCH_SECONDS)
        query = {"watch": "1", "allowWatchBookmarks": "true", "timeoutSeconds": seconds, **self._selector()}
        return f"{self._kind.path}?{urlencode({**query, 'resourceVersion': self._version})}"

    def _selector(self) -> dict[str, str]:
        selectors = {"labelSelector": self._kind.selector, "fieldSelector": self._kind.fields}
        return {name: selector for name, selector in selectors.items() if selector}

    def _read(self, raw: msgspec.Raw) -> S | None:
        return self._reduce(_decoded(self._items, raw))

    def _change(self, line: bytes) -> Put[S] | Removal[S] | None:
        event = _decoded(_EVENTS, line)
        header = _decoded(_VERSIONS, event.object)
        if event.type == "ERROR":
            raise kubernetes_api.ApiError(header.code, "", header.message)
        self._version = header.metadata.resource_version or self._version
        if event.type not in _CHANGES or (item := self._read(event.object)) is None:
            return None
        return Removal(item) if event.type == "DELETED" else Put(item)


async def split_lines(chunks: AsyncIterator[bytes], gather_seconds: Callable[[], float]) -> AsyncGenerator[bytes]:
    """Split the chunks of a watch into lines. After catching up, pause so that the next changes come as a batch."""
    partial = io.BytesIO()  # `getvalue` shares the buffer, so a long line is in memory only once
    async for chunk in chunks:
        rest, *others = without_html_escapes(chunk).split(b"\n")
        partial.write(rest)
        for other in others:
            if partial.tell():
                yield partial.getvalue()
            partial = io.BytesIO()
            partial.write(other)
        if partial.tell() > MAX_LINE_BYTES:
            raise _WatchLost(f"a change has more than {MAX_LINE_BYTES} bytes")
        has_caught_up = len(chunk) < GATHERED_BYTES and chunk.endswith(b"\n")
        if has_caught_up and (seconds := gather_seconds()):
            await trio.sleep(seconds)


def _decoded[T](decoder: msgspec.json.Decoder[T], content: bytes | msgspec.Raw) -> T:
    try:
        return decoder.decode(content)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise _WatchLost(f"the API server's response cannot be read: {error}") from error
