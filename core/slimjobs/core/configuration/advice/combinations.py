"""Warnings about keys that are valid alone, but cannot work together with other keys, jobs or schedules."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from slimjobs.core.configuration.advice.catch_up_advice import catch_up_advice
from slimjobs.core.configuration.cron.gaps import longest_gap_seconds
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.document.schedules import DeclaredSchedule
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.configuration.severity import InputWarning
from slimjobs.core.json.tree import printable
from slimjobs.eventlog.events.definitions import Definition, NotifyOutcome, Overrides, Visibility
from slimjobs.eventlog.events.queues import POOL_OF_ALL


def combination_warnings(configuration: Configuration) -> Iterator[InputWarning]:
    """The warnings about alerts, follow-ups, hooks, pools and catching up."""
    jobs = configuration.definitions
    started_by_others = {
        name for each in jobs.values() for name in (*each.on_success, *each.on_failure, *each.group_of)
    }
    for name, job in jobs.items():
        schedules = () if name in started_by_others or name == DEFAULT else configuration.schedules.get(name, ())
        for text in (*_overdue_warnings(job, schedules), *_follow_up_warnings(job, jobs), *_hook_warnings(job)):
            yield InputWarning(f"{name}: {text}")
        yield from _hold_warnings(configuration, name, job)
    yield from dict.fromkeys(catch_up_advice(configuration))


def key_warnings(name: str, job: Definition, overrides: Overrides) -> Iterator[InputWarning]:
    """Warn of a concurrency key that a trigger or schedule gives to a group without a cap."""
    if job.group_of and overrides.concurrency_key is not None and job.number_parallel_per_key is None:
        yield InputWarning(
            f"{name}: the ConcurrencyKey limits nothing, since the group has no NumberParallelPerKey and its items do "
            "not inherit the key; to limit the items, give each its own ConcurrencyKey"
        )


def _overdue_warnings(job: Definition, schedules: Sequence[DeclaredSchedule]) -> Iterator[str]:
    if (expected := job.expect_success_seconds) is None:
        if any(NotifyOutcome.OVERDUE in each.on for each in job.notify):
            yield "Notify has Overdue, but without ExpectSuccessSeconds the job is never overdue"
    elif len({each.time_zone for each in schedules}) == 1:
        gap = longest_gap_seconds(tuple(each.expression for each in schedules))
        # Equal values are a mistake too: the job is overdue whenever a run takes longer than the one before.
        if expected <= gap:
            yield (
                f"ExpectSuccessSeconds is {expected}, but its scheduled runs are up to {gap} s apart, so it can be "
                "overdue although all succeed; use more than that gap and a run's duration together"
            )


def _hold_warnings(configuration: Configuration, name: str, job: Definition) -> Iterator[InputWarning]:
    if job.group_of or (name == DEFAULT and configuration.default_is_built_in):
        return
    of_schedules = (each.overrides.backoff_limit or 0 for each in configuration.schedules.get(name, ()))
    backoff_limit, pools = max([job.backoff_limit, *of_schedules]), configuration.pools
    held = [each for each in (job.pool, POOL_OF_ALL) if each and each in pools and pools[each].min_hold_seconds]
    if held and backoff_limit:
        yield InputWarning(
            f"{name}: BackoffLimit is {backoff_limit}, but the MinHoldSeconds of the pool '{held[0]}' counts runs, so "
            "further attempts can exceed its rate; use Requeue, or set BackoffLimit to 0"
        )


def _hook_warnings(job: Definition) -> Iterator[str]:
    if (hook := job.hook) is None:
        return
    if hook.signature is not None and job.visibility is Visibility.PUBLIC:
        yield "the job is public, so anyone can trigger it without a signature; a signed Hook also starts a private job"
    for each in (*hook.when_headers, *hook.when):
        if "*" in each.value:
            yield (
                f"the hook's When has '*' in the value for {printable(each.pointer)}, but '*' is no wildcard there, so "
                "only that exact text starts a run; pass the value as a parameter, and test it in the job"
            )
    for pointer in dict.fromkeys((*(each.pointer for each in hook.when), *hook.parameters.values())):
        if "*" in pointer.split("/"):
            yield f"'*' is no wildcard in the hook's pointer {printable(pointer)}; name one key or array index"


def _follow_up_warnings(parent: Definition, jobs: Mapping[str, Definition]) -> Iterator[str]:
    """Warn if a follow-up is a group whose items would lack a required parameter.

    Items inherit parameters only through their group. `follow_ups` checks the parameters of the follow-up itself.
    """
    of_parent = {each.name for each in parent.parameters}
    for group in filter(jobs.__contains__, dict.fromkeys((*parent.on_success, *parent.on_failure))):
        given = {each.name for each in jobs[group].parameters if each.name in of_parent or each.default is not None}
        for item in jobs[group].group_of:
            if missing := [each.name for each in jobs[item].parameters if each.required and each.name not in given]:
                yield (
                    f"its follow-up {group} would never start: {item} requires {', '.join(missing)}, which this job "
                    f"and {group} must both declare in Parameters"
                )
