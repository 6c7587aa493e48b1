"""Reads the configuration and the settings of a simulation, with the readers of a node."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.document.jobs import Configuration, read_configuration
from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.setting_types import UNSET
from slimjobs.core.configuration.settings.settings import PREFIXES, OrchestratorKind, Settings, read_settings
from slimjobs.core.node.configuration.files import load_path
from slimjobs.deploy.simulation.messages import GivenConfiguration, SimulationError
from slimjobs.eventlog.transport.socket_owners import can_find_users

_ORCHESTRATOR: Final = "slimfaas__orchestrator"
_PEERS: Final = "slimdata__peers"
_TRUSTED_NETWORKS: Final = "slimfaas__trustednetworks"


def simulated_configuration(given: GivenConfiguration) -> Configuration:
    """Raises `SimulationError` with all problems."""
    result = read_configuration(given.text) if given.path is None else load_path(Path(os.fsdecode(given.path)))
    if result.configuration is None:
        raise SimulationError("\n".join(("the jobs configuration is invalid:", *map(str, result.problems))))
    return result.configuration


def simulated_settings(given: Mapping[str, str]) -> Settings:
    """The settings of a node without peers. Unless they say otherwise, it trusts its own user with any orchestrator.

    Raises `SimulationError`, also for an unknown key: a test must not pass because its setting was ignored.
    """
    environment = {key: value for key, value in given.items() if key.casefold() != _PEERS}
    if _TRUSTED_NETWORKS not in map(str.casefold, given):
        # A simulation runs no program, so it is better to trust every local user than nobody.
        environment[_TRUSTED_NETWORKS] = UNSET if can_find_users() else "127.0.0.0/8"
    result = read_settings(environment, {}, Environment("simulation"))
    foreign = [key for key in given if not key.casefold().startswith(PREFIXES)]
    problems = [f"{key}: not the name of a setting, such as SlimFaas__BackoffSeconds" for key in foreign]
    problems += (*map(str, result.problems), *(each.text for each in result.warnings))
    if problems or result.settings is None:
        raise SimulationError("\n".join(("the settings are invalid:", *problems)))
    return result.settings


def named_orchestrator(given: Mapping[str, str], settings: Settings) -> OrchestratorKind | None:
    """The orchestrator if the given settings name one. Otherwise None, which lets every job run."""
    is_named = any(key.casefold() == _ORCHESTRATOR and value.strip() for key, value in given.items())
    return settings.orchestrator if is_named else None
