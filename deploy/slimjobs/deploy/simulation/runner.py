"""An orchestrator whose attempts only take virtual time.

Its objects are those of the real runner, and so are the rules for retries, back-off and deadlines (`states`). This
module applies each step when the timeline reaches it. An attempt writes all its output at its start, and ends at once
when it is stopped.
"""

from __future__ import annotations

import signal
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Final, NamedTuple

import msgspec

from slimjobs.core import ports
from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.core.orchestrators.containers import programs as container_programs
from slimjobs.core.orchestrators.process import programs, states
from slimjobs.deploy.simulation.messages import Attempt, Behaviour, FunctionCall
from slimjobs.deploy.simulation.outputs import VirtualOutputs
from slimjobs.deploy.simulation.timeline import MILLISECOND, Timeline
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.utc import utc_datetime
from slimjobs.projections.runs.parameters import parameter_values
from slimjobs.projections.state import Run

TERMINATED: Final = states.Exit.of(128 + signal.SIGTERM)

_PROBLEMS: Final = {OrchestratorKind.PROCESS: programs.problems, OrchestratorKind.DOCKER: container_programs.problems}


class _Execution(NamedTuple):
    """An attempt as it was planned at its start. `position` is its place in `VirtualRunner.attempts`."""

    position: int
    ends_ms: int
    exit: states.Exit


@dataclass
class _Object:
    job: ports.Job
    run: Run
    definition_name: str
    state: states.RunObject
    execution: _Execution | None = None
    """The attempt that runs."""


