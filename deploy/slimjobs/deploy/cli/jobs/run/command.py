"""`slimjobs run`: triggers a job, and waits for its end or follows its output."""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from functools import cache
from typing import Final

import click

from slimjobs.client import Client, ClientError, DryRunResult, RequestRefused, RunRef, TriggerOptions
from slimjobs.client.transport import with_query
from slimjobs.deploy.cli.arguments import options as cli_options
from slimjobs.deploy.cli.client import Row, connect, print_warning, print_warnings, trigger_error
from slimjobs.deploy.cli.reports.unknown_outcome import advising_repetition
from slimjobs.deploy.cli.reports.waiting import report_new_run
from slimjobs.deploy.streams import print_stderr, printable
lazy from slimjobs.deploy.cli.jobs.run.items_file import Item, read_items
lazy from slimjobs.deploy.cli.printing.run_text import (
    command_text,
)
lazy from slimjobs.deploy.cli.printing.tables import local_time, print_line, truncate
lazy from slimjobs.eventlog.utc import utc_offset_millis

LEADING_OPTIONS: Final = ("--param", "--items", "--priority", "--concurrency-key", "--at", "--in", "--dry-run")
"""Options that count only before NAME. After it they may be meant for slimjobs or for the job, and are refused."""

PREVIEWED_ITEMS: Final = 5


class _RunCommand(click.Command):
    """Refuses the `LEADING_OPTIONS` between NAME and `--`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        options = {name: each for each in self.get_params(ctx) if isinstance(each, click.Option) for name in each.opts}
        words = iter(args)
        is_after_name = False
        for word in words:
            name, has_value, _ = word.partition("=")
            if word == "--":
                break
            if is_after_name and name in LEADING_OPTIONS and not ctx.resilient_parsing:
                raise click.UsageError(
                    f"{name} stands after NAME, so nothing was triggered. Put it before NAME if it is meant for "
                    "slimjobs, or after `--` if it is an argument of the job.",
                    ctx,
                )
            if name not in options:
                is_after_name = True
            elif not (has_value or options[name].is_flag):
                next(words, None)  # its value
        return super().parse_args(ctx, args)


@click.command("run", cls=_RunCommand, context_settings={"ignore_unknown_options": True})
@click.argument("name")
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED, metavar="[ARGS]...")
@click.option(
    "--wait", is_flag=True, help="Wait for the run to end, even if the service restarts; exit 1 if it failed."
)
@click.option("--logs", is_flag=True, help="Follow the run's output until it ends.")
@cli_options.parameters_option
@click.option(
    "--items",
    type=click.Path(allow_dash=True),
    metavar="FILE",
    multiple=True,
    help="The items of a group: one argument on each line, JSON, or a .csv or .tsv file whose header names parameters. "
    "- is stdin. May be repeated.",
)
@click.option(
    "--key", help="Any text, such as an order number: repeating the command with the same key starts no second run."
)
@click.option("--priority", type=cli_options.PRIORITY, help="Runs with a higher priority start first [0].")
@click.option(
    "--concurrency-key",
    metavar="KEY",
    help="What the run works on, such as a customer. The job can limit or replace runs with the same key.",
)
@click.option("--at", type=cli_options.InstantParameter(), help="Start no earlier than this; UTC without an offset.")
@click.option(
    "--in", "delay", type=cli_options.DurationParameter(), help="Start no earlier than after this, such as 1h30m."
)
@click.option("--dry-run", is_flag=True, help="Only show whether it would be accepted, and what would run.")
@cli_options.client_options
def run_job(
    url: str,
    name: str,
    arguments: Sequence[str],
    *,
    wait: bool,
    logs: bool,
    parameters: dict[str, str],
    items: Sequence[str],
    key: str | None,
    priority: int | None,
    concurrency_key: str | None,
    at: int | None,
    delay: int | None,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Trigger the job NAME. ARGS, if given, replace its default arguments.

    Put options before NAME: after it, --param, --items, --priority, --concurrency-key, --at, --in and --dry-run are
    refused.

    Unknown options are passed on as ARGS, and so is everything after `--`.

    \b
    Example:
      slimjobs run --logs --param DAYS=7 report -- --format csv
    """
    if logs and as_json:
        raise click.UsageError("--logs and --json both write to stdout: use --wait --json, then `slimjobs logs`.")
    if logs and items:
        raise click.UsageError("A group has no output of its own: use --wait instead of --logs.")
    if key is not None and delay is not None:
        raise click.UsageError("With --key, use --at: --in gives each repetition another time, which the key refuses.")
    due = cli_options.instant_or_delay(at, delay, "--at and --in")
    warnings: list[str] = []

    def print_and_keep(warning: str) -> None:
        print_warning(warning)
        warnings.append(warning)

    client = connect(url, print_and_keep, generate_keys=True)
    given = read_items(items, cache(lambda: _item_parameters(client, name))) if items else None
    options = TriggerOptions(
        parameters=parameters,
        items=given.items if given else None,
        priority=priority,
        not_before=due,
        concurrency_key=concurrency_key,
    )
    try:
        if dry_run:
            result = client.dry_run(name, arguments or None, key=key, **options)
            _print_dry_run(result, given.items if given else [], as_json)
            return
        with advising_repetition(client, at=due, delay=None):
            run = client.trigger(name, arguments or None, key=key, **options)
    except RequestRefused as refused:
        if given and any(each.pointer.startswith("/Items/") for each in refused.errors):
            raise given.explain(refused) from None
        raise trigger_error(refused, parameters) from None
    if at is not None and at < time.time() * 1000:
        print_stderr(f"{run} is due at {local_time(at, dated=True)}, which has passed")
    elif due is not None:
        due, note = (due, "") if concurrency_key is None else _debounced_time(client, run, due)
        is_time_printed = any(utc_offset_millis(due) in each for each in warnings)  # a replay has no warning
        if not is_time_printed:
            print_stderr(f"{run} is due at {local_time(due, dated=True)}{note}")
    report_new_run(client, run, wait=wait, logs=logs, as_json=as_json)


