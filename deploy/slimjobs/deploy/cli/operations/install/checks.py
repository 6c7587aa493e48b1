"""Finds what would keep the planned services or their jobs from working. It changes nothing."""

from __future__ import annotations

import errno
import shutil
import socket
from collections.abc import Iterator

from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.core.node.access.tokens import AccessTokens
from slimjobs.deploy.cli.operations.install import services
from slimjobs.deploy.cli.operations.install.accounts import home_of
from slimjobs.deploy.cli.operations.install.conversion import StopIdleServices
from slimjobs.deploy.cli.operations.install.crontabs import crontab_problems
from slimjobs.deploy.cli.operations.install.imported_jobs import wrong_user_problems
from slimjobs.deploy.cli.operations.install.package import REINSTALL
from slimjobs.deploy.cli.operations.install.plan import Plan
from slimjobs.deploy.cli.operations.install.root_files import path_weakness, tree_weakness
from slimjobs.deploy.cli.operations.install.units import search_path
from slimjobs.eventlog import paths
lazy from slimjobs.http.server import CertificateUnusable, ServerCertificate


def problems_of(plan: Plan) -> Iterator[str]:
    """The problems besides those that the `probes` find, each with its remedy."""
    package = plan.package
    weakness = path_weakness(package.program) or path_weakness(package.interpreter) or tree_weakness(package.folders)
    if weakness:
        yield f"{weakness}, but only root may change the package and its Python; {REINSTALL}"
    yield from _port_problems(plan)
    for step in plan.steps:
        if isinstance(step, StopIdleServices):
            yield from step.problems()
    yield from crontab_problems(plan.configuration, plan.user, plan.layout)
    yield from wrong_user_problems(plan)


def content_problems(plan: Plan) -> Iterator[str]:
    """Mistakes in the tokens and in the files for HTTPS. A running node tolerates them, but would not start again.

    Root reads these files, so the probes must have shown that the node may read them too.
    """
    home, settings = home_of(plan.node_user, plan.layout), plan.settings
    if settings.access_token_file and paths.is_file(tokens := home / settings.access_token_file):
        yield from AccessTokens(tokens).problems
    pair = [home / each for each in (settings.http_tls_certificate, settings.http_tls_key) if each]
    if pair and all(paths.is_file(each) for each in pair):
        try:
            ServerCertificate(*pair)
        except CertificateUnusable as error:
            yield str(error)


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
