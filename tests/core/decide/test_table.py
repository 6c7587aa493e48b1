"""The table of commands is complete, and agrees with the commands."""

from typing import get_args

from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import Command, Result
from slimjobs.core.decide.table import COMMANDS


def defined_in_source(base):
    return {kind for kind in base.__subclasses__() if kind.__module__.startswith("slimjobs.")}


def test_every_command_has_a_row():
    assert set(COMMANDS) == defined_in_source(Command), "add a row to core/decide/table.py"


def test_every_result_is_in_a_row():
    assert {row.result for row in COMMANDS.values()} == defined_in_source(Result)


def test_repeatable_commands_are_those_with_the_field():
    repeatable = {kind for kind, row in COMMANDS.items() if row.is_repeatable}
    assert repeatable == {kind for kind in COMMANDS if "repeated" in kind.__struct_fields__}


def test_every_refusal_can_be_sent():
    classes = [each for each in vars(errors).values() if isinstance(each, type) and each.__module__ == errors.__name__]
    tagged = {each for each in classes if hasattr(each, "__struct_config__") and each.__struct_config__.tag}
    assert tagged == set(get_args(errors.Refusal)), "add it to Refusal in core/decide/errors.py"
