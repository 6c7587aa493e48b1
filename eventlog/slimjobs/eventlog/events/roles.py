"""Roles, the rights that they give, and the owners of runs.

Everything that a caller may do or see follows from one value, its `Rights`. No parameter has a default for it.

The *owner* of a run or schedule is the caller that chose its input: the name of a token, or one of the names in
parentheses below, which no token can have. It is empty for administrators and for the service itself.
"""

from __future__ import annotations

import enum
from typing import Final, Protocol, TypedDict

import msgspec

from slimjobs.eventlog.events.levels import added

EXTERNAL_OWNER: Final = "(external)"
"""Any external caller. An owner takes memory in each run, so this one is recorded only if a decision needs it."""

NETWORK_OWNER: Final = "(network)"
"""Any caller that is known only by its address."""

NOTIFICATION_OWNER: Final = "(notification)"
"""The owner of a run that delivers a notification to a webhook with `Job`."""

HOOK_OWNER: Final = "(hook)"
"""The sender of a correctly signed request to a job's hook."""

ACCOUNT_OWNER: Final = "(account {})"

USER_OWNER: Final = "(user {})"
"""A user whom an authenticating proxy has named."""


def is_token_name(owner: str) -> bool:
    return bool(owner) and not owner.startswith("(")


def matches(job: str, pattern: str) -> bool:
    """`*` stands for any characters. `fnmatch` would keep thousands of the patterns that callers send in a cache."""
    first, *others = pattern.split("*")
    if not others or not job.startswith(first):
        return job == pattern
    rest = job[len(first) :]
    for part in filter(None, others[:-1]):
        _, found, rest = rest.partition(part)
        if not found:
            return False
    return rest.endswith(others[-1])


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
        return not self.jobs or any(matches(job, pattern) for pattern in self.jobs)

    def allows(self, right: Right, job: str) -> bool:
        return self.has(right) and self.covers(job)


class RightsFields(TypedDict):
    """The wire form of `Rights`.

    A node that knows no roles reads only `internal`, so it treats a caller with a `grant` as external.
    """

    internal: bool
    grant: Grant | None


class Rights(msgspec.Struct, frozen=True, gc=False):
    """What a caller is: `ADMINISTRATOR`, `EXTERNAL`, or the holder of another role."""

    is_admin: bool
    grant: Grant | None
    """None for an administrator and for an external caller."""
    other: Grant | None = None
    """If the caller's line has two clauses, as in `operate billing-* read *`, the one that does not decide its request.

    Only `grant` is sent to other nodes, so a command never carries the wider right to read.
    """
    within: tuple[str, ...] = ()
    """The patterns to which a read has narrowed these rights, as in `status 'billing-*'`. It is empty for all jobs."""

    @property
    def has_role(self) -> bool:
        """Whether it has any role, `admin` included. The manual calls such a caller internal."""
        return self.is_admin or self.grant is not None

    @property
    def role(self) -> Role | None:
        """None for an external caller."""
        if self.grant is not None:
            return self.grant.role
        return Role.ADMIN if self.is_admin else None

    @property
    def sees_all_jobs(self) -> bool:
        """Whether the caller may see every job, and may therefore get totals over all jobs."""
        return not self.within and (self.is_admin or (self.grant is not None and not self.grant.jobs))

    @property
    def only_owner(self) -> str | None:
        """The caller's name as an owner, if its role lets it see only its own runs. Otherwise None."""
        return None if self.grant is None or self.grant.has(Right.READ) else self.grant.owner

    def asks_about(self, job: str) -> bool:
        return not self.within or any(matches(job, pattern) for pattern in self.within)

    def covers(self, job: str) -> bool:
        """Whether it has a role for this job."""
        return self.asks_about(job) and (self.is_admin or (self.grant is not None and self.grant.covers(job)))

    def allows(self, right: Right, job: str) -> bool:
        """Whether either clause gives this right to the job."""
        return self.is_admin or any(each.allows(right, job) for each in (self.grant, self.other) if each is not None)

    def by_other_clause(self) -> Rights:
        return Rights(self.is_admin, self.other, self.grant, self.within)

    def as_fields(self) -> RightsFields:
        """Keyword arguments for a command or query that `CarriesRights`."""
        return {"internal": self.is_admin, "grant": self.grant}


ADMINISTRATOR: Final = Rights(is_admin=True, grant=None)
EXTERNAL: Final = Rights(is_admin=False, grant=None)


class _HasRightsFields(Protocol):
    @property
    def internal(self) -> bool: ...

    @property
    def grant(self) -> Grant | None: ...


class CarriesRights:
    """A command or query that has its caller's `RightsFields`. Read them only through `rights`."""

    __slots__ = ()

    @property
    def rights(self: _HasRightsFields) -> Rights:
        return Rights(self.internal, self.grant)


class Privileged:
    """A command or query that the node serves without checking its caller. A route must do that before it sends one."""

    __slots__ = ()

    @property
    def rights(self) -> Rights:
        return ADMINISTRATOR
