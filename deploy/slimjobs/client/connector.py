"""What a connection needs besides its address: the trusted certificates, and the caller's credentials."""

from __future__ import annotations

import socket
import ssl
from collections.abc import Callable, Mapping
from functools import cached_property
from os import PathLike

from .errors import InvalidArgument
from .values import wrong_type


class Connector:
    """Makes the TLS handshake and supplies the credentials of each request.

    A `token` that is a function is called for every request. A `ca_file` replaces the system's CAs; it is read at the
    first HTTPS connection.
    """

    def __init__(
        self, token: str | Callable[[], str] | None = None, ca_file: str | PathLike[str] | None = None
    ) -> None:
        self._token, self._ca_file = token, ca_file
        if token and not callable(token):
            _authorization(token)
        if ca_file and not isinstance(ca_file, str | bytes | PathLike):
            raise wrong_type("ca_file", "a path", ca_file)

    def start_tls(self, connection: socket.socket, host: str) -> ssl.SSLSocket:
        """Complete the handshake. Raises `OSError`, or `InvalidArgument` if the CA file is unusable."""
        return self._context.wrap_socket(connection, server_hostname=host)

    def credentials(self, connection: socket.socket) -> Mapping[str, str]:
        """The headers that identify the caller on this connection."""
        return token_headers(self)

    @cached_property
    def _context(self) -> ssl.SSLContext:
        try:
            context = ssl.create_default_context(cafile=self._ca_file or None)
        except (OSError, ValueError) as error:
            raise InvalidArgument("ca_file", f"{self._ca_file}: {certificate_error_text(error)}") from error
        # Python 3.13 sets this flag. It refuses the certificates of many private CAs, which lack some extensions.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return context


# `AsyncClient` has no socket to give to a connector's methods. These two give it the same settings.
def tls_context(connector: Connector) -> ssl.SSLContext:
    return connector._context


def token_headers(connector: Connector) -> Mapping[str, str]:
    return _authorization(connector._token() if callable(connector._token) else connector._token or "")


def certificate_error_text(error: OSError | ValueError) -> str:
    """Why a file of certificates could not be loaded."""
    return "no certificate in PEM format" if isinstance(error, ssl.SSLError | ValueError) else str(error.strerror)


def _authorization(token: object) -> Mapping[str, str]:
    if not isinstance(token, str):
        raise wrong_type("token", "a string or a function that returns one", token)
    token = token.strip()
    if not (token.isascii() and token.isprintable()):
        raise InvalidArgument("token", "is not a valid token: it must be one line of ASCII")
    return {"Authorization": f"Bearer {token}"} if token else {}
