"""Certificates that Python 3.13 refuses by default are accepted, as kubectl and curl accept them.

Older Kubernetes clusters have an authority without key identifiers.
"""

import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from kubernetes.client.configuration import Configuration

from slimjobs.client import Connector
from slimjobs.core.orchestrators.kubernetes.api_server.access import connection_target
from tests.eventlog.transport.support.certificates import KEY

pytestmark = pytest.mark.dated

NAME = "kubernetes.default.svc"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """`server.pem`, which `ca.pem` has signed and which has no Authority Key Identifier, and `other.pem`."""
    folder = tmp_path_factory.mktemp("certificates")
    (folder / "extensions").write_text(f"subjectAltName=DNS:{NAME}\nauthorityKeyIdentifier=none\n")
    signing = ["-CA", "ca.pem", "-CAkey", "ca.key", "-extfile", "extensions"]
    for arguments in (
        ["req", "-x509", *KEY, "-keyout", "ca.key", "-out", "ca.pem", "-subj", "/CN=ca"],
        ["req", "-x509", *KEY, "-keyout", "other.key", "-out", "other.pem", "-subj", "/CN=other"],
        ["req", "-new", *KEY, "-keyout", "server.key", "-out", "request", "-subj", "/CN=server"],
        ["x509", "-req", "-in", "request", "-out", "server.pem", *signing],
    ):
        subprocess.run(["openssl", *arguments], cwd=folder, check=True, capture_output=True)
    return folder


def as_node(connection, authority, name):
    configuration = Configuration(host=f"https://{name}")
    configuration.ssl_ca_cert = str(authority)
    return connection_target(configuration).tls.wrap_socket(connection, server_hostname=name)


def as_client(connection, authority, name):
    return Connector(ca_file=authority).start_tls(connection, name)


def strictly(connection, authority, name):
    context = ssl.create_default_context(cafile=authority)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context.wrap_socket(connection, server_hostname=name)


def handshake(start_tls, folder, authority="ca.pem", name=NAME):
    """Connect to a server that has the old certificate, and return the names in it."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "server.pem", folder / "server.key")
    ours, theirs = socket.socketpair()

    def serve():
        with suppress(OSError), theirs, context.wrap_socket(theirs, server_side=True) as secured:
            secured.recv()

    with ThreadPoolExecutor(1) as thread, ours:
        thread.submit(serve)
        with start_tls(ours, folder / authority, name) as secured:
            return secured.getpeercert()["subjectAltName"]


def test_strict_verification_refuses_the_certificate(folder):
    with pytest.raises(ssl.SSLCertVerificationError, match="Missing Authority Key Identifier"):
        handshake(strictly, folder)


@pytest.mark.parametrize("start_tls", [as_node, as_client])
def test_certificate_without_authority_key_identifier_is_accepted(start_tls, folder):
    assert handshake(start_tls, folder) == (("DNS", NAME),)


@pytest.mark.parametrize("start_tls", [as_node, as_client])
@pytest.mark.parametrize("wrong", [{"authority": "other.pem"}, {"name": "example.com"}], ids=["authority", "name"])
def test_wrong_authority_or_name_is_still_refused(start_tls, wrong, folder):
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(start_tls, folder, **wrong)
