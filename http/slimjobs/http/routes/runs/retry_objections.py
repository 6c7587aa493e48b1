"""Gathers what speaks against repeating some runs: first from this node's state, and then from its history.

Say a failed payment is sent again. Whenever that run ends, one of the two reads notices it:

    the state names the run          it is unfinished, or the leader has yet to log its success
    the state lists the failure      the run has failed, or has not begun. The leader looks again when it decides
    the state knows neither          the history, which is read later, has the success
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.commands import Listing
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.decide.runs.listings import is_for_schedule, is_plain_and_unlisted, listing_of, standing_of
from slimjobs.core.decide.runs.retries import retry_request
from slimjobs.core.decide.runs.retry_check import RetryIntent
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.core.node.history.api import HistoryQueries, RetryQuestion
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import CANCELLED, RunId, parse_run_id
from slimjobs.eventlog.events.schedules import WorkOutcome
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.projections.history.views import HistoryStatus, RetrySource
from slimjobs.projections.runs.follow_ups import names_parent
from slimjobs.projections.state import State, Version
from slimjobs.projections.work import unmet
from slimjobs.projections.work.dropped_follow_ups import newer_than_failure
from slimjobs.projections.work.failed_runs import NO_RUN, ONCE_LEVEL
from slimjobs.projections.work.objections import Objection, ObjectionKind
from slimjobs.projections.work.queries import owing_schedules
from slimjobs.projections.work.standing import Standing
from slimjobs.projections.work.unfinished_work import UnfinishedWorks

VISITS_PER_FAILURE: Final = 10


@dataclass(slots=True)
class Findings:
    """By the id of each unsuccessful run. Nothing speaks against repeating a success."""

    objections: dict[RunId, list[Objection]] = field(default_factory=lambda: defaultdict(list))
    listings: dict[RunId, Listing] = field(default_factory=dict)
    works: dict[RunId, bytes] = field(default_factory=dict)
    """Equal for the failures of the same work."""
    told_works: dict[RunId, bytes] = field(default_factory=dict)
    """Where only the history knows a failure's work, as for an item's earlier follow-up, or for a run of a group."""

    def with_work(self, source: RetrySource) -> RetrySource:
        """The source of a retry that ends the failure's item if it succeeds, and no other."""
        if source.id not in self.told_works:
            return source
        return replace(source, overrides=replace(source.overrides, work=self.told_works[source.id]))


async def find_objections(
    api: ApiContext, context: RequestContext, sources: Sequence[RetrySource], index: int, intent: RetryIntent
) -> Findings:
    """`index` is the log index at which the sources were read. Raises `BadRequest` or `HistoryError`."""
    failures = [each for each in sources if each.status is not HistoryStatus.SUCCEEDED]
    if not failures:
        return Findings()
    rights = context.rights
    reader = await api.service.read_in_steps(lambda state: _StateReader(state, index, rights).read(failures), index)
    if isinstance(reader, Refusal):
        raise BadRequest(reader)
    findings, question, read_index = reader
    if intent.includes_retried:  # the leader must not take the others for checked
        findings.listings = {run: each for run, each in findings.listings.items() if each is Listing.LISTED}
    with_items = [each.id for each in failures if each.is_group or each.is_item]
    has_question = question.unconfirmed or question.of_any_key or question.of_own_key or with_items

    def ask(history: HistoryQueries) -> list[tuple[RunId, list[Objection]]]:
        of_items = history.objections_to_items(with_items) if with_items else {}
        return [*history.objections(question).items(), *of_items.items()]

    if has_question and not intent.includes_retried:
        for run, objections in await api.service.history.read(ask, viewer=context.rights, read_index=read_index):
            findings.objections[run] += objections
    return findings


