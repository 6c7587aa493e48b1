"""Mutual TLS between nodes. One authority signs all certificates, and each limits the names that its node may use.

A node may use a name if its certificate has that name, or the host that the peers' addresses have for it, among its
subject alternative names (DNS, with `*` for the first label, or IP). A certificate without any of them is matched by
its common name. So one certificate for `*.jobs.default.svc` can serve a whole cluster, and one per node keeps nodes
apart. The address that a connection comes from plays no role.
"""

from __future__ import annotations

import os
import socket
import ssl
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

import msgspec
import trio

from slimjobs.eventlog.transport.connection_warnings import ConnectionWarnings
from slimjobs.eventlog.transport.frames import ProtocolError
from slimjobs.eventlog.transport.link import classify_error

HANDSHAKE_RECORD: Final = b"\x16"
"""The first byte of a TLS connection (RFC 8446, 5.1). That of a handshake frame is 0."""

ROTATION: Final = "with the changed certificate files"
"""Stands in for a peer's name in warnings about a failed reload."""

Certificate = Mapping[str, tuple[tuple[object, ...], ...]]
"""The format of `ssl.SSLSocket.getpeercert`."""


class TlsFiles(msgspec.Struct, frozen=True):
    """PEM files: this node's certificate (with its chain), its key, and the authority that signs all certificates."""

    certificate: Path
    key: Path
    authority: Path


class TlsUnusable(Exception):
    """The files are not usable; the message says which and why."""


class TlsContexts:
    """The TLS contexts made of these files, read again when they change. Raises `TlsUnusable` only at the start."""

    def __init__(self, files: TlsFiles, warnings: ConnectionWarnings) -> None:
        self._files, self._warnings = files, warnings
        self._file_versions = _versions(files)
        self._client, self._server = _read(files)

    def client_context(self) -> ssl.SSLContext:
        self._refresh()
        return self._client

    def server_context(self) -> ssl.SSLContext:
        self._refresh()
        return self._server

    def _refresh(self) -> None:
        """Reloads the files if they have changed.

        During a rotation, certificate and key may not match for a moment. The old contexts stay in use until they do.
        """
        try:
            versions = _versions(self._files)
            if versions == self._file_versions:
                return
            self._client, self._server = _read(self._files)
            self._file_versions = versions
            self._warnings.forget(ROTATION)
        except TlsUnusable as error:
            self._warnings.warn_peer(ROTATION, f"{error}; the previous files stay in use")


def _versions(files: TlsFiles) -> list[tuple[int, int, int]]:
    versions = []
    for path in (files.certificate, files.key, files.authority):
        try:
            stat = os.stat(path)
        except OSError as error:
            raise TlsUnusable(f"the TLS file {path} cannot be read: {error.strerror}") from error
        versions.append((stat.st_ino, stat.st_mtime_ns, stat.st_size))
    return versions


def _read(files: TlsFiles) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    return _context(files, ssl.PROTOCOL_TLS_CLIENT), _context(files, ssl.PROTOCOL_TLS_SERVER)


def _context(files: TlsFiles, protocol: int) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.check_hostname = False  # pod addresses change; `certifies` checks the name in the `Hello`
    context.verify_mode = ssl.CERT_REQUIRED
    try:
        context.load_verify_locations(cafile=files.authority)
    except OSError as error:
        raise TlsUnusable(f"the TLS authority {files.authority} is not usable: {_error_reason(error)}") from error
    try:
        # Without a password, the library would ask for one on the terminal.
        context.load_cert_chain(files.certificate, files.key, password="")
    except OSError as error:
        pair = f"the TLS certificate {files.certificate} with the key {files.key}"
        raise TlsUnusable(f"{pair} is not usable: {_error_reason(error)}") from error
    return context


def _error_reason(error: OSError) -> str:
    reason = error.reason if isinstance(error, ssl.SSLError) else error.strerror
    return str(reason or error)


async def starts_with_tls(stream: trio.SocketStream) -> bool:
    """Waits for the first byte of an accepted connection, and leaves it unread. Raises `LinkClosed`."""
    try:
        return await stream.socket.recv(1, socket.MSG_PEEK) == HANDSHAKE_RECORD
    except OSError as error:
        raise classify_error(error) from error


async def secure(
    stream: trio.SocketStream, context: ssl.SSLContext, server_side: bool
) -> trio.SSLStream[trio.SocketStream]:
    """Starts TLS. Raises `ProtocolError` if the other side has no valid certificate or no TLS, or `LinkClosed`."""
    secured = trio.SSLStream(stream, context, server_side=server_side, https_compatible=True)
    try:
        await secured.do_handshake()
    except (OSError, trio.BrokenResourceError, trio.ClosedResourceError) as error:
        raise classify_error(error) from error
    return secured


def certificate_of(stream: trio.SSLStream[trio.SocketStream]) -> Certificate:
    """The certificate of the other side, signed by the authority."""
    certificate: Certificate | None = stream.getpeercert()
    if certificate is None:
        raise ProtocolError("TLS: no certificate")
    return certificate


def certifies(certificate: Certificate, name: str, host: str) -> bool:
    """Whether the owner of this certificate may use `name`, whose address has this host."""
    accepted = {name.lower(), host.lower().rstrip(".")}
    return any(_matches(pattern.lower(), each) for pattern in _names(certificate) for each in accepted)


def _names(certificate: Certificate) -> list[str]:
    alternatives = [
        str(value) for kind, value in certificate.get("subjectAltName", ()) if kind in ("DNS", "IP Address")
    ]
    return alternatives or list(_common_names(certificate))


def _common_names(certificate: Certificate) -> Iterator[str]:
    for relative_name in certificate.get("subject", ()):
        for attribute in relative_name:
            if isinstance(attribute, tuple) and attribute[0] == "commonName":
                yield str(attribute[1])


def _matches(pattern: str, name: str) -> bool:
    """A `*` matches exactly one label, the first (RFC 6125, 6.4.3)."""
    if pattern.startswith("*."):
        _, dot, rest = name.partition(".")
        return dot + rest == pattern[1:]
    return pattern == name
