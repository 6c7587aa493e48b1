"""The named tokens and the roles of a proxy's users that are in force: `token_file` as it was last read."""

from __future__ import annotations

import binascii
import hashlib
import os
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

import structlog
import trio

from slimjobs.core.node.access.messages import NO_ROLE, MessageFields, change_messages, role_messages
from slimjobs.core.node.access.token_file import MIN_CHARACTERS, LineKind, RoleLine, TokenFile, proxy_name
from slimjobs.core.text_files import TextFileError, read_text_file
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, USER_OWNER, Grant, Right, Rights, Role
from slimjobs.eventlog.plural import plural

SETTING: Final = "SlimFaas__AccessTokenFile"
POLL_SECONDS: Final = 1.0
MAX_FILE_BYTES: Final = 64 * 1024
MAX_PROBLEMS: Final = 10
MAX_REMEMBERED_USERS: Final = 1000

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.configuration")


class Credential(NamedTuple):
    """The credential of a caller: a named token, or a user whom the authenticating proxy vouches for."""

    name: str
    owner: str  # see `roles`; it differs between a token and a user of one name
    rights: Rights  # EXTERNAL for a user whom no line gives a role
    digest: bytes  # of the named token, or of the proxy's
    groups: bytes | None = None  # the proxy's header; None for a named token


