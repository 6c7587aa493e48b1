"""Settings as a node reads them from its flags and its environment."""

from __future__ import annotations

from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.settings import Settings, SettingsResult, read_settings

LAPTOP = Environment(host_name="laptop", on_terminal=True)


def read_result(
    host: Environment = LAPTOP, flags: dict[str, str] | None = None, /, **environment: str
) -> SettingsResult:
    return read_settings(environment, flags or {}, host)


def settings(host: Environment = LAPTOP, flags: dict[str, str] | None = None, /, **environment: str) -> Settings:
    read = read_result(host, flags, **environment)
    assert read.problems == ()
    assert read.settings is not None
    return read.settings
