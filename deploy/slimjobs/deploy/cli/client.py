"""The Python client as the command line uses it: its settings, and its errors as messages and exit codes."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cache
from typing import Final

import click
from click.core import ParameterSource

from slimjobs import client
from slimjobs.client.arguments import CA_FILE_VARIABLE, TOKEN_VARIABLE, URL_VARIABLE
from slimjobs.client.errors import PROXY_CAUSES
from slimjobs.client.json_reader import JsonReader, MalformedJson
from slimjobs.client.transport import ClientResponse, JsonObject, OnHeaders
from slimjobs.deploy.cli.connectors import CONNECT_SECONDS, InstalledConnector, LocalConnector
from slimjobs.deploy.cli.retry_policy import CommandRetryPolicy
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable
lazy from slimjobs.deploy.cli.installed.endpoint import ADMINISTRATOR, read_endpoint
lazy from slimjobs.deploy.cli.installed.installation import InstalledService, find_installation

Row = JsonObject

PROBE_SECONDS: Final = 5.0
"""How long one of several URLs may take to answer `/health`. A frozen node then gets no request to carry out later."""

_SETTING_NAMES: Final = {"url": "--url", "token": TOKEN_VARIABLE, "ca_file": f"{CA_FILE_VARIABLE}:"}


class CommandClient(client.Client):
    """The client of one command."""

    def create(self, path: str, key: str | None) -> ClientResponse:
        """The whole response to a POST that creates a run, with this key or a generated one."""
        return self._create(path, None, key)


def connect(
    url: str,
    on_warning: Callable[[str], None] | None = None,
    *,
    generate_keys: bool = False,
    waits_for_outages: bool = True,
) -> CommandClient:
    """A client that repeats requests as `CommandRetryPolicy` allows.

    A command with `generate_keys` must also use `advising_repetition`. A caller that has its own loop for outages
    switches `waits_for_outages` off.

    The token comes from the environment: as an option, other users of the machine could read it. A user who gives
    neither a URL nor a token gets those of this machine's installation. Each warning goes to `on_warning` once,
    although a preview and its request have the same warnings. By default, it is printed.
    """
    installation = default_installation(url)
    try:
        connector: client.Connector
        if installation and (endpoint := read_endpoint(installation.node)):
            url, connector = endpoint.url, InstalledConnector(endpoint)
        else:
            connector = LocalConnector(os.environ.get(TOKEN_VARIABLE), os.environ.get(CA_FILE_VARIABLE))
        service = CommandClient(
            url,
            connect_timeout=CONNECT_SECONDS,
            generate_keys=generate_keys,
            on_retry=lambda error: print_stderr(printable(f"slimjobs: {command_error(error)}; retrying")),
            on_warning=cache(on_warning or print_warning),
            connector=connector,
        )
    except client.InvalidArgument as error:
        if error.subject == "url" and url and url == os.environ.get(URL_VARIABLE):
            raise client.InvalidArgument(URL_VARIABLE, error.reason) from None
        raise
    service.transport.retry_policy = CommandRetryPolicy(waits_for_outages=waits_for_outages)
    service.transport.probe_seconds = PROBE_SECONDS
    return service


def default_installation(url: str) -> InstalledService | None:
    """This machine's installation, if `url` is only the default of the running command and no token is given."""
    context = click.get_current_context(silent=True)
    if context is None or context.get_parameter_source("url") is not ParameterSource.DEFAULT:
        return None
    return _installation_unless_configured() if url == context.params["url"] else None


def _installation_unless_configured() -> InstalledService | None:
    # An empty token counts: a script whose secret is missing must not become the administrator.
    return None if os.environ.get(URL_VARIABLE) or TOKEN_VARIABLE in os.environ else find_installation()


def sign_in_advice() -> str:
    """What a caller who has sent no token can do."""
    advice = f"set {TOKEN_VARIABLE}"
    if (installation := _installation_unless_configured()) is None:
        return advice
    if (endpoint := read_endpoint(installation.node)) and endpoint.token:
        return advice
    if os.geteuid() != 0:
        return f"{advice}, or use sudo for the service that is installed on this machine"
    return f"{advice}; the service that is installed on this machine has no valid token named {ADMINISTRATOR}"


@contextmanager
def read_json(service: client.Client, path: str, on_headers: OnHeaders | None = None) -> Iterator[JsonReader]:
    """A streaming reader of the JSON body of a GET response."""
    with service.transport.open(path, None, service.transport.timeout) as response:
        if response.headers.get_content_type() != "application/json":
            raise client.UnexpectedServer(response.url, response.status)
        if on_headers is not None:
            on_headers(response.headers)
        try:
            yield JsonReader(iter(response.read, b""))
        except MalformedJson as error:
            raise client.ResponseLost(response.url, str(error), False) from error


def warn_if_restricted(service: client.Client) -> None:
    """After a search that found nothing, say if it could not see all jobs or all runs."""
    with suppress(client.ClientError):  # a proxy may forbid the route
        if restriction := restriction_of(service.request("GET", "/whoami").body):
            print_warning(restriction)


def read_caller(service: client.Client) -> Row | None:
    """The response of `/whoami`; None if it is refused."""
    with suppress(client.RequestRefused, client.UnexpectedServer):  # a proxy may forbid the route
        caller: Row = service.request("GET", "/whoami").body
        return caller
    return None


