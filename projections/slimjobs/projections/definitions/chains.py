"""Tells which jobs come before and after a job. `State.chains` keeps the answers until a definition changes.

Take the group `imports` of `a` and `b`, with the follow-ups `invoice` on success and `cleanup` on failure:

    parents("a")                          imports
    after("imports")                      a, b, cleanup, invoice
    after("imports", Link.UNLESS_FAILED)  a, b, invoice
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Mapping

from slimjobs.eventlog.events.definitions import Definition


class Link(enum.Flag):
    """How one job starts another."""

    GROUP_OF = enum.auto()
    ON_SUCCESS = enum.auto()
    ON_FAILURE = enum.auto()
    FOLLOW_UP = ON_SUCCESS | ON_FAILURE
    UNLESS_FAILED = GROUP_OF | ON_SUCCESS
    ANY = GROUP_OF | ON_SUCCESS | ON_FAILURE


_Neighbours = Mapping[str, Mapping[str, Link]]


class Chains:
    """The links between some definitions. Each list has a job once, and the nearest jobs first."""

    __slots__ = ("_children", "_parents", "leading_to_deadline", "with_deadline")

    def __init__(self, definitions: Iterable[tuple[str, Definition]]) -> None:
        self._parents: dict[str, dict[str, Link]] = {}
        self._children: dict[str, dict[str, Link]] = {}
        with_deadline = set[str]()
        for name, definition in definitions:
            if definition.done_by is not None:
                with_deadline.add(name)
            self._add(name, definition.group_of, Link.GROUP_OF)
            self._add(name, definition.on_success, Link.ON_SUCCESS)
            self._add(name, definition.on_failure, Link.ON_FAILURE)
        self.with_deadline = sorted(with_deadline)
        """The jobs that have `DoneBy`."""
        self.leading_to_deadline = with_deadline.union(*map(self.before, with_deadline))
        """Those, and the jobs before them."""

    def _add(self, parent: str, targets: Iterable[str], link: Link) -> None:
        for target in targets:
            children = self._children.setdefault(parent, {})
            children[target] = children.get(target, link) | link
            self._parents.setdefault(target, {})[parent] = children[target]

    def parents(self, job: str, links: Link = Link.ANY) -> list[str]:
        """The jobs that start this one."""
        return _next_to(self._parents, job, links)

    def children(self, job: str, links: Link = Link.ANY) -> list[str]:
        """The jobs that this one starts."""
        return _next_to(self._children, job, links)

    def before(self, job: str, links: Link = Link.ANY) -> list[str]:
        """Its `parents`, their parents, and so on."""
        return _reached(self._parents, job, links)

    def after(self, job: str, links: Link = Link.ANY) -> list[str]:
        """Its `children`, their children, and so on."""
        return _reached(self._children, job, links)


def _next_to(neighbours: _Neighbours, job: str, links: Link) -> list[str]:
    return sorted(name for name, link in neighbours.get(job, {}).items() if link & links)


def _reached(neighbours: _Neighbours, job: str, links: Link) -> list[str]:
    """A configuration has no cycle, but its links can form one with those of former definitions."""
    found = _next_to(neighbours, job, links)
    seen = set(found)
    for name in found:
        further = [each for each in _next_to(neighbours, name, links) if each not in seen]
        seen.update(further)
        found += further
    return found
