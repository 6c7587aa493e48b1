"""The table of a job's fields covers the structs, and everything derived from it handles every field."""

import json

import msgspec
import pytest

from slimjobs.core.configuration.document.definitions import read_definition
from slimjobs.core.configuration.fields import job_fields
from slimjobs.core.configuration.fields.rendering import render_definition, render_overrides
from slimjobs.core.configuration.readers import JsonObject
from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.core.json.strict import BodyDocument, parse_body
from slimjobs.core.json.tree import JsonLocation
from slimjobs.core.node.backups.document import document, head_of, read, read_head
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.eventlog.events.schedules import Plan, ScheduleId
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.schedules.backups import Backup, BackupSchedule

# For each field a value in canonical form that is not its default.
SAMPLES = {
    "Image": "a:1",
    "ImagesWhitelist": ["a:*"],
    "Command": ["run"],
    "Args": ["confidential"],
    "Resources": {"Requests": {"cpu": "100m"}, "Limits": {"cpu": "1"}},
    "DependsOn": ["db"],
    "Environments": [
        {"name": "A", "value": "confidential"},
        {"name": "B", "valueFrom": {"secretKeyRef": {"key": "k", "name": "confidential"}}},
    ],
    "BackoffLimit": 0,
    "Visibility": "Public",
    "NumberParallelJob": 2,
    "TtlSecondsAfterFinished": 0,
    "RestartPolicy": "OnFailure",
    "MaxQueuedJobs": 3,
    "ActiveDeadlineSeconds": 4,
    "ImagePullDeadlineSeconds": 5,
    "AllowReferenceOverrides": True,
    "PodTemplate": {"spec": {"serviceAccountName": "confidential"}},
    "AllowedOverrides": ["Args", "Parameters"],
    "KeepFailedOutputBytes": 0,
    "KeepSucceededOutputBytes": 100,
    "StoreOutputDays": 3,
    "KeepResult": True,
    "OnSuccess": ["confidential"],
    "OnFailure": ["confidential"],
    "AllowPublicParents": True,
    "Notify": [{"Webhook": "ops", "On": ["Failed", "ScheduleSkipped"]}],
    "ExpectSuccessSeconds": 90_000,
    "StartDeadlineSeconds": 120,
    "Pool": "all",
    "NumberParallelPerKey": 2,
    "StopSidecars": True,
    "FinishesOnStop": True,
    "CatchUpSeconds": 604_800,
    "AnySuccessCounts": True,
    "DoneBy": "06:00",
    "MaxPriority": 5,
    "MaxDelaySeconds": 60,
    "JobMetadata": {"labels": {"team": "confidential"}},
    "PodFailurePolicy": {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "confidential"}]}]},
    "Requeue": {"Times": 5, "DelaySeconds": 30, "ExceptExitCodes": [2]},
    "ReplaceQueued": True,
    "ConcurrencyKey": "confidential",
    "WorkingDirectory": "/confidential",
    "Container": {"Mounts": ["confidential:/data:ro"], "Network": "none", "User": "1000:1000"},
    "GroupOf": ["confidential"],
    "Parameters": {
        "DAYS": {"Type": "integer", "Default": 0, "Enum": [0, 3], "Minimum": 0, "Maximum": 9, "Description": "d"},
        "CUSTOMER": {"Type": "string", "Required": True},
    },
    "Description": "Exports the orders.",
    "Hook": {
        "Signature": "GitHub",
        "SecretFile": "/confidential",
        "When": {"/a": "b"},
        "Parameters": {"CUSTOMER": "/c"},
    },
    "Priority": -3,
    "NotBefore": 1_800_000_000_000,
}
OVERRIDE_SAMPLES = SAMPLES | {"Parameters": {"DAYS": "3"}}


def samples(fields):
    return {field.key: (SAMPLES if Definition in field.structs else OVERRIDE_SAMPLES)[field.key] for field in fields}


def as_json(rendered):
    return json.loads(msgspec.json.encode(rendered))


