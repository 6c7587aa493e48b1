"""Names of jobs, pools and dependencies, as Kubernetes allows them."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.eventlog.events.names import JOB_NAME_RULE, is_job_name
from slimjobs.eventlog.events.queues import POOL_OF_ALL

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


def pool_name_error(name: str) -> str | None:
    """Why this (already lower-cased) text cannot name a pool; None if it can."""
    return None if is_job_name(name) else f"a pool is named like a job: {JOB_NAME_RULE}"


def unknown_pool_error(pool: str | None, declared: Collection[str]) -> str | None:
    """The error for a pool that is not among these; None if it is, or needs no declaration."""
    if pool is None or pool == POOL_OF_ALL or pool in declared:
        return None
    return f"'{pool}' is not in the configuration's 'Pools'{did_you_mean(pool, (*declared, POOL_OF_ALL))}"
