"""Finds what would keep the planned services or their jobs from working. It changes nothing."""

from __future__ import annotations

import errno
import json
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Final, Literal, NamedTuple

from slimjobs.core.configuration.fields.webhooks import http_webhooks
from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.deploy.cli.operations.install import probe, services
from slimjobs.deploy.cli.operations.install.crontabs import crontab_problems
from slimjobs.deploy.cli.operations.install.imported_jobs import wrong_user_problems
from slimjobs.deploy.cli.operations.install.layout import DEFAULT_USER
from slimjobs.deploy.cli.operations.install.plan import Plan, find_account, find_group
from slimjobs.deploy.cli.operations.install.root_files import path_weakness, tree_weakness
from slimjobs.deploy.cli.operations.install.units import search_path

_NOBODY: Final = 65534
"""Stands in for the user that is yet to be created, who owns nothing either."""
_PROBE_SECONDS: Final = 300

_REINSTALL: Final = "as root and with umask 022, install it into a virtual environment such as /opt/slimjobs"


class _Need(NamedTuple):
    """A path that the user must be able to enter, read or execute."""

    kind: Literal["folder", "file", "program"]
    path: Path
    purpose: str


def problems_of(plan: Plan) -> Iterator[str]:
    """All problems, each with its remedy."""
    package = plan.package
    weakness = path_weakness(package.program) or path_weakness(package.interpreter) or tree_weakness(package.folders)
    if weakness:
        yield f"{weakness}, but only root may change the package and its Python; {_REINSTALL}"
    yield from _port_problems(plan)
    yield from _access_problems(plan)
    yield from crontab_problems(plan.configuration, plan.user, plan.layout)
    yield from wrong_user_problems(plan)


def missing_programs(plan: Plan) -> Iterator[str]:
    """Warnings for jobs whose program is not in the services' PATH.

    They are no errors, since the program may be installed later. `slimjobs try` does not show this mistake, because it
    searches the caller's PATH, which is longer.
    """
    path = search_path(plan.package.program)
    has_processes = plan.settings.orchestrator is OrchestratorKind.PROCESS
    for name, job in plan.configuration.definitions.items() if has_processes else ():
        is_searched = job.command and "/" not in job.command[0] and "$(" not in job.command[0]
        has_own_path = any(each.name == "PATH" for each in job.environments)
        if is_searched and not has_own_path and shutil.which(job.command[0], path=path) is None:
            yield f"the program of {name} is not in the services' PATH, {path}; give its full path"


def _port_problems(plan: Plan) -> Iterator[str]:
    host, port, file = plan.settings.http_host, plan.settings.http_port, plan.layout.settings
    try:
        family, _, _, _, address = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)[0]
        socket.create_server(address, family=family).close()
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            yield f"cannot listen on {host}: {error.strerror}; correct SlimFaas__HttpHost in {file}"
        elif not services.node_listens_on(port):
            advice = f"stop the program that has it, or write a line such as SlimFaas__HttpPort=5050 into {file}"
            yield f"the port {port} is in use; {advice}"


def _access_problems(plan: Plan) -> Iterator[str]:
    needs = list(dict.fromkeys(_needs(plan)))
    account, group = find_account(plan.user), find_group()
    uid, gid = (_NOBODY, _NOBODY) if account is None else (account.pw_uid, account.pw_gid)
    groups = ([] if account is None else os.getgrouplist(plan.user, gid)) + ([] if group is None else [group])
    try:
        done = subprocess.run(
            [plan.package.interpreter, "-I", "-B", "-m", probe.__name__],
            input=json.dumps([(each.kind, str(each.path)) for each in needs]),
            capture_output=True,
            errors="replace",
            user=uid,
            group=gid,
            extra_groups=groups,
            cwd="/",
            env={},
            start_new_session=True,  # without root's terminal
            timeout=_PROBE_SECONDS,
            check=False,
        )
        failure = (done.stderr.strip().rpartition("\n")[2] or f"exit code {done.returncode}") if done.returncode else ""
    except subprocess.TimeoutExpired:
        yield f"the files of the jobs gave no answer within {_PROBE_SECONDS} s; check that their mounts work"
        return
    except OSError as error:
        failure = f"{plan.package.interpreter}: {error.strerror}"
    else:
        if not failure:
            yield from _denials(plan, needs, json.loads(done.stdout), has_account=account is not None)
    if failure:
        yield f"the user {plan.user} cannot run the package ({failure}); {_REINSTALL}"


def _denials(plan: Plan, needs: list[_Need], errors: list[str], *, has_account: bool) -> Iterator[str]:
    verbs = {"folder": "enter", "file": "read", "program": "execute"}
    for need, error in zip(needs, errors, strict=True):
        if error:
            yield f"the user {plan.user} cannot {verbs[need.kind]} {need.path} ({error}), which is {need.purpose}"
    if os.strerror(errno.EACCES) in errors:
        create = f"`sudo useradd --system --home-dir {plan.layout.state} {DEFAULT_USER}`"
        yield (
            "give that user access, or choose with --user who runs the jobs"
            if has_account
            else f"choose with --user who runs the jobs, or create that user with {create} and give it access"
        )


def _needs(plan: Plan) -> Iterator[_Need]:
    """The paths that the user of the jobs needs. Relative ones start at the services' working directory."""
    state, configuration = plan.layout.state, plan.configuration
    yield _Need("program", plan.package.program, "the program of the services")
    for name, job in configuration.definitions.items():
        if plan.settings.orchestrator is OrchestratorKind.PROCESS:
            if job.working_directory and Path(job.working_directory) != state:
                yield _Need("folder", Path(job.working_directory), f"the WorkingDirectory of {name}")
            elif job.command and "/" in job.command[0] and not os.path.isabs(job.command[0]):
                yield _Need("program", state / job.command[0], f"the Command of {name}; give it a WorkingDirectory")
        for file in (*(each.file for each in job.environments), job.hook and job.hook.secret_file):
            if file:
                yield _Need("file", state / file, f"a secret file of {name}")
    for name, webhook in http_webhooks(configuration.webhooks).items():
        for credential in filter(None, (webhook.url, webhook.secret)):
            is_written = bool(plan.new_alerts) and credential.text == str(plan.layout.alert_url)
            if credential.key.endswith("File") and not is_written:
                yield _Need("file", state / credential.text, f"the {credential.key} of the webhook {name}")
