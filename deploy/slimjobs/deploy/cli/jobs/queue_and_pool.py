"""`slimjobs queue` and `slimjobs pool`: restrict how many runs start, for one job or for those of a pool."""

from __future__ import annotations

import json
from typing import Final

import click

from slimjobs.client import Pool, QueueState
from slimjobs.deploy.cli.arguments import options
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.printing.run_text import restriction_text
from slimjobs.deploy.cli.printing.tables import print_line, print_table, truncate

_restriction_options: Final = options.combine_options(
    click.option("--until", type=options.InstantParameter(), help="End it at this time; UTC without an offset."),
    click.option("--for", "duration", type=options.DurationParameter(), help="End it after this long, such as 1h30m."),
    click.option("--reason", help="Why; shown in `list`, in `changes` and by the runs that wait."),
    options.client_options,
)


@click.group("queue")
def queues() -> None:
    """Pause, resume and limit the queue of a job. `slimjobs list` shows their state."""


@queues.command("pause")
@click.argument("name")
@_restriction_options
def pause_queue(
    name: str, until: int | None, duration: int | None, reason: str | None, url: str, as_json: bool
) -> None:
    """Start no more runs of the job NAME.

    Triggers are still accepted, and running jobs go on. Pausing again replaces the end and the reason.
    """
    end = options.instant_or_delay(until, duration, "--until and --for")
    _print_state(connect(url).pause_queue(name, until=end, reason=reason), as_json)


@queues.command("resume")
@click.argument("name")
@options.client_options
def resume_queue(name: str, url: str, as_json: bool) -> None:
    """End the pause of the job NAME. A limit stays."""
    _print_state(connect(url).resume_queue(name), as_json, done="is resumed")


@queues.command("limit")
@click.argument("name")
@click.argument("slots", required=False, type=int)
@click.option("--remove", is_flag=True, help="Remove the limit.")
@_restriction_options
def limit_queue(
    *,
    name: str,
    slots: int | None,
    remove: bool,
    until: int | None,
    duration: int | None,
    reason: str | None,
    url: str,
    as_json: bool,
) -> None:
    """Let only SLOTS runs of the job NAME run at once.

    SLOTS must be below the job's NumberParallelJob. Running jobs go on.
    """
    if remove and (slots, until, duration, reason) != (None, None, None, None):
        raise click.UsageError("--remove takes no SLOTS, --until, --for or --reason.")
    if remove:
        _print_state(connect(url).remove_queue_limit(name), as_json, done="has its usual slots again")
    elif slots is None:
        raise click.UsageError("Give SLOTS, or --remove.")
    else:
        end = options.instant_or_delay(until, duration, "--until and --for")
        _print_state(connect(url).limit_queue(name, slots, until=end, reason=reason), as_json)


@click.group("pool")
def pools() -> None:
    """List, pause and resume pools. A pool limits how many runs of several jobs run at once."""


@pools.command("list")
@options.client_options
def list_pools(url: str, as_json: bool) -> None:
    """Show the pools with their slots and jobs."""
    found = connect(url).pools()
    if as_json:
        click.echo(json.dumps([each.raw for each in found]))
        return
    rows = (
        (
            each.name,
            str(each.queued),
            f"{each.occupied} of {each.slots}" if each.slots else str(each.occupied),
            "(every job)" if each.name == "all" else truncate(", ".join(each.jobs)),
            "; ".join(filter(None, (_holds_text(each), restriction_text(each.raw["Pause"])))),
        )
        for each in found
    )
    print_table(("NAME", "QUEUED", "SLOTS HELD", "JOBS", "NOTE"), rows, empty_message="no pools", optional_last=True)


def _holds_text(pool: Pool) -> str:
    if not pool.min_hold_seconds:
        return ""
    rate = f"at most {pool.slots} per {pool.min_hold_seconds} s"
    return f"{pool.holds} on hold, {rate}" if pool.holds else rate


@pools.command("pause")
@click.argument("name")
@_restriction_options
def pause_pool(name: str, until: int | None, duration: int | None, reason: str | None, url: str, as_json: bool) -> None:
    """Start no more runs of the jobs in the pool NAME.

    Triggers are still accepted, and running jobs go on. Pausing the pool `all` pauses every job.
    """
    end = options.instant_or_delay(until, duration, "--until and --for")
    _print_pool_state(connect(url).pause_pool(name, until=end, reason=reason), as_json)


@pools.command("resume")
@click.argument("name")
@options.client_options
def resume_pool(name: str, url: str, as_json: bool) -> None:
    """End the pause of the pool NAME. Pauses of its queues stay."""
    _print_pool_state(connect(url).resume_pool(name), as_json)


def _print_pool_state(state: QueueState, as_json: bool) -> None:
    if as_json:
        click.echo(json.dumps(state.raw))
    else:
        print_line(f"the pool {state.name} is {restriction_text(state.raw['Pause']) or 'resumed'}")


def _print_state(state: QueueState, as_json: bool, done: str = "") -> None:
    """Print the restrictions of a queue. If the command has lifted one, the words `done` come first."""
    if as_json:
        click.echo(json.dumps(state.raw))
        return
    restrictions = [restriction_text(each.raw) for each in (state.pause, state.limit) if each]
    if done:
        print_line(f"{state.name} {done}" + "".join(f", but is still {text}" for text in restrictions))
        return
    for text in restrictions or ["not paused or limited"]:
        print_line(f"{state.name} is {text}")