class VirtualRunner:
    """Carries out effects in virtual time. It rejects the jobs that the runner of `orchestrator` cannot run.

    `attempts` has all attempts that have started, in order. `on_change` gets every change of an object.
    """

    def __init__(
        self, timeline: Timeline, settings: Settings, orchestrator: OrchestratorKind | None, seed: int
    ) -> None:
        self.attempts: list[Attempt] = []
        self.outputs = VirtualOutputs(timeline)
        self.on_change: Callable[[ports.Observation], None] = lambda _: None
        self.find_run: Callable[[RunId], Run | None] = lambda _: None
        self.definition_name: Callable[[Run], str] = lambda run: run.job
        self.call_function: Callable[[FunctionCall], Behaviour] = lambda _: Behaviour()
        self._problems = None if orchestrator is None else _PROBLEMS.get(orchestrator)
        self._timeline, self._settings, self._seed = timeline, settings, seed
        self._objects: dict[str, _Object] = {}
        self._created = 0
        self._behaviours: dict[str, Behaviour] = {}
        self._started = Counter[str]()  # the attempts of each job since it got its behaviour
        self._is_down = False

    def set_behaviour(self, job: str, behaviour: Behaviour) -> None:
        """Set what the job's attempts do from now on. Those that run are not affected.

        The behaviour of `Default` applies to the names that it runs, unless they have their own.
        """
        self._behaviours[job], self._started[job] = behaviour, 0

    def listing(self) -> ports.Listed:
        return ports.Listed(tuple(states.observed(each.state) for each in self._objects.values()))

    def carry_out(self, effect: ports.Effect) -> ports.Outcome:
        """See the port `Orchestrator`."""
        if isinstance(effect, ports.Create):
            return self._create(effect.job)
        if isinstance(effect, ports.Delete) and not effect.has_expired:
            self.outputs.remove(effect.uid)
        if (found := self._find(effect.name, effect.uid)) is None:
            return ports.Missing()
        match effect:
            case ports.Release():
                self._change(found, states.released(found.state, self._timeline.now_ms))
            case ports.Expire():
                self._change(found, states.expiring(found.state, effect.ttl_seconds))
            case ports.Delete():
                self._change(found, states.deleted(found.state))
            case ports.GiveUp() | ports.Stop():
                self._change(found, states.stopped(found.state, self._timeline.now_ms))
        self._drive(effect.name, effect.uid)
        return ports.Accepted()

    def on_node_killed(self) -> None:
        """A node's own runner stops with it, and its processes die. Containers and pods go on."""
        self._is_down = self._settings.orchestrator is not OrchestratorKind.KUBERNETES and self._settings.runner is None
        for each in self._objects.values():
            if self._is_lost(each):
                self._record_end(each, self._timeline.now_ms, None)

    def on_node_started(self) -> None:
        """Count the attempts that died with the last node, and do what has become due since."""
        for each in self._objects.values():
            if self._is_lost(each):
                self._change(each, self._after_exit(each.state, states.NODE_LOST))
        self._is_down = False
        for each in list(self._objects.values()):
            self._drive(each.state.name, each.state.uid)

    def _is_lost(self, found: _Object) -> bool:
        is_process = self._settings.orchestrator is OrchestratorKind.PROCESS and bool(found.job.definition.command)
        return self._is_down and is_process and found.state.running

    def _find(self, name: str, uid: str) -> _Object | None:
        found = self._objects.get(name)
        return found if found is not None and found.state.uid == uid else None

    def _create(self, job: ports.Job) -> ports.Outcome:
        if (found := self._objects.get(job.name)) is not None:
            return ports.AlreadyExists(states.observed(found.state))
        if self._problems is not None and (problems := "; ".join(self._problems(job))):
            return ports.Rejected(problems)
        if (run := self.find_run(job.run)) is None:
            return ports.Rejected("its run has ended")
        self._created += 1
        uid = f"simulated-{self._created}"
        state = states.RunObject(
            name=job.name, uid=uid, cluster=job.cluster, run=job.run, path=job.path, program=programs.program(job)
        )
        self._objects[job.name] = _Object(job, run, self.definition_name(run), state)
        self.on_change(ports.Changed(states.observed(state)))
        return ports.Created(states.observed(state))

    def _change(self, found: _Object, state: states.RunObject) -> None:
        if state != found.state:
            found.state = state
            self.on_change(ports.Changed(states.observed(state)))

    def _drive(self, name: str, uid: str) -> None:
        """Apply the steps that are due, and set a timer for the next. An outdated timer finds nothing due."""
        while not self._is_down and (found := self._find(name, uid)) is not None:
            if (step := self._next_step(found)) is None:
                return
            due_ms, apply = step
            if due_ms > self._timeline.now_ms:
                self._timeline.after(due_ms * MILLISECOND - self._timeline.now_ns, partial(self._drive, name, uid))
                return
            apply(found)

    def _next_step(self, found: _Object) -> tuple[int, Callable[[_Object], None]] | None:
        """What happens to the object next, and when."""
        state, running, now_ms = found.state, found.execution, self._timeline.now_ms
        if running and (state.ending or state.stopping):
            return now_ms, partial(self._end_attempt, exit=TERMINATED)
        if state.ending:
            return now_ms, self._remove
        if state.stage not in states.ACTIVE:
            return None if state.collected_at_ms is None else (state.collected_at_ms, self._remove)
        due_ms = running.ends_ms if running else max(now_ms, state.next_attempt_at_ms or 0)
        if state.deadline_ms is not None and state.deadline_ms <= due_ms:
            return state.deadline_ms, self._exceed_deadline
        return due_ms, partial(self._end_attempt, exit=running.exit) if running else self._start_attempt

    def _start_attempt(self, found: _Object) -> None:
        job, now_ms, number = found.job, self._timeline.now_ms, found.state.last_attempt + 1
        name = job.job if job.job in self._behaviours else found.definition_name
        behaviour = self._behaviours.get(name, Behaviour())
        earlier = self._started[name]
        self._started[name] += 1
        attempt = Attempt(
            job=job.job,
            run_id=run_id_text(job.run),
            number=number,
            args=job.definition.args,
            started_at=utc_datetime(now_ms),
            parameters=parameter_values(job.definition, found.run.overrides),
            concurrency_key=found.run.overrides.concurrency_key,
            scheduled_at=None if found.run.scheduled_at is None else utc_datetime(found.run.scheduled_at),
        )
        if behaviour.function is not None:
            behaviour = self.call_function(FunctionCall(behaviour.function, attempt))
        # Each attempt has its own generator, so that other jobs do not change what it draws.
        ends_ms = now_ms + Random(f"{self._seed} {job.name} {number}").randint(behaviour.min_ms, behaviour.max_ms)
        exit = msgspec.structs.replace(
            states.Exit.of(behaviour.exit_codes[min(earlier, len(behaviour.exit_codes) - 1)]),
            result=ports.ObservedResult.of(behaviour.result) if job.definition.keep_result else None,
            at_ms=ends_ms,
        )
        found.execution = _Execution(len(self.attempts), ends_ms, exit)
        self.outputs.write(found.state.uid, behaviour.output)
        self.attempts.append(attempt)
        self._change(found, states.attempt_started(found.state, now_ms))

    def _end_attempt(self, found: _Object, exit: states.Exit) -> None:
        self._record_end(found, exit.at_ms or self._timeline.now_ms, exit.code)
        self._change(found, self._after_exit(found.state, exit))

    def _after_exit(self, state: states.RunObject, exit: states.Exit) -> states.RunObject:
        return states.attempt_ended(state, exit, self._timeline.now_ms, self._settings.backoff_seconds)

    def _exceed_deadline(self, found: _Object) -> None:
        self._record_end(found, self._timeline.now_ms, TERMINATED.code)
        self._change(found, states.deadline_exceeded(found.state, self._timeline.now_ms, TERMINATED))

    def _record_end(self, found: _Object, at_ms: int, code: int | None) -> None:
        if found.execution is None:
            return
        at, found.execution = found.execution.position, None
        self.attempts[at] = msgspec.structs.replace(self.attempts[at], finished_at=utc_datetime(at_ms), exit_code=code)

    def _remove(self, found: _Object) -> None:
        self.outputs.retire(found.state)
        del self._objects[found.state.name]
        self.on_change(ports.Vanished(states.observed(found.state)))
