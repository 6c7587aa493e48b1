"""`slimjobs serve` and `runner`. They import the server late, without the optional parts of its libraries."""

from __future__ import annotations

import gc

import click

from slimjobs.core.configuration.settings.settings import SETTINGS
from slimjobs.deploy.cli.arguments.options import FileName, load_settings
from slimjobs.deploy.streams import print_stderr
from slimjobs.http.lean_imports import import_structlog, import_web_framework


def _flags(*fields: str) -> list[click.Parameter]:
    """A flag for each of these settings, or for all. The command gets their values as arguments, by field."""
    return [
        click.Option(
            [each.flag, each.field],
            metavar=each.key,
            multiple=True,
            callback=_last_value,
            help=f"{each.meaning} [{each.default_text}]",
        )
        for each in SETTINGS
        if not fields or each.field in fields
    ]


def _last_value(context: click.Context, flag: click.Parameter, values: tuple[str, ...]) -> str | None:
    if len(set(values)) > 1 and not context.resilient_parsing:
        print_stderr(f"slimjobs: {flag.opts[0]} is given {len(values)} times; only the last value counts")
    return values[-1] if values else None


@click.command(params=_flags())
@click.argument("file", required=False, type=FileName())
def serve(file: str | None, **flags: str | None) -> None:
    """Run the service, or one node of a cluster, until SIGTERM or ctrl-C.

    FILE is the jobs configuration, as with --jobs-configuration-file. Every flag can also be set by the environment
    variable shown beside it.
    """
    if file is not None:
        if flags["jobs_configuration_file"] is not None:
            raise click.UsageError("FILE and --jobs-configuration-file are the same setting: give only one.")
        flags["jobs_configuration_file"] = file
    gc.disable()  # imports leave little garbage, and would cause hundreds of collections
    lean_import_error = import_web_framework()
    from slimjobs.deploy.server.serve import serve_until_stopped

    gc.enable()
    serve_until_stopped(load_settings(flags), lean_import_error=lean_import_error)


@click.command(
    params=_flags(
        "runner",
        "orchestrator",
        "directory",
        "max_output_bytes",
        "max_stored_output_bytes",
        "forward_output",
        "backoff_seconds",
        "grace_seconds",
        "linger_seconds",
        "enforce_resources",
        "no_new_privileges",
        "pass_proxy_variables",
        "log_level",
        "log_format",
    ),
)
def runner(**flags: str | None) -> None:
    """Run the processes or containers of jobs for several nodes.

    Runs until SIGTERM or ctrl-C. The nodes connect to it at SlimFaas__Runner. Anyone who can connect can execute
    programs as the runner's user: prefer unix:PATH, which only that user can open.
    """
    import_structlog()
    from slimjobs.deploy.server.runner import run_until_stopped

    run_until_stopped(load_settings(flags, is_node=False))