def full_definition():
    """`Requeue` excludes `BackoffLimit`, and `ReplaceQueued` excludes `CatchUpSeconds`, so that key is read alone."""
    parsed = RelaxedDocument(
        json.dumps(samples(job_fields.DEFINITION_FIELDS) | {"BackoffLimit": None, "CatchUpSeconds": None})
    )
    alone = RelaxedDocument(json.dumps({"CatchUpSeconds": SAMPLES["CatchUpSeconds"]}))
    catch_up_seconds = read_definition(alone.root).catch_up_seconds
    definition = msgspec.structs.replace(read_definition(parsed.root), catch_up_seconds=catch_up_seconds)
    assert parsed.problems == []
    assert alone.problems == []
    return definition


def from_body(text):
    """The overrides in this request body; None if it is invalid."""
    body = BodyDocument()
    overrides = job_fields.read_overrides(
        JsonObject(JsonLocation(body, parse_body(text.encode())), job_fields.OVERRIDE_KEYS)
    )
    return None if body.errors else overrides


def from_configuration(text):
    """The overrides in this part of a configuration; None if it is invalid."""
    parsed = RelaxedDocument(text)
    overrides = job_fields.read_overrides(JsonObject(parsed.root, job_fields.OVERRIDE_KEYS))
    return None if parsed.problems else overrides


def test_table_has_every_struct_field_once():
    assert sorted(field.name for field in job_fields.DEFINITION_FIELDS) == sorted(Definition.__struct_fields__)
    assert [field.name for field in job_fields.OVERRIDE_FIELDS] == [
        each
        for each in Overrides.__struct_fields__
        if each not in ("showable", "work", "own_time", "first_id", "is_newest")
    ]


def test_keys_match_the_names_in_events_and_responses():
    assert [field.key for field in job_fields.JOB_FIELDS] == [
        field.name.title().replace("_", "") for field in job_fields.JOB_FIELDS
    ]


def test_definition_round_trips():
    definition = full_definition()
    assert as_json(render_definition(definition, viewer=ADMINISTRATOR)) == samples(job_fields.DEFINITION_FIELDS)
    assert all(getattr(definition, name) != getattr(Definition(), name) for name in Definition.__struct_fields__)


def test_definition_is_redacted_for_external_callers():
    hidden = {"Args": [], "PodTemplate": None, "Environments": [{"name": "A"}, {"name": "B"}]}
    hidden |= {"OnSuccess": [], "OnFailure": [], "JobMetadata": None, "PodFailurePolicy": None}
    hidden |= {"WorkingDirectory": None, "Container": None, "GroupOf": ["(hidden)"], "Hook": None}
    rendered = as_json(render_definition(full_definition(), viewer=EXTERNAL))
    assert rendered == samples(job_fields.DEFINITION_FIELDS) | hidden
    assert "confidential" not in json.dumps(rendered)


@pytest.mark.parametrize("field", job_fields.RECURRING_FIELDS, ids=lambda field: field.key)
def test_override_is_read_merged_and_backed_up(field):
    text = json.dumps(samples([field]))
    overrides = from_body(text)
    assert overrides == from_configuration(text)
    assert as_json(render_overrides(overrides, viewer=ADMINISTRATOR)) == samples([field])

    changes = {field.name: getattr(overrides, field.name)} if field in job_fields.DEFINITION_FIELDS else {}
    assert effective(Definition(), overrides) == Definition(**changes)

    backup = Backup(
        "c1", 1, 2, (BackupSchedule(ScheduleId(b"schedule-1"), "job", Plan("@daily", "UTC", overrides), 3),)
    )
    head = read_head(document(head_of(backup)))
    assert read(head) == backup


DIVISOR = {"name": "A", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu", "divisor": 1}}}


@pytest.mark.parametrize(
    ("text", "valid_in_body"),
    [
        ('{"BackoffLimit": 1.000}', True),
        ('{"BackoffLimit": 1e3}', True),
        ('{"Resources": {"Limits": {"gpu": "1"}}}', True),
        ('{"Resources": {"Requests": {"cpu": "2"}, "Limits": {"cpu": "1"}}}', True),
        (json.dumps({"Args": [""] * 1001}), False),
        (json.dumps({"Environments": [DIVISOR]}), False),
    ],
    ids=lambda value: str(value)[:50],
)
def test_bodies_and_configuration_differ(text, valid_in_body):
    assert (from_body(text) is not None, from_configuration(text) is None) == (valid_in_body, valid_in_body)
