"""A service of the runner and what can happen to it: a few pure functions, without clock or processes.

Stands under `service_manager.py`, which applies them. Nothing of it is durable: after a restart of the runner, every
service is declared again, asleep, and those that are needed are woken again.

A service has a *place* for each wanted replica, numbered from 0. It is ready when at least one of its processes runs
and its port accepts connections. Replicas share that port, so a program that is to have more than one must listen with
SO_REUSEPORT.
"""

from __future__ import annotations

import msgspec

from slimjobs.core.configuration.services import Service
from slimjobs.core.orchestrators.ports import ObservedService, Scaling
from slimjobs.core.orchestrators.process.states import Exit


class ServiceState(msgspec.Struct, frozen=True):
    """A service: its declaration, the wanted replicas, and what was found.

    `running` are the places whose process runs and is to stay. `answers` is the last finding about the port, which is
    `certain` if no process has ended since. `trouble` is what went wrong since the port last answered.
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
    """Whether processes of one declaration can stay under the other."""
    return (one.command, one.ready_port) == (other.command, other.ready_port)


def redeclared(kept: ServiceState, declared: Service, version: str) -> ServiceState:
    """Replace the declaration. Processes of another program no longer count. The same declaration changes nothing."""
    if declared == kept.declared:
        return kept
    changed = msgspec.structs.replace(kept, declared=declared, version=version)
    return changed if same_program(declared, kept.declared) else _without_processes(changed)


def scaled(kept: ServiceState, replicas: int, version: str) -> ServiceState:
    """Set the wanted replicas. Places beyond that no longer count. The same number changes nothing."""
    if replicas == kept.replicas:
        return kept
    changed = msgspec.structs.replace(kept, replicas=replicas, version=version)
    staying = frozenset(place for place in kept.running if place < replicas)
    if not staying:
        return _without_processes(changed)
    return msgspec.structs.replace(changed, running=staying, certain=kept.certain and staying == kept.running)


def started(kept: ServiceState, place: int) -> ServiceState:
    """A process was started at this place."""
    return msgspec.structs.replace(kept, running=kept.running | {place})


def ended(kept: ServiceState, place: int, trouble: str) -> ServiceState:
    """The process at this place has ended, though it was to stay. Whether the others answer has to be checked."""
    others = kept.running - {place}
    return msgspec.structs.replace(
        kept, running=others, listening=kept.listening and bool(others), certain=False, error=trouble
    )


def blocked(kept: ServiceState, trouble: str) -> ServiceState:
    """No process can be started, for this reason."""
    return msgspec.structs.replace(kept, error=trouble)


def probed(kept: ServiceState, answers: bool) -> ServiceState:
    """The port was checked, and accepts connections or not."""
    trouble = "" if answers else kept.error
    return msgspec.structs.replace(kept, listening=answers, certain=answers, error=trouble)


def observed(kept: ServiceState) -> ObservedService:
    """The service as the port shows it."""
    return ObservedService(
        name=kept.name,
        ready=kept.ready,
        reason="" if kept.ready else _reason(kept),
        replicas=kept.replicas,
        version=kept.version,
        scaling=Scaling(kept.declared.replicas_at_start, 0, kept.declared.sleep_after_seconds),
    )


def exit_message(exit: Exit, last_words: str) -> str:
    """Why a process that was to stay has ended, for users. `last_words` is the last line of its output."""
    if exit.reason == "StartError":
        return f"its program cannot be started: {last_words.rpartition(': ')[2] or f'exit code {exit.code}'}"
    if exit.code is None:
        return "its process was killed together with its guard, and is being restarted"
    return f"its process ended with exit code {exit.code}, and is being restarted"


# Without the number of attempts or the time until the next: every change of this text is a `ServiceChanged`.
def _reason(kept: ServiceState) -> str:
    if not kept.replicas:
        return "it is scaled to 0"
    return kept.error or f"nothing answers on port {kept.declared.ready_port} yet"


def _without_processes(kept: ServiceState) -> ServiceState:
    return msgspec.structs.replace(kept, running=frozenset(), listening=False, certain=False, error="")
