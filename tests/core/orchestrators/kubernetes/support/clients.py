"""How the product reaches a mock API server: with the service account of a pod, or with a kubeconfig."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from slimjobs.core.orchestrators.kubernetes.api_server.access import Access, find_access
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, open_api
from slimjobs.core.orchestrators.kubernetes.runs.jobs import KubernetesJobs, open_jobs
from slimjobs.core.orchestrators.kubernetes.status.ownership import Ownership
from tests.eventlog.transport.support.certificates import KEY, openssl
from tests.support.api_server import ApiServer, stateful_set, write_kubeconfig


class Certificate(NamedTuple):
    """A self-signed certificate for `localhost`, with the key usages that Python 3.13 requires of an authority."""

    file: Path
    key: Path

    @classmethod
    def made(cls, directory: Path) -> Certificate:
        made = cls(directory / "localhost.pem", directory / "localhost.key")
        use = ("-addext", "subjectAltName=DNS:localhost", "-addext", "keyUsage=critical,digitalSignature,keyCertSign")
        openssl("req", "-x509", *KEY, "-keyout", made.key, "-out", made.file, "-subj", "/CN=localhost", *use)
        return made


class PodApiServer(ApiServer):
    """An HTTPS server, with the variables (`environment`) and the files (`service_account`) by which a pod finds it."""

    def __init__(self, certificate: Certificate, directory: Path) -> None:
        super().__init__(certificate)
        self.environment = {"KUBERNETES_SERVICE_HOST": "localhost", "KUBERNETES_SERVICE_PORT": str(self.server_port)}
        self.service_account = directory
        (directory / "ca.crt").write_bytes(certificate.file.read_bytes())
        (directory / "token").write_text("a-token\n")
        (directory / "namespace").write_text("demo\n")


@pytest.fixture
def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[PodApiServer]:
    """A server that runs during the test. It knows one StatefulSet with three replicas."""
    monkeypatch.setenv("no_proxy", "localhost")
    directory = tmp_path / "serviceaccount"
    directory.mkdir()
    with PodApiServer(Certificate.made(tmp_path), directory).running() as server:
        server.respond_with(stateful_set())
        yield server


@asynccontextmanager
async def jobs_of(api: ApiServer, directory: Path, ownership=Ownership) -> AsyncIterator[KubernetesJobs]:
    """The orchestrator, connected to this server, in the namespace `demo`."""
    async with connected_to(api, directory) as opened, open_jobs(opened, "demo", ownership) as jobs:
        yield jobs


@asynccontextmanager
async def connected_to(api: ApiServer, directory: Path) -> AsyncIterator[Api]:
    """Run the server, and open a client of it."""
    with api.running():
        async with open_api(access_to(api.url, directory, {"token": "a-token"})) as opened:
            yield opened


def access_to(
    address: str, directory: Path, user: Mapping[str, object] | None = None, authority: Path | None = None
) -> Access:
    """Access by a kubeconfig with this user. By default, its token is in a separate file."""
    (directory / "token").write_text("first\n")
    user = {"tokenFile": str(directory / "token")} if user is None else user
    kubeconfig = write_kubeconfig(directory / "kubeconfig", address, user, authority)
    return find_access({"KUBECONFIG": str(kubeconfig)}, directory)
