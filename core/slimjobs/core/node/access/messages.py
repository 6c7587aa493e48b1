"""What log messages say about a token file: who has which role, and what a reload has changed.

They count tokens, and have nothing that is derived from one. They name only what valid lines declare.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from slimjobs.core.node.access.token_file import LineKind, RoleLine, TokenFile

NO_ROLE: Final = "none"

MessageFields = dict[str, object]
_Name = tuple[LineKind, str]


def role_messages(file: TokenFile) -> Iterator[MessageFields]:
    """One for each name and role. Users and groups keep their order, since the first match gives the role."""
    for line, count in Counter(_lines_in_force(file)).items():
        fields = _named((line.kind, line.name), role=str(line.role), jobs=list(line.jobs) or ["*"])
        if line.reads:
            fields["reads"] = list(line.reads)
        if line.kind is LineKind.TOKEN:
            fields["tokens"] = count
        yield fields


def change_messages(before: TokenFile, after: TokenFile) -> Iterator[tuple[str, MessageFields]]:
    """The text and the fields of a message for each difference."""
    old_roles, roles = _roles_by_name(before), _roles_by_name(after)
    old_tokens, tokens = _tokens_by_name(before), _tokens_by_name(after)
    for name in old_roles | roles:
        if old_roles.get(name) != roles.get(name):
            fields = _named(name, before=old_roles.get(name, NO_ROLE), after=roles.get(name, NO_ROLE))
            if name in tokens:
                fields["tokens"] = len(tokens[name])
            yield "role changed", fields
    for name, new in tokens.items():
        if (old := old_tokens.get(name, new)) != new:
            yield "tokens changed", _named(name, added=len(new - old), removed=len(old - new), tokens=len(new))
    # Removing a line, or appending one, needs no message about the order.
    expected = _predecessors([name for name in old_roles | roles if name in roles])
    for name, follows in _predecessors(list(roles)).items():
        if follows != expected[name]:
            yield "order changed", _named(name, follows=follows)


def _named(name: _Name, **fields: object) -> MessageFields:
    return {"kind": name[0].value, "name": name[1], **fields}


def _lines_in_force(file: TokenFile) -> Iterator[RoleLine]:
    """The lines that give a role. Of a user or group, only the first line counts, even if it is invalid."""
    yield from file.tokens.values()
    first: dict[_Name, RoleLine] = {}
    for line in file.users_and_groups:
        first.setdefault((line.kind, line.name), line)
    yield from (line for line in first.values() if line.role is not None)


def _roles_by_name(file: TokenFile) -> dict[_Name, str]:
    roles = defaultdict(set)
    for line in _lines_in_force(file):
        roles[line.kind, line.name].add(line.text)
    return {name: "; ".join(sorted(texts)) for name, texts in roles.items()}


def _tokens_by_name(file: TokenFile) -> dict[_Name, set[bytes]]:
    digests = {(LineKind.PROXY, ""): file.proxy_tokens}
    for digest, line in file.tokens.items():
        digests.setdefault((line.kind, line.name), set()).add(digest)
    return digests


def _predecessors(names: list[_Name]) -> dict[_Name, str | None]:
    """For each user or group, the one before it, such as `group staff`; None for the first."""
    ordered = [name for name in names if name[0] is not LineKind.TOKEN]
    return dict.fromkeys(ordered) | {name: " ".join(previous) for previous, name in pairwise(ordered)}