def _debounced_time(client: Client, run: RunRef, requested: int) -> tuple[int, str]:
    """When a run with a concurrency key is due, and a note to print after that time.

    It may be due earlier than requested, since runs that replace each other can postpone their work only up to a limit.
    """
    try:
        due = client.get(run).raw.get("NotBeforeTimestamp", requested)
    except ClientError:  # the run was accepted, so the command must not fail
        return requested, " at the latest"
    return due, ", earlier than asked: the runs of its key cannot be postponed further" if due < requested else ""


def _item_parameters(client: Client, group: str) -> list[str]:
    """The parameters of the group's only job; none if the caller cannot read them. The trigger reports any error."""
    try:
        jobs = _definition(client, group.lower()).get("GroupOf") or []
        return list(_definition(client, jobs[0]).get("Parameters") or ()) if len(jobs) == 1 else []
    except ClientError:
        return []


def _definition(client: Client, job: str) -> Row:
    status = client.request("GET", with_query("/jobs/status", {"job": job, "rows": 0})).body
    return next((each["Definition"] for each in status["Definitions"] if each["Name"] == job), {})


def _print_dry_run(result: DryRunResult, items: Sequence[Item], as_json: bool) -> None:
    print_warnings(result.raw)
    if as_json:
        preview = {"ItemCount": len(items), "FirstItems": items[:PREVIEWED_ITEMS]} if items else {}
        click.echo(json.dumps({**result.raw, **preview}))
        return
    through = "" if result.queue == result.job else f" with the settings of '{result.queue}'"
    print_line(f"{result.job} would be accepted{through}, and {'start at once' if result.starts_at_once else 'wait'}")
    print_line(f"  {truncate(command_text(result.definition))}")
    if items:
        rest = f"; the first {PREVIEWED_ITEMS}" if len(items) > PREVIEWED_ITEMS else ""
        print_stderr(f"  {len(items):,} {'item' if len(items) == 1 else 'items'}{rest}:")
        for item in items[:PREVIEWED_ITEMS]:
            print_stderr(printable(f"    {json.dumps(item, ensure_ascii=False)}"))
    print_stderr("slimjobs: nothing was triggered")
