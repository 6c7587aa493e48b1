"""The states of a service, step by step, without processes."""

from __future__ import annotations

import pytest

from slimjobs.core.configuration.services import Service
from slimjobs.core.orchestrators.process.services import (
    ServiceState,
    blocked,
    ended,
    exit_message,
    observed,
    probed,
    redeclared,
    scaled,
    started,
)
from slimjobs.core.orchestrators.process.states import KEEPER_LOST, Exit

WEB = Service(("web", "--fast"), 8081)
ASLEEP = ServiceState("web", WEB, "v1")
STARTING = started(scaled(ASLEEP, 1, "v2"), 0)
READY = probed(STARTING, True)
TWO = probed(started(started(scaled(ASLEEP, 2, "v2"), 0), 1), True)


def reason_of(state: ServiceState) -> str:
    shown = observed(state)
    assert shown.ready == (shown.reason == "")
    return shown.reason or "ready"


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        (ASLEEP, "it is scaled to 0"),
        (scaled(ASLEEP, 1, "v2"), "nothing answers on port 8081 yet"),
        (STARTING, "nothing answers on port 8081 yet"),
        (probed(STARTING, False), "nothing answers on port 8081 yet"),
        (READY, "ready"),
        (blocked(scaled(ASLEEP, 1, "v2"), "taken"), "taken"),
        (ended(READY, 0, "gone"), "gone"),
        (started(ended(READY, 0, "gone"), 0), "gone"),
        (probed(started(ended(READY, 0, "gone"), 0), True), "ready"),
        (scaled(READY, 0, "v3"), "it is scaled to 0"),
        (scaled(ended(READY, 0, "gone"), 0, "v3"), "it is scaled to 0"),
        (scaled(scaled(READY, 0, "v3"), 1, "v4"), "nothing answers on port 8081 yet"),
        (ended(TWO, 0, "gone"), "ready"),
        (probed(ended(TWO, 0, "gone"), False), "gone"),
        (ended(ended(TWO, 0, "gone"), 1, "gone too"), "gone too"),
        (scaled(TWO, 1, "v3"), "ready"),
    ],
)
def test_unready_reason(state: ServiceState, reason: str) -> None:
    assert reason_of(state) == reason


@pytest.mark.parametrize(
    ("state", "needs_probe"),
    [
        (ASLEEP, False),
        (scaled(ASLEEP, 1, "v2"), False),
        (STARTING, True),
        (probed(STARTING, False), True),
        (READY, False),
        (ended(READY, 0, "gone"), False),
        (ended(TWO, 1, "gone"), True),
        (probed(ended(TWO, 1, "gone"), True), False),
        (started(READY, 1), False),
        (scaled(TWO, 1, "v3"), True),
        (scaled(READY, 2, "v3"), False),
    ],
)
def test_port_is_probed_only_while_uncertain(state: ServiceState, needs_probe: bool) -> None:
    assert state.needs_probe == needs_probe


def test_version_tracks_replicas_and_declaration() -> None:
    assert scaled(READY, 1, "v3") is READY
    assert redeclared(READY, Service(("web", "--fast"), 8081), "v3") is READY
    assert scaled(READY, 2, "v3").version == "v3"
    assert redeclared(READY, Service(WEB.command, 8081, sleep_after_seconds=1), "v3").version == "v3"
    assert {step.version for step in (ended(READY, 0, "gone"), probed(READY, False), started(READY, 0))} == {"v2"}


@pytest.mark.parametrize("other", [Service(("web", "--slow"), 8081), Service(WEB.command, 8082)])
def test_process_of_another_program_does_not_count(other: Service) -> None:
    changed = redeclared(READY, other, "v3")
    assert (changed.replicas, changed.running) == (1, frozenset())
    assert reason_of(changed) == f"nothing answers on port {other.ready_port} yet"


def test_new_sleep_time_keeps_processes() -> None:
    assert reason_of(redeclared(READY, Service(WEB.command, 8081, 3, 10), "v3")) == "ready"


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
    assert exit_message(exit, last_line) == error
