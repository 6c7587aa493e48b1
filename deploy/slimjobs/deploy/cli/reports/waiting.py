"""Waits for a run, and reports its progress and its outcome."""

from __future__ import annotations

import json
from contextlib import suppress

import click

from slimjobs.client import Client, ClientError, JobRun, RunRef
from slimjobs.client.blocking.watch import RunWatch
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import clear_progress, discard_output, print_stderr
lazy from slimjobs.deploy.cli.printing.job_output import write_output
lazy from slimjobs.deploy.cli.printing.run_text import outcome_text, report_status, report_warnings, result_lines
lazy from slimjobs.deploy.cli.reports.group_progress import ProgressBar, report_failed_items


def report_new_run(client: Client, run: RunRef, *, wait: bool, logs: bool, as_json: bool) -> None:
    """Print the id of an accepted run, or wait for it and print its outcome. Raises `CommandError` if it failed."""
    if not wait and not logs:
        click.echo(json.dumps({"Id": run.id}) if as_json else str(run))
        return
    print_stderr(f"{run} was accepted")
    ended = wait_for_run(client, run, logs=logs)
    run = RunRef(run.job, ended.id)
    outcome = f"{run} {outcome_text(ended)}"
    if as_json:
        click.echo(json.dumps(ended.raw))
    elif not logs:
        click.echo("\n".join((outcome, *result_lines(ended))))
    else:
        for line in result_lines(ended):
            print_stderr(line)
    if not ended.succeeded:
        if ended.reason == "ItemsFailed":
            report_failed_items(client, ended)
        if logs or as_json:
            raise CommandError(ExitCode.FAILED, outcome)
        has_output = ended.attempts and ended.status == "Failed"
        raise CommandError(ExitCode.FAILED, f"see `slimjobs logs {run}`" if has_output else "")
    if logs:
        print_stderr(outcome)


def wait_for_run(client: Client, run: RunRef, *, logs: bool) -> JobRun:
    """Wait for the last try of a run, with its progress on stderr. With `logs`, its output goes to stdout."""

    def move_to_try(run_id: str) -> None:
        nonlocal run
        _report_earlier_tries(client, run, run_id)
        run = RunRef(run.job, run_id)

    def on_status(state: JobRun) -> None:
        move_to_try(state.id)
        # Output and progress show that it runs. With `logs`, the status would come only after the attempt's output.
        if state.status != "Running" or (state.progress is None and not logs):
            report_status(str(run), state)

    def on_gap(attempt: int, error: ClientError | str) -> None:
        if isinstance(error, str):
            print_stderr(f"slimjobs: {error}")
        else:
            print_stderr(f"slimjobs: the output of attempt {attempt} is not available: {error}")

    try:
        if logs:
            try:
                write_output(RunWatch(client.transport, run, on_status).output(on_gap, on_next_try=move_to_try))
            except BrokenPipeError:  # nobody reads the output any more, but the exit code still depends on the run
                discard_output()
        ended = client.wait(run, on_status=on_status, on_progress=ProgressBar().show)
        move_to_try(ended.id)
        report_warnings(ended)
        return ended
    except KeyboardInterrupt:
        raise CommandError(ExitCode.INTERRUPTED, f"{run} continues; `slimjobs cancel {run}` stops it") from None
    finally:
        clear_progress()


def _report_earlier_tries(client: Client, first: RunRef, current_id: str) -> None:
    """Say how each try ended, from `first` to the one before `current_id`."""
    run_id: str | None = first.id
    with suppress(ClientError):  # the wait must go on, even if these cannot be read
        while run_id not in (None, current_id):
            failed = client.get(f"{first.job}/{run_id}")
            print_stderr(f"{failed.ref} {outcome_text(failed)}")
            run_id = failed.requeued_as
