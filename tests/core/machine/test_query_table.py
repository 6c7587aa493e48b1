"""The table of queries is complete, and every request says whose rights it has."""

from typing import get_args

from slimjobs.core.decide.commands import Command
from slimjobs.core.decide.table import COMMANDS
from slimjobs.core.machine.requests.queries import Query, View
from slimjobs.core.machine.requests.table import QUERIES
from slimjobs.eventlog.events.roles import CarriesRights


def test_every_query_has_a_row():
    assert set(QUERIES) == set(Query.__subclasses__()), "add a row to core/machine/requests/table.py"


def test_every_view_can_be_sent():
    assert {row.view for row in QUERIES.values()} == set(get_args(View))


def test_every_request_declares_its_rights():
    for kind in (*COMMANDS, *QUERIES):
        assert kind.rights not in (Command.rights, Query.rights), f"{kind} needs CarriesRights or Privileged"
        assert issubclass(kind, CarriesRights) == ({"internal", "grant"} <= set(kind.__struct_fields__)), kind
