"""The name of each struct and enum under `components/schemas`.

Client generators turn these strings into class names, so a released one never changes, even if our class is renamed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from slimjobs.core.backups.document import Head
from slimjobs.core.configuration.rendering import ResourcesJson, VariableJson
from slimjobs.core.machine.queries import MemberRole, MemberRow
from slimjobs.eventlog.events.definitions import RestartPolicy, Source, Visibility
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.http.openapi.wire import (
    Alive,
    ClockResetJson,
    Fires,
    LineAsked,
    Made,
    MadeOfBatch,
    MemberRemoved,
    Paused,
    ResourcesAsked,
    ScheduleAsked,
    SchedulesRestored,
    TransferAsked,
    TransferTold,
    TriggerAsked,
    VariableAsked,
)
from slimjobs.http.schemas.responses import (
    ClusterJson,
    DefinitionJson,
    DefinitionStatusJson,
    RunJson,
    ScheduleJson,
    StatusJson,
)
from slimjobs.projections.views import Fire, FireOutcome, RunEvent, RunRow, RunStatus, Why, WhyKind

SCHEMA_NAMES: Final[Mapping[type, str]] = {
    Alive: "Alive",
    ClusterJson: "Cluster",
    ConcurrencyPolicy: "ConcurrencyPolicy",
    DefinitionJson: "Definition",
    DefinitionStatusJson: "DefinitionStatus",
    Fire: "Fire",
    FireOutcome: "FireOutcome",
    Fires: "Fires",
    Head: "Head",
    LineAsked: "LineAsked",
    Made: "Made",
    MadeOfBatch: "MadeOfBatch",
    ClockResetJson: "ClockResetResult",
    MemberRemoved: "MemberRemoved",
    MemberRole: "MemberRole",
    MemberRow: "MemberRow",
    Paused: "Paused",
    ResourcesJson: "Resources",
    ResourcesAsked: "ResourcesAsked",
    RestartPolicy: "RestartPolicy",
    RunJson: "Run",
    RunEvent: "RunEvent",
    RunRow: "RunRow",
    RunStatus: "RunStatus",
    ScheduleJson: "Schedule",
    ScheduleAsked: "ScheduleAsked",
    SchedulesRestored: "SchedulesRestored",
    Source: "Source",
    StatusJson: "Status",
    TransferAsked: "TransferAsked",
    TransferTold: "TransferTold",
    TriggerAsked: "TriggerAsked",
    VariableJson: "Variable",
    VariableAsked: "VariableAsked",
    Visibility: "Visibility",
    Why: "Why",
    WhyKind: "WhyKind",
}
