"""Nodes that believe they run in a pod.

They get a pod's name, its variables, and the files of a service account that the test makes. Each has its own address,
to which the names of the headless service resolve.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from tests.support.builds import Build
from tests.support.forking import forkable
from tests.support.nodes import Node, configuration
from tests.support.ports import free_port

PEER_PORT: Final = free_port()
"""All pods of a StatefulSet use one port."""

# `slimjobs serve`, with what the command line cannot set: the service account, and the network of the pod. In that
# network, the pod with ordinal 2 is at 127.0.1.3.
SERVE: Final = """
import os
import re
import socket
import sys
from pathlib import Path

resolve = socket.getaddrinfo

def resolve_in_pod(host, *arguments, **named):
    name = os.fsdecode(host or os.environ["SlimData__Name"])
    pod = re.fullmatch(r"[^.]+-([0-9]+)([.][^.]+[.][^.]+[.]svc)?", name)
    return resolve(host if pod is None else f"127.0.1.{1 + int(pod[1])}", *arguments, **named)

socket.getaddrinfo = resolve_in_pod
from slimjobs.deploy.cli.arguments.options import load_settings
from slimjobs.deploy.exits import CommandError
from slimjobs.http.lean_imports import import_web_framework
import_web_framework()
from slimjobs.deploy.server.serve import serve_until_stopped
try:
    serve_until_stopped(load_settings({}), Path(sys.argv[1]))
except CommandError as error:
    sys.stderr.write(f"{error}\\n")
    sys.exit(error.code)
"""


def in_pod(service_account: Path) -> Build:
    """The working tree, in a pod that has this service account."""
    return Build("pod", (*forkable(SERVE), str(service_account)))


def pod(name: str, directory: Path, service_account: Path, environment: Mapping[str, str], **settings: str) -> Node:
    """A node in a pod of this name, for a `with` statement."""
    given = {"SlimData__Name": name, "SlimData__Directory": str(directory)}
    given["SlimFaas__JobsConfiguration"] = configuration({"echo": {"Command": ["/bin/echo"]}})
    if "SlimData__Peers" not in {**environment, **settings}:
        given["SlimData__Port"] = str(PEER_PORT)
    return Node({**given, **environment, **settings}, build=in_pod(service_account))