def hidden_jobs_error(caller: Row | None) -> str:
    """Why an answer about all jobs is incomplete for this caller, and how to get in. Empty if it has a role for them.

    A command without a job's name exits with 1 then. Otherwise a monitor that has lost its token would report for
    ever that all is well.
    """
    if caller is None or not _sees_only_public_jobs(caller):
        return ""
    return ". ".join(filter(None, (restriction_of(caller), caller.get("Reason"))))


def fail_if_jobs_are_hidden(caller: Row | None) -> None:
    """Raise `CommandError` with 1 if there is a `hidden_jobs_error`."""
    if error := hidden_jobs_error(caller):
        raise CommandError(ExitCode.FAILED, f"incomplete: {error}")


def _sees_only_public_jobs(caller: Row) -> bool:
    return not caller["Internal"] or caller.get("Role") == "backup"  # with that role, an address reads as external


def restriction_of(caller: Row) -> str:
    """The warning for a caller that does not see all runs, or else an empty text. `caller` is from `/whoami`."""
    if caller.get("TokenRefused") and not caller["Internal"]:
        return "only public jobs were searched, because the token was refused"
    if _sees_only_public_jobs(caller):
        return f"only public jobs were searched; for the others, {sign_in_advice()}"
    if sees_only_own_runs(caller):
        return "the role trigger sees only its own runs"
    if patterns := readable_patterns(caller):
        return f"only the jobs of this caller's role were searched: {' '.join(patterns)}"
    return ""


def sees_only_own_runs(caller: Row) -> bool:
    return caller.get("Role") == "trigger" and "Reads" not in caller


def readable_patterns(caller: Row) -> list[str]:
    """The patterns that limit which jobs a caller with a role sees. Empty if it sees all."""
    patterns: list[str] = caller.get("Reads", caller.get("Jobs", []))
    return [] if "*" in patterns else patterns


def is_admin(caller: Row) -> bool:
    """Whether a response of `/whoami` is that for an administrator. A server without roles names none."""
    return bool(caller["Internal"]) and caller.get("Role") in (None, "admin")


def is_replayed(response: ClientResponse) -> bool:
    """Whether the request has repeated an earlier one, and so has created nothing."""
    return "idempotent-replayed" in map(str.lower, response.headers)


def print_warnings(response: JsonObject) -> None:
    """Print the `Warnings` of a response for which the client does not call `on_warning`."""
    for warning in response.get("Warnings", ()):
        print_warning(warning)


def print_warning(warning: str) -> None:
    print_stderr(printable(f"slimjobs: {warning}"))


def command_error(error: client.ClientError) -> CommandError:
    """The error with advice in the terms of the command line, and its exit code."""
    code, message = ExitCode.FAILED, str(error)
    match error:
        case client.InvalidArgument():
            code, message = ExitCode.USAGE, f"{_SETTING_NAMES.get(error.subject, error.subject)} {error.reason}".strip()
        case client.ServiceUnreachable(is_untrusted=True):
            message += f"; for a private CA, set {CA_FILE_VARIABLE}"
        case client.UnexpectedServer() if error.status in PROXY_CAUSES:
            pass  # the URL is right, and the error names the cause
        case client.ServiceUnreachable() | client.UnexpectedServer() if _installation_unless_configured():
            # Only root can read the installation's address, which may not be the default one.
            advice = "see" if os.geteuid() == 0 else "use sudo, or see"
            message += f"; for the service that is installed on this machine, {advice} `systemctl status slimjobs`"
        case client.ServiceUnreachable():
            message += "; start one with 'slimjobs serve', or give --url"
        case client.UnexpectedServer():
            message += "; check --url"
        case client.ServerTooOld():
            message += "; upgrade it, or check --url"
        case client.AccessDenied():
            message += _token_advice()
        case client.RequestRefused():
            code = ExitCode.USAGE if error.status == 400 else code
            if (location := str(error.problem.get("Location", ""))).startswith("/job/"):
                message += f"\n  slimjobs show {location.removeprefix('/job/')}"
    return CommandError(code, message)


def trigger_error(refused: client.RequestRefused, parameters: Mapping[str, str]) -> CommandError:
    """The error of a refused trigger, with advice on which options to use.

    The service cannot give that advice, since it knows only the fields of a request.
    """
    error, advice = command_error(refused), []
    if refused.status == 422:
        advice.append("  --key names one request; to name a customer or a document, use --concurrency-key")
    # If no parameter was given, an error about one can only mean that it is required.
    names = [each.pointer.removeprefix("/Parameters/") for each in refused.errors if each.pointer]
    if not parameters and (missing := [f"--param {name}=VALUE" for name in names if "/" not in name]):
        advice.append(f"  give {'it' if len(missing) == 1 else 'them'} before the job's name: {' '.join(missing)}")
    return CommandError(error.code, str(error), *advice)


# The service never quotes a token, so its refusal cannot name these mistakes.
def _token_advice() -> str:
    if not (token := os.environ.get(TOKEN_VARIABLE)):
        return f"\n  to send a token, {sign_in_advice()}"
    if ":" in token:
        return f"\n  {TOKEN_VARIABLE} must hold only the token, without the name and colon before it"
    return ""
