"""The environment variables that tell a job about its run.

A job's own variable of the same name takes precedence, except over those for the run's id, path and result file.
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.utc import utc_seconds

NAME_VARIABLE: Final = "SLIMFAAS_JOB_NAME"
FIRST_ID_VARIABLE: Final = "SLIMFAAS_JOB_FIRST_ID"
ATTEMPT_VARIABLE: Final = "SLIMFAAS_JOB_ATTEMPT"
SCHEDULED_AT_VARIABLE: Final = "SLIMFAAS_SCHEDULED_AT"
SCHEDULED_DATE_VARIABLE: Final = "SLIMFAAS_SCHEDULED_DATE"
RESULT_VARIABLE: Final = "SLIMFAAS_RESULT_FILE"
URL_VARIABLE: Final = "SLIMJOBS_URL"
CERTIFICATE_VARIABLE: Final = "SlimFaas__HttpTlsCertificate"

NOTIFICATION_VARIABLES: Final = ("SLIMFAAS_NOTIFICATION", "SLIMFAAS_NOTIFICATION_TEXT")
"""A notification as JSON and as text, for the job that receives it."""

CONTEXT_VARIABLES: Final = frozenset(
    {
        NAME_VARIABLE,
        FIRST_ID_VARIABLE,
        ATTEMPT_VARIABLE,
        SCHEDULED_AT_VARIABLE,
        SCHEDULED_DATE_VARIABLE,
        RESULT_VARIABLE,
        CERTIFICATE_VARIABLE.upper(),
        "SLIMFAAS_PARENT_JOB_ID",
    }
)
"""Jobs rely on these variables, so external callers may not override them."""

CONTEXT_VARIABLES_OF_STORED_INPUT: Final = CONTEXT_VARIABLES - {FIRST_ID_VARIABLE}
"""Releases up to 0.7.0 accepted that name from anybody. A schedule or a run that has it must still be repeatable."""

_UNBUFFERED: Final = ("PYTHONUNBUFFERED", "1")
"""Without it, Python holds back output that goes to a pipe, and loses it if the job is killed."""

Variables = tuple[tuple[str, str], ...]


def run_context(
    job: str, first_id: RunId | None, scheduled_at: int | None, scheduled_date: str, service: Variables
) -> Variables:
    """The context that all attempts of a run share. `service` are the variables by which it reaches the service.

    An unknown `first_id` is left out. Any substitute would differ between the tries, and a job would pay twice.
    """
    first = () if first_id is None else ((FIRST_ID_VARIABLE, run_id_text(first_id)),)
    scheduled = () if scheduled_at is None else ((SCHEDULED_AT_VARIABLE, utc_seconds(scheduled_at)),)
    date = ((SCHEDULED_DATE_VARIABLE, scheduled_date),) if scheduled_date else ()
    return ((NAME_VARIABLE, job), *first, *scheduled, *date, *service, _UNBUFFERED)
