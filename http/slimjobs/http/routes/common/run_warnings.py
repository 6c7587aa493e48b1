"""The `Warnings` about accepted runs: what the orchestrator will ignore or cannot start, and what will surprise."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from slimjobs.core.configuration.advice.combinations import key_warnings
from slimjobs.core.configuration.advice.job_warnings import job_warnings, size_warnings
from slimjobs.core.decide.commands import ItemRequest
from slimjobs.core.decide.overrides.references import job_command
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.utc import DAY_MS, utc_offset_millis
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.state import Version
lazy from slimjobs.core.configuration.shell.arguments import unread_arguments

MAX_WARNINGS: Final = 50
"""The most warnings in one response. A limit is needed, since each run of a batch may have different ones."""

MAX_REMEMBERED_JOBS: Final = 16
"""Each remembered job may keep a definition in memory that has been replaced since."""

_NO_OVERRIDES: Final = Overrides()


def run_warnings(api: ApiContext, context: RequestContext, runs: Iterable[tuple[str, Overrides]]) -> tuple[str, ...]:
    """The warnings about runs of these jobs with these overrides, each once, by the definitions on this node."""
    found: dict[str, None] = {}
    checked: dict[str, Overrides] = {}
    for job, overrides in runs:
        if (version := api.service.definition_for(job)) is None:
            continue
        if warning := _argument_warning(version, overrides):
            found[warning] = None
        days = passed_seconds(api, overrides.not_before) * 1000 // DAY_MS
        if days:  # a shorter time is usual for a caller that has a backlog
            found[f"{job}: NotBefore was {days:,} {plural(days, 'day')} ago, so the run is not delayed"] = None
        # Most runs of a large batch differ only in their arguments, which cause no other warnings.
        rest = msgspec.structs.replace(overrides, args=None, parameters=None)
        if checked.get(job) != rest:
            checked[job] = rest
            found |= dict.fromkeys(_warnings_about(api, version, rest, context.rights))
        if len(found) >= MAX_WARNINGS:
            break
    return tuple(found)


def passed_seconds(api: ApiContext, not_before: int | None) -> int:
    """How long ago a run's `NotBefore` was. Less than a minute counts as 0, since people type whole minutes."""
    seconds = 0 if not_before is None else (api.service.wall_ms - not_before) // 1000
    return seconds if seconds >= 60 else 0


def _argument_warning(version: Version, overrides: Overrides) -> str | None:
    if not overrides.args:
        return None
    command = job_command(version.definition)
    unread = unread_arguments(command, overrides.args) if command else None
    return None if unread is None else f"{version.name}: {unread.text}"


def _warnings_about(api: ApiContext, version: Version, overrides: Overrides, viewer: Rights) -> tuple[str, ...]:
    """The warnings about one run. Those about a run without overrides are remembered for the job's next triggers."""
    name, is_enforced = version.name, api.settings.enforces_resources()
    key = name, viewer.is_admin, is_enforced
    is_plain = overrides == _NO_OVERRIDES
    if is_plain and key in api.known_warnings:
        known_definition, known = api.known_warnings[key]
        if known_definition is version.definition:
            return known
    definition = effective(version.definition, overrides)
    about = job_warnings(
        name,
        definition,
        api.settings.orchestrator,
        viewer=viewer,
        enforces_resources=is_enforced,
        refuses_container_jobs=api.settings.refuses_container_jobs,
    )
    warnings = tuple(each.text for each in (*about, *key_warnings(name, definition, overrides)))
    if is_plain:
        if len(api.known_warnings) >= MAX_REMEMBERED_JOBS:
            api.known_warnings.clear()
        api.known_warnings[key] = version.definition, warnings
    return warnings


def item_warnings(
    api: ApiContext, context: RequestContext, group: str, items: Iterable[ItemRequest]
) -> tuple[str, ...]:
    """The warnings about the items' own sizes and arguments. An external caller learns nothing of the items' jobs."""
    found: dict[str, None] = {}
    parent = api.service.definition_for(group)
    jobs = parent.definition.group_of if parent is not None and context.rights.has_role else ()
    for item in items:
        version = api.service.definition_for(item.job or jobs[0]) if jobs and item.overrides.args else None
        if version is not None and (warning := _argument_warning(version, item.overrides)):
            found[warning] = None
        if (resources := item.overrides.resources) is not None and len(found) < MAX_WARNINGS:
            amounts = *resources.requests.items(), *resources.limits.items()
            found |= dict.fromkeys(each.text for each in size_warnings(f"{group}, an item", amounts))
    return tuple(found)


def early_warning(due_at: int) -> str:
    """The warning for a run that `ReplaceQueued` makes due at this time (Unix ms), before its `NotBefore`."""
    return (
        f"the run is due at {utc_offset_millis(due_at)}, before its NotBefore, since ReplaceQueued limits how long "
        "triggers can postpone queued work; to move it further, cancel it and trigger it again"
    )
