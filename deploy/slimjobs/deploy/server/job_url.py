"""How a job reaches the service that runs it: the variables that `slimjobs` commands inside the job need."""

from __future__ import annotations

import socket

from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.core.configuration.settings.stateful_set import StatefulSet
from slimjobs.core.job_context import CERTIFICATE_VARIABLE, URL_VARIABLE, Variables
from slimjobs.core.surroundings import in_container


def service_variables(settings: Settings, port: int, stateful_set: StatefulSet | None) -> Variables:
    """The variables for a node that listens on this port; none if it cannot know an address that its jobs reach."""
    if settings.url_for_jobs is not None:
        return ((URL_VARIABLE, settings.url_for_jobs),)
    certificate = settings.http_tls_certificate
    scheme = "http" if certificate is None else "https"
    if settings.orchestrator is OrchestratorKind.KUBERNETES:
        return () if stateful_set is None else ((URL_VARIABLE, f"{scheme}://{_service_host(stateful_set)}:{port}"),)
    host = {None: "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1"}.get(settings.http_host, settings.http_host or "")
    is_docker = settings.orchestrator is OrchestratorKind.DOCKER
    if is_docker and host != settings.http_host and in_container():
        host = socket.gethostname()  # the runner replaces its own by a name that lasts longer
    url = URL_VARIABLE, f"{scheme}://{f'[{host}]' if ':' in host else host}:{port}"
    # A certificate is rarely issued for this address. Commands accept the one of a local node under any name.
    return (url,) if certificate is None or is_docker else (url, (CERTIFICATE_VARIABLE, str(certificate.absolute())))


# The manifests and the chart have a Service NAME for clients beside the headless NAME-nodes, which also lists pods that
# are not ready. Of any other installation, only the StatefulSet's own Service is known to exist.
def _service_host(stateful_set: StatefulSet) -> str:
    has_client_service = stateful_set.service.replace("-nodes", "") == stateful_set.name  # an overlay may add a suffix
    return f"{stateful_set.name if has_client_service else stateful_set.service}.{stateful_set.namespace}.svc"
