"""Applies the history's `RunFilter` to the runs in the state, with the result that the history would give."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, filterfalse

from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId, split_ids
from slimjobs.projections.history.views import HistoryStatus, RunFilter
from slimjobs.projections.runs.parameter_filter import (
    ParameterFilter,
    is_selected,
    matches_parameters,
    visibility_error,
)
from slimjobs.projections.runs.parameters import may_see, shown_names
from slimjobs.projections.runs.visibility import covers_items
from slimjobs.projections.state import Run, State, queued_events, queued_numbers, unpack_queued
from slimjobs.projections.views import RunStatus


class Selection:
    """The runs of a bulk action, as concatenated ids. Add them in the order of `groups_first`."""

    def __init__(self) -> None:
        self.items = bytearray()
        """The unfinished items of the selected groups."""
        self.runs = bytearray()
        """All other selected runs."""
        self._groups: set[RunId] = set()

    def __len__(self) -> int:
        return (len(self.runs) + len(self.items)) // RUN_ID_BYTES

    def add(self, state: State, run: RunId) -> None:
        if run in state.groups:
            self._groups.add(run)
        unfinished = _as_run(state, run) if self._groups and run not in state.finished else None
        (self.items if unfinished is not None and unfinished.group in self._groups else self.runs).extend(run)


def groups_first(state: State, ids: bytearray) -> Iterator[RunId]:
    """These concatenated ids, beginning with those of unfinished groups."""
    groups = dict.fromkeys(filter(state.groups.__contains__, split_ids(ids))) if state.groups else {}
    return chain(groups, filterfalse(groups.__contains__, split_ids(ids)))


def needs_history(where: RunFilter) -> bool:
    """Whether a filter asks who or what triggered a run. The state does not keep that."""
    return where.caller is not None or where.schedule is not None


def candidates(state: State, where: RunFilter) -> bytearray:
    """The concatenated ids of the runs that may match."""
    ids = bytearray()
    for run in dict.fromkeys(where.ids) or chain(state.finished, state.active, state.queued):
        ids += run
    return ids


def parameter_error(state: State, where: RunFilter, caller: Rights) -> str:
    """The `visibility_error` for the definitions in the state, including the older ones of its runs."""
    definitions = (
        (each.definition, state.present_definition(each))
        for each in state.versions.values()
        if is_selected(each.name, where.job, caller, is_job_defined=where.job in state.current)
    )
    return visibility_error(where.parameters or (), definitions, caller)


def matches(state: State, run_id: RunId, where: RunFilter, caller: Rights) -> bool:
    """Whether a run is in the lists and matches a filter that does not need the history.

    Only runs that the caller's role covers match, and groups only if it covers their items too. A group's unfinished
    items end with it, so it is also left out if one of them has another value of a filtered parameter.
    """
    run = _as_run(state, run_id)
    return (
        run is not None
        and caller.covers(run.job)
        and where.job in (None, run.job)
        and (not where.statuses or HistoryStatus(run.status) in where.statuses)
        and (not where.reason or where.reason == run.reason)
        and where.concurrency_key in (None, run.overrides.concurrency_key)
        and where.day in (None, run.scheduled_date)
        and where.started in (None, run.admitted_at >= 0)
        and (where.group is None or (where.group == run.group and run.requeued_as is None))
        and _matches_times(run, where)
        and (not where.text or _has_text(state, state.with_input(run), where.text.casefold(), caller))
        and (not where.parameters or _has_parameters(state, run, where.parameters, caller))
        and (not where.parameters or _items_agree(state, run_id, where.parameters, caller))
        and (caller.grant is None or covers_items(state, caller.grant, run_id))
    )


def _has_parameters(state: State, run: Run, wanted: ParameterFilter, caller: Rights) -> bool:
    version = state.versions[run.definition]
    if not version.definition.parameters:  # its input need not be decoded
        return False
    overrides = state.with_input(run).overrides
    return matches_parameters(wanted, version.definition, state.present_definition(version), overrides, caller)


def _items_agree(state: State, run: RunId, wanted: ParameterFilter, caller: Rights) -> bool:
    """Whether each unfinished item of a group has those of the values that its job declares. True for other runs."""
    if (group := state.groups.get(run)) is None:
        return True
    items = (_as_run(state, each) for each in chain(group.running, group.queued_items(state.queued)))
    for item in filter(None, items):
        names = {each.name for each in state.versions[item.definition].definition.parameters}
        declared = tuple((name, text) for name, text in wanted if name in names)
        if declared and not _has_parameters(state, item, declared, caller):
            return False
    return True


def _as_run(state: State, run: RunId) -> Run | None:
    if (packed := state.queued.get(run)) is None:
        return state.active_or_finished(run)
    numbers, queued = queued_numbers(packed), unpack_queued(packed)
    return Run(
        run=run,
        job=queued.job,
        definition=numbers.definition,
        overrides=queued.overrides,
        path=queued.path,
        enqueued_at=numbers.at,
        ordinal=numbers.ordinal,
        admission=0,
        admitted_at=-1,
        status=RunStatus.QUEUED,
        events=queued_events(run, numbers, queued),
    )


def _matches_times(run: Run, where: RunFilter) -> bool:
    has_ended = run.ended_at >= 0
    if where.to_ms is not None and run.enqueued_at >= where.to_ms:
        return False
    if where.admitted_by is not None and run.admitted_at > where.admitted_by:
        return False
    if where.ended_by is not None and run.ended_at > where.ended_by:
        return False
    if where.from_ms is not None:
        is_earlier = (
            run.ended_at < where.from_ms if has_ended else where.strict_from and run.enqueued_at < where.from_ms
        )
        if is_earlier:
            return False
    for at, with_slot in ((where.active_at, True), (where.queued_at, False)):
        if at is not None:
            was_unfinished = run.enqueued_at <= at and (not has_ended or at < run.ended_at)
            if not was_unfinished or (0 <= run.admitted_at <= at) != with_slot:
                return False
    return True


def _has_text(state: State, run: Run, text: str, caller: Rights) -> bool:
    """Whether the arguments and parameters that the caller sees contain the text. Defaults count only if shown."""
    version = state.versions[run.definition]
    definition, args = version.definition, run.overrides.args
    if args is None:
        args = definition.args if caller.is_admin or definition.pod_template is None else ()
    shown = shown_names(definition, state.present_definition(version), run.overrides)
    values = {each.name: each.default for each in definition.parameters if each.name in shown}
    values.update((each.name, each.value) for each in run.overrides.parameters or ())
    visible = (f"{name}={each}" for name, each in values.items() if each is not None and may_see(caller, name, shown))
    return any(text in each.casefold() for each in (" ".join(args), *visible))
