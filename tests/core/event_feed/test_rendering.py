"""The text of each event, which is the same wherever it is shown."""

from __future__ import annotations

import json

import pytest

from slimjobs.core.event_feed.cursor import OLDEST, Cursor, cursor_after, id_before, parse_cursor
from slimjobs.core.event_feed.rendering import format_event, render_event
from slimjobs.eventlog.events.actors import Actor, ActorKind, sole_actor
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.record import Event, Record
from slimjobs.eventlog.events.runs import RunAdmitted, RunDeleted
from slimjobs.eventlog.raft.types import Index
from tests.eventlog.events.test_record import AT, EVENTS, RUN

HERE = Cursor(Index(7), 1)


def words_of(event: Event, cause: str = "internal", *, internal: bool = True) -> str:
    """An event of the job `fib` as JSON."""
    return format_event(render_event(HERE, Record(AT, cause, (event,)), event, "fib", internal=internal), as_json=True)


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: type(event).__name__)
def test_every_event_says_where_when_why_and_what_it_is(event: Event) -> None:
    words = json.loads(words_of(event))
    assert list(words)[:5] == ["Index", "At", "Cause", "Type", "Job"]
    assert [words[key] for key in ("Index", "At", "Cause", "Type")] == ["7.1", AT, "internal", type(event).__name__]
    assert len(words) >= 5 + sum(
        getattr(event, name) not in (None, "", (), "fib") for name in event.__struct_fields__[1:]
    )
    assert all(key[0].isupper() for key in words)
    if getattr(event, "run", None) == RUN:
        assert words["Id"] == "gaytemzugu3doobz"


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: type(event).__name__)
def test_outsiders_see_no_value_no_template_and_no_cause_but_their_own(event: Event) -> None:
    inside, outside = words_of(event), words_of(event, internal=False)
    for said in ('"value":', "PodTemplate", "Cause"):
        assert said not in outside
    assert ('"name":"A"' in outside) == ('"name":"A"' in inside)
    assert json.loads(words_of(event, "external", internal=False))["Cause"] == "external"


def test_outsiders_see_no_arguments_that_may_be_of_a_pod_template() -> None:
    found = Definition(args=("--password=secret",), pod_template=b"{}")
    declared = DefinitionDeclared(7, "fib", Source.ANNOTATION, found)
    assert "secret" in words_of(declared)
    assert "secret" not in words_of(declared, internal=False)


def test_a_line_for_people_names_the_run_as_commands_take_it() -> None:
    events = {type(event).__name__: event for event in EVENTS}
    lines = [
        format_event(render_event(HERE, Record(AT, "time", (events[name],)), events[name], job), as_json=False)
        for name, job in (("AttemptEnded", "fib"), ("RunAdmitted", None), ("LevelRaised", None), ("RunsExpired", None))
    ]
    assert lines == [
        "7.1 2023-11-14T22:13:20.000+00:00 time AttemptEnded fib/gaytemzugu3doobz Attempt=1 "
        'EndedAt=1700000000000 Reason="NodeLost"',
        "7.1 2023-11-14T22:13:20.000+00:00 time RunAdmitted gaytemzugu3doobz",
        "7.1 2023-11-14T22:13:20.000+00:00 time LevelRaised Level=2",
        '7.1 2023-11-14T22:13:20.000+00:00 time RunsExpired Ids=["gaytemzugu3doobz","he4donrvgqztemjq"]',
    ]


def test_a_reader_comes_back_to_where_it_was() -> None:
    assert [parse_cursor(text) for text in ("7", "7.1", "", "7.", ".1", "-7", "7.1.1")] == [
        Cursor(Index(7)),
        HERE,
        *[None] * 5,
    ]
    assert cursor_after("7.0") == HERE
    assert cursor_after("7") == Cursor(Index(7))
    assert cursor_after("x.1") is None
    for place in (HERE, Cursor(Index(7)), OLDEST):
        assert cursor_after(id_before(place)) == place


def test_admission_has_no_actor() -> None:
    events = RunDeleted(RUN), RunAdmitted(RUN)
    record = Record(AT, "internal", events, sole_actor(Actor(ActorKind.INTERNAL)))
    rendered = [render_event(Cursor(Index(7), at), record, event, "fib") for at, event in enumerate(events)]
    assert ["Actor" in each for each in rendered] == [True, False]
