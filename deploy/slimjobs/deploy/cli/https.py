"""TLS for the command line: selects the trusted certificates and makes the handshake."""

from __future__ import annotations

import os
import socket
import ssl
from pathlib import Path
from typing import Final

from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.local_token import is_local, node_setting

CA_FILE_VARIABLE: Final = "SLIMJOBS_CA_FILE"
"""The environment variable with the PEM file of a private CA, which replaces the system's CAs."""

NODE_CERTIFICATE_VARIABLE: Final = "SlimFaas__HttpTlsCertificate"


def start_tls(connection: socket.socket, host: str) -> ssl.SSLSocket:
    """Complete the handshake. Raises `OSError`, or `CommandError` if the file with the trusted certificate is unusable.

    Beside a node, as in its pod, exactly that node's certificate is trusted: it is rarely issued for 127.0.0.1.
    """
    ca_file, node_certificate = os.environ.get(CA_FILE_VARIABLE), node_setting(NODE_CERTIFICATE_VARIABLE)
    try:
        if node_certificate and not ca_file and is_local(connection):
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
            first, end, _ = Path(node_certificate).read_text("ascii", "ignore").partition(ssl.PEM_FOOTER)
            context.load_verify_locations(cadata=first + end)
        else:
            context = ssl.create_default_context(cafile=ca_file or None)
    except (OSError, ValueError) as error:
        cause = "no certificate in PEM format" if isinstance(error, ssl.SSLError | ValueError) else error.strerror
        raise CommandError(
            ExitCode.USAGE,
            f"{CA_FILE_VARIABLE if ca_file else NODE_CERTIFICATE_VARIABLE}: {ca_file or node_certificate}: {cause}",
        ) from error
    return context.wrap_socket(connection, server_hostname=host)
