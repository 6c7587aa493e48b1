"""The certificate of the HTTPS port. It is loaded again when its files change, so a renewal needs no restart."""

from __future__ import annotations

import ssl
from pathlib import Path
from typing import Final, NoReturn

import structlog

_CERTIFICATE: Final = "SlimFaas__HttpTlsCertificate"
_KEY: Final = "SlimFaas__HttpTlsKey"

log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.http")


class CertificateUnusable(Exception):
    """The certificate or its key cannot be loaded. The message names the setting, the file and the cause."""


class ServerCertificate:
    """A PEM certificate chain and its key. Raises `CertificateUnusable`."""

    def __init__(self, certificate: Path, key: Path) -> None:
        self._certificate, self._key = certificate, key
        self._loaded = self._versions()
        self._context = self._load()

    def context(self) -> ssl.SSLContext:
        """The context for a new connection. While changed files are unusable, it is the previous one."""
        if (versions := self._versions()) != self._loaded:
            self._loaded = versions
            try:
                self._context = self._load()
                log.info("loaded the renewed HTTPS certificate", file=str(self._certificate))
            except CertificateUnusable as error:
                log.warning("the HTTPS certificate changed but is unusable; the previous one stays", reason=str(error))
        return self._context

    def _versions(self) -> list[tuple[int, int, int]]:
        try:
            return [
                (each.st_ino, each.st_ctime_ns, each.st_size) for each in map(Path.stat, (self._certificate, self._key))
            ]
        except OSError:
            return []

    def _load(self) -> ssl.SSLContext:
        def reject_password() -> NoReturn:  # OpenSSL would ask on the terminal
            raise CertificateUnusable(f"{_KEY}: {self._key} is encrypted; give a key without a passphrase")

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)  # TLS 1.2 or later, without compression
        context.options |= ssl.OP_NO_RENEGOTIATION
        context.set_ciphers("ECDHE+AESGCM:ECDHE+CHACHA20")  # what HTTP/2 allows of TLS 1.2 (RFC 9113 §9.2.2)
        context.set_alpn_protocols(["h2", "http/1.1"])
        # OpenSSL's errors do not say which file is wrong.
        for setting, file, kind in ((_CERTIFICATE, self._certificate, "CERTIFICATE"), (_KEY, self._key, "PRIVATE KEY")):
            try:
                if f"{kind}-----".encode() not in file.read_bytes():
                    raise CertificateUnusable(f"{setting}: {file} contains no {kind.lower()} in PEM format")
            except OSError as error:
                raise CertificateUnusable(f"{setting}: cannot read {file}: {error.strerror}") from error
        try:
            context.load_cert_chain(self._certificate, self._key, reject_password)
        except OSError as error:
            cause = f"they are damaged or do not belong together ({getattr(error, 'reason', None) or 'invalid PEM'})"
            raise CertificateUnusable(f"{_CERTIFICATE} {self._certificate}, {_KEY} {self._key}: {cause}") from error
        return context
