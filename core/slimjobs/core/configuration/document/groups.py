"""Checks the definitions of groups: the jobs with `GroupOf`. `follow_ups` checks the names in it, and finds cycles."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from slimjobs.core.configuration.fields.follow_ups import FollowUpError
from slimjobs.core.configuration.fields.job_fields import DEFINITION_FIELDS
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.eventlog.events.definitions import Definition

GROUP_KEYS: Final = frozenset(
    {
        "AllowedOverrides",
        "AllowPublicParents",
        "AnySuccessCounts",
        "CatchUpSeconds",
        "ConcurrencyKey",
        "DependsOn",
        "Description",
        "DoneBy",
        "ExpectSuccessSeconds",
        "GroupOf",
        "Hook",
        "MaxDelaySeconds",
        "MaxPriority",
        "MaxQueuedJobs",
        "NotBefore",
        "Notify",
        "NumberParallelJob",
        "NumberParallelPerKey",
        "OnFailure",
        "OnSuccess",
        "Parameters",
        "Priority",
        "TtlSecondsAfterFinished",
        "Visibility",
    }
)
"""The keys that apply to a group, in its definition or its trigger. The others are about running a program."""

_UNSET: Final = Definition()


def group_errors(definitions: Mapping[str, Definition]) -> Iterator[FollowUpError]:
    """The errors of the groups among these definitions."""
    for job, group in definitions.items():
        if not group.group_of:
            continue
        if job == DEFAULT:
            yield FollowUpError(job, "GroupOf", "Default cannot be a group: every misspelt name would start it")
            continue
        for field in DEFINITION_FIELDS:
            if field.key not in GROUP_KEYS and getattr(group, field.name) != getattr(_UNSET, field.name):
                yield FollowUpError(job, field.key, f"a group only waits for its items, so it cannot have {field.key}")
        for name in group.group_of:
            if name != job and name in definitions and definitions[name].group_of:
                text = f"'{name}' is a group too, and groups do not nest; to run one after the other, use OnSuccess"
                yield FollowUpError(job, "GroupOf", text)
