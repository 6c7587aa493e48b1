"""The environment variables that SlimFaas read before its settings got names such as `SlimFaas__JobsConfiguration`."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

EARLIER_CONFIGURATION: Final = "SLIMFAAS_JOBS_CONFIGURATION"
EARLIER_DIRECTORY: Final = "SLIMDATA_DIRECTORY"

_READ_AS: Final = {
    EARLIER_CONFIGURATION: ("SlimFaas__JobsConfiguration", "SlimFaas__JobsConfigurationFile"),
    EARLIER_DIRECTORY: ("SlimData__Directory",),
}
"""For each earlier variable, the settings that take precedence. If none is set, its value goes to the first."""

# Released versions ignore these. If an upgrade began to read them, it could enable CORS or keep a node from starting.
_IGNORED: Final = {
    "SLIMFAAS_CORS_ALLOW_ORIGIN": "SlimFaas__CorsAllowOrigin",
    "SLIMFAAS_ORCHESTRATOR": "SlimFaas__Orchestrator",
    "SLIMFAAS_PORTS": "SlimFaas__HttpPort",
    "BASE_SLIMDATA_URL": "SlimData__Port and SlimData__Peers",
}


class EarlierVariable(NamedTuple):
    """A variable that is set. `key` is the setting that gets its value; empty if it is ignored."""

    name: str
    key: str
    warning: str


def read_earlier_variables(
    environment: Mapping[str, str], given: Collection[str], *, default_directory_used: bool
) -> Iterator[EarlierVariable]:
    """The earlier variables in this environment. `given` has the folded keys of the settings that are set."""
    for name, keys in _READ_AS.items():
        if not environment.get(name):
            continue
        if (winner := next((key for key in keys if key.casefold() in given), None)) is not None:
            yield EarlierVariable(name, "", f"{name}: ignored, since {winner} is set; remove one of them")
        elif name == EARLIER_DIRECTORY and default_directory_used:
            advice = f"to use {environment[name]}, stop the node, move the files there and set {keys[0]}"
            yield EarlierVariable(name, "", f"{name}: ignored, since ./data already has a log; {advice}")
        else:
            yield EarlierVariable(name, keys[0], f"{name}: an earlier variable of SlimFaas; rename it to {keys[0]}")
    for name, replacement in _IGNORED.items():
        if environment.get(name):
            yield EarlierVariable(name, "", f"{name}: an earlier variable of SlimFaas, ignored; see {replacement}")
