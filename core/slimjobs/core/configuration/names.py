"""Names of jobs and of their dependencies, as Kubernetes allows them."""

from __future__ import annotations

import re
from typing import Final

from slimjobs.eventlog.events.names import JOB_NAME_RULE, is_job_name

DEFAULT: Final = "default"
"""The definition for names that have none of their own. The configuration writes it `Default`, in any case."""

DEPENDENCY_NAME: Final = r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?"
DEPENDENCY_NAME_RULE: Final = "no Deployment or StatefulSet can have this name"


def job_name_error(name: str) -> str | None:
    """Why this (already lower-cased) text cannot name a job; None if it can."""
    return None if is_job_name(name) else JOB_NAME_RULE


def dependency_name_error(name: str) -> str | None:
    """Why this text cannot name a Deployment, StatefulSet or service; None if it can."""
    return None if re.fullmatch(DEPENDENCY_NAME, name) else DEPENDENCY_NAME_RULE
