"""A service of the runner and what can happen to it: a few pure functions, without clock or processes.

`service_manager.py` applies them. Nothing of it is durable: after a restart of the runner, every
service is declared again, asleep, and those that are needed are woken again.

Replicas have ordinals from 0. A service is ready when at least one of its processes runs
and its port accepts connections. Replicas share that port, so a program that is to have more than one must listen with
SO_REUSEPORT.
"""

from __future__ import annotations

import msgspec

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.process.states import Exit
from slimjobs.core.ports import ObservedService, Scaling


class ServiceState(msgspec.Struct, frozen=True):
    """A service: its declaration, the desired replicas, and the last probe.

    `running` has the ordinals of the replicas whose process runs and is not being stopped. `listening` is the result of
    the last probe, which is `certain` if no process has ended since. `error` is the last failure since a probe
    succeeded.
    """

    name: str
    declared: Service
    version: str
    replicas: int = 0
    running: frozenset[int] = frozenset()
    listening: bool = False
    certain: bool = False
    error: str = ""

    @property
    def needs_probe(self) -> bool:
        """Whether the port has to be checked."""
        return bool(self.running) and not (self.listening and self.certain)

    @property
    def ready(self) -> bool:
        """Whether runs can use it."""
        return bool(self.running) and self.listening


def same_program(one: Service, other: Service) -> bool:
    """Whether two declarations run the same program, so that a change between them needs no restart."""
    return (one.command, one.ready_port) == (other.command, other.ready_port)


def redeclared(state: ServiceState, declared: Service, version: str) -> ServiceState:
    """Replace the declaration. Processes of another program no longer count. The same declaration changes nothing."""
    if declared == state.declared:
        return state
    changed = msgspec.structs.replace(state, declared=declared, version=version)
    return changed if same_program(declared, state.declared) else _without_processes(changed)


def scaled(state: ServiceState, replicas: int, version: str) -> ServiceState:
    """Set the desired replicas. Ordinals beyond that no longer count. The same number changes nothing."""
    if replicas == state.replicas:
        return state
    changed = msgspec.structs.replace(state, replicas=replicas, version=version)
    staying = frozenset(ordinal for ordinal in state.running if ordinal < replicas)
    if not staying:
        return _without_processes(changed)
    return msgspec.structs.replace(changed, running=staying, certain=state.certain and staying == state.running)


def started(state: ServiceState, ordinal: int) -> ServiceState:
    """A process was started for this ordinal."""
    return msgspec.structs.replace(state, running=state.running | {ordinal})


def ended(state: ServiceState, ordinal: int, error: str) -> ServiceState:
    """The process of this ordinal has exited unexpectedly. The port must be probed again."""
    others = state.running - {ordinal}
    return msgspec.structs.replace(
        state, running=others, listening=state.listening and bool(others), certain=False, error=error
    )


def blocked(state: ServiceState, error: str) -> ServiceState:
    """No process can be started, for this reason."""
    return msgspec.structs.replace(state, error=error)


def probed(state: ServiceState, listening: bool) -> ServiceState:
    """The port was checked, and accepts connections or not."""
    error = "" if listening else state.error
    return msgspec.structs.replace(state, listening=listening, certain=listening, error=error)


def observed(state: ServiceState) -> ObservedService:
    """The service as the port shows it."""
    return ObservedService(
        name=state.name,
        ready=state.ready,
        reason="" if state.ready else _reason(state),
        replicas=state.replicas,
        version=state.version,
        scaling=Scaling(state.declared.replicas_at_start, 0, state.declared.sleep_after_seconds),
    )


def exit_message(exit: Exit, last_line: str) -> str:
    """Describe an unexpected exit for users. `last_line` is the last line of its output."""
    if exit.reason == "StartError":
        return f"its program cannot be started: {last_line.rpartition(': ')[2] or f'exit code {exit.code}'}"
    if exit.code is None:
        return "its process was killed together with its guard, and is being restarted"
    return f"its process ended with exit code {exit.code}, and is being restarted"


# The text has no attempt count or countdown, because every change of it is sent as a `ServiceChanged`.
def _reason(state: ServiceState) -> str:
    if not state.replicas:
        return "it is scaled to 0"
    return state.error or f"nothing answers on port {state.declared.ready_port} yet"


def _without_processes(state: ServiceState) -> ServiceState:
    return msgspec.structs.replace(state, running=frozenset(), listening=False, certain=False, error="")
