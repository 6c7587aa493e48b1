"""Finds out whether each service can open what it needs, and whether jobs can read the node's secrets.

The program `probe` tries each path as the service's user. A path whose permissions the plan has yet to change cannot be
tried, so it is judged by the modes that it will have.
"""

from __future__ import annotations

import errno
import json
import os
import shlex
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.deploy.cli.operations.install import existing, probe
from slimjobs.deploy.cli.operations.install.accounts import find_account, find_group, home_of
from slimjobs.deploy.cli.operations.install.layout import NODE, RUNNER
from slimjobs.deploy.cli.operations.install.needs import Need
from slimjobs.deploy.cli.operations.install.package import REINSTALL
from slimjobs.deploy.cli.operations.install.plan import Plan
from slimjobs.deploy.cli.operations.install.steps import FOLDER_MODE, MakePrivateFolder, SetAccess, WriteFile

_NOBODY: Final = 65534
"""Stands in for a user that is yet to be created, who owns nothing either."""
_PROBE_SECONDS: Final = 300
_DENIED: Final = os.strerror(errno.EACCES)


class Findings(NamedTuple):
    """What the probes have found."""

    problems: list[str]
    """What would keep a service or a job from working, and the remedies."""
    warnings: list[str]
    """The node's secrets that jobs could still read."""


class _Identity(NamedTuple):
    """The user and the groups with which a unit runs."""

    user: str
    """The user's name."""
    uid: int
    """The user's id."""
    gids: list[int]
    """The groups that exist already, beginning with the primary one."""
    added_groups: list[str]
    """The groups that the unit names."""


class _ProbeFailed(Exception):
    """The probe gave no result. The message has the remedy."""


def probe_services(plan: Plan) -> Findings:
    """Probe the paths of both services."""
    layout = plan.layout
    jobs = _identity(plan.user, [layout.group, *existing.added_groups(RUNNER, layout)])
    own_group = [layout.node_user] if plan.is_separated else []
    node = _identity(plan.node_user, [*own_group, layout.group, *existing.added_groups(NODE, layout)])
    private = (*(each for each in plan.node_needs if each.is_private), *plan.originals)
    secrets = private if plan.is_separated and jobs.uid != 0 else ()
    program = Need("execute", plan.package.program, "the program of the services")
    try:
        of_jobs = _errors(plan, jobs, [program, *plan.job_needs, *secrets])
        of_node = _errors(plan, node, [program, *plan.node_needs])
    except _ProbeFailed as error:
        return Findings([str(error)], [])
    for need in of_node if plan.is_separated else ():
        if any(map(need.path.is_relative_to, layout.temporary_folders)):
            of_node[need] = "the node has temporary folders of its own"
    return Findings(
        [
            *_denials(plan, jobs, {need: error for need, error in of_jobs.items() if need not in secrets}),
            *_denials(plan, node, of_node),
        ],
        [_exposure(plan, each) for each in secrets if of_jobs.get(each) == ""],
    )


def _exposure(plan: Plan, secret: Need) -> str:
    if secret in plan.originals:
        return f"jobs can read {secret.path}, which has {secret.purpose}; the node gets a copy, so remove it afterwards"
    advice = f"keep it in {plan.layout.etc}, and name it in no job"
    return f"jobs can read {secret.path}, which is {secret.purpose}; {advice}"


def _identity(user: str, groups: list[str]) -> _Identity:
    added = [gid for each in groups if (gid := int(each) if each.isdecimal() else find_group(each)) is not None]
    if (account := find_account(user)) is None:
        return _Identity(user, _NOBODY, [_NOBODY, *added], groups)
    return _Identity(user, account.pw_uid, [account.pw_gid, *os.getgrouplist(user, account.pw_gid), *added], groups)


def _errors(plan: Plan, who: _Identity, needs: Sequence[Need]) -> dict[Need, str]:
    """The error for each need, which is empty if it is met. Files that systemd provides are left out."""
    planned = {Path(os.path.realpath(each.path)): each for each in _planned_access(plan)}
    errors: dict[Need, str] = {}
    tried: dict[Need, Path] = {}
    for need in needs:
        if need.path.is_relative_to(plan.layout.credentials):
            continue
        real = Path(os.path.realpath(need.path)) if os.path.exists(need.path) else need.path
        errors[need] = ""
        if not planned.keys().isdisjoint((real, *real.parents)):
            errors[need] = _error_by_modes(need._replace(path=real), who, planned)
        else:
            tried[need] = need.path if planned.keys().isdisjoint(need.path.parents) else real
    results = _run_probe(plan, who, [(need.verb, str(path)) for need, path in tried.items()])
    return errors | dict(zip(tried, results, strict=True))


