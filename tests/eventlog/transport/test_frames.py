"""Frames: the bodies are the same however the network cuts the stream. Anything else is an error and uses no memory."""

from __future__ import annotations

import ssl
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.eventlog.transport.frames import FrameReader, FrameTooLarge, ProtocolError, frame

BODIES = st.lists(st.binary(min_size=1, max_size=50), max_size=20)


def cut(stream: bytes, offsets: set[int]) -> list[bytes]:
    edges = sorted({0, len(stream), *(offset % (len(stream) + 1) for offset in offsets)})
    return [stream[low:high] for low, high in pairwise(edges)]


def taken(frames: FrameReader, chunks: list[bytes]) -> list[bytes]:
    bodies = []
    for chunk in chunks:
        frames.feed(chunk)
        bodies += frames.take_all()
    return bodies


@given(BODIES, st.sets(st.integers(min_value=0)))
def test_chunking_does_not_change_bodies(bodies: list[bytes], offsets: set[int]) -> None:
    frames = FrameReader()
    assert taken(frames, cut(b"".join(map(frame, bodies)), offsets)) == bodies
    assert frames.buffered_bytes == 0


@given(st.lists(st.binary(max_size=64), max_size=200))
def test_buffer_is_bounded_on_garbage(chunks: list[bytes]) -> None:
    frames = FrameReader(max_bytes=100)
    for chunk in chunks:
        frames.feed(chunk)
        try:
            frames.take_all()
        except ProtocolError:
            return
        assert frames.buffered_bytes < 4 + 100


def client_hello() -> bytes:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    sent = ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="peer").do_handshake()
    return sent.read()


@pytest.mark.parametrize(
    "data", [b"GET / HTTP/1.1\r\n\r\n", b"SSH-2.0-OpenSSH_9.9\r\n", client_hello()], ids=["HTTP", "SSH", "TLS"]
)
def test_other_protocols_are_too_large(data: bytes) -> None:
    frames = FrameReader()
    frames.feed(data)
    with pytest.raises(FrameTooLarge, match=r"a frame of [\d,]+ bytes, where 8,388,608 are the limit"):
        frames.take()


def test_frame_limit_is_exact() -> None:
    frames = FrameReader(max_bytes=10)
    frames.feed(frame(b"x" * 10) + frame(b"y" * 11))
    assert frames.take() == b"x" * 10
    with pytest.raises(FrameTooLarge):
        frames.take()


def test_oversized_frame_fails_before_its_body() -> None:
    frames = FrameReader(max_bytes=10)
    frames.feed(b"\x00\x00\x00\x0b")
    for _ in range(2):
        with pytest.raises(FrameTooLarge):
            frames.take()


def test_empty_frame_is_rejected() -> None:
    frames = FrameReader()
    frames.feed(bytes(4))
    with pytest.raises(ProtocolError, match="an empty frame"):
        frames.take()


def test_limit_can_change_between_frames() -> None:
    frames = FrameReader(max_bytes=5)
    frames.feed(frame(b"short") + frame(b"much longer"))
    assert frames.take() == b"short"
    frames.max_bytes = 100
    assert frames.take() == b"much longer"
