"""Decides whether the runs of a trigger are accepted, all or none.

The checks, in order: the caller's rights, an earlier result of the same request, a refused CronJob of that name, the
overrides, the queue limits.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

import msgspec

from slimjobs.core.configuration.nearest import did_you_mean, nearest
from slimjobs.core.decide import access, errors
from slimjobs.core.decide.commands import Listing, RunRequest, RunsAccepted, Trigger
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.error_list import ErrorList
from slimjobs.core.decide.overrides.checks import LEADER_VARIABLES, NO_VIOLATIONS, check
from slimjobs.core.decide.overrides.violations import is_nothing_to_run
from slimjobs.core.decide.runs.group_items import GroupItems, forbid_items
from slimjobs.core.decide.runs.idempotency import (
    key_used,
    previous_result,
    previously_skipped,
    too_many_keys,
    with_hook_lifetime,
)
from slimjobs.core.decide.runs.inheritance import withhold
from slimjobs.core.decide.runs.replacement import with_replacements
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.names import BASIC_NAME_RULE, is_basic_name
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.roles import EXTERNAL, EXTERNAL_OWNER, Right, Rights
from slimjobs.eventlog.events.runs import GroupEnqueued, RunDue, RunEnqueued, RunId, pack_ids, unpack_ids
from slimjobs.eventlog.events.schedules import Author
from slimjobs.eventlog.plural import plural
from slimjobs.projections.queues.order import band_of
from slimjobs.projections.runs.follow_ups import PARENT_VARIABLE
from slimjobs.projections.runs.listing import oldest_tombstone
from slimjobs.projections.runs.parameters import withheld_names
from slimjobs.projections.state import DEFAULT_DEFINITION, State, Version, caller_bytes, queued_numbers, unpack_queued

_TRY_LATER = "Nothing was enqueued; try again once some have started."

ResolvedRequest = Sequence[tuple[RunRequest, Version]]
"""The requested runs, each with the version of the definition that applies to it."""

REPEATED_WITHIN_MS = 15_000
"""The maximum age of a repeated request: its caller waits for 5 s, and the clocks of leaders may differ."""

MAX_LANES = 100
MAX_LANE_NAMES = 1000
"""`MAX_LANES` and this limit each queue's distinct `DependsOn` lists and the names in them.

