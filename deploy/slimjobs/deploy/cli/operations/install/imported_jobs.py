"""Finds the jobs that were imported from the crontab of one user, and would run as another."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.deploy.cli.operations.install.plan import Plan
from slimjobs.eventlog.events.definitions import Definition

_CRON_VARIABLES: Final = frozenset({"SHELL", "HOME", "LOGNAME"})
"""Every release's import sets these, and `LOGNAME` is the crontab's user."""


def wrong_user_problems(plan: Plan) -> Iterator[str]:
    """A first installation refuses to make such a job root. A later one must not stand in the way of an upgrade."""
    if _refuses(plan):
        yield from _findings(plan)


def wrong_user_warnings(plan: Plan) -> Iterator[str]:
    """The cases that are not refused."""
    if not _refuses(plan):
        yield from _findings(plan)


def _refuses(plan: Plan) -> bool:
    return plan.is_first and plan.user == "root"


def _findings(plan: Plan) -> Iterator[str]:
    if plan.settings.orchestrator is not OrchestratorKind.PROCESS:
        return
    jobs: dict[str, list[str]] = {}
    for name, job in plan.configuration.definitions.items():
        if (owner := _imported_for(job)) and owner != plan.user and not _switches_to(owner, job, plan.user):
            jobs.setdefault(owner, []).append(name)
    for owner, names in jobs.items():
        yield (
            f"{', '.join(names)} {'was' if len(names) == 1 else 'were'} imported for the user {owner}, but would run "
            f"as {plan.user}. Install with --user {owner}. For jobs of several users, install with --user root, and "
            f"begin the Command with `/usr/sbin/runuser, -u, {owner}, --`. If {plan.user} is right, set LOGNAME to that"
        )


def _imported_for(job: Definition) -> str | None:
    variables = {each.name: each.value for each in job.environments}
    return variables["LOGNAME"] if job.command and variables.keys() >= _CRON_VARIABLES else None


def _switches_to(user: str, job: Definition, jobs_user: str) -> bool:
    """Whether the whole command runs as this user. A switch inside a script would leave its pipes and files out."""
    program, *arguments = (*job.command, *job.args)
    name = program.rpartition("/")[2]
    is_named = any(re.fullmatch(rf"(-u|--user=|--reuid=)?{re.escape(user)}", each) for each in arguments)
    if name == "sudo":
        return is_named or user == "root"
    return name in ("runuser", "setpriv", "su") and is_named and jobs_user == "root"
