"""The Python client as the command line uses it: its settings, and its errors as messages and exit codes."""

from __future__ import annotations

import os
import socket
import ssl
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Final

from slimjobs import client
from slimjobs.client.arguments import CA_FILE_VARIABLE, TOKEN_VARIABLE, URL_VARIABLE
from slimjobs.client.connector import certificate_error_text
from slimjobs.client.json_reader import JsonReader, MalformedJson
from slimjobs.client.transport import JsonObject
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.local_token import is_local, local_token_headers, node_setting
from slimjobs.deploy.streams import print_stderr, printable

NODE_CERTIFICATE_VARIABLE: Final = "SlimFaas__HttpTlsCertificate"

Row = JsonObject

_SETTING_NAMES: Final = {"url": "--url", "token": TOKEN_VARIABLE, "ca_file": f"{CA_FILE_VARIABLE}:"}


def connect(url: str) -> client.Client:
    """A client that tries each URL once, and sends only the keys that the user gives.

    The token comes from the environment: as an option, other users of the machine could read it.
    """
    try:
        return client.Client(
            url,
            connect_timeout=30,
            retry_seconds=0,
            generate_keys=False,
            on_retry=lambda error: print_stderr(printable(f"slimjobs: {command_error(error)}; retrying")),
            on_warning=cache(print_warning),  # once, although a preview and its request have the same warnings
            connector=_LocalConnector(os.environ.get(TOKEN_VARIABLE), os.environ.get(CA_FILE_VARIABLE)),
        )
    except client.InvalidArgument as error:
        if error.subject == "url" and url and url == os.environ.get(URL_VARIABLE):
            raise client.InvalidArgument(URL_VARIABLE, error.reason) from None
        raise


@contextmanager
def read_json(service: client.Client, path: str) -> Iterator[JsonReader]:
    """A streaming reader of the JSON body of a GET response."""
    with service.transport.open(path, None, service.transport.timeout) as response:
        if response.headers.get_content_type() != "application/json":
            raise client.UnexpectedServer(response.url, response.status)
        try:
            yield JsonReader(iter(response.read, b""))
        except MalformedJson as error:
            raise client.ResponseLost(response.url, str(error), False) from error


def warn_if_restricted(service: client.Client) -> None:
    """After a search that found nothing, say if it could not see all jobs or all runs."""
    with suppress(client.ClientError):  # 0.1.0 lacks the route, and a proxy may forbid it
        caller = service.request("GET", "/whoami").body
        if not caller["Internal"]:
            print_warning(f"only public jobs were searched; for the others, set {TOKEN_VARIABLE}")
        elif caller.get("Role") == "trigger":
            print_warning("the role trigger sees only its own runs")
        elif patterns := caller.get("Jobs"):
            print_warning(f"only the jobs of this caller's role were searched: {' '.join(patterns)}")


def print_warnings(response: JsonObject) -> None:
    """Print the `Warnings` of a response for which the client does not call `on_warning`."""
    for warning in response.get("Warnings", ()):
        print_warning(warning)


def print_warning(warning: str) -> None:
    print_stderr(printable(f"slimjobs: {warning}"))


class _LocalConnector(client.Connector):
    """A connector for commands that may run beside a node, such as in its pod.

    On a local connection, it also sends that node's local token, and trusts exactly that node's certificate.
    """

    def credentials(self, connection: socket.socket) -> Mapping[str, str]:
        return {**super().credentials(connection), **local_token_headers(connection)}

    # A node's certificate is rarely issued for 127.0.0.1.
    def start_tls(self, connection: socket.socket, host: str) -> ssl.SSLSocket:
        certificate = node_setting(NODE_CERTIFICATE_VARIABLE)
        if not certificate or os.environ.get(CA_FILE_VARIABLE) or not is_local(connection):
            return super().start_tls(connection, host)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        try:
            first, end, _ = Path(certificate).read_text("ascii", "ignore").partition(ssl.PEM_FOOTER)
            context.load_verify_locations(cadata=first + end)
        except (OSError, ValueError) as error:
            reason = f"{certificate}: {certificate_error_text(error)}"
            raise client.InvalidArgument(f"{NODE_CERTIFICATE_VARIABLE}:", reason) from error
        return context.wrap_socket(connection, server_hostname=host)


def command_error(error: client.ClientError) -> CommandError:
    """The error with advice in the terms of the command line, and its exit code."""
    code, message = ExitCode.FAILED, str(error)
    match error:
        case client.InvalidArgument():
            code, message = ExitCode.USAGE, f"{_SETTING_NAMES.get(error.subject, error.subject)} {error.reason}".strip()
        case client.ServiceUnreachable(is_untrusted=True):
            message += f"; for a private CA, set {CA_FILE_VARIABLE}"
        case client.ServiceUnreachable():
            message += "; start one with 'slimjobs serve', or give --url"
        case client.UnexpectedServer():
            message += "; check --url"
        case client.ServerTooOld():
            message += "; upgrade it"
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


# The service ignores a wrong token, so its refusal cannot name these mistakes.
def _token_advice() -> str:
    if not (token := os.environ.get(TOKEN_VARIABLE)):
        return f"\n  to send a token, set {TOKEN_VARIABLE}"
    if ":" in token:
        return f"\n  {TOKEN_VARIABLE} must hold only the token, without the name and colon before it"
    return ""
