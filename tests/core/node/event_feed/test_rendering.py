"""The text of each event, which is the same wherever it is shown."""

from __future__ import annotations

import json

import pytest

from slimjobs.core.node.event_feed.cursor import OLDEST, Cursor, cursor_after, id_before, parse_cursor
from slimjobs.core.node.event_feed.rendering import render_event
from slimjobs.core.node.event_feed.text import format_event
from slimjobs.eventlog.events.actors import Actor, ActorKind, sole_actor
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.levels import addition_of
from slimjobs.eventlog.events.record import Event, Record
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Rights
from slimjobs.eventlog.events.runs import RunAdmitted, RunDeleted
from slimjobs.eventlog.raft.types import Index
from tests.eventlog.events.support.samples import AT, EVENTS, RUN

HERE = Cursor(Index(7), 1)


def json_of(event: Event, cause: str = "internal", *, viewer: Rights = ADMINISTRATOR) -> str:
    """An event of the job `fib` as JSON."""
    return format_event(render_event(HERE, Record(AT, cause, (event,)), event, "fib", viewer=viewer), as_json=True)


def is_hidden(event: Event, field: str) -> bool:
    """Whether scripts get this field only if it differs from its default."""
    addition = addition_of(type(event), field)
    return addition is not None and addition.is_hidden_at_default


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: type(event).__name__)
def test_event_has_common_fields(event: Event) -> None:
    fields = json.loads(json_of(event))
    assert list(fields)[:5] == ["Index", "At", "Cause", "Type", "Job"]
    assert [fields[key] for key in ("Index", "At", "Cause", "Type")] == ["7.1", AT, "internal", type(event).__name__]
    flags = {"declared", "requeues"}
    hidden = {name for name in event.__struct_fields__ if getattr(event, name) is False and is_hidden(event, name)}
    values = (getattr(event, name) for name in event.__struct_fields__[1:] if name not in flags | hidden)
    assert len(fields) >= 5 + sum(value not in (None, "", (), "fib") for value in values)
    assert fields.get("Declared") == (getattr(event, "declared", False) or None)
    assert fields.get("Requeues") == (getattr(event, "requeues", 0) or None)
    assert all(key[0].isupper() for key in fields)
    if getattr(event, "run", None) == RUN:
        assert fields["Id"] == "gaytemzugu3doobz"


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: type(event).__name__)
def test_external_form_hides_values_and_causes(event: Event) -> None:
    internal, external = json_of(event), json_of(event, viewer=EXTERNAL)
    for text in ('"value":', "PodTemplate", "Cause"):
        assert text not in external
    assert ('"name":"A"' in external) == ('"name":"A"' in internal)
    assert json.loads(json_of(event, "external", viewer=EXTERNAL))["Cause"] == "external"


def test_external_form_hides_template_args() -> None:
    found = Definition(args=("--password=secret",), pod_template=b"{}")
    declared = DefinitionDeclared(7, "fib", Source.ANNOTATION, found)
    assert "secret" in json_of(declared)
    assert "secret" not in json_of(declared, viewer=EXTERNAL)


def test_text_line_names_run_as_name_and_id() -> None:
    events = {type(event).__name__: event for event in EVENTS}
    lines = [
        format_event(
            render_event(HERE, Record(AT, "time", (events[name],)), events[name], job, viewer=ADMINISTRATOR),
            as_json=False,
        )
        for name, job in (("AttemptEnded", "fib"), ("RunAdmitted", None), ("LevelRaised", None), ("RunsExpired", None))
    ]
    assert lines == [
        "7.1 2023-11-14T22:13:20.000+00:00 time AttemptEnded fib/gaytemzugu3doobz Attempt=1 "
        'EndedAt=1700000000000 Reason="NodeLost"',
        "7.1 2023-11-14T22:13:20.000+00:00 time RunAdmitted gaytemzugu3doobz",
        "7.1 2023-11-14T22:13:20.000+00:00 time LevelRaised Level=2",
        '7.1 2023-11-14T22:13:20.000+00:00 time RunsExpired Ids=["gaytemzugu3doobz","he4donrvgqztemjq"]',
    ]


def test_usage_is_in_json_and_in_text() -> None:
    [event] = (each for each in EVENTS if getattr(each, "cpu_ms", None))
    fields = render_event(HERE, Record(AT, "time", (event,)), event, "fib", viewer=EXTERNAL)
    assert format_event(fields, as_json=True).endswith('"CpuSeconds":1.5,"PeakMemoryBytes":4096}')
    assert format_event(fields, as_json=False).endswith('Reason="Completed" CpuSeconds=1.5 PeakMemoryBytes=4096')


def test_cursor_round_trip() -> None:
    assert [parse_cursor(text) for text in ("7", "7.1", "", "7.", ".1", "-7", "7.1.1")] == [
        Cursor(Index(7)),
        HERE,
        *[None] * 5,
    ]
    assert cursor_after("7.0") == HERE
    assert cursor_after("7") == Cursor(Index(7))
    assert cursor_after("x.1") is None
    for cursor in (HERE, Cursor(Index(7)), OLDEST):
        assert cursor_after(id_before(cursor)) == cursor


def test_admission_has_no_actor() -> None:
    events = RunDeleted(RUN), RunAdmitted(RUN)
    record = Record(AT, "internal", events, sole_actor(Actor(ActorKind.INTERNAL)))
    rendered = [
        render_event(Cursor(Index(7), at), record, event, "fib", viewer=ADMINISTRATOR)
        for at, event in enumerate(events)
    ]
    assert ["Actor" in each for each in rendered] == [True, False]