Each list is checked whenever a run may start, and each name is observed.
"""


def decide_trigger(
    state: State,
    command: Trigger,
    limits: Limits,
    image_required: bool,
    wall_ms: int,
    *,
    author: Author | None = None,
    replaces: bool = True,
    records_refusal: bool = False,
) -> Decision | errors.Refusal:
    """Enqueue the requested runs. `wall_ms`: the leader's clock, in Unix ms.

    `author` is who wrote the overrides, if that was not the caller. They are checked with the author's rights.
    Without `replaces`, `ReplaceQueued` does not apply to these runs.
    With `records_refusal`, every reader of the job will see a refusal, so it is worded as for an external caller.
    """
    command = access.with_owners(command, author)
    resolved = [(each, version) for each in command.runs if (version := state.definition_for(each.job)) is not None]
    if len(resolved) < len(command.runs):
        return errors.NOT_CONFIGURED
    at = max(state.at, wall_ms)  # the time that the record would get
    reader = msgspec.structs.replace(command, **EXTERNAL.as_fields()) if records_refusal else command
    names = access.known_names(state, reader.rights)
    # A role's runs have it as their owner, except the retries of listed failures. Those keep their author's trust.
    is_trusted = command.rights.has_role if author is None else author is Author.INTERNAL
    refused = (
        _forbid_jobs(state, command)
        or forbid_items(command.rights, resolved)
        or previous_outcome(state, command, at)
        or (refuse_undeclared(state, [each.job for each in command.runs]) if state.refused else None)
    )
    if refused is not None:
        return refused
    items, problems, all_runs = None, command.problems, resolved
    if any(each.items or each.is_repaired or version.definition.group_of for each, version in resolved):
        items = GroupItems(state, resolved, names, is_trusted=is_trusted)
        # If an item's Name is invalid, or the item is not an object, do not also report that its Name is missing.
        unreadable = {each.pointer + name for each in problems for name in ("", "/Name")}
        problems += tuple(each for each in items.problems if each.pointer not in unreadable)
        all_runs = [*resolved, *items]
    is_stored = author is not None and command.rights.has_role  # an external caller's run by hand is a new request
    refused = validate_runs(
        all_runs,
        problems,
        image_required,
        names,
        is_trusted=is_trusted,
        is_stored=is_stored,
        has_role=command.rights.has_role,
        wall_ms=wall_ms,
    )
    if refused is not None:
        return refused
    is_external = not command.rights.has_role if author is None else author is Author.EXTERNAL
    events = _enqueue(state, resolved, wall_ms, is_external=is_external)
    replaced = with_replacements(state, command, events, limits, wall_ms) if replaces else (events, ())
    if isinstance(replaced, errors.Invalid):
        return replaced
    events, leaving = replaced
    own_limits = limits.of(may_use_reserve=command.rights.has_role)
    if full := over_limits(state, reader, all_runs, own_limits, wall_ms, leaving):
        return full
    if items is not None:
        events += enqueue_items(items, wall_ms, is_external=is_external)
    if command.key is not None:
        packed = pack_ids([requested.run for requested in command.runs])
        limits = with_hook_lifetime(state, command.rights, _key_owner(resolved), limits, at)
        events.append(key_used(command.key, packed, _key_owner(resolved), limits))
    return Decision(RunsAccepted(tuple([requested.run for requested in command.runs])), tuple(events))


def refuse_undeclared(state: State, jobs: Iterable[str]) -> errors.NotPossible | None:
    """Refuse a name whose CronJob is invalid and has no earlier definition: Default would run another program."""
    job = next((job for job in jobs if job in state.refused and job not in state.current), None)
    if job is None:
        return None
    return errors.NotPossible(f"The CronJob '{job}' declares no job yet: {'; '.join(state.refused[job])}")


def _forbid_jobs(state: State, command: Trigger) -> errors.Forbidden | None:
    if command.rights.is_admin:
        return None
    refusals = {
        job: access.forbid_new_runs(state, command.rights, Right.TRIGGER, job) for job in set(command.job_names())
    }
    problems = ErrorList(
        errors.FieldError(each.pointer, refusal.detail) for each in command.runs if (refusal := refusals[each.job])
    ).listed()
    return errors.Forbidden(problems[0].detail, problems) if problems else None


# A request may come twice: forwarded again by its node (same ids), or sent again by its caller (same key). Refusals are
# not remembered, since the same request may be accepted later.
def previous_outcome(state: State, command: Trigger, at: int) -> Decision | errors.Refusal | None:
    """The result if this trigger was decided before, or may have been; None if it certainly was not."""
    previous = previous_result(state, command.key, at)
    if previous is not None:
        if isinstance(previous, errors.KeyReused):
            return previous
        skipped = previously_skipped(state, command.key, at)
        return Decision(RunsAccepted(tuple(unpack_ids(previous)), replayed=True, skipped=skipped))
    for requested in command.runs:
        if state.run_state(requested.run) is not None:
            return Decision(RunsAccepted(tuple([requested.run for requested in command.runs])))
    # The table of tombstones is bounded, so a burst may have evicted even a run that was enqueued a moment ago.
    oldest = oldest_tombstone(state) if command.repeated else None
    if oldest is not None and oldest.at > at - REPEATED_WITHIN_MS:
        return errors.OutcomeUnknown(tuple([requested.run for requested in command.runs]))
    return None


def validate_runs(
    resolved: ResolvedRequest,
    problems: Sequence[errors.FieldError],
    image_required: bool,
    names: Collection[str],
    *,
    is_trusted: bool,
    is_stored: bool = False,
    has_role: bool = False,
    wall_ms: int = 0,
) -> errors.Refusal | None:
    """Why the runs are not allowed, including the `problems` already found; None if they are.

    `names`: the jobs that a message to this caller may mention. `is_trusted`, `wall_ms`: see `check`.
    `is_stored`: the input is that of a stored schedule, as it always is for a scheduled run.
    `has_role`: the caller has one, so it may retry a scheduled run whose input would be refused today.
    """
    invalid, forbidden = ErrorList(problems), ErrorList()
    for requested, version in resolved:
        if invalid.is_cut:
            break
        if requested.job != version.name and not is_basic_name(requested.job):
            invalid.extend([undefined_name(requested.job, requested.pointer, names if len(resolved) == 1 else ())])
            continue
        is_retry = requested.retry_of is not None
        is_scheduled = (is_stored or requested.scheduled_at is not None) and (has_role or not is_retry)
        found = check(
            _definition_to_check(requested, version.definition),
            _chosen_overrides(requested),
            requested.pointer,
            image_required=image_required,
            is_trusted=_is_trusted(requested, is_trusted),
            has_owner=bool(requested.owner),
            is_stored=is_retry or is_scheduled,
            is_scheduled=is_scheduled,
            wall_ms=wall_ms,
        )
        if found is NO_VIOLATIONS:
            continue
        suggestion = nearest(requested.job, names) if requested.job != version.name and len(resolved) == 1 else None
        invalid.extend(_field_error(requested.job, version, each, suggestion) for each in found.invalid)
        forbidden.extend(_field_error(requested.job, version, each, suggestion) for each in found.forbidden)
    if invalid:
        return errors.Invalid(invalid.listed())
    if not forbidden:
        return None
    is_of_role = resolved[0][0].owner not in ("", EXTERNAL_OWNER)
    rule = ". Without the right 'admin', the rules for external callers apply." if is_of_role else ""
    listed = forbidden.listed()
    return errors.Forbidden(listed[0].detail + rule, listed)


def _is_trusted(requested: RunRequest, is_trusted: bool) -> bool:
    """Whether an administrator chose the run's overrides.

    That also holds when a role repeats the run of a declared schedule, since the role supplies no input.
    """
    if requested.owner:
        return requested.declared and requested.owner != EXTERNAL_OWNER
    return is_trusted and not requested.untrusted


def _definition_to_check(requested: RunRequest, definition: Definition) -> Definition:
    """The definition to check the overrides against. For the retry of a follow-up, it also allows `Parameters`.

    A follow-up inherits its parameters regardless of `AllowedOverrides`, so its retry must be able to repeat them.
    """
    if requested.retry_of is None or (allowed := definition.allowed_overrides) is None or "Parameters" in allowed:
        return definition
    is_follow_up = any(each.name == PARENT_VARIABLE for each in requested.overrides.environments or ())
    return (
        msgspec.structs.replace(definition, allowed_overrides=(*allowed, "Parameters")) if is_follow_up else definition
    )


def _chosen_overrides(requested: RunRequest) -> Overrides:
    """The overrides to check. A retry repeats the variables that the leader had set, and these are left out."""
    if requested.retry_of is None or not requested.overrides.environments:
        return requested.overrides
    chosen = tuple(
        each for each in requested.overrides.environments if each.name not in LEADER_VARIABLES or each.value_from
    )
    return msgspec.structs.replace(requested.overrides, environments=chosen)


def undefined_name(job: str, pointer: str = "", names: Collection[str] = ()) -> errors.FieldError:
    """The error for a name that has no definition and may not fall back to Default."""
    rule = f"a name that uses the definition 'default' has {BASIC_NAME_RULE}"
    return errors.FieldError(pointer, f"'{job}' is not defined, and {rule}{did_you_mean(job, names)}")


def _field_error(job: str, version: Version, violation: errors.FieldError, suggestion: str | None) -> errors.FieldError:
    """The problem to report. If the name was misspelled, it says so, and which definition is used."""
    if job != version.name and is_nothing_to_run(violation):
        advice = (
            f"did you mean '{suggestion}'?" if suggestion else "check the name, or add the job to the configuration"
        )
        return errors.FieldError(violation.pointer, f"'{job}' is not defined; {advice}")
    suggested = f" (did you mean '{suggestion}'?)" if suggestion else ""
    instead = f"'{job}' is not defined{suggested}, so the definition '{version.name}' is used: "
    return errors.FieldError(violation.pointer, violation.detail if job == version.name else instead + violation.detail)


def over_limits(
    state: State,
    command: Trigger,
    resolved: ResolvedRequest,
    limits: Limits,
    wall_ms: int,
    leaving: Sequence[RunId] = (),
) -> errors.Refusal | None:
    """The refusal if the queues or the idempotency keys have no room for these runs; None if they fit.

    The queued runs in `leaving` are being replaced, so their room counts as free. The refusal has only those names and
    totals that the caller of `command` may see.
    """
    if (
        command.key is not None
        and (too_many := too_many_keys(state, command.key, _key_owner(resolved), limits, wall_ms)) is not None
    ):
        return too_many
    if len(state.queued) - len(leaving) + len(resolved) > limits.queued_jobs:
        total = shown_total(command.rights, len(state.queued))
        usage = f"{total} {plural(total, 'run is', 'runs are')} queued{_batch_note(len(resolved))}"
        return _limit_reached(usage, limits.queued_jobs, "SlimFaas__MaxQueuedJobs", errors.QueueLimit.RUNS)
    size = groups = 0
    counts: dict[str, int] = {}
    new_lanes: dict[str, set[tuple[str, ...]]] = {}
    for requested, version in resolved:
        counts[version.name] = counts.get(version.name, 0) + 1
        size += caller_bytes(requested.overrides, requested.path)
        groups += bool(version.definition.group_of)
        waits_for = requested.overrides.depends_on
        if waits_for is not None and waits_for not in state.queues[version.name].lanes:
            new_lanes.setdefault(version.name, set()).add(waits_for)
    if groups and len(state.groups) + groups > limits.groups:
        total = shown_total(command.rights, len(state.groups))
        usage = f"{total} {plural(total, 'group is', 'groups are')} unfinished{_batch_note(groups)}"
        return errors.QueueFull.of(
            f"{usage}; the limit is {limits.groups}", "Nothing was enqueued; try again once some have ended."
        )
    for run in leaving:
        queued = unpack_queued(packed := state.queued[run])
        counts[state.versions[queued_numbers(packed).definition].name] -= 1
        size -= caller_bytes(queued.overrides, queued.path)
    if state.queued_bytes + size > limits.queued_bytes:
        total = shown_total(command.rights, state.queued_bytes, "too many")
        usage = f"The overrides and paths of the queued runs take {total} bytes"
        return _limit_reached(usage, limits.queued_bytes, "SlimFaas__MaxQueuedBytes", errors.QueueLimit.BYTES)
    for name, count in counts.items():
        queue = state.queues[name]
        if queue.max_queued is not None and queue.order.length + count > queue.max_queued:
            if _is_hidden_item(state, command, name):
                return _item_queue_full("MaxQueuedJobs of its definition")
            length = queue.order.length
            usage = f"{length} {plural(length, 'run is', 'runs are')} queued for '{name}'{_batch_note(count)}"
            return _limit_reached(
                usage, queue.max_queued, "MaxQueuedJobs of its definition", errors.QueueLimit.RUNS_OF_DEFINITION
            )
    for name, lanes in new_lanes.items():
        lanes.update(state.queues[name].lanes, state.queues[name].delayed_lanes, state.queues[name].held_lanes)
        if len(lanes) > MAX_LANES or sum(map(len, lanes)) > MAX_LANE_NAMES:
            if _is_hidden_item(state, command, name):
                return _item_queue_full("too many different DependsOn lists")
            usage = (
                f"The runs queued for '{name}' and the new ones have more than {MAX_LANES} different DependsOn lists"
            )
            full = f"{usage}, or {MAX_LANE_NAMES} names in these"
            return errors.QueueFull.of(full, _TRY_LATER, errors.QueueLimit.RUNS_OF_DEFINITION)
    return None


def shown_total(caller: Rights, total: int, otherwise: str = "Too many") -> str:
    """A total over all jobs, for an error message. A caller that may not see all jobs gets `otherwise` instead."""
    return str(total) if caller.sees_all_jobs else otherwise


def _is_hidden_item(state: State, command: Trigger, queue: str) -> bool:
    """Whether an error must not name this queue, because an external caller reaches it only through a group's items.

    Nothing is hidden from a role, whose patterns must cover the jobs of the items.
    """
    requested = (state.definition_for(each.job) for each in command.runs)
    return not command.rights.has_role and not any(each and each.name == queue for each in requested)


def _item_queue_full(cause: str) -> errors.QueueFull:
    full = f"The queue of a job in GroupOf has no room for the items ({cause})"
    advice = "Nothing was enqueued; use fewer items, or try again once some have started."
    return errors.QueueFull.of(full, advice, errors.QueueLimit.RUNS_OF_DEFINITION)


def _key_owner(resolved: ResolvedRequest) -> str:
    """The definition towards whose limit the key of a request counts."""
    return resolved[0][1].name if resolved else DEFAULT_DEFINITION


# A batch above the limit never fits, so the message gives its size.
def _batch_note(count: int) -> str:
    return f", and this request would add {count}" if count > 1 else ""


def _limit_reached(usage: str, limit: int, setting: str, kind: errors.QueueLimit) -> errors.QueueFull:
    return errors.QueueFull.of(f"{usage}; the limit is {limit} ({setting})", _TRY_LATER, kind)


# The urgent runs of a batch are enqueued first, in the order in which they will start. The sort is stable.
# Which run replaces which depends on the order of the request, so the log keeps that order for what-if simulations.
def _enqueue(state: State, resolved: ResolvedRequest, wall_ms: int, *, is_external: bool) -> list[Event]:
    if len(resolved) > 1 and not any(version.definition.replace_queued for _, version in resolved):
        resolved = sorted(resolved, key=lambda each: band_of(each[0].overrides))
    return _enqueue_in_order(resolved, wall_ms, is_external=is_external)


def enqueue_items(items: GroupItems, wall_ms: int, *, is_external: bool) -> list[Event]:
    """The events that follow the `RunEnqueued` of groups, in the same record."""
    events: list[Event] = []
    for group, resolved in items.by_group.items():
        events.append(GroupEnqueued(group, len(resolved)))
        events += _enqueue_in_order(resolved, wall_ms, group, is_external=is_external)
    return events


def recorded_external(version: Version, *, is_external: bool) -> bool | None:
    """The field `external` of a new run's `RunEnqueued`."""
    return None if version.is_private and not is_external else is_external


def _enqueue_in_order(
    resolved: ResolvedRequest, wall_ms: int, group: RunId | None = None, *, is_external: bool
) -> list[Event]:
    events: list[Event] = []
    for requested, version in resolved:
        overrides = requested.overrides
        if overrides.showable is not None:
            overrides = withhold(overrides, withheld_names(overrides), version.definition)
        keeps_newest = version.definition.any_success_counts or version.definition.replace_queued
        if keeps_newest and requested.listing in (Listing.UNLISTED, Listing.MERGED):
            overrides = msgspec.structs.replace(overrides, is_newest=True)
        events.append(
            RunEnqueued(
                run=requested.run,
                job=requested.job,
                definition=version.number,
                overrides=overrides,
                path=requested.path,
                retry_of=requested.retry_of,
                scheduled_at=requested.scheduled_at,
                scheduled_date=requested.scheduled_date,
                declared=requested.declared,
                owner=requested.owner,
                group=group,
                external=recorded_external(version, is_external=is_external),
                due_time=requested.due_time,
            )
        )
        if (not_before := requested.overrides.not_before) is not None and not_before <= wall_ms:
            events.append(RunDue(requested.run))
    return events
