"""Parses the file of `SlimFaas__AccessTokenFile`. It has four kinds of line:

    NAME:TOKEN [ROLE [JOB ...]]     a named token
    user NAME ROLE [JOB ...]        a user of the authenticating proxy
    group NAME ROLE [JOB ...]       a group of such users
    proxy TOKEN                     the token by which that proxy proves itself

The jobs may be followed by a second clause, `read JOB ...`, as in `operate billing-* read *`. Anywhere else among the
jobs, the name of a role is the name of a job.

An invalid line must not widen anybody's rights. If it looks like a role or jobs that have slipped from the line above,
that line is disabled too. An invalid line for a user or group still matches its name, but gives no role.

No message quotes the file, since any part of a wrong line may be a secret.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Callable, Iterator
from itertools import zip_longest
from typing import Final, NamedTuple

from slimjobs.core.visible_text import visible
from slimjobs.eventlog.events.names import JOB_PATTERN, MAX_PATTERNS
from slimjobs.eventlog.events.roles import Role

MAX_PROXY_NAME: Final = 256
MIN_CHARACTERS, MAX_CHARACTERS = 32, 512
MIN_DISTINCT_CHARACTERS: Final = 8
"""The fewest different characters in a token. Of tokens with 32 random hexadecimal digits, 4 in 100 million fail."""

_NAME: Final = re.compile(rb"[A-Za-z0-9][A-Za-z0-9._@+-]{0,63}")
_PATTERN: Final = re.compile(JOB_PATTERN.encode())
_ROLES: Final = {role.encode(): role for role in Role}
_FOR_ALL_JOBS: Final = (Role.ADMIN, Role.BACKUP)
_TOKEN: Final = re.compile(rb"[A-Za-z0-9._~+/-]+=*")  # what a header can carry (RFC 6750 §2.1)
# A colon after the keyword makes it a token's line: `user : TOKEN` declares a token that is named `user`.
_KEYWORD_LINE: Final = re.compile(rb'(user|group|proxy)\s+(?:"([^"]*)"(?!\S)|([^\s:]\S*))(.*)', re.IGNORECASE)


class LineKind(enum.StrEnum):
    TOKEN = "token"
    USER = "user"
    GROUP = "group"
    PROXY = "proxy"


class RoleLine(NamedTuple):
    """The role of a token, user or group."""

    kind: LineKind
    name: str
    role: Role | None  # None if the line is invalid
    jobs: tuple[str, ...] = ()  # empty for all jobs
    reads: tuple[str, ...] = ()  # the patterns of the second clause, if it has one

    @property
    def text(self) -> str:
        """The role and its patterns, as in the file."""
        words = (*(self.jobs or ("*",)), Role.READ, *self.reads) if self.reads else self.jobs
        return " ".join((str(self.role), *words))


class TokenFile:
    """The parsed file. It keeps tokens only as their `digest`. `errors` and `warnings` are by line number."""

    def __init__(self, content: bytes, digest: Callable[[bytes], bytes]) -> None:
        self.tokens: dict[bytes, RoleLine] = {}
        self.proxy_tokens: set[bytes] = set()
        self.users_and_groups: list[RoleLine] = []
        self.errors: dict[int, str] = {}
        self.warnings: dict[int, str] = {}
        lines = list(_split(content))
        for line, following in zip_longest(lines, lines[1:]):
            key = digest(line.token)
            error = _line_error(line)
            if not error and (key in self.tokens or key in self.proxy_tokens):
                error = "an earlier line has the same token"
            if not error and following is not None and _continues(line, following):
                error = f"its role or jobs seem to have slipped onto line {following.number}"
            if error:
                self._refuse(line, error)
            else:
                self._accept(line, key)

    def _refuse(self, line: _Line, error: str) -> None:
        self.errors[line.number] = _stray_character(line.text) or error
        if line.kind in (LineKind.USER, LineKind.GROUP):
            self.users_and_groups.append(RoleLine(line.kind, line.name.decode(errors="replace"), None))

    def _accept(self, line: _Line, digest: bytes) -> None:
        if line.kind is LineKind.PROXY:
            self.proxy_tokens.add(digest)
            return
        role, *words = line.words or [b"admin"]
        patterns, reads = _clauses([each.decode() for each in words])
        if misplaced := next((each for each in (*patterns, *reads) if each in Role), None):
            self.warnings[line.number] = (
                f"'{misplaced}' is the name of a job here; a second clause has the form 'ROLE JOB ... read JOB ...'"
            )
        jobs = () if "*" in patterns else tuple(patterns)
        accepted = RoleLine(line.kind, line.name.decode(), _ROLES[role], jobs, tuple(reads))
        if line.kind is LineKind.TOKEN:
            self.tokens[digest] = accepted
        else:
            self.users_and_groups.append(accepted)


# In `operate read billing-*`, a second clause would leave the first without patterns, and so give it all jobs.
def _clauses(words: list[str]) -> tuple[list[str], list[str]]:
    """The patterns of the role, and those after a `read` that has a pattern on either side."""
    if Role.READ not in words[1:-1]:
        return words, []
    at = words.index(Role.READ, 1)
    return words[:at], words[at + 1 :]


# A comma separates groups. In a user's name, it shows that the proxy added its header to one from the client.
def proxy_name(raw: bytes) -> str | None:
    """The name of a user or group, from the file or a header; None if it cannot be one."""
    name = raw.decode(errors="surrogateescape")
    return name if 0 < len(name) <= MAX_PROXY_NAME and name.isprintable() and "," not in name else None


class _Line(NamedTuple):
    """A line in parts, not yet validated."""

    number: int
    text: bytes
    kind: LineKind
    name: bytes
    token: bytes
    words: list[bytes]  # the role and the jobs, in lower case


def _split(content: bytes) -> Iterator[_Line]:
    for number, text in enumerate(map(bytes.strip, content.splitlines()), start=1):
        if match := _KEYWORD_LINE.fullmatch(text):
            kind, value = LineKind(match[1].decode().lower()), match[3] or match[2]
            name, token = (b"", value) if kind is LineKind.PROXY else (value, b"")
            yield _Line(number, text, kind, name, token, match[4].lower().split())
        elif text and not text.startswith(b"#"):
            name, _, rest = text.partition(b":")
            token, *words = rest.split() or [b""]
            yield _Line(number, text, LineKind.TOKEN, name.strip(), token, [each.lower() for each in words])


def _continues(line: _Line, following: _Line) -> bool:
    """Whether `following` looks like a role or jobs that belong to the valid `line`, and would have limited it."""
    begins_token = b":" in following.text and _NAME.fullmatch(following.name)
    if line.kind is LineKind.PROXY or following.kind is not LineKind.TOKEN or begins_token:
        return False
    if (word := _PATTERN.search(following.name.lower())) is None:
        return False
    if not line.words:
        return word[0] in _ROLES
    return len(line.words) == 1 and _ROLES[line.words[0]] not in _FOR_ALL_JOBS


def _stray_character(line: bytes) -> str:
    """Names an invisible or look-alike character in a line. Valid tokens are ASCII, so this reveals no secret."""
    stray = [each for each in line.decode(errors="replace") if not each.isascii() and visible(each) != each]
    return f"it contains {visible(stray[0])}" if stray else ""


def _line_error(line: _Line) -> str:
    if line.kind is LineKind.PROXY:
        return "expected only a token after 'proxy'" if line.words else _token_error(line.token)
    if line.kind is not LineKind.TOKEN:
        if proxy_name(line.name) is None:
            return f"the name must have 1 to {MAX_PROXY_NAME} printable characters, and no comma"
        return _role_error(line.words or [b""], "name (in double quotes if it has spaces)")
    if b":" not in line.text:
        return "expected a name, a colon and a token; or 'user NAME ROLE', 'group NAME ROLE' or 'proxy TOKEN'"
    if not _NAME.fullmatch(line.name):
        return "the name must have 1 to 64 letters, digits and '._@+-', and begin with a letter or digit"
    return _token_error(line.token) or _role_error(line.words or [b"admin"], "token")


def _token_error(token: bytes) -> str:
    if not MIN_CHARACTERS <= len(token) <= MAX_CHARACTERS:
        return f"the token must have {MIN_CHARACTERS} to {MAX_CHARACTERS} characters; use 'openssl rand -hex 32'"
    if not _TOKEN.fullmatch(token):
        return "the token may contain only letters, digits and '._~+/-', and '=' at its end"
    if len(set(token)) < MIN_DISTINCT_CHARACTERS or token[:16] in token[1:]:
        return "the token repeats itself, so it is easy to guess; use 'openssl rand -hex 32'"
    return ""


def _role_error(words: list[bytes], after: str) -> str:
    role, *patterns = words
    if role not in _ROLES:
        return f"the word after the {after} must be a role: {', '.join(Role)}"
    if patterns and _ROLES[role] in _FOR_ALL_JOBS:
        return f"the role '{_ROLES[role]}' cannot be limited to some jobs"
    if len(patterns) > MAX_PATTERNS:
        return f"a line may have at most {MAX_PATTERNS} job patterns"
    for number, pattern in enumerate(patterns, start=1):
        if not _PATTERN.fullmatch(pattern):
            return f"job pattern {number} must be a job's name, with '*' for any characters; separate them by spaces"
    return ""
