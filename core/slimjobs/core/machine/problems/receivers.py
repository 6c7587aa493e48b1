"""Describes the receiving jobs that are unusable, fail or do not start. It is imported only when a webhook has `Job`.

A notification counts as delivered once its run is enqueued, so nothing else would tell that the message never left.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import islice

from slimjobs.core.configuration.document.receivers import public_sender_errors
from slimjobs.core.decide.runs.receivers import why_unusable
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import LISTED_PER_KIND, Problem
from slimjobs.core.machine.problems.webhooks import BEHIND_MS
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.state import State, queued_numbers, unpack_queued


def receiver_problems(
    state: State, receivers: Mapping[str, str], image_required: bool, wall_ms: int
) -> Iterator[Problem]:
    """`receivers`: the job of each of this node's webhooks that has one."""
    definitions = {name: state.versions[number].definition for name, number in state.current.items()}
    for webhook, job in receivers.items():
        if error := why_unusable(state, job, receivers, image_required):
            text = f"Webhook '{webhook}' cannot start its job '{job}': {error}"
            yield Problem(text, ProblemKind.RECEIVER_UNUSABLE, name=webhook, job=job)
            continue
        for each in islice(public_sender_errors(definitions, {webhook: job}), LISTED_PER_KIND):
            text = f"Webhook '{webhook}' refuses the notifications of '{each.job}': {each.text}"
            yield Problem(text, ProblemKind.WEBHOOK_SETUP, name=webhook)
        for name in (job, *definitions[job].group_of):
            for text in _run_problems(state, name, wall_ms):
                yield Problem(f"Webhook '{webhook}': {text}", ProblemKind.WEBHOOK_SETUP, name=webhook)


def _run_problems(state: State, job: str, wall_ms: int) -> Iterator[str]:
    queue = state.queues[job]
    first_queued = {run: state.queued[run] for run in map(queue.order.run_at, islice(queue.order.after(-1), 1))}
    active = [run for run in state.active.values() if run.job == job and run.run not in state.groups]
    requeues = [unpack_queued(packed).requeues for packed in first_queued.values()] + [run.requeues for run in active]
    if state.health.of(job).failing or any(requeues):
        yield f"a run of its job '{job}' has failed"
    waiting_since = {run: queued_numbers(packed).at for run, packed in first_queued.items()}
    waiting_since |= {run.run: run.enqueued_at for run in active if not run.attempt}
    if is_halted(state, queue):
        yield f"its job '{job}' cannot start, because its queue or pool is paused"
    elif late := [run for run, since in waiting_since.items() if wall_ms - since >= BEHIND_MS]:
        show = f"slimjobs show {job}/{run_id_text(late[-1])}"
        yield f"a run of its job has not started for over {BEHIND_MS // 1000} s; '{show}' says why"
