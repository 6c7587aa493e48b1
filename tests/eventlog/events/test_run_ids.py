"""Run ids, alone and as a batch."""

from __future__ import annotations

import base64
from itertools import pairwise

import pytest

from slimjobs.eventlog.events.runs import RunId, ids_of_batch, pack_ids, parse_run_id, run_id_text, unpack_ids

FIRST = bytes(range(10))
BATCH = ids_of_batch(FIRST, 10_000)


def test_text_is_lower_case_base32() -> None:
    for run in (bytes(10), b"\xff" * 10, *((1 << bit).to_bytes(10) for bit in range(80)), *BATCH[:1000]):
        text = base64.b32encode(run).decode().lower()
        assert (run_id_text(RunId(run)), parse_run_id(text)) == (text, run)


def test_batch_ids_look_different() -> None:
    assert len(set(BATCH)) == len(BATCH)
    for one, next_one in pairwise(BATCH):
        same = sum(a == b for a, b in zip(run_id_text(one), run_id_text(next_one), strict=True))
        assert same <= 5


def test_batch_packs_into_14_bytes() -> None:
    assert len(pack_ids(BATCH)) == 14


@pytest.mark.parametrize(
    "ids",
    [[], BATCH[:1], BATCH[:2], BATCH, BATCH[::-1], [*BATCH[:3], BATCH[4]], [RunId(b"\xff" * 10), RunId(bytes(10))]],
)
def test_packed_ids_round_trip(ids: list[RunId]) -> None:
    assert unpack_ids(pack_ids(ids)) == ids


def test_ids_wrap_around() -> None:
    assert len(set(ids_of_batch(b"\xff" * 10, 100))) == 100
