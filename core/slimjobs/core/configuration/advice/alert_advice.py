"""Advice on alerts and deadlines that protect less than their author expects.

These are plain texts, not `InputWarning`s: commands print them on stderr, so a configuration keeps its piped output.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.fields.job_fields import DEFINITION_FIELDS
from slimjobs.core.configuration.fields.webhooks import http_webhooks, receiving_jobs
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.queues import POOL_OF_ALL
from slimjobs.eventlog.events.roles import Grant, Role
lazy from slimjobs.core.configuration.document.receivers import relays

_UNSET: Final = Definition()
_DEADLINES: Final = tuple(field for field in DEFINITION_FIELDS if field.key.endswith("DeadlineSeconds"))
_MAX_NAMES: Final = 3
_USE_FAULTS: Final = "set 'Faults: true' on a webhook with a URL"


def alert_advice(configuration: Configuration) -> Iterator[str]:
    """All advice for a configuration.

    A webhook with `Faults` already reports failed jobs, and with a URL also waiting receivers.
    """
    if not any(each.faults for each in configuration.webhooks.values()):
        yield from _held_receivers(configuration)
        yield from _notify_in_default(configuration)
    yield from _unwatched_receivers(configuration)
    yield from _gaps_in_patterns(configuration)
    yield from _deadlines_in_default(configuration)


def _unwatched_receivers(configuration: Configuration) -> Iterator[str]:
    """Only a webhook with a URL hears of the faults of jobs that pass faults on."""
    webhooks = configuration.webhooks
    receivers = receiving_jobs(webhooks)
    scopes = [each.faults for each in http_webhooks(webhooks).values() if each.faults]
    with_faults = [name for name in receivers if webhooks[name].faults]
    if not with_faults or True in scopes:
        return
    watchers = [Grant(Role.READ, "", own) for own in scopes if isinstance(own, tuple)]
    passing_on = relays(with_faults, configuration.definitions.get, receivers)
    if unwatched := sorted(job for job in passing_on if not any(each.covers(job) for each in watchers)):
        yield (
            f"{_some(unwatched)}: a job that passes faults on cannot report that it fails or does not start; "
            f"also {_USE_FAULTS}, such as for email"
        )


def _gaps_in_patterns(configuration: Configuration) -> Iterator[str]:
    """Patterns of `Faults` that match no job, and jobs that no pattern matches. CronJobs may declare further jobs."""
    scopes = {name: each.faults for name, each in configuration.webhooks.items() if each.faults}
    patterns = {name: scope for name, scope in scopes.items() if isinstance(scope, tuple)}
    if not patterns:
        return
    jobs = dict.fromkeys((*configuration.definitions, *configuration.schedules))
    for name, own in patterns.items():
        for pattern in own:
            if not any(map(Grant(Role.READ, "", (pattern,)).covers, jobs)):
                yield f"the webhook {name}: its Faults have the pattern '{pattern}', which matches no job here"
    if len(patterns) < len(scopes):
        return
    if not _has_program(configuration.definitions[DEFAULT]):
        del jobs[DEFAULT]
    of_all = Grant(Role.READ, "", tuple(pattern for own in patterns.values() for pattern in own))
    if unheard := [job for job in jobs if not of_all.covers(job)]:
        yield f"no webhook gets the faults of {_some(unheard)}; add a pattern, or {_USE_FAULTS}"
    else:
        yield f"no webhook gets the service's own problems, such as a full disk; {_USE_FAULTS}"


def _held_receivers(configuration: Configuration) -> Iterator[str]:
    """Receivers that may find no slot in the pool `all` just when other jobs hang."""
    if (pool := configuration.pools.get(POOL_OF_ALL)) is None:
        return
    for receiver in dict.fromkeys(receiving_jobs(configuration.webhooks).values()):
        others = _slots_of_other_jobs(configuration, receiver)
        if others >= pool.slots or (others and pool.min_hold_seconds):  # with holds, even one job can take every slot
            yield (
                f"{receiver}: it receives notifications, but cannot start while other jobs fill the pool "
                f"'{POOL_OF_ALL}', so no alert is sent when they hang; {_USE_FAULTS}, which needs no slot"
            )


def _slots_of_other_jobs(configuration: Configuration, receiver: str) -> int:
    """How many runs can be active at once, apart from those that deliver this receiver's notifications."""
    own = {receiver, *configuration.definitions[receiver].group_of}
    by_pool = Counter[str]()
    for name, job in configuration.definitions.items():
        # A group takes no slot of a pool, and a Default without a program fails at once.
        if name not in own and not job.group_of and (name != DEFAULT or _has_program(job)):
            by_pool[job.pool or POOL_OF_ALL] += job.number_parallel_job
    return sum(min(slots, configuration.pools[pool].slots) for pool, slots in by_pool.items())


def _has_program(job: Definition) -> bool:
    return bool(job.command or job.image or job.images_whitelist or job.pod_template)


def _notify_in_default(configuration: Configuration) -> Iterator[str]:
    """Point out the jobs without `Notify` if Default has one, since they do not inherit it.

    Receivers are left out, because their `Notify` could form a cycle. So are the items of a group that has one.
    """
    jobs = configuration.definitions
    if not jobs[DEFAULT].notify:
        return
    covered = {*receiving_jobs(configuration.webhooks).values(), *(name for name, job in jobs.items() if job.notify)}
    covered |= {item for name in covered for item in jobs[name].group_of}
    if silent := [name for name in jobs if name not in covered]:
        yield f"{_not_inherited('Notify', silent)}; to hear of every job, {_USE_FAULTS}"


def _deadlines_in_default(configuration: Configuration) -> Iterator[str]:
    """Point out the jobs that lack a deadline which Default has, since they do not inherit it.

    Groups are left out, because they cannot have a deadline.
    """
    jobs = configuration.definitions
    for field in _DEADLINES:
        unset = getattr(_UNSET, field.name)
        without = [name for name, job in jobs.items() if not job.group_of and getattr(job, field.name) == unset]
        if without and DEFAULT not in without:
            yield f"{_not_inherited(field.key, without)}; set it in each job, or share it with a YAML anchor"


def _not_inherited(key: str, jobs: Sequence[str]) -> str:
    return f"{DEFAULT}: its {key} applies only to undeclared names, not to {_some(jobs)}"


def _some(jobs: Sequence[str]) -> str:
    more = f" and {len(jobs) - _MAX_NAMES} more" if len(jobs) > _MAX_NAMES else ""
    return f"{', '.join(jobs[:_MAX_NAMES])}{more}"
