"""Detects the facts about a node's machine on which defaults of settings depend."""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.settings.earlier_variables import EARLIER_DIRECTORY
from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.surroundings import POD_VARIABLE, in_container
from slimjobs.eventlog import paths

# Where the kubelet mounts a pod's service account (Kubernetes, "Accessing the Kubernetes API from a Pod").
SERVICE_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")

_DEFAULT_DIRECTORY_MARKS: Final = ("data/identity", "data/objects")
"""Paths that show that the default directory is in use: a file of every log, and the folder of a shared runner."""


def detect_environment(environment: Mapping[str, str], service_account: Path = SERVICE_ACCOUNT) -> Environment:
    """Find this machine's name, the pod's service account, and whether stderr is a terminal."""
    try:
        namespace = (service_account / "namespace").read_text("utf-8").strip() or None
    except OSError, UnicodeDecodeError:
        namespace = None
    return Environment(
        host_name=socket.gethostname() or "localhost",
        in_pod=POD_VARIABLE in environment and os.path.exists(service_account / "token"),
        namespace=namespace,
        in_container=in_container(),
        on_terminal=sys.stderr.isatty(),
        default_directory_used=EARLIER_DIRECTORY in environment and any(map(paths.exists, _DEFAULT_DIRECTORY_MARKS)),
    )
