"""Decides whether a failed run is tried again, by the `Requeue` of the definition version that accepted it.

    RunFailed(requeued_as), RunEnqueued    the next try, which is delayed
    RunFailed, RequeueDropped              the queue has no room, so the failure is final
    RunFailed(replaced_by)                 `ReplaceQueued` has given the work to a newer run

A run fails once, and its next try is in the same record, so a failure is requeued at most once. The try repeats the
run's `RunEnqueued`. Its overrides are not checked again, since the version that accepted them still applies.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.commands import RunRequest, RunsAccepted, Trigger
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import Refusal, cause_of
from slimjobs.core.decide.runs.trigger import over_limits
from slimjobs.core.retries import without_only_attempt
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.eventlog.events.record import Event
from slimjobs.projections.runs.follow_ups import next_try_id
from slimjobs.projections.runs.listing import last_exit_code
from slimjobs.projections.state import Run, State, queued_numbers, unpack_queued

MAX_DELAY_MS: Final = 3_600_000
"""Delays stop doubling here. A first delay above it stays as it is."""

Limiter = Callable[[Callable[[Limits], Decision | Refusal]], Decision | Refusal]
"""Makes a decision about new work with the limits that apply now."""


def with_requeues(
    state: State, events: Sequence[Event], limiter: Limiter, wall_ms: int, *, has_jitter: bool = True
) -> tuple[Event, ...]:
    """The events about one active run, with its next try if they fail it. They are not applied yet."""
    decided: list[Event] = []
    for event in events:
        if type(event) is runs.RunFailed:
            decided += _failure(state, event, events, limiter, wall_ms, has_jitter=has_jitter)
        else:
            decided.append(event)
    return tuple(decided)


def _failure(
    state: State, failed: runs.RunFailed, events: Sequence[Event], limiter: Limiter, wall_ms: int, *, has_jitter: bool
) -> tuple[Event, ...]:
    run = state.active.get(failed.run)
    if failed.reason == runs.CANCELLED or run is None:
        return (failed,)
    if (policy := state.versions[run.definition].definition.requeue) is None:
        return (failed,)
    is_excepted = last_exit_code(run, events) in policy.except_exit_codes
    failed = replace(failed, detail=_describe_try(failed.detail, policy, run.requeues, is_excepted=is_excepted))
    is_group_stopped = run.group is not None and not state.groups[run.group].is_open
    if is_excepted or is_group_stopped or run.requeues >= policy.times:
        return (failed,)
    if run.newer_run is not None:
        return (replace(failed, replaced_by=run.newer_run),)
    next_try = _next_try(state, run, policy, wall_ms, has_jitter=has_jitter)
    if error := _refusal(state, next_try, limiter, wall_ms):
        return failed, runs.RequeueDropped(run.run, error)
    return replace(failed, requeued_as=next_try.run), next_try


# The orchestrator knows nothing of tries, so it calls the attempt of each "the only" one.
def _describe_try(detail: str, policy: Requeue, requeues: int, *, is_excepted: bool) -> str:
    """The detail of a failure, with the number of its try."""
    text = f"try {requeues + 1} of {policy.times + 1} failed"
    if is_excepted and requeues < policy.times:
        text += ", which ExceptExitCodes makes final"
    cause = without_only_attempt(detail)
    return f"{text}: {cause}" if cause else text


def _next_try(state: State, run: Run, policy: Requeue, wall_ms: int, *, has_jitter: bool) -> runs.RunEnqueued:
    enqueued = state.with_input(run).events[0].event
    assert type(enqueued) is runs.RunEnqueued
    new = next_try_id(state.cluster, run.run)
    shortest_ms, _ = delay_range(policy, enqueued.requeues)
    not_before = wall_ms + (delay_ms(policy, enqueued.requeues, new) if has_jitter else shortest_ms)
    return replace(
        enqueued,
        run=new,
        overrides=replace(enqueued.overrides, not_before=not_before, first_id=enqueued.inherited_first_id),
        retry_of=run.run,
        requeues=enqueued.requeues + 1,
    )


def delay_ms(policy: Requeue, requeues: int, next_try: runs.RunId) -> int:
    """The delay of a try. Its id is a hash, and supplies the jitter."""
    shortest, longest = delay_range(policy, requeues)
    return shortest + int.from_bytes(next_try) % (longest - shortest + 1)


def delay_range(policy: Requeue, requeues: int) -> tuple[int, int]:
    """The shortest and the longest delay (ms) after a try that had so many before it. Jitter adds up to a quarter."""
    first = 1000 * policy.delay_seconds
    longest = min((first << requeues) * 5 // 4, max(first, MAX_DELAY_MS))
    return max(first, longest * 4 // 5), longest


def _refusal(state: State, next_try: runs.RunEnqueued, limiter: Limiter, wall_ms: int) -> str:
    """Why the try cannot be enqueued; empty if it can. Only a private job may use the share of internal callers."""
    if state.run_state(next_try.run) is not None:
        return "A run with the id of the next try exists already"
    version = state.versions[next_try.definition]
    request = RunRequest(next_try.run, next_try.job, next_try.overrides, next_try.path)
    # Every reader of the run will see the refusal, so it is worded as for an external caller.
    trigger, accepted = Trigger((request,), internal=False), Decision(RunsAccepted((request.run,)))
    decision = limiter(
        lambda limits: (
            over_limits(state, trigger, [(request, version)], limits.of(may_use_reserve=version.is_private), wall_ms)
            or accepted
        )
    )
    return "" if isinstance(decision, Decision) else cause_of(decision)


def end_wrong_delays(state: State, wall_ms: int) -> Iterator[runs.RunDue]:
    """For a clock reset: the tries that would wait longer than their policy allows, since a wrong clock timed them."""
    for run, packed in state.queued.items():
        policy = state.versions[queued_numbers(packed).definition].definition.requeue
        if policy is not None and (queued := unpack_queued(packed)).requeues and queued.is_delayed:
            _, longest = delay_range(policy, queued.requeues - 1)
            if (queued.overrides.not_before or 0) > wall_ms + longest:
                yield runs.RunDue(run)
