"""The guest as its administrator finds it: a user with sudo, cron, a mail server, and the wheel of slimjobs."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.e2e.host.support.guest import Guest
from tests.e2e.host.support.host import Host, until
from tests.e2e.host.support.image import REPOSITORY

ALERT_URL = "smtp://localhost?from=jobs@example.com&to=ops@example.com"

_PREPARE = """
for user in alice bob ops; do id $user || useradd --create-home --shell /bin/bash --gid users $user; done
echo 'alice ALL=(ALL:ALL) NOPASSWD: ALL' > /etc/sudoers.d/alice
/opt/slimjobs/bin/pip install --force-reinstall --no-deps /shared/slimjobs-*.whl
ln -sf /opt/slimjobs/bin/slimjobs /usr/local/bin/
postconf myhostname=guest.example.com mydestination=example.com inet_interfaces=loopback-only inet_protocols=ipv4 \
    alias_maps= smtpd_tls_security_level=none smtpd_peername_lookup=no
systemctl add-wants multi-user.target postfix.service cron.service
systemctl start postfix cron
"""


def prepare(guest: Guest) -> None:
    """All three users share their primary group. Only alice may use sudo."""
    _build_wheel(REPOSITORY, guest.shared)
    guest.sh(_PREPARE)


@contextmanager
def released_package(guest: Guest) -> Iterator[None]:
    """During the block, the package is 0.6.0, with its own Hypercorn. Then pip installs the working tree's wheel."""
    if not (guest.shared / "released").exists():
        with tempfile.TemporaryDirectory() as source:
            archive = subprocess.check_output(["git", "archive", "93083be", ":!tests"], cwd=REPOSITORY)
            subprocess.run(["tar", "-xC", source], input=archive, check=True)
            _build_wheel(Path(source), guest.shared / "released")
        download = ["download", "--no-deps", f"--dest={guest.shared / 'released'}", "hypercorn==0.18.0"]
        subprocess.run([sys.executable, "-m", "pip", *download], check=True, capture_output=True)
    pip = "/opt/slimjobs/bin/pip install --force-reinstall --no-deps"
    try:
        assert "0.6.0" in guest.sh(f"{pip} /shared/released/*.whl; slimjobs --version")
        yield
    finally:
        guest.sh(f"{pip} /shared/slimjobs-*.whl hypercorn; sync")


def _build_wheel(source: Path, folder: Path) -> None:
    build = [sys.executable, "-m", "hatchling", "build", "--target=wheel", f"--directory={folder}"]
    subprocess.run(build, cwd=source, check=True, capture_output=True)


def manual_blocks(heading: str, page: str = "docs/operations/install.md") -> list[str]:
    """The blocks of commands in a section of the manual, as scripts."""
    return ["\n".join(re.findall(r"(?m)^\$ (.*)", block)) for block in _blocks("console", heading, page)]


def manual_yaml(heading: str, page: str = "docs/production.md") -> str:
    return _blocks("yaml", heading, page)[0]


def _blocks(language: str, heading: str, page: str) -> list[str]:
    section = re.split(r"(?m)^##+ ", (REPOSITORY / page).read_text().split(f"# {heading}\n")[1])[0]
    return re.findall(rf"(?s)```{language}\n(.*?)```", section)


class Login:
    """A user's login shell, which starts in their home."""

    def __init__(self, host: Host, user: str) -> None:
        self._host, self._user = host, user
        self.profile = ""

    def attempt(self, script: str) -> tuple[int, str]:
        """The exit code, and stdout with stderr."""
        command = shlex.quote(f"exec bash -o pipefail -ec {shlex.quote(self.profile + script)}")
        output, _, code = self._host.sh(
            f"runuser -l {self._user} -c {command} && echo ' 0' || echo \" $?\""
        ).rpartition(" ")
        sys.stdout.write(f"{self._user}$ {script}\n{output}\n")  # shown after a failure
        return int(code), output.strip()

    def sh(self, script: str) -> str:
        code, output = self.attempt(script)
        assert code == 0, output
        return output

    def refusal(self, script: str, code: int = 2) -> str:
        ended, output = self.attempt(script)
        assert ended == code, output
        return output

    def write(self, name: str, text: str) -> None:
        self.sh(f"printf %s {shlex.quote(text)} > {name}")

    def install(self, command: str) -> str:
        """Run a command that installs, and sign in with the line that it prints."""
        output = self.sh(command)
        self.profile = "".join(f"{line}\n" for line in re.findall(r"export SLIMJOBS_.*", output))
        return output


def await_mail(host: Host, subject: str) -> str:
    """Wait until Postfix has delivered a mail with this subject to ops, and return the mailbox."""

    def mailbox() -> str:
        text = host.sh("! test -e /var/mail/ops || cat /var/mail/ops")
        return text if re.search(rf"(?m)^Subject: .*{subject}", text) else ""

    return until(mailbox, f"a mail with '{subject}' arrives")


def start_held(host: Host, login: Login) -> str:
    login.sh("slimjobs run held")
    until(host.ledger, "held starts")
    (run,) = host.ledger()
    return run


def assert_finishes_undisturbed(host: Host, login: Login, run: str) -> None:
    host.release()
    login.sh(f"slimjobs wait {run}")
    assert host.ledger()[run] == ["finished", "started"]
    assert login.sh(f"slimjobs logs {run}") == "before\nafter"
