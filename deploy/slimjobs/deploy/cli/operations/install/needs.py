"""The files and folders that the settings and the configuration name, by the service that opens them."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Literal, NamedTuple

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.fields.webhooks import Credential, http_webhooks
from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.deploy.cli.operations.install.layout import Layout
from slimjobs.eventlog import paths


class Need(NamedTuple):
    """A path that a service must be able to use."""

    verb: Literal["enter", "list", "read", "write in", "execute"]
    """What the service does with it."""
    path: Path
    """An absolute path."""
    purpose: str
    """Completes "which is" in a message."""
    is_private: bool = False
    """Whether it has a secret of the node, which jobs must not read."""


def job_needs(configuration: Configuration, settings: Settings, layout: Layout) -> Iterator[Need]:
    """What the runner and the jobs open."""
    state = layout.state
    for name, job in configuration.definitions.items():
        if settings.orchestrator is OrchestratorKind.PROCESS:
            if job.working_directory and Path(job.working_directory) != state:
                yield Need("enter", Path(job.working_directory), f"the WorkingDirectory of {name}")
            elif job.command and "/" in job.command[0] and not os.path.isabs(job.command[0]):
                yield Need("execute", state / job.command[0], f"the Command of {name}; give it a WorkingDirectory")
            words = " ".join((*job.command, *job.args)).split()
            uses_sudo = "sudo" in map(os.path.basename, words)
            for word in words:
                if word.startswith(f"{layout.etc}/") and os.path.isfile(word) and not uses_sudo:
                    yield Need("read", Path(word), f"named in the Command of {name}")
        for file in filter(None, (each.file for each in job.environments)):
            yield Need("read", state / file, f"a secret file of {name}")


def configuration_needs(configuration: Configuration, names: Iterable[str], layout: Layout) -> Iterator[Need]:
    """The installed files of the configuration, and their folder."""
    has_secrets = _has_secrets(configuration)
    yield Need("list", layout.jobs, "the folder of the configuration")
    for name in names:
        yield Need("read", layout.jobs / name, "a file of the configuration", is_private=has_secrets)


def originals(configuration: Configuration, source: Path, alert_url: Path | None, layout: Layout) -> Iterator[Need]:
    """The user's files with secrets of the node, of which the installation gets copies."""
    if source != layout.jobs and _has_secrets(configuration):
        yield Need("list" if paths.is_dir(source) else "read", source.absolute(), "the URL or secret of a webhook")
    if alert_url is not None and paths.is_file(alert_url) and alert_url.resolve() != layout.alert_url:
        yield Need("read", alert_url.resolve(), "the alert URL")


def _has_secrets(configuration: Configuration) -> bool:
    return any(each.key in ("Url", "Secret") for _, each in _credentials(configuration))


def trusted_certificates(variables: Mapping[str, str]) -> Iterator[Need]:
    """The private CAs with which the node verifies its webhooks. OpenSSL ignores a path that does not exist."""
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        if (path := Path(variables.get(name, ""))).is_absolute() and paths.exists(path):
            yield Need("enter" if paths.is_dir(path) else "read", path, name)


def node_needs(configuration: Configuration, settings: Settings, home: Path) -> Iterator[Need]:
    """The other files that the node reads. Relative paths start at `home`."""
    for path, purpose, is_private in (
        (settings.access_token_file, "the file of tokens", True),
        (settings.http_tls_certificate, "the certificate for HTTPS", False),
        (settings.http_tls_key, "the key for HTTPS", True),
        (settings.tls_authority, "the CA of the nodes", False),
        (settings.tls_certificate, "the certificate for other nodes", False),
        (settings.tls_key, "the key for other nodes", True),
    ):
        if path is not None:
            yield Need("read", home / path, purpose, is_private)
    for owner, credential in _credentials(configuration):
        if credential.key.endswith("File"):
            yield Need("read", home / credential.text, f"the {credential.key} of {owner}", is_private=True)


def folders_outside(home: Path, settings: Settings) -> Iterator[Need]:
    """The folders that a node with a user of its own needs outside its `home`."""
    if not settings.directory.is_relative_to(home):
        yield Need("enter", next(filter(paths.exists, settings.directory.parents)), "above the data directory")
    if settings.backup_directory and not (home / settings.backup_directory).is_relative_to(home):
        yield Need("write in", settings.backup_directory, "SlimData__BackupDirectory")


def _credentials(configuration: Configuration) -> Iterator[tuple[str, Credential]]:
    """The URLs and secrets of hooks and webhooks, each after the words for its owner."""
    for name, job in configuration.definitions.items():
        if job.hook and job.hook.secret_file:
            yield f"the hook of {name}", Credential("SecretFile", job.hook.secret_file)
    for name, webhook in http_webhooks(configuration.webhooks).items():
        for credential in filter(None, (webhook.url, webhook.secret)):
            yield f"the webhook {name}", credential
