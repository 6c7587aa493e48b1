"""The request that creates the container of an object's next attempt. It may contain secrets, so it is never logged."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from slimjobs.core import job_context
from slimjobs.core.orchestrators.containers import proxies
from slimjobs.core.orchestrators.containers.own_container import Placement
from slimjobs.core.orchestrators.containers.programs import ContainerSpec, spec_of
from slimjobs.core.orchestrators.expansion import expand
from slimjobs.core.orchestrators.process.run_drivers import RunnerSettings
from slimjobs.core.orchestrators.process.states import RunObject
from slimjobs.eventlog.events.runs import run_id_text

CLUSTER_LABEL: Final = "slimfaas-cluster"
RUNNER_LABEL: Final = "slimfaas-runner"
OBJECT_LABEL: Final = "slimfaas-object"
UID_LABEL: Final = "slimfaas-object-uid"
ATTEMPT_LABEL: Final = "slimfaas-attempt"

RESULT_FILE: Final = "/slimfaas-result"
NO_NEW_PRIVILEGES: Final = "no-new-privileges"

_CPU_PERIOD_MICROSECONDS: Final = 100_000
_MIN_MILLICORES: Final = 10  # the kernel's smallest quota is 1 ms

_MIN_LOG_MEGABYTES: Final = 16
_LOG_FACTOR: Final = 4
"""The engine's log file holds this multiple of the output that the runner keeps, since it adds a time to each line."""


def container_name(run: RunObject) -> str:
    return f"{run.name}-{run.last_attempt + 1}"


def networks_of(spec: ContainerSpec, placement: Placement) -> tuple[str, ...]:
    """The networks of a job. It is created in the first, and must be connected to the others."""
    return (spec.options.network,) if spec.options.network else placement.networks or ("bridge",)


def create_request(
    run: RunObject,
    runner: str,
    placement: Placement,
    secrets: Mapping[str, str],
    settings: RunnerSettings,
    environment: Mapping[str, str],
) -> dict[str, object]:
    """`environment` is the runner's own."""
    spec = spec_of(run.program)
    network = networks_of(spec, placement)[0]
    context = _context(run, placement, network)
    if settings.pass_proxy_variables:
        nodes = proxies.hosts_in(context.get(job_context.URL_VARIABLE, ""))
        with_exceptions = proxies.with_direct_hosts(environment, (*nodes, *spec.depends_on))
        context |= proxies.inherited_variables(with_exceptions, run.program)
    variables = _environment(run, context, secrets)
    host: dict[str, object] = {
        "RestartPolicy": {"Name": "no"},
        "SecurityOpt": [NO_NEW_PRIVILEGES] if settings.no_new_privileges else [],
        "NetworkMode": network,
        "Binds": spec.options.mounts,
        "LogConfig": _log_config(settings.max_output_bytes),
    }
    if spec.memory_bytes:
        host |= {"Memory": spec.memory_bytes, "MemorySwap": spec.memory_bytes}  # the sum of both, so no swap
    if spec.millicores:  # unlike NanoCpus, a quota may exceed the machine's processors
        quota = max(spec.millicores, _MIN_MILLICORES) * _CPU_PERIOD_MICROSECONDS // 1000
        host |= {"CpuPeriod": _CPU_PERIOD_MICROSECONDS, "CpuQuota": quota}
    request = {
        "Image": spec.image,
        "Entrypoint": [expand(each, variables) for each in spec.command],
        "Cmd": [expand(each, variables) for each in spec.args],
        "Env": [f"{name}={value}" for name, value in variables.items()],
        "WorkingDir": run.program.working_directory,
        "User": spec.options.user,
        "HostConfig": host,
        "Labels": {
            "slimfaas-job-name": spec.job,
            "slimfaas-job-element-id": run_id_text(run.run),
            CLUSTER_LABEL: run.cluster,
            RUNNER_LABEL: runner,
            OBJECT_LABEL: run.name,
            UID_LABEL: run.uid,
            ATTEMPT_LABEL: str(run.last_attempt + 1),
        },
    }
    return {key: value for key, value in request.items() if value}  # an empty value would replace the image's


# The engine's default driver may be one that cannot be read back, or that sends unmasked output elsewhere.
def _log_config(max_output_bytes: int) -> dict[str, object]:
    """The container's log settings. Podman ignores `max-file`, and empties its one file when that is full."""
    megabytes = max(_MIN_LOG_MEGABYTES, _LOG_FACTOR * max_output_bytes // 1_000_000)
    return {"Type": "json-file", "Config": {"max-size": f"{megabytes}m", "max-file": "2"}}


def _environment(run: RunObject, context: Mapping[str, str], secrets: Mapping[str, str]) -> dict[str, str]:
    """A value can refer to the run's identity, its context and earlier variables. Nothing replaces the identity."""
    identity = {"SLIMFAAS_JOB_ID": run_id_text(run.run), "SLIMFAAS_JOB_PATH": run.path}
    if run.program.keep_result:
        identity[job_context.RESULT_VARIABLE] = RESULT_FILE
    variables = {**context, **identity}
    for name, value in run.program.environment:
        if name not in identity:
            variables[name] = secrets[name] if name in secrets else expand(value, variables)
    return variables


def _context(run: RunObject, placement: Placement, network: str) -> dict[str, str]:
    """The run's context, with the node's URL as the container reaches it. Loopback needs the host's network."""
    context = dict(run.program.context) | {job_context.ATTEMPT_VARIABLE: str(run.last_attempt + 1)}
    url = context.pop(job_context.URL_VARIABLE, "")
    if placement.address:
        url = url.replace(f"://{placement.host_name}:", f"://{placement.address}:")
    if url and (network == "host" or not re.match(r"https?://(127\.|\[::1\]|localhost:)", url)):
        context[job_context.URL_VARIABLE] = url
    return context