class AccessTokens:
    """The tokens of a file as it was last read, and its `problems`.

    The valid lines of a file are in force even if others are invalid, and an unreadable file has no tokens. If the
    previous tokens stayed instead, a typing error in one line would silently undo the revocation of another.
    """

    def __init__(self, file: Path) -> None:
        self._file = file
        self._key = os.urandom(32)
        self._lines = TokenFile(b"", self._digest)
        self._in_use: dict[trio.CancelScope, Credential] = {}
        self._user_roles: dict[str, str] = {}  # at each user's last request, least recent first
        self._version: bytes | None = None
        self.problems: tuple[str, ...] = ()
        self._update(self._read())

    @property
    def token_names(self) -> frozenset[str]:
        return frozenset(line.name for line in self._lines.tokens.values())

    @property
    def has_proxy_lines(self) -> bool:
        return bool(self._lines.proxy_tokens or self._lines.users_and_groups)

    @property
    def proxy_token_count(self) -> int:
        return len(self._lines.proxy_tokens)

    def describe_roles(self) -> list[MessageFields]:
        """The fields of a log message for each name and role."""
        return list(role_messages(self._lines))

    def find(self, token: bytes) -> Credential | None:
        """The credential for a named token.

        Only keyed digests are compared, so timing reveals nothing about a token.
        """
        return self._holder(self._digest(token))

    def occurs_in(self, authorization: bytes) -> bool:
        """Whether a word of this header is a named token, or the user or password of `Basic` is."""
        scheme, _, credentials = authorization.partition(b" ")
        if scheme.lower() == b"basic":
            with suppress(binascii.Error):
                authorization += b" " + binascii.a2b_base64(credentials)
        words = re.findall(rb"[\w.~+/-]+=*", authorization)
        return any(self.find(word) for word in words if len(word) >= MIN_CHARACTERS)

    def find_user(self, proxy_token: bytes, user: bytes, groups: bytes) -> Credential | None:
        """The credential for the user in a proxy's headers. None if the proxy's token is wrong.

        Its name is empty if the headers have no valid user name.
        """
        found = self._user(self._digest(proxy_token), proxy_name(user) or "", groups)
        if found is not None and found.name:
            self._track_role(found.name, groups)
        return found

    def is_revoked(self, credential: Credential) -> bool:
        """Whether it is no longer accepted, or would get other rights now."""
        if credential.groups is None:
            return self._holder(credential.digest) != credential
        return self._user(credential.digest, credential.name, credential.groups) != credential

    @contextmanager
    def until_revoked(self, credential: Credential) -> Iterator[trio.CancelScope]:
        """Cancel the block once the credential `is_revoked`: a stream or a wait would keep the old rights."""
        with trio.CancelScope() as scope:
            if self.is_revoked(credential):
                scope.cancel()
            self._in_use[scope] = credential
            try:
                yield scope
            finally:
                del self._in_use[scope]

    async def reload_forever(self, report: Callable[[tuple[str, ...]], None]) -> NoReturn:
        """Read the file every second, and report its problems whenever it has changed."""
        while True:
            await trio.sleep(POLL_SECONDS)
            before = self._lines
            if not self._update(await trio.to_thread.run_sync(self._read, abandon_on_cancel=True)):
                continue
            self._log_changes(before)
            report(self.problems)
            for scope, credential in self._in_use.items():
                if self.is_revoked(credential):
                    scope.cancel()

    def _log_changes(self, before: TokenFile) -> None:
        """The first message counts the others, so that a reader notices if stderr has dropped some."""
        changes, tokens = list(change_messages(before, self._lines)), len(self._lines.tokens)
        _log.info("read the changed access tokens", tokens=tokens, problems=len(self.problems), changes=len(changes))
        for text, fields in changes:
            _log.info(text, **fields)

    def _holder(self, digest: bytes) -> Credential | None:
        line = self._lines.tokens.get(digest)
        return None if line is None else Credential(line.name, line.name, _rights(line, line.name), digest)

    def _user(self, digest: bytes, name: str, groups: bytes) -> Credential | None:
        if digest not in self._lines.proxy_tokens:
            return None
        owner = USER_OWNER.format(name)
        line = self._line_of_user(name, groups)
        return Credential(name, owner, EXTERNAL if line is None else _rights(line, owner), digest, groups)

    def _line_of_user(self, name: str, groups: bytes) -> RoleLine | None:
        member_of = {proxy_name(each.strip()) for each in groups.split(b",")}
        for line in self._lines.users_and_groups if name else ():
            if line.name == name if line.kind is LineKind.USER else line.name in member_of:
                return line
        return None

    def _track_role(self, name: str, groups: bytes) -> None:
        """Log if the user's role has changed since their last request.

        A reload cannot log every such change, since joining a group changes the role without changing the file.
        """
        line = self._line_of_user(name, groups)
        role = NO_ROLE if line is None or line.role is None else line.text
        if (before := self._user_roles.pop(name, role)) != role:
            _log.info("role changed", kind=LineKind.USER.value, name=name, before=before, after=role)
        self._user_roles[name] = role
        if len(self._user_roles) > MAX_REMEMBERED_USERS:
            del self._user_roles[next(iter(self._user_roles))]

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
        self._version = version
        self._lines = TokenFile(b"" if isinstance(content, str) else content, self._digest)
        if isinstance(content, str):
            self.problems = (f"{SETTING}: {self._file} {content}; no named token is accepted",)
            return True
        for number, warning in self._lines.warnings.items():
            _log.warning("check this line of the token file", file=str(self._file), line=number, reason=warning)
        problems = [
            f"{SETTING}: line {number} of {self._file} is not accepted: {error}"
            for number, error in self._lines.errors.items()
        ]
        if len(problems) > MAX_PROBLEMS:
            more = len(problems) - MAX_PROBLEMS
            problems[MAX_PROBLEMS:] = [f"{SETTING}: {more} further {plural(more, 'line is', 'lines are')} not accepted"]
        self.problems = tuple(problems)
        return True


def _rights(line: RoleLine, owner: str) -> Rights:
    if line.role is None:
        return EXTERNAL
    if line.role is Role.ADMIN:
        return ADMINISTRATOR
    first = Grant(line.role, owner, line.jobs)
    if not line.reads:
        return Rights(False, first)
    readable = (*(first.jobs or ("*",)), *line.reads) if first.has(Right.READ) else line.reads
    reading = Grant(Role.READ, owner, () if "*" in readable else tuple(dict.fromkeys(readable)))
    return Rights(False, first, reading)
