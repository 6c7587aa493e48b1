"""The command `slimjobs`: the table of its commands, and the conversion of errors into exit codes."""

from __future__ import annotations

import io
import os
import sys
from contextlib import suppress
from typing import Final

import click
lazy from click.shell_completion import get_completion_class

from slimjobs.core.version import VERSION
from slimjobs.deploy.cli.lazy_command import LazyCommand
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import discard_output, open_missing_streams, print_stderr, printable
lazy from slimjobs.client import ClientError
lazy from slimjobs.deploy.cli.client import command_error

EPILOG: Final = (
    "Exit codes: 0 success; 1 the run failed, or a valid request was rejected; 2 bad usage or configuration, or an "
    "invalid request; 3 the directory or port is in use; 4 damaged data; 5 this node's state differs from the others'; "
    "6 a search found nothing, but some output is gone."
)


SECTIONS: Final = {
    "Jobs": [
        LazyCommand("run", "cli.jobs.run.command:run_job", "Trigger a job."),
        LazyCommand("wait", "cli.jobs.wait:wait", "Wait for runs to end."),
        LazyCommand("status", "cli.jobs.status:status", "Show what needs attention."),
        LazyCommand("missing", "cli.jobs.missing:missing", "List the work that was not done."),
        LazyCommand("list", "cli.jobs.list:list_command", "List the current runs of a job, or all jobs."),
        LazyCommand("show", "cli.jobs.show:show_run", "Show a run and why it waits, or a job's latest run."),
        LazyCommand("logs", "cli.jobs.logs:show_output", "Print the output of a run, or search that of many."),
        LazyCommand("result", "cli.jobs.result:show_result", "Print the result of a run, or those of a group's items."),
        LazyCommand("retry", "cli.jobs.actions:retry", "Run ended runs again."),
        LazyCommand("start", "cli.jobs.actions:start", "Start a delayed run now."),
        LazyCommand("cancel", "cli.jobs.actions:cancel", "Stop runs, and keep their output."),
        LazyCommand("delete", "cli.jobs.actions:delete", "Delete runs, and stop them if they are running."),
        LazyCommand("dismiss", "cli.jobs.dismiss:dismiss", "Dismiss a job's failures and missing times."),
        LazyCommand("queue", "cli.jobs.queue_and_pool:queues", "Pause, resume and limit the queue of a job."),
        LazyCommand("pool", "cli.jobs.queue_and_pool:pools", "List, pause and resume pools: limits that jobs share."),
        LazyCommand("schedule", "cli.jobs.schedule.command:schedules", "List, add, change and audit schedules."),
    ],
    "History": [
        LazyCommand(
            "history", "cli.history.history_and_changes:history", "List past runs; with --failed, also why they failed."
        ),
        LazyCommand(
            "changes", "cli.history.history_and_changes:changes", "List who changed jobs, schedules and queues."
        ),
        LazyCommand(
            "explain", "cli.history.explain:explain", "List every event of a run, and how long it waited for what."
        ),
        LazyCommand("events", "cli.history.events:print_events", "Print or follow the events of the service."),
        LazyCommand(
            "replay", "cli.history.replay.command:replay", "Show runs and jobs as they were at an earlier time."
        ),
        LazyCommand("log", "cli.history.log:log_group", "Print or verify the event log of a data directory."),
        LazyCommand(
            "archive",
            "cli.history.archive.command:archive",
            "Copy events into a signed archive, in a directory or in S3.",
        ),
        LazyCommand("audit", "cli.history.audit:audit_group", "Verify an archive, or prove that a run happened."),
    ],
    "Operations": [
        LazyCommand("serve", "cli.operations.serve_and_runner:serve", "Start the service."),
        LazyCommand("install", "cli.operations.install.command:install", "Set the service up under systemd."),
        LazyCommand("runner", "cli.operations.serve_and_runner:runner", "Run the job processes for several nodes."),
        LazyCommand("cluster", "cli.operations.cluster.command:cluster", "Inspect and change a cluster."),
        LazyCommand("check", "cli.operations.check.command:check_configuration", "Check a jobs configuration."),
        LazyCommand("try", "cli.operations.try_job.command:try_job", "Run one job of a configuration once."),
        LazyCommand(
            "import",
            "cli.operations.import_crontab.command:import_group",
            "Convert a crontab into a jobs configuration.",
        ),
        LazyCommand("diff", "cli.operations.diff.command:diff", "Show what a jobs configuration would change."),
        LazyCommand(
            "schema", "cli.operations.schema:print_schema", "Print the JSON Schema of the configuration, for editors."
        ),
        LazyCommand(
            "simulate", "cli.operations.simulate.command:simulate", "Run a configuration's schedules in virtual time."
        ),
        LazyCommand("backup", "cli.operations.backup_and_restore:back_up", "Back up schedules."),
        LazyCommand("restore", "cli.operations.backup_and_restore:restore_backup", "Restore schedules from a backup."),
    ],
    "Other commands": [
        LazyCommand("demo", "demo.main:demonstrate", "Run three nodes and kill the leader: no run is lost."),
        LazyCommand("bench", "demo.bench:measure", "Measure how fast this machine accepts triggers."),
        LazyCommand("completion", "cli.main:completion", "Print the completion script for a shell."),
    ],
}


