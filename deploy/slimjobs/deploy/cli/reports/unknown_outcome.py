"""Says how to repeat a command safely, if it is unknown whether the command has created its runs.

    slimjobs run --in 1h report  ->  slimjobs run --key slimjobs-retry-5f0c... --at 2026-03-01T13:00:00.250+00:00 report

The service accepts a key again only with the same request. So all times are printed as the command has resolved them.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
lazy import shlex

import click
from click.core import ParameterSource

from slimjobs.client import Client, ClientError, RequestRefused, UnexpectedServer
from slimjobs.client.blocking.base import MAX_KEYED_RETRY_SECONDS, SHORT_LIVED_KEY_PREFIX
from slimjobs.deploy.cli.arguments.options import TimeParameter
from slimjobs.deploy.cli.client import command_error
from slimjobs.deploy.cli.retry_policy import retry_policy_of
from slimjobs.deploy.exits import CommandError, ExitCode
lazy from slimjobs.deploy.cli.arguments.command_line import can_repeat_command, shell_command
lazy from slimjobs.deploy.cli.printing.tables import local_time
lazy from slimjobs.eventlog.utc import utc_offset_millis


@contextmanager
def advising_repetition(client: Client, **changes: object) -> Iterator[None]:
    """If the block's request has a key and an unknown outcome, add the command to repeat to its error.

    `changes` are the values that the command's parameters must have in the repetition. None leaves one out.
    """
    began = time.time()
    try:
        yield
    except ClientError as error:
        if not _may_have_created(error):
            raise
        lines = [str(command_error(error))]
        if isinstance(error.__cause__, RequestRefused):
            lines.append(f"  a later try was refused: {error.__cause__}")
        raise CommandError(ExitCode.FAILED, *lines, *_advice(error, changes, began)) from error
    except KeyboardInterrupt:
        last = retry_policy_of(client).last_error
        if last is None or not _may_have_created(last):
            raise
        raise CommandError(ExitCode.INTERRUPTED, str(last), *_advice(last, changes, began)) from None


def _may_have_created(error: ClientError) -> bool:
    is_other_server = isinstance(error, UnexpectedServer) and (error.status < 500 or error.status == 501)
    return error.outcome_unknown and error.idempotency_key is not None and not is_other_server


def _advice(error: ClientError, changes: Mapping[str, object], began: float) -> Iterator[str]:
    context = click.get_current_context()
    changes = {**changes, "key": error.idempotency_key}
    safe = f"  {_period(context.params['key'], began)}, it is safe to repeat"
    # A pipe that had the items has been read to its end.
    has_items_in_files = all(each != "-" and os.path.isfile(each) for each in context.params.get("items", ()))
    if can_repeat_command() and has_items_in_files:
        yield f"{safe} it in this form:"
        yield f"    {shell_command(_whole_command(context, changes))}"
    else:
        yield f"{safe} the command with the same input, if you {_edit(context, changes)}"
    yield "  after that, first look for its runs with `slimjobs history`"


def _period(given_key: str | None, began: float) -> str:
    if given_key is None:
        return f"until {local_time(int((began + MAX_KEYED_RETRY_SECONDS) * 1000), dated=True)}"
    if given_key.startswith(SHORT_LIVED_KEY_PREFIX):
        return f"for {MAX_KEYED_RETRY_SECONDS / 60:g} minutes from the key's first use"
    return "while the service keeps the key, by default for 24 hours from its first use"


def _whole_command(context: click.Context, changes: Mapping[str, object]) -> list[str]:
    values = {name: value for name, value in context.params.items() if _is_typed(context, name)}
    values.update(changes)
    arguments = (each for each in context.command.params if isinstance(each, click.Argument))
    given = [str(values[each.name]) for each in arguments if values.get(each.name)]
    return [*context.command_path.split()[1:], *_option_words(context, values), *given]


def _edit(context: click.Context, changes: Mapping[str, object]) -> str:
    """The changes in words, for a command whose input must not be printed."""
    typed = (each for each in context.command.params if each.name in changes and _is_typed(context, each.name))
    replaced = ", ".join(each.opts[0] for each in typed)
    command = context.command_path.partition(" ")[2]
    addition = f"put this right after `{command}`: {shlex.join(_option_words(context, changes))}"
    return f"remove {replaced}, and {addition}" if replaced else addition


def _is_typed(context: click.Context, name: str) -> bool:
    return context.get_parameter_source(name) is ParameterSource.COMMANDLINE


def _option_words(context: click.Context, values: Mapping[str, object]) -> Iterator[str]:
    for option in context.command.params:
        value = values.get(option.name)
        if not isinstance(option, click.Option) or value is None:
            continue
        if option.is_flag:
            yield option.opts[0]
        elif isinstance(option.type, TimeParameter) and isinstance(value, int):
            yield from (option.opts[0], utc_offset_millis(value))
        else:
            for each in value if isinstance(value, tuple) else (value,):
                yield from (option.opts[0], str(each))
