"""Operators who retry, stop and overtake work of several runs. They select runs with the code that the routes use.

They are there in half of the seeds, in which runs also fail more often. An action is a generator, which yields how many
milliseconds it waits.
"""

from functools import cached_property, partial
from random import Random

from msgspec.structs import replace

from slimjobs.core.decide.commands import CancelRun, DeleteRun, RunRequest, RunsEnded, Trigger
from slimjobs.core.decide.runs.retries import refuse_group_retry, retry_trigger
from slimjobs.core.decide.runs.stopping import BulkEnding
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.projections.history.views import HistoryStatus, RetrySkips, RunFilter
from slimjobs.projections.runs.selection import Selection, groups_first
from tests.core.decide.support.log_builder import run_of
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.checkers.work_checker import WorkChecker
from tests.simulation.engine.committed_history import CommittedHistory

SUCCESS_SHARE = 0.6
RECENT_MS = 20_000
UNLIMITED = 10**9


class RunOperator:
    def __init__(self, simulation):
        self._simulation, self._world = simulation, simulation.world
        self._log = self._world.consistency.log_checker
        self._random = Random(f"{simulation.scenario.seed} run operator")
        self.checker = WorkChecker(self._log, self._world.consistency.checked)

    def start(self):
        if self._random.random() < 0.5:
            self._world.success_share = SUCCESS_SHARE
            self._advance(self._act())

    def _advance(self, action):
        if self._simulation.faults_active and (milliseconds := next(action, None)) is not None:
            self._world.timeline.after(milliseconds * MILLISECOND, partial(self._advance, action))

    def _act(self):
        weights = {
            self._repair_group: 5,
            self._retry_failures: 1,
            self._stop_try: 3,
            self._overtake: 2,
            self._end_many: 1,
        }
        while True:
            yield self._random.randint(1, 4000)
            for action in self._random.choices(list(weights), list(weights.values()), k=self._random.randint(1, 2)):
                self._advance(action())

    def _request(self, command):
        """Send a command a little later, so that others can overtake it. Returns its result, or None if it is lost."""
        yield self._random.randint(1, 300)
        if not self._world.live:
            return None
        token, clients = self._world.call(self._random.choice(self._world.live).name, command), self._world.clients
        while token in clients.waiting:
            yield 50
        return clients.responses[token].value if token in clients.responses else None

    def _new_id(self, job):
        self._simulation.triggered.append((job, run := run_of(len(self._simulation.triggered) + 1)))
        return run

    def _unfinished(self):
        state = self._world.consistency.state
        return [self._log.enqueued[run] for run in (*state.active, *state.queued)]

    # Retries ----------------------------------------------------------------------------------------------------------

    @cached_property
    def _history(self):
        return CommittedHistory(self._world.consistency.entries)

    def _repair_group(self):
        """Retry a recent unsuccessful item or its group, or the retry of one."""
        outcomes, enqueued = self._log.outcomes, self._log.enqueued
        failed = [enqueued[run] for run, outcome in outcomes.items() if outcome != "RunSucceeded"]
        of_items = [each for each in failed if each.group or enqueued.get(each.retry_of, each).group]
        if of_items:
            item = self._random.choice(of_items[-4:])
            run = self._random.choice([item.run, item.group if item.group in outcomes else item.run])
            yield from self._retry(RunFilter(ids=(run,)), RetrySkips(done_items=True))

    def _retry_failures(self):
        where = RunFilter(statuses=(HistoryStatus.FAILED,), from_ms=self._world.consistency.state.at - RECENT_MS)
        yield from self._retry(where, RetrySkips(retried=True, cancelled=True, by_group=True, done_items=True))

    def _retry(self, where, skips):
        history = self._history.reader()
        found = history.retry_sources(where, skips, UNLIMITED, UNLIMITED)
        sources = found.value.sources
        if not sources or (where.ids and refuse_group_retry(sources[0])):
            return
        items = history.items_to_retry([each.id for each in sources if each.failed_items], skips, UNLIMITED)
        new, is_guarded = [self._new_id(each.job) for each in sources], skips.retried or bool(items)
        trigger = retry_trigger(sources, items, new, ADMINISTRATOR, in_bulk=skips.by_group)
        if isinstance(trigger, Trigger):
            self.checker.requested |= dict.fromkeys(new, is_guarded)
            self._simulation.note_retries(trigger)
            yield from self._request(replace(trigger, selected_at=found.index if is_guarded else None))

    # Stopping and replacing -------------------------------------------------------------------------------------------

    def _stop_try(self):
        """Stop an unfinished try by the id of an earlier one."""
        if tries := [each for each in self._unfinished() if each.requeues]:
            last = self._random.choice(tries)
            run = self._random.choice(self._log.requeues.tries_up_to(last.run)[:-1])
            yield from self._request(self._random.choice([CancelRun(run, True), DeleteRun(last.job, run, True)]))

    def _overtake(self):
        """Trigger the key of an active run or of a waiting try."""
        started = (each for each in self._unfinished() if each.requeues or self._log.holds_slot(each.run))
        if replaceable := [each for each in started if each.debounce_until is not None]:
            old = self._random.choice(replaceable)
            overrides = Overrides(concurrency_key=old.overrides.concurrency_key)
            yield from self._request(Trigger((RunRequest(self._new_id(old.job), old.job, overrides),), True))

    def _end_many(self):
        """Cancel or delete most groups and items, in any order."""
        log, state, selection = self._log, self._world.consistency.state, Selection()
        runs = [each.run for each in self._unfinished() if each.group or each.run in state.groups]
        runs = self._random.sample(runs, len(runs) - len(runs) // 5)
        for run in groups_first(state, bytearray().join(runs)):
            selection.add(state, run)
        ending = BulkEnding(selection, delete=self._random.random() < 0.5)
        for command in ending.commands():
            if not isinstance(result := (yield from self._request(command)), RunsEnded):
                return
            ending.confirm(result)
            for run in command.runs:
                if (group := log.enqueued[run].group) in runs and run not in result.holders + result.rest:
                    self._world.consistency.checked.count(Invariant.STOPPED)
                    assert group in log.cancelled or group in log.outcomes, f"{run.hex()} is ended before its group"
