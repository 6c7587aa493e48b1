"""Named access tokens: the file of `SlimFaas__AccessTokenFile`, with one `name:token [role [job ...]]` per line.

No error quotes the file, since any part of a wrong line may be a secret. Only digests of the tokens are kept.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

import structlog
import trio

from slimjobs.core.json.characters import visible
from slimjobs.core.text_files import TextFileError, read_text_file
from slimjobs.eventlog.events.names import MAX_JOB_NAME
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Grant, Rights, Role

SETTING: Final = "SlimFaas__AccessTokenFile"
POLL_SECONDS: Final = 1.0
MAX_FILE_BYTES: Final = 64 * 1024
MAX_PROBLEMS: Final = 10
MAX_PATTERNS: Final = 100
MIN_CHARACTERS, MAX_CHARACTERS = 32, 512
MIN_DISTINCT_CHARACTERS: Final = 8
"""32 random hexadecimal digits have fewer with a probability of 4 in 100 million."""

_NAME: Final = re.compile(rb"[A-Za-z0-9][A-Za-z0-9._@+-]{0,63}")
_PATTERN: Final = re.compile(rb"[a-z0-9*][a-z0-9._*-]{0,%d}" % (MAX_JOB_NAME - 1))
_ROLES: Final = {role.encode(): role for role in Role}
_TOKEN: Final = re.compile(rb"[A-Za-z0-9._~+/-]+=*")  # what a header can carry (RFC 6750 §2.1)

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.configuration")


class NamedToken(NamedTuple):
    """A token that is in force. One name may have several."""

    name: str
    digest: bytes
    rights: Rights


class AccessTokens:
    """The tokens of a file as it was last read, and its `problems`.

    The valid lines of a file are in force even if others are invalid, and an unreadable file has no tokens. If the
    previous tokens stayed instead, a typing error in one line would silently undo the revocation of another.
    """

    def __init__(self, file: Path) -> None:
        self._file = file
        self._key = os.urandom(32)
        self._by_digest: dict[bytes, NamedToken] = {}
        self._in_use: dict[trio.CancelScope, NamedToken] = {}
        self._version: bytes | None = None
        self.problems: tuple[str, ...] = ()
        self._update(self._read())

    def find(self, token: bytes) -> NamedToken | None:
        """The entry of a token. Only keyed digests are compared, so the time that this takes reveals no token."""
        return self._by_digest.get(self._digest(token))

    @contextmanager
    def until_revoked(self, token: NamedToken) -> Iterator[trio.CancelScope]:
        """Cancel the block when the token is revoked or gets other rights: a stream would keep the old ones."""
        with trio.CancelScope() as scope:
            self._in_use[scope] = token
            try:
                yield scope
            finally:
                del self._in_use[scope]

    async def reload_forever(self, report: Callable[[tuple[str, ...]], None]) -> NoReturn:
        """Read the file every second, and report its problems whenever it has changed."""
        while True:
            await trio.sleep(POLL_SECONDS)
            if not self._update(await trio.to_thread.run_sync(self._read, abandon_on_cancel=True)):
                continue
            _log.info("read the changed access tokens", tokens=len(self._by_digest), problems=len(self.problems))
            report(self.problems)
            for scope, token in self._in_use.items():
                if self._by_digest.get(token.digest) != token:
                    scope.cancel()

    def _digest(self, secret: bytes) -> bytes:
        return hashlib.blake2b(secret, key=self._key, digest_size=32).digest()

    def _read(self) -> bytes | str:
        """The file's content, or why it cannot be read."""
        try:
            return read_text_file(self._file, MAX_FILE_BYTES)
        except TextFileError as error:
            return f"cannot be read: {error}"

    def _update(self, content: bytes | str) -> bool:
        """Put the result of `_read` in force. False if it is the same as before."""
        version = content.encode() if isinstance(content, str) else self._digest(content)
        if version == self._version:
            return False
        self._version, self._by_digest = version, {}
        if isinstance(content, str):
            self.problems = (f"{SETTING}: {self._file} {content}; no named token is accepted",)
            return True
        problems = []
        for number, line in enumerate(content.splitlines(), start=1):
            if not line.strip() or line.lstrip().startswith(b"#"):
                continue
            name, colon, rest = (part.strip() for part in line.partition(b":"))
            token, *rights = rest.split() or [b""]
            role, *patterns = [each.lower() for each in rights] or [b"admin"]
            digest = self._digest(token)
            error = _line_error(name, token) if colon else "expected a name, a colon and a token"
            error = error or _role_error(role, patterns)
            if error or digest in self._by_digest:
                error = _stray_character(line) or error or "an earlier line has the same token"
                problems.append(f"{SETTING}: line {number} of {self._file} is not accepted: {error}")
            else:
                jobs = () if b"*" in patterns else tuple(each.decode() for each in patterns)
                given = ADMINISTRATOR if role == b"admin" else Rights(False, Grant(_ROLES[role], name.decode(), jobs))
                self._by_digest[digest] = NamedToken(name.decode(), digest, given)
        if len(problems) > MAX_PROBLEMS:
            problems[MAX_PROBLEMS:] = [f"{SETTING}: {len(problems) - MAX_PROBLEMS} further lines are not accepted"]
        self.problems = tuple(problems)
        return True


def _stray_character(line: bytes) -> str:
    """Names an invisible or look-alike character in a line. Valid tokens are ASCII, so this reveals no secret."""
    stray = [each for each in line.decode(errors="replace") if not each.isascii() and visible(each) != each]
    return f"it contains {visible(stray[0])}" if stray else ""


def _line_error(name: bytes, token: bytes) -> str:
    if not _NAME.fullmatch(name):
        return "the name must have 1 to 64 letters, digits and '._@+-', and begin with a letter or digit"
    if not MIN_CHARACTERS <= len(token) <= MAX_CHARACTERS:
        return f"the token must have {MIN_CHARACTERS} to {MAX_CHARACTERS} characters; use 'openssl rand -hex 32'"
    if not _TOKEN.fullmatch(token):
        return "the token may contain only letters, digits and '._~+/-', and '=' at its end"
    if len(set(token)) < MIN_DISTINCT_CHARACTERS or token[:16] in token[1:]:
        return "the token repeats itself, so it is easy to guess; use 'openssl rand -hex 32'"
    return ""


def _role_error(role: bytes, patterns: list[bytes]) -> str:
    if role not in _ROLES:
        return f"the word after the token must be a role: {', '.join(Role)}"
    if patterns and _ROLES[role] in (Role.ADMIN, Role.BACKUP):
        return f"the role '{_ROLES[role]}' cannot be limited to some jobs"
    if len(patterns) > MAX_PATTERNS:
        return f"a token may have at most {MAX_PATTERNS} job patterns"
    for number, pattern in enumerate(patterns, start=1):
        if not _PATTERN.fullmatch(pattern):
            return f"job pattern {number} must be a job's name, with '*' for any characters; separate them by spaces"
    return ""