class _SectionedGroup(click.Group):
    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        # The manual and the client say "trigger", but click suggests only names with a similar spelling.
        if cmd_name == "trigger" and not ctx.resilient_parsing:
            ctx.fail("No such command 'trigger'. Did you mean 'run'?")
        return super().get_command(ctx, cmd_name)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, self.commands))
        for title, commands in SECTIONS.items():
            with formatter.section(title):
                formatter.write_dl([(f"{each.name:{width}}", each.get_short_help_str()) for each in commands])


@click.group(
    cls=_SectionedGroup,
    commands=[command for commands in SECTIONS.values() for command in commands],
    epilog=EPILOG,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 120},
)
@click.version_option(VERSION, prog_name="slimjobs")
def slimjobs() -> None:
    """Run jobs on a schedule or on request: as processes, in containers or on Kubernetes."""


@click.command()
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def completion(shell: str) -> None:
    """Print the completion script for a shell.

    Use it as: eval "$(slimjobs completion bash)"
    """
    completer = get_completion_class(shell)
    assert completer is not None, shell
    click.echo(completer(slimjobs, {}, "slimjobs", "_SLIMJOBS_COMPLETE").source())


def main() -> None:
    """Run a command, report errors on stderr, and exit with the matching code."""
    open_missing_streams()
    code = _run()
    if code == ExitCode.USAGE:
        _explain_encoding(sys.argv[1:])
    sys.exit(code)


# Such an argument is not refused in advance, since it may be the name of a file, which can have any bytes.
def _explain_encoding(arguments: list[str]) -> None:
    """Name an argument that is not UTF-8. Python reads all as UTF-8, in any locale, and keeps the other bytes."""
    for argument in arguments:
        shown = argument.encode(errors="surrogateescape").decode(errors="backslashreplace")
        if shown != argument and not os.path.lexists(argument):
            remedy = "use a UTF-8 locale, or set PYTHONUTF8=0 if it is in the encoding of yours"
            print_stderr(f"slimjobs: the argument {printable(shown)} is not UTF-8; {remedy}")
            return


def _run() -> int:
    if sys.platform != "linux":
        print_stderr(f"slimjobs: runs only on Linux, not on {sys.platform}")
        return ExitCode.USAGE
    try:
        _invoke()
    except CommandError as failure:
        if str(failure):
            print_stderr("\n".join(map(printable, f"slimjobs: {failure}".split("\n"))))
        return failure.code
    except click.ClickException as error:
        text = io.StringIO()
        error.show(text)
        print_stderr(text.getvalue().rstrip())
        return ExitCode.USAGE
    except click.Abort, KeyboardInterrupt:
        if sys.stderr.isatty():
            print_stderr("")  # ends the line on which the terminal has echoed ^C
        return ExitCode.INTERRUPTED
    except BrokenPipeError:  # the reader of stdout has closed it, as `head` does
        discard_output()
    except OSError as error:  # for example, stdout is a file on a full disk
        discard_output()
        print_stderr(f"slimjobs: {error}")
        return ExitCode.FAILED
    return ExitCode.OK


# click's own `main` is used only for shell completion. At ctrl-C it writes an empty line to stderr, which may be a
# stream of JSON messages, and it exits with 1 when the reader of stdout leaves.
def _invoke() -> None:
    if os.environ.get("_SLIMJOBS_COMPLETE"):
        slimjobs.main(prog_name="slimjobs")
    try:
        with suppress(click.exceptions.Exit), slimjobs.make_context("slimjobs", sys.argv[1:]) as context:
            slimjobs.invoke(context)
    except CommandError:
        raise  # without importing the client, which a command that has changed its user may be unable to read
    except Exception as error:
        if isinstance(error, ClientError):
            raise command_error(error) from error
        raise
