"""Decides, for each connection of a command, which certificate it trusts and which credentials it sends."""

from __future__ import annotations

import os
import socket
import ssl
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Final
from weakref import WeakKeyDictionary

from slimjobs import client
from slimjobs.client.arguments import CA_FILE_VARIABLE
from slimjobs.client.connector import certificate_error_text
from slimjobs.deploy.local_token import local_token_headers, node_setting, stays_local
from slimjobs.deploy.streams import print_stderr
lazy from slimjobs.deploy.cli.installed.endpoint import InstalledEndpoint
lazy from slimjobs.eventlog.transport.socket_owners import server_uid

CONNECT_SECONDS: Final = 30
NODE_CERTIFICATE_VARIABLE: Final = "SlimFaas__HttpTlsCertificate"


class LocalConnector(client.Connector):
    """A connector for commands that may run beside a node, such as in its pod.

    On a local connection, it trusts exactly that node's certificate. In its container, it also sends the local token.
    """

    def credentials(self, connection: socket.socket) -> Mapping[str, str]:
        try:
            local_token = local_token_headers(connection)
        except OSError as error:
            raise client.ServiceUnreachable({"the local port": error.strerror or str(error)}) from error
        return {**super().credentials(connection), **local_token}

    def start_tls(self, connection: socket.socket, host: str) -> ssl.SSLSocket:
        certificate = node_setting(NODE_CERTIFICATE_VARIABLE)
        if not certificate or os.environ.get(CA_FILE_VARIABLE) or not stays_local(connection):
            return super().start_tls(connection, host)
        return _trusting_only(Path(certificate)).wrap_socket(connection, server_hostname=host)


class InstalledConnector(client.Connector):
    """A connector that sends the administrator's token only to a process of the installed node's user.

    While the node restarts, any user or job can listen on its port. The token has no other way out: the client follows
    no redirect and uses no proxy, and the token is not in the environment, which child processes would inherit.
    """

    def __init__(self, endpoint: InstalledEndpoint) -> None:
        super().__init__(endpoint.token)
        self._endpoint, self._warn_once = endpoint, cache(print_stderr)
        self._peers: WeakKeyDictionary[socket.socket, int] = WeakKeyDictionary()

    def credentials(self, connection: socket.socket) -> Mapping[str, str]:
        url = self._endpoint.url
        if connection not in self._peers:
            try:
                self._peers[connection] = server_uid(connection, connection.gettimeout() or CONNECT_SECONDS)
            except OSError as error:
                raise client.ServiceUnreachable({url: error.strerror or str(error)}) from error
        if (uid := self._peers[connection]) == self._endpoint.uid:
            return super().credentials(connection)
        self._warn_once(f"slimjobs: {url} gets no token: it is a program of the user id {uid}, not the installed node")
        return {}

    def start_tls(self, connection: socket.socket, host: str) -> ssl.SSLSocket:
        assert self._endpoint.certificate is not None
        return _trusting_only(self._endpoint.certificate).wrap_socket(connection, server_hostname=host)


def _trusting_only(certificate: Path) -> ssl.SSLContext:
    """Accepts a node's certificate under any name, since it is rarely issued for 127.0.0.1."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        first, end, _ = certificate.read_text("ascii", "ignore").partition(ssl.PEM_FOOTER)
        context.load_verify_locations(cadata=first + end)
    except (OSError, ValueError) as error:
        reason = f"{certificate}: {certificate_error_text(error)}"
        raise client.InvalidArgument(f"{NODE_CERTIFICATE_VARIABLE}:", reason) from error
    return context
