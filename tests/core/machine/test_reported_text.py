"""The state keeps the beginning of a reported fault's text, for the message about its end."""

import pytest

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.alerts.sightings import sighting_of
from slimjobs.core.machine.alerts.steps import ROW_TEXT_LENGTH, row_of

TIME = "2027-01-10T02:44:50+00:00"


def kept(text):
    return row_of(sighting_of(AttentionEntry(AttentionKind.WORK_LATE, AttentionSeverity.FAULT, text, "", job="a"))).text


@pytest.mark.parametrize("room", [1, 10, len(TIME) - 1])
def test_time_is_not_cut_in_two(room):
    before = "x" * (ROW_TEXT_LENGTH - room - 1)
    assert kept(f"{before} {TIME}") == f"{before}..."


def test_text_without_spaces_keeps_its_beginning():
    assert kept("x" * 500) == "x" * ROW_TEXT_LENGTH + "..."
