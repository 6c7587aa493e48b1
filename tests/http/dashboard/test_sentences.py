"""The dashboard has a sentence for each type of event. `make e2e` reads them in a browser."""

import re
from typing import get_args

from slimjobs.eventlog.events.declaration import public_name
from slimjobs.eventlog.events.record import Event
from slimjobs.http.dashboard import files


def test_every_event_type_has_a_sentence():
    source = (files.DIRECTORY / "parts" / "sentences.js").read_text()
    table = source.partition("const SENTENCES = {")[2].partition("\n};")[0]
    assert set(re.findall(r"(?m)^  (\w+):", table)) == set(map(public_name, get_args(Event)))
