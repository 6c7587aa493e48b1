"""JSON responses that may take many MiB, since they list the data of many callers. They are encoded in chunks."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncGenerator, Iterable, Iterator, Sequence
from typing import Final, TypeVar, cast

import msgspec

from slimjobs.core.node.memory.reservations import READ_BYTES, current_reservation
from slimjobs.http.responses import JSON, Header, HttpResponse, StreamingResponse

CHUNK_BYTES: Final = 64 * 1024

_PLACEHOLDER: Final = b"\0"  # JSON has no such byte
_T = TypeVar("_T")


def lazy_array(items: Iterator[_T]) -> Sequence[_T]:
    """An array for a struct's field, whose items are built as they are encoded. Only this module can encode it."""
    return cast("Sequence[_T]", items)


def json_array_response(items: Iterable[object], index: int) -> HttpResponse | StreamingResponse:
    """A 200 with these items as a JSON array. If it exceeds one chunk, it is encoded while it is sent."""
    chunks = _chunks(iter(items))
    first = next(chunks)
    if len(first) < CHUNK_BYTES:
        return HttpResponse(200, first, JSON, (), index)
    return StreamingResponse(_stream(deque([first]), chunks), JSON, (), index)


def long_json_response(value: object, index: int, headers: tuple[Header, ...] = ()) -> HttpResponse | StreamingResponse:
    """A 200 for a read that holds a reservation of memory.

    If the reservation cannot grow to hold the whole body, the response is streamed, and has no `ETag`.
    """
    chunks, encoded, size = _chunks(value), deque[bytes](), 0
    for chunk in chunks:
        encoded.append(chunk)
        size += 2 * len(chunk)  # joining copies it
        if size > READ_BYTES and not current_reservation().extend(2 * len(chunk)):
            return StreamingResponse(_stream(encoded, chunks), JSON, headers, index)
    return HttpResponse(200, b"".join(encoded), JSON, headers, index)


async def _stream(encoded: deque[bytes], rest: Iterator[bytes]) -> AsyncGenerator[bytes, None]:
    while encoded:
        yield encoded.popleft()
    for chunk in rest:
        yield chunk


def _chunks(value: object) -> Iterator[bytes]:
    """The JSON of a value in chunks. Only the last one can be shorter than `CHUNK_BYTES`."""
    buffer = bytearray()
    for part in _parts(value):
        buffer += part
        if len(buffer) >= CHUNK_BYTES:
            chunk, buffer = bytes(buffer), bytearray()
            yield chunk
    yield bytes(buffer + b"\n")


def _parts(value: object) -> Iterator[bytes]:
    """The JSON of a value in which iterators stand for arrays."""
    arrays: list[Iterator[object]] = []

    def defer(items: Iterator[object]) -> msgspec.Raw:
        arrays.append(items)
        return msgspec.Raw(_PLACEHOLDER)

    *before_arrays, end = msgspec.json.encode(value, enc_hook=defer).split(_PLACEHOLDER)
    for before, items in zip(before_arrays, arrays, strict=True):
        yield before + b"["
        for number, item in enumerate(items):
            if number:
                yield b","
            yield from _parts(item)
        yield b"]"
    yield end
