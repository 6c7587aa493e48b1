"""Every event is declared, decoded and folded, and every snapshot table has a number of its own."""

import importlib
import pkgutil
from collections import Counter
from typing import get_args

import msgspec
import pytest

from slimjobs.eventlog import events
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.declaration import archive_form, public_name
from slimjobs.eventlog.events.record import Event
from slimjobs.projections.fold import TOPICS
from slimjobs.projections.snapshot import TABLES, snapshot_frames
from slimjobs.projections.state import State


def defined_events():
    """The public structs with a tag in the package `events`, whether or not anything lists them."""
    for module in pkgutil.iter_modules(events.__path__, f"{events.__name__}."):
        for name, kind in vars(importlib.import_module(module.name)).items():
            is_struct = isinstance(kind, type) and issubclass(kind, msgspec.Struct)
            if is_struct and kind.__struct_config__.tag is not None and not name.startswith("_"):
                yield kind


def test_every_event_is_in_the_union():
    assert set(defined_events()) == set(get_args(Event)), "add it to the union at the end of its module"


def test_every_event_is_declared():
    for kind in defined_events():
        assert public_name(kind)
        assert len(archive_form(kind)) == len(kind.__struct_fields__), kind


def test_missing_declaration_is_an_error():
    class Undeclared(ClockReset, tag=127):
        pass

    for read in (public_name, archive_form):
        with pytest.raises(TypeError, match="Undeclared must be declared with @event"):
            read(Undeclared)


def test_every_event_has_one_fold():
    folded = Counter([ClockReset, *(kind for topic in TOPICS for kind in topic.folds)])
    assert folded == Counter(set(defined_events())), "add it to TOPIC in projections/<topic>/folds.py"


def test_snapshot_tables_have_distinct_numbers():
    numbers = [table.number for table in TABLES]
    assert len(set(numbers)) == len(numbers)
    assert all(1 <= number <= 127 for number in numbers)


def test_every_part_of_the_state_is_saved_or_rebuilt():
    rebuilt = {
        "awaiting_start",
        "changed_queues",
        "current",
        "delaying",
        "expiries",
        "input_bytes",
        "inputs",
        "jobs",
        "largest_input",
        "last_quiet",
        "listings",
        "named",
        "needed",
        "notification_bytes",
        "offers",
        "old_rules",
        "pool_use",
        "queued_bytes",
        "restored_from",
        "without_image",
        "work_indexes",
    }
    saved = set()

    class WatchedState(State):
        def __getattribute__(self, name):
            saved.add(name)
            return super().__getattribute__(name)

    list(snapshot_frames(WatchedState()))
    assert vars(State()).keys() - saved == rebuilt, "add a snapshot table to TOPIC in projections/<topic>/folds.py"
