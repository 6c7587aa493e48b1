"""The histogram that every package counts with."""

from __future__ import annotations

import pytest

from slimjobs.eventlog.histogram import histogram


def test_value_is_counted_in_first_bucket_that_fits() -> None:
    counted = histogram((10, 20))
    for value in (0, 10, 11, 20, 21, 1000):
        counted.add(value)
    assert (counted.counts, counted.total) == ([2, 2, 2], 1062)


def test_subtraction_undoes_addition() -> None:
    one, other = histogram((10, 20)), histogram((10, 20))
    other.add(15)
    one.add_all(other)
    assert one == other
    one.add_all(other, -1)
    assert one == histogram((10, 20))


def test_other_bounds_are_rejected() -> None:
    with pytest.raises(ValueError, match="zip"):
        histogram((10, 20)).add_all(histogram((10,)))