def _planned_access(plan: Plan) -> Iterator[SetAccess]:
    for step in plan.steps:
        if isinstance(step, SetAccess):
            yield step
        elif isinstance(step, MakePrivateFolder):
            yield SetAccess(step.path, 0, step.group, FOLDER_MODE)
        elif isinstance(step, WriteFile):
            yield SetAccess(step.path, 0, step.group, step.mode)


def _error_by_modes(need: Need, who: _Identity, planned: Mapping[Path, SetAccess]) -> str:
    for path in (*reversed(need.path.parents), need.path):
        if step := planned.get(path):
            owner, mode = step.owner, step.mode
            is_member = step.group in who.added_groups or find_group(step.group) in who.gids
        elif os.path.exists(path):
            status = path.stat()
            owner, mode, is_member = status.st_uid, status.st_mode, status.st_gid in who.gids
        else:
            return os.strerror(errno.ENOENT)
        wanted = probe.BITS[need.verb] if path == need.path else os.X_OK
        granted = mode >> (6 if owner == who.uid else 3 if is_member else 0)
        if who.uid != 0 and granted & wanted != wanted:
            return _DENIED
    return os.strerror(errno.EISDIR) if need.verb == "read" and os.path.isdir(need.path) else ""


def _run_probe(plan: Plan, who: _Identity, paths: Sequence[tuple[str, str]]) -> list[str]:
    try:
        done = subprocess.run(
            [plan.package.interpreter, "-I", "-B", "-m", probe.__name__],
            input=json.dumps(paths),
            capture_output=True,
            errors="replace",
            user=who.uid,
            group=who.gids[0],
            extra_groups=who.gids,
            cwd="/",
            env={},
            start_new_session=True,  # without root's terminal
            timeout=_PROBE_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise _ProbeFailed(
            f"the files of the jobs gave no answer within {_PROBE_SECONDS} s; check that their mounts work"
        ) from None
    except OSError as error:
        failure = f"{plan.package.interpreter}: {error.strerror}"
    else:
        if done.returncode == 0:
            return list(json.loads(done.stdout))
        failure = done.stderr.strip().rpartition("\n")[2] or f"exit code {done.returncode}"
    raise _ProbeFailed(f"the user {who.user} cannot run the package ({failure}); {REINSTALL}")


def _denials(plan: Plan, who: _Identity, errors: Mapping[Need, str]) -> Iterator[str]:
    for need, error in errors.items():
        if error:
            yield f"the user {who.user} cannot {need.verb} {need.path} ({error}), which is {need.purpose}"
    yield from dict.fromkeys(_remedy(plan, who, need) for need, error in errors.items() if _DENIED in error)
    if any(os.strerror(errno.ENOENT) in errors[need] for need in errors if plan.layout.node_state in need.path.parents):
        yield f"copy the node's files to {plan.layout.etc}, and name them by their absolute paths"


def _remedy(plan: Plan, who: _Identity, need: Need) -> str:
    layout, is_node = plan.layout, who.user == plan.layout.node_user
    if plan.is_separated and not is_node and need.path.is_relative_to(layout.jobs):
        return f"only the node can read {layout.jobs}; move the files that jobs need to {layout.etc}"
    if need.verb == "read" and need.path.parent in (layout.etc, layout.jobs) and not os.path.islink(need.path):
        if need.path == layout.tokens and plan.is_separated:
            return "give the job a token of its own, in a secret file"
        path = shlex.quote(str(need.path))
        return f"to allow it: sudo chgrp --reference={need.path.parent} {path} && sudo chmod g+r {path}"
    create = f"`sudo useradd --system --home-dir {home_of(who.user, layout)} {who.user}`"
    access = "give that user access" if find_account(who.user) else f"create that user with {create} and give it access"
    if need.verb == "write in":
        if is_node:
            access = f"if jobs write there too, name another folder. Otherwise {access}"
        return f"{access}: sudo chown -R {who.user}: {shlex.quote(str(need.path))}"
    if is_node:
        return f"copy the node's files to {layout.etc} and name them there, or {access}"
    return f"{access}, or choose with --user who runs the jobs"
