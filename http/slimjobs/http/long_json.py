"""JSON responses that may take many MiB, since they list the data of many callers. They are encoded in chunks.

While a stream waits for its client, the server counts only the chunk that is being sent. So the generators here keep no
reference to what they have yielded: one schedule can take 256 KiB.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final, cast

import msgspec
import trio

from slimjobs.core.node.memory.reservations import READ_BYTES, current_reservation
from slimjobs.http.responses import JSON, Header, HttpResponse, StreamingResponse

CHUNK_BYTES: Final = 64 * 1024

_PLACEHOLDER: Final = b"\0"  # JSON has no such byte


def lazy_array[T](items: Iterator[T]) -> Sequence[T]:
    """An array for a struct's field, whose items are built as they are encoded. Only this module can encode it."""
    return cast("Sequence[T]", items)


def json_array_response(items: Iterable[object], index: int) -> HttpResponse | StreamingResponse:
    """A 200 with these items as a JSON array. If it exceeds one chunk, it is encoded while it is sent."""
    chunks = _chunks(iter(items))
    first = next(chunks)
    if len(first) < CHUNK_BYTES:
        return HttpResponse(200, first, JSON, (), index)
    return StreamingResponse(_stream([first], chunks), JSON, (), index)


async def long_json_response(
    build: Callable[[], object], index: int, headers: tuple[Header, ...] = ()
) -> HttpResponse | StreamingResponse:
    """A 200 with the value of `build`, for a read that holds a reservation of memory.

    If the reservation cannot grow to hold the whole body, the response is streamed, and has no `ETag`. The stream
    encodes the value again from its start, because the reservation ends before the client has read anything.
    Other tasks run between two chunks, so `build` must not read the state.
    """
    encoded, size = [], 0
    for chunk in _chunks(build()):
        encoded.append(chunk)
        size += 2 * len(chunk)  # joining copies it
        if size > READ_BYTES and not current_reservation().extend(2 * len(chunk)):
            return StreamingResponse(_stream([], _chunks(build())), JSON, headers, index)
        if len(chunk) >= CHUNK_BYTES:
            await trio.lowlevel.checkpoint()
    return HttpResponse(200, b"".join(encoded), JSON, headers, index)


async def _stream(first: list[bytes], rest: Iterator[bytes]) -> AsyncGenerator[bytes]:
    if first:
        yield first.pop()
    with suppress(StopIteration):
        while True:
            yield next(rest)


def _chunks(value: object) -> Iterator[bytes]:
    """The JSON of a value in chunks. Only the last one can be shorter than `CHUNK_BYTES`."""
    buffer = bytearray()
    for part in _parts(value):
        buffer += part
        del part
        if len(buffer) >= CHUNK_BYTES:
            yield _take_all(buffer)
    yield _take_all(buffer) + b"\n"


def _take_all(buffer: bytearray) -> bytes:
    content = bytes(buffer)
    buffer.clear()
    return content


def _parts(value: object) -> Iterator[bytes]:
    """The JSON of a value in which iterators stand for arrays."""
    arrays: list[Iterator[object]] = []

    def defer(items: Iterator[object]) -> msgspec.Raw:
        arrays.append(items)
        return msgspec.Raw(_PLACEHOLDER)

    around_arrays = msgspec.json.encode(value, enc_hook=defer).split(_PLACEHOLDER)
    for items in arrays:
        yield around_arrays.pop(0) + b"["
        for number, item in enumerate(items):
            if number:
                yield b","
            yield from _parts(item)
        yield b"]"
    yield around_arrays.pop()
