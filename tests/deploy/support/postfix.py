"""An instance of Debian's Postfix with its own configuration and queue. It delivers only to local files."""

import os
import pwd
import socket
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.eventlog.transport.support.certificates import KEY, openssl
from tests.support.ports import LOOPBACK, free_port
from tests.support.processes import Process

POSTFIX = Path("/usr/sbin/postfix")
MASTER = Path("/usr/lib/postfix/sbin/master")

# As in Debian's default, it offers STARTTLS with a self-signed certificate. Its checks of the syntax are stricter.
_MAIN = """
compatibility_level = 3.6
queue_directory = {root}/queue
data_directory = {root}/data
maillog_file = {root}/log
maillog_file_prefixes = {root}
myhostname = mail.example.com
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mydestination =
alias_maps =
default_transport = error
relay_transport = error
smtpd_peername_lookup = no
smtpd_relay_restrictions = reject_unauth_destination
smtpd_tls_security_level = may
smtpd_tls_cert_file = {root}/certificate.pem
smtpd_tls_key_file = {root}/key.pem
smtpd_tls_received_header = yes
smtpd_helo_required = yes
smtpd_helo_restrictions = reject_invalid_helo_hostname, reject_non_fqdn_helo_hostname
strict_rfc821_envelopes = yes
strict_7bit_headers = yes
strict_8bitmime = yes
virtual_mailbox_domains = example.com
virtual_mailbox_base = {root}/mail
virtual_mailbox_maps = inline:{{ ops@example.com=ops/, dev@example.com=dev/ }}
virtual_uid_maps = static:{user.pw_uid}
virtual_gid_maps = static:{user.pw_gid}
"""

_SERVICES = """
127.0.0.1:{port} inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
tlsmgr unix - - n 1000? 1 tlsmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
trace unix - - n - 0 bounce
proxymap unix - - n - - proxymap
error unix - - n - - error
virtual unix - n n - - virtual
anvil unix - - n - 1 anvil
postlog unix-dgram n - n - 1 postlogd
"""


class Postfix(Process):
    """It has the mailboxes ops@example.com and dev@example.com."""

    def __init__(self, root):
        super().__init__([MASTER, "-c", root, "-d"], root / "log", start_new_session=True)
        self.root, self.port = root, free_port()

    def mails(self, name):
        """The content of each mail that was delivered to this mailbox."""
        return [file.read_bytes() for file in (self.root / "mail" / name).glob("new/*")]

    def is_listening(self):
        with suppress(ConnectionError), socket.create_connection((LOOPBACK, self.port)):
            return True
        return False


@contextmanager
def postfix():
    """Skips the test if Postfix cannot run here, except in CI."""
    if not (POSTFIX.exists() and MASTER.exists() and os.geteuid() == 0):
        give_up = pytest.fail if "TESTS_REQUIRE_POSTFIX" in os.environ else pytest.skip
        give_up("it needs root, and Debian's package postfix")
    with tempfile.TemporaryDirectory() as directory:  # Postfix's user may not enter the folders of pytest
        server = Postfix(Path(directory))
        _configure(server.root, server.port)
        with server:
            server.until(server.is_listening, "Postfix listens")
            yield server


def _configure(root, port):
    user = pwd.getpwnam("nobody")
    root.chmod(0o755)
    for folder in ("queue", "mail"):
        (root / folder).mkdir()
    os.chown(root / "mail", user.pw_uid, user.pw_gid)
    openssl("req", "-x509", *KEY, "-keyout", root / "key.pem", "-out", root / "certificate.pem", "-subj", "/CN=self")
    for name, text in (("main.cf", _MAIN), ("master.cf", _SERVICES)):
        (root / name).write_text(text.format(root=root, port=port, user=user))
        os.utime(root / name, (0, 0))  # Postfix waits while a file is so new that it may still be written
    subprocess.run([POSTFIX, "-c", root, "check"], check=True)  # it creates the queue's folders
