"""Decides which jobs and runs a caller may use. `slimjobs.eventlog.events.roles` describes the kinds of caller.

These checks give an external caller every right to a public job, but none to end the operator's runs. Actions that it
may never take are refused by the route or by the decision. A role does not depend on a job's visibility.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

import msgspec

from slimjobs.core.decide.commands import Listing, RunRequest, Trigger
from slimjobs.core.decide.errors import Forbidden
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.roles import EXTERNAL_OWNER, Grant, Right, Rights
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import Author
from slimjobs.projections.runs.listing import tombstone_of
from slimjobs.projections.runs.visibility import covers_items, external_of, is_private_run, may_touch, owner_of
from slimjobs.projections.state import DEFAULT_DEFINITION, State


# A name whose definition was removed falls back to Default. Runs and schedules accepted as private stay private.
def is_public(state: State, job: str) -> bool:
    """Whether external callers may use this job, and learn that it exists."""
    return _is_public(state, job, _private_names(state))


def _is_public(state: State, job: str, private_names: Iterable[str]) -> bool:
    version = state.definition_for(job)
    if version is None or version.definition.visibility is not Visibility.PUBLIC:
        return False
    return job in state.current or not (
        job in state.refused or job in private_names or state.schedules.has_private(job)
    )


def _private_names(state: State) -> Iterator[str]:
    return (each.name for each in state.versions.values() if each.definition.visibility is Visibility.PRIVATE)


def may_use_job(state: State, caller: Rights, right: Right, job: str) -> bool:
    if not caller.asks_about(job):
        return False
    if caller.grant is not None:
        return caller.grant.allows(right, job)
    return caller.is_admin or is_public(state, job)


def usable_jobs(state: State, caller: Rights, right: Right, jobs: Iterable[str]) -> Iterator[str]:
    """The jobs for which `may_use_job` holds. It passes over the definitions once, however many names have none."""
    if caller.has_role:
        return (job for job in jobs if may_use_job(state, caller, right, job))
    private_names = set(_private_names(state))
    return (job for job in jobs if caller.asks_about(job) and _is_public(state, job, private_names))


def may_use_run(state: State, caller: Rights, right: Right, run: RunId) -> bool:
    """Whether the caller has this right to a run. If not, it must get the same response as for an unknown one."""
    if caller.is_admin and not caller.within:
        return True
    job = state.job_of(run)
    if job is None and (left := tombstone_of(state, run) or state.deleted.get(run)) is not None:
        job = left.job
    if job is None or not may_use_job(state, caller, right, job):
        return False
    if not caller.has_role:
        return not is_private_run(state, run)
    return caller.only_owner is None or caller.only_owner == owner_of(state, run)


def forbid_job(state: State, caller: Rights, right: Right, job: str) -> Forbidden | None:
    """Refuse a caller that lacks this right to a job, whether or not the job exists."""
    if may_use_job(state, caller, right, job):
        return None
    if caller.grant is not None:
        return missing_right(caller.grant, right, job)
    return Forbidden(f"Job '{job}' is private: only internal callers may use it.")


def forbid_new_runs(state: State, caller: Rights, right: Right, job: str) -> Forbidden | None:
    """Like `forbid_job`. For an undefined name, a role must also cover Default, whose program would run."""
    if (refusal := forbid_job(state, caller, right, job)) is not None:
        return refusal
    grant = caller.grant
    if grant is None or job in state.current or grant.covers(DEFAULT_DEFINITION):
        return None
    return Forbidden(f"'{job}' is not defined. {missing_right(grant, right, DEFAULT_DEFINITION).detail}")


def forbid_ending(state: State, caller: Rights, run: RunId) -> Forbidden | None:
    """Refuse a caller that sees a run, but may not cancel or delete it.

    An external caller may not end the operator's run. A role may not end the runs of other jobs through their group.
    """
    if not may_touch(caller, external_of(state, run)):
        return Forbidden("External callers may cancel or delete only runs that were triggered externally.")
    if caller.grant is None or covers_items(state, caller.grant, run):
        return None
    return missing_right_for(caller.grant, Right.OPERATE, "the jobs of all unfinished items of the group")


def missing_right(grant: Grant, right: Right, job: str = "") -> Forbidden:
    """The refusal that names the right that a caller lacks, and what it has."""
    return missing_right_for(grant, right, f"job '{job}'" if job else "")


def missing_right_for(grant: Grant, right: Right, jobs: str) -> Forbidden:
    """Like `missing_right`, with a phrase that describes the jobs without naming them."""
    needed = f"'{right.value[0]}'" + (" or 'trigger'" if right is Right.SEE else "")
    target = f" for {jobs}" if jobs else ""
    patterns = f" for {', '.join(grant.jobs)}" if grant.jobs else ""
    return Forbidden(f"This needs the right {needed}{target}. The caller has the role '{grant.role}'{patterns}.")


def known_names(state: State, caller: Rights) -> Collection[str]:
    """The definitions that an error may suggest to this caller.

    Of a role's job patterns, only exact names count. Expanding the others would slow down every trigger.
    """
    if caller.grant is not None and caller.grant.jobs:
        return [name for name in caller.grant.jobs if name in state.current]
    return state.current if caller.has_role else ()


def with_owners(command: Trigger, author: Author | None = None) -> Trigger:
    """The trigger with the owners of its runs. `author` wrote the overrides, if that was not the caller.

    The runs of an administrator or an internal author keep the owner of the run or schedule that they come from. So
    does the retry of a listed failure, whose caller supplies no input.
    """
    if command.rights.is_admin if author is None else author is Author.INTERNAL:
        return command
    grant = command.rights.grant if author is None else None
    owner = EXTERNAL_OWNER if grant is None else grant.owner
    runs = [
        msgspec.structs.replace(each, owner=owner)
        if (grant and (each.declared or not _repeats_listed_input(each)))
        or (not grant and each.overrides.concurrency_key)
        else each
        for each in command.runs
    ]
    return msgspec.structs.replace(command, runs=tuple(runs))


def _repeats_listed_input(request: RunRequest) -> bool:
    """The failures of one item have equal input, unless `ReplaceQueued` has merged them by their concurrency key."""
    is_merged = request.listing is Listing.MERGED and request.overrides.concurrency_key is None
    return request.listing is Listing.LISTED or is_merged
