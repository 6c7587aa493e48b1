"""Whether this process runs in a pod or container. Commands ask that too, so this imports nothing of the node."""

import os
from typing import Final

POD_VARIABLE: Final = "KUBERNETES_SERVICE_HOST"
"""The kubelet sets it in every container."""


def in_container() -> bool:
    """Whether this process runs in a container of Docker or Podman."""
    return os.path.exists("/.dockerenv") or os.path.exists("/run/.containerenv")
