"""The official client without its models: they are a thousand classes, and we decode the few objects that we need.

The cost is in what the packages' `__init__` modules import. So the packages are put into `sys.modules` without being
executed. An import of one of their modules finds the package there, and runs that module alone.

Measured in a node: 0.9 MiB, where importing the same names the usual way costs 16. After its first request, a node
keeps 3.0 MiB, most of it for Python's TLS.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import cache
from importlib.util import find_spec, module_from_spec
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from kubernetes.client.configuration import Configuration
    from kubernetes.config.incluster_config import InClusterConfigLoader

# `kubernetes.client` may be executed: it imports names only when they are used.
SKIPPED_PACKAGES: Final = ("kubernetes", "kubernetes.config", "kubernetes.utils")


class LeanClient(NamedTuple):
    """The client's settings, the loader that fills them from a pod's service account, and the errors of both."""

    configuration: type[Configuration]
    account: type[InClusterConfigLoader]
    failures: tuple[type[Exception], ...]


@cache
def lean_client() -> LeanClient:
    """Import these parts at the first call: a node that needs no API server does not pay for them."""
    for name in SKIPPED_PACKAGES:
        if name not in sys.modules:
            spec = find_spec(name)
            assert spec is not None, name
            sys.modules[name] = module_from_spec(spec)
    from kubernetes.client.configuration import Configuration
    from kubernetes.config.config_exception import ConfigException
    from kubernetes.config.incluster_config import InClusterConfigLoader
    from urllib3.exceptions import HTTPError

    # Unreadable files raise OSError, an unusable token or address ValueError.
    failures = (ConfigException, HTTPError, OSError, ValueError)
    return LeanClient(Configuration, InClusterConfigLoader, failures)


def kubeconfig_loader() -> tuple[tuple[type[Exception], ...], Callable[..., None]]:
    """The function that loads a kubeconfig, and its additional errors. Costs 14 MiB, since it imports OAuth."""
    lean_client()
    from kubernetes.config.kube_config import load_kube_config
    from yaml import YAMLError

    return (YAMLError, KeyError, TypeError, AttributeError), load_kube_config
