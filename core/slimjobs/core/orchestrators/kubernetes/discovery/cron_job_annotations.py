"""The annotations that a CronJob may have, and messages about those that are misspelled or misplaced. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final
lazy import difflib

from slimjobs.core.configuration.fields.job_fields import ANNOTATION_PREFIX, DEFINITION_FIELDS, JOB_METADATA, JOB_SPEC
from slimjobs.core.configuration.nearest import nearest
from slimjobs.core.configuration.severity import strict_warning
from slimjobs.core.json.tree import printable
from slimjobs.core.orchestrators.kubernetes.annotations import is_true
from slimjobs.core.orchestrators.kubernetes.discovery.cron_job_problems import (
    CronJobError,
    CronJobWarning,
    annotation_place,
)
from slimjobs.core.orchestrators.kubernetes.objects import OWN_CONTAINER, ROLE, TRUST

DECLARES: Final = "SlimFaas/Job"
SCHEDULES: Final = "SlimFaas/Schedules"
ADOPTS: Final = "SlimFaas/UseCronJobSchedule"

_PLACES: Final = {field.key.lower(): field.cron_job for field in DEFINITION_FIELDS}
_OF_CRON_JOB: Final = (DECLARES, SCHEDULES, ADOPTS, *(each for each in _PLACES.values() if "/" in each))
_BY_NAME: Final = {key.removeprefix(ANNOTATION_PREFIX): key for key in (*_OF_CRON_JOB, TRUST)}
_POD_METADATA: Final = f"{JOB_SPEC}.template.metadata"

_DECLARES_IN_SPEC: Final = re.compile(rb'"SlimFaas/Job"\s*:\s*"[Tt]rue"')
_OFF: Final = ("", "false", "no", "off", "0")


def is_ours(key: str) -> bool:
    """Whether an annotation has our prefix, or a near miss such as `slimfaas/`, `SlimFass/` or `slimfaas.io/`."""
    prefix = key.lower().partition("/")[0].partition(".")[0]
    if "/" not in key or not prefix.startswith("sl"):
        return False
    if prefix in ("slimfaas", "slimjobs"):
        return True
    return difflib.SequenceMatcher(None, prefix, "slimfaas").ratio() >= 0.8


def _meant(key: str) -> str | None:
    """The known annotation that is most similar to `key`. The prefix is ignored, since all of them share it."""
    name = nearest(key.partition("/")[2], _BY_NAME)
    return None if name is None else _BY_NAME[name]


def not_boolean(key: str, value: str) -> CronJobError:
    """The error for an annotation that is neither true nor false."""
    text = f'the annotation {key}: expected "true" or "false", found "{printable(value)}"'
    return CronJobError(annotation_place(key), text)


def declaration_error(annotations: Mapping[str, str], spec: bytes) -> CronJobError | None:
    """The error for a CronJob that tries to declare a job but fails, for example by a misspelled annotation.

    None if the CronJob declares a job, or was not meant to.
    """
    if (value := annotations.get(DECLARES)) is not None:
        return None if is_true(value) or _is_off(value) else not_boolean(DECLARES, value)
    for key, text in annotations.items():
        if is_ours(key) and _meant(key) == DECLARES and not _is_off(text):
            return _error(key, f"is not known; did you mean '{DECLARES}'?")
    if _DECLARES_IN_SPEC.search(spec):
        return _error(DECLARES, "is in spec.jobTemplate; move it to the CronJob's own metadata.annotations")
    for key in (ADOPTS, SCHEDULES):
        if not _is_off(annotations.get(key, "")):
            return _error(key, f'has no effect without {DECLARES}: "true"; add that, or say "false"')
    return None


def _is_off(text: str) -> bool:
    return text.strip().lower() in _OFF


def _error(key: str, predicate: str) -> CronJobError:
    return CronJobError(annotation_place(key), f"the annotation {printable(key)} {predicate}")


def unknown_annotations(
    own: Mapping[str, str], of_job: Mapping[str, str], of_pod: Mapping[str, str]
) -> Iterator[CronJobWarning]:
    """Warnings about our annotations that have no effect where they are. Charts often repeat them in all places."""
    effective = {*(own.keys() & _OF_CRON_JOB), *(of_pod.keys() & {TRUST, OWN_CONTAINER})}
    for place, present in (("metadata", own), (JOB_METADATA, of_job), (_POD_METADATA, of_pod)):
        for key in sorted(filter(is_ours, present.keys() - effective)):
            meant = _meant(key)
            home = _POD_METADATA if meant == TRUST else "metadata"
            where = "" if place == "metadata" else f" in {place}"
            move = "" if place == home else f" in {home}.annotations"
            if key == ROLE:
                advice = "is ignored, since it gives no role to the pods of runs; give the job a token instead"
            elif key == meant:
                advice = f"is ignored; it belongs{move}"
            elif (field := _PLACES.get(key.partition("/")[2].lower())) is not None and "/" not in field:
                advice = f"is not known; set {field}" if field else "is not known; only the configuration has that key"
            else:
                advice = f"is not known; did you mean '{meant}'{move}?" if meant else "is not known; remove it"
            text = f"the annotation {printable(key)}{where} {advice}"
            yield CronJobWarning(annotation_place(key), strict_warning(text))
