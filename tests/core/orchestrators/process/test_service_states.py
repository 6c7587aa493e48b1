"""The states of a service, step by step, without processes."""

from __future__ import annotations

import pytest

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.process import services
from slimjobs.core.orchestrators.process.states import KEEPER_LOST, Exit

WEB = Service(("web", "--fast"), 8081)
ASLEEP = services.ServiceState("web", WEB, "v1")
STARTING = services.started(services.scaled(ASLEEP, 1, "v2"), 0)
READY = services.probed(STARTING, True)
TWO = services.probed(services.started(services.started(services.scaled(ASLEEP, 2, "v2"), 0), 1), True)


def reason_of(state: services.ServiceState) -> str:
    shown = services.observed(state)
    assert shown.ready == (shown.reason == "")
    return shown.reason or "ready"


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        (ASLEEP, "it is scaled to 0"),
        (services.scaled(ASLEEP, 1, "v2"), "nothing answers on port 8081 yet"),
        (STARTING, "nothing answers on port 8081 yet"),
        (services.probed(STARTING, False), "nothing answers on port 8081 yet"),
        (READY, "ready"),
        (services.blocked(services.scaled(ASLEEP, 1, "v2"), "taken"), "taken"),
        (services.ended(READY, 0, "gone"), "gone"),
        (services.started(services.ended(READY, 0, "gone"), 0), "gone"),
        (services.probed(services.started(services.ended(READY, 0, "gone"), 0), True), "ready"),
        (services.scaled(READY, 0, "v3"), "it is scaled to 0"),
        (services.scaled(services.ended(READY, 0, "gone"), 0, "v3"), "it is scaled to 0"),
        (services.scaled(services.scaled(READY, 0, "v3"), 1, "v4"), "nothing answers on port 8081 yet"),
        (services.ended(TWO, 0, "gone"), "ready"),
        (services.probed(services.ended(TWO, 0, "gone"), False), "gone"),
        (services.ended(services.ended(TWO, 0, "gone"), 1, "gone too"), "gone too"),
        (services.scaled(TWO, 1, "v3"), "ready"),
    ],
)
def test_unready_reason(state: services.ServiceState, reason: str) -> None:
    assert reason_of(state) == reason


@pytest.mark.parametrize(
    ("state", "needs_probe"),
    [
        (ASLEEP, False),
        (services.scaled(ASLEEP, 1, "v2"), False),
        (STARTING, True),
        (services.probed(STARTING, False), True),
        (READY, False),
        (services.ended(READY, 0, "gone"), False),
        (services.ended(TWO, 1, "gone"), True),
        (services.probed(services.ended(TWO, 1, "gone"), True), False),
        (services.started(READY, 1), False),
        (services.scaled(TWO, 1, "v3"), True),
        (services.scaled(READY, 2, "v3"), False),
    ],
)
def test_port_is_probed_only_while_uncertain(state: services.ServiceState, needs_probe: bool) -> None:
    assert state.needs_probe == needs_probe


def test_version_tracks_replicas_and_declaration() -> None:
    assert services.scaled(READY, 1, "v3") is READY
    assert services.redeclared(READY, Service(("web", "--fast"), 8081), "v3") is READY
    assert services.scaled(READY, 2, "v3").version == "v3"
    assert services.redeclared(READY, Service(WEB.command, 8081, sleep_after_seconds=1), "v3").version == "v3"
    assert {
        step.version
        for step in (services.ended(READY, 0, "gone"), services.probed(READY, False), services.started(READY, 0))
    } == {"v2"}


@pytest.mark.parametrize("other", [Service(("web", "--slow"), 8081), Service(WEB.command, 8082)])
def test_process_of_another_program_does_not_count(other: Service) -> None:
    changed = services.redeclared(READY, other, "v3")
    assert (changed.replicas, changed.running) == (1, frozenset())
    assert reason_of(changed) == f"nothing answers on port {other.ready_port} yet"


def test_new_sleep_time_keeps_processes() -> None:
    assert reason_of(services.redeclared(READY, Service(WEB.command, 8081, 3, 10), "v3")) == "ready"


@pytest.mark.parametrize(
    ("exit", "last_line", "error"),
    [
        (
            Exit(127, "StartError"),
            "slimjobs: cannot start web: No such file",
            "its program cannot be started: No such file",
        ),
        (Exit(127, "StartError"), "", "its program cannot be started: exit code 127"),
        (Exit(1, "Error"), "a secret: 1234", "its process ended with exit code 1, and is being restarted"),
        (Exit(0, "Completed"), "", "its process ended with exit code 0, and is being restarted"),
        (KEEPER_LOST, "", "its process was killed together with its guard, and is being restarted"),
    ],
)
def test_exit_message_omits_process_output(exit: Exit, last_line: str, error: str) -> None:
    assert services.exit_message(exit, last_line) == error
