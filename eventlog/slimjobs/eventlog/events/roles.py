"""Roles, the rights that they give, and the owners of runs.

A request carries its caller's rights in two fields:

    internal    grant
    True        None      an administrator
    False       a Grant   a caller with another role
    False       None      an external caller

Code that looks only at `internal`, like that of an older node, therefore never takes a role for an administrator.

The *owner* of a run or schedule is the caller that chose its input: the name of a token, or one of the names in
parentheses below, which no token can have. It is empty for administrators and for the service itself.
"""

from __future__ import annotations

import enum
from fnmatch import fnmatchcase
from typing import Final

import msgspec

from slimjobs.eventlog.events.levels import added

EXTERNAL_OWNER: Final = "(external)"
"""Any external caller. It is recorded only where a decision depends on it, since it takes memory in each run."""

NETWORK_OWNER: Final = "(network)"
"""Any caller that is known only by its address."""

ACCOUNT_OWNER: Final = "(account {})"


class Role(enum.StrEnum):
    """What an internal caller may do."""

    READ = "read"
    TRIGGER = "trigger"
    OPERATE = "operate"
    BACKUP = "backup"
    ADMIN = "admin"


class Right(enum.Enum):
    """What a request needs. Each value lists the roles that have the right, the least first."""

    NONE = tuple(Role)
    SEE = (Role.READ, Role.TRIGGER, Role.OPERATE, Role.ADMIN)  # a job and its runs; for `trigger`, only its own
    READ = (Role.READ, Role.OPERATE, Role.ADMIN)
    TRIGGER = (Role.TRIGGER, Role.OPERATE, Role.ADMIN)
    OPERATE = (Role.OPERATE, Role.ADMIN)
    BACKUP = (Role.BACKUP, Role.ADMIN)
    ADMIN = (Role.ADMIN,)


@added(3, name="roles")
class Grant(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A role other than `admin`, and who has it. `jobs` are names with `*`; without any, it covers all jobs."""

    role: Role
    owner: str
    jobs: tuple[str, ...] = ()

    def has(self, right: Right) -> bool:
        return self.role in right.value

    def covers(self, job: str) -> bool:
        return not self.jobs or any(fnmatchcase(job, pattern) for pattern in self.jobs)

    def allows(self, right: Right, job: str) -> bool:
        return self.has(right) and self.covers(job)

    @property
    def only_owner(self) -> str | None:
        """The owner to whose runs the caller is confined; None if it may see all runs of its jobs."""
        return None if self.has(Right.READ) else self.owner
