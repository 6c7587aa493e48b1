"""A packed table behaves like a dict, in a fraction of its memory."""

import random
import tracemalloc

import pytest

from slimjobs.projections.runs.packed_table import CHUNK_BYTES, PackedTable


# Ids of zeros and ones also occur across the borders of other ids, where a search must not find them.
@pytest.mark.slow_after(1)
@pytest.mark.parametrize("seed", range(5))
def test_table_behaves_like_a_dict(seed):
    rng, table, model = random.Random(seed), PackedTable(), {}
    for step in range(4000):
        run = bytes(rng.choices((0, 1), k=10))
        value = rng.randbytes(CHUNK_BYTES if rng.random() < 0.005 else rng.randrange(20))
        assert (run in table, table.get(run)) == (run in model, model.get(run))
        assert run[:9] not in table
        if rng.random() < (0.3 if step < 2000 else 0.8) and model:
            if run in model:
                assert table.take(run) == model.pop(run)
            else:
                table.drop_oldest()
                del model[next(iter(model))]
        elif run in model:
            table[run] = model[run] = value
        else:
            table.append(run, value)
            model[run] = value
        assert len(table) == len(model)
        if step % 100 == 0 and model:
            assert [*table.rows()] == [*table.items()] == [*model.items()]


def test_present_rows_do_not_follow_later_changes():
    table = PackedTable()
    rows = [(b"%010d" % number, b"x" * (number % 7)) for number in range(200)]
    for run, value in rows:
        table.append(run, value)
    present = table.present_rows()
    table.drop_oldest()
    table[rows[70][0]] = b"a longer value"
    for run, _ in rows[100:]:
        table.take(run)
    assert list(present) == rows


def test_missing_run_raises_key_error():
    with pytest.raises(KeyError):
        PackedTable().take(bytes(10))


def test_row_takes_little_more_than_its_value():
    rows, rng = 20_000, random.Random(0)
    tracemalloc.start()
    try:
        table = PackedTable()
        for _ in range(rows):
            table.append(rng.randbytes(10), rng.randbytes(50))
        used, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert used / rows < 50 + 50
