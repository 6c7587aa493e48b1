"""Describes the receiving jobs that are unusable, fail or do not start. It is imported only when a webhook has `Job`.

A notification counts as delivered once its run is enqueued, so nothing else would tell that the message never left.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import islice

from slimjobs.core.configuration.receivers import public_sender_errors
from slimjobs.core.decide.runs.receivers import why_unusable
from slimjobs.core.machine.problems.stalled_work import LISTED_PER_KIND
from slimjobs.core.machine.problems.webhooks import BEHIND_MS
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.state import State, queued_numbers


def receiver_problems(state: State, receivers: Mapping[str, str], image_required: bool, wall_ms: int) -> Iterator[str]:
    """`receivers`: the job of each of this node's webhooks that has one."""
    definitions = {name: state.versions[number].definition for name, number in state.current.items()}
    for webhook, job in receivers.items():
        if error := why_unusable(state, job, receivers, image_required):
            yield f"Webhook '{webhook}' cannot start its job '{job}': {error}"
            continue
        for each in islice(public_sender_errors(definitions, {webhook: job}), LISTED_PER_KIND):
            yield f"Webhook '{webhook}' refuses the notifications of '{each.job}': {each.text}"
        if state.health.of(job).failing:
            yield f"Webhook '{webhook}': the last run of its job '{job}' failed"
        for name in (job, *definitions[job].group_of):
            if is_halted(state, state.queues[name]):
                yield f"Webhook '{webhook}': its job '{name}' cannot start, because its queue or pool is paused"
            elif (oldest := min(_waiting_runs(state, name), default=None)) and wall_ms - oldest[0] >= BEHIND_MS:
                yield (
                    f"Webhook '{webhook}': a run of its job has not started for over {BEHIND_MS // 1000} s; "
                    f"'slimjobs show {name}/{run_id_text(oldest[1])}' says why"
                )


def _waiting_runs(state: State, job: str) -> Iterator[tuple[int, RunId]]:
    """The first run of a job's queue and its admitted runs without an attempt, each with when it was enqueued."""
    order = state.queues[job].order
    for run in map(order.run_at, islice(order.after(-1), 1)):
        yield queued_numbers(state.queued[run]).at, run
    for active in state.active.values():
        if active.job == job and not active.attempt and active.run not in state.groups:
            yield active.enqueued_at, active.run
