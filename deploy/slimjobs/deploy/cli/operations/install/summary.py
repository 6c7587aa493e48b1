"""The summary that is printed after an installation."""

from __future__ import annotations

from collections.abc import Iterator

from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.deploy.cli.installed.endpoint import ADMINISTRATOR
from slimjobs.deploy.cli.operations.install.plan import Plan
from slimjobs.deploy.cli.operations.install.services import url_of
from slimjobs.deploy.cli.operations.install.settings_file import can_enforce_resources


def summary_lines(plan: Plan) -> Iterator[str]:
    """Where things are, and how to sign in."""
    layout, url = plan.layout, url_of(plan.settings)
    jobs = layout.jobs / plan.file_names[0] if len(plan.file_names) == 1 else layout.jobs
    yield f"slimjobs is ready. Jobs run as the user {plan.user}."
    yield f"  Dashboard:  {url}"
    yield f"  Jobs:       {jobs} (edit this copy; changes apply at once)"
    yield f"  Settings:   {layout.settings}"
    has_processes = plan.settings.orchestrator is OrchestratorKind.PROCESS
    if has_processes and any(
        job.command and not job.working_directory for job in plan.configuration.definitions.values()
    ):
        yield f"  Directory:  {layout.state}, for jobs without a WorkingDirectory"
    if plan.settings.access_token_file == layout.tokens:
        yield ""
        yield "Run commands with sudo, such as `sudo slimjobs status`. The dashboard and other users need a token:"
        yield f"  export SLIMJOBS_TOKEN=$(sudo sed -n 's/^{ADMINISTRATOR}://p' {layout.tokens})"
    if url != "http://127.0.0.1:5000":
        yield f"  export SLIMJOBS_URL={url}"


def open_points(plan: Plan) -> Iterator[str]:
    """What is left to decide."""
    layout, settings = plan.layout, plan.settings
    if not plan.is_separated:
        yield (
            "Users: jobs share the node's user, so they can read its tokens and change its data. When no run is "
            "active, give the node its own: sudo slimjobs install --separate-users"
        )
    alerts = {name: each for name, each in plan.configuration.webhooks.items() if each.faults}
    if not alerts:
        has_notify = any(job.notify for job in plan.configuration.definitions.values())
        subject = "a job without Notify" if has_notify else "a job"
        yield f"Alerts: nobody will be told when {subject} fails. Add them: sudo slimjobs install --alert-url-file FILE"
    elif not any(each.output_lines for each in alerts.values()):
        yield (
            "Output in alerts: they have none, since it may contain secrets. To include it, add `OutputLines: 20` to "
            f"the webhook {next(iter(alerts))} in {layout.jobs}"
        )
    commands = (" ".join((*job.command, *job.args)) for job in plan.configuration.definitions.values())
    if not any("cluster backup" in each for each in commands):
        yield f"Backups: no job takes any. Schedule `slimjobs cluster backup`, and save {layout.etc}"
    if settings.orchestrator is OrchestratorKind.PROCESS and not settings.enforce_resources:
        cause = "SlimFaas__EnforceResources is off" if can_enforce_resources(layout) else "that needs cgroup v2"
        yield f"Limits: the Resources of jobs are not enforced, since {cause}"