class _StateReader:
    def __init__(self, state: State, index: int, rights: Rights) -> None:
        self._state = state
        # The failure of an external caller's retry must not stand for an item, since any success would end it.
        self._tells_work = rights.has_role and state.level >= ONCE_LEVEL
        self._lists = UnfinishedWorks(state)
        self._index = index
        self._budget = StepBudget()
        self._findings = Findings()
        self._unconfirmed: list[RunId] = []
        self._unlisted: set[RunId] = set()

    def read(self, failures: Sequence[RetrySource]) -> Steps[tuple[Findings, RetryQuestion, int]]:
        """Also returns what the history must answer, and the log index that it must have reached for that."""
        state = self._state
        of_any_key: list[RunId] = []
        of_own_key: list[RunId] = []
        listed: set[RunId] = set()
        for job in {each.job for each in failures}:
            version = state.definition_for(job)
            if version is None:
                continue
            of_job = [each for each in failures if each.job == job]
            times = yield from self._missing_times(job, {each.id for each in of_job if each.instant >= 0})
            for source in of_job:
                self._look_up(source, times)
                yield from self._budget.spend(VISITS_PER_FAILURE)
            if version.definition.any_success_counts:
                of_any_key += (each.id for each in of_job)
            elif version.definition.replace_queued:
                of_own_key += (each.id for each in of_job)
            else:
                continue
            yield from self._add_listed(version, listed)
        question = RetryQuestion(
            self._index, self._unconfirmed, self._unlisted, self._newly_done(), of_any_key, of_own_key, listed
        )
        return self._findings, question, max(self._index, state.index)

    def _look_up(self, source: RetrySource, times: dict[RunId, bool]) -> None:
        findings = self._findings
        request = retry_request(source, NO_RUN)
        standing = standing_of(self._lists, request)
        listing = listing_of(standing, source.id)
        if listing is not Listing.LISTED and (source.is_item or is_for_schedule(request)):
            if source.is_item and not names_parent(request.overrides) and self._tells_work:
                findings.told_works[source.id] = standing.work  # as a plain trigger, it would do work that has a key
            # Other runs with its input are for another time, or for another item.
            standing = Standing(None, source.first_run or source.id, may_have_run=times.get(source.id, False))
            listing = Listing.LISTED if source.id in times else Listing.ELSEWHERE
        elif listing is Listing.UNLISTED and source.merged_into is not None:
            of_item = standing_of(self._lists, request, source.merged_into)
            if of_item.entry is not None:
                standing = of_item
                listing = self._name_work(source, standing.work)
        elif source.has_never_started and is_plain_and_unlisted(standing, request):
            standing = standing._replace(unfinished=None)  # only the history knows when that run was sent
        findings.listings[source.id] = listing
        # Whoever has cancelled 300 equal runs, and retries them, wants 300 again. Only failures are merged.
        has_failed = source.status is HistoryStatus.FAILED and source.reason != CANCELLED
        is_merged = not source.is_group and (has_failed or standing.entry is not None)
        findings.works[source.id] = standing.work if is_merged else source.first_run or source.id
        if standing.unfinished is not None:
            findings.objections[source.id].append(Objection(ObjectionKind.UNDER_WAY, standing.unfinished))
        if standing.may_have_run:
            findings.objections[source.id].append(Objection(ObjectionKind.MAY_HAVE_RUN, standing.similar_run))
        newer = standing.entry and newer_than_failure(self._state, source.job, standing.entry)
        if newer is not None:
            findings.objections[source.id].append(Objection(ObjectionKind.OUTDATED, newer))
        if listing is not Listing.LISTED:
            self._unconfirmed.append(source.id)
        if listing is Listing.UNLISTED:
            self._unlisted.add(source.id)

    def _name_work(self, source: RetrySource, work: bytes) -> Listing:
        """Lets the retry tell the leader its item, if it may."""
        if not self._tells_work:
            return Listing.ELSEWHERE
        self._findings.told_works[source.id] = work
        return Listing.MERGED

    def _missing_times(self, job: str, runs: set[RunId]) -> Steps[dict[RunId, bool]]:
        """Those of these runs that are the last ones of missing times, each with whether its time may have run."""
        found = {}
        for _, owed in list(owing_schedules(self._state, job)) if runs else ():
            for _, cause, run in unmet.instants_causes_and_runs(owed.packed_unmet):
                if run in runs:
                    found[RunId(run)] = cause == unmet.Cause.UNKNOWN
            yield from self._budget.spend(1 + len(unmet.causes(owed.packed_unmet)))
        return found

    def _add_listed(self, version: Version, listed: set[RunId]) -> Steps[None]:
        row = self._state.failed_runs.get(version.name)
        for entry in () if row is None else row.entries():
            listed.update((entry.run, entry.first))
            yield from self._budget.spend()

    def _newly_done(self) -> dict[RunId, RunId]:
        done: dict[RunId, RunId] = {}
        for event in reversed(self._state.unlisted):
            other = parse_run_id(event.by_id)
            if event.outcome is WorkOutcome.DONE and other is not None:
                done[event.run] = other
            elif event.outcome is WorkOutcome.MERGED and other in done:
                done[event.run] = done[other]
        return done
