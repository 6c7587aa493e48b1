"""The proxy variables that a runner passes to its containers, with `SlimFaas__PassProxyVariables`.

Docker's command line and Compose add them to the containers that they create, such as the node's. The engine does not.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Final

from slimjobs.core.orchestrators.process.states import Program

_NAMES: Final = ("http_proxy", "https_proxy", "ftp_proxy", "all_proxy", "no_proxy")


def inherited_variables(environment: Mapping[str, str], program: Program) -> dict[str, str]:
    """The proxy variables in `environment` that the job does not set itself.

    Tools prefer different spellings, so a job that sets `HTTP_PROXY` does not inherit `http_proxy` either.
    """
    names = set(_NAMES) - {name.lower() for name, _ in program.environment}
    return {name: value for name, value in environment.items() if value and name.lower() in names}


def is_proxy_variable(name: str) -> bool:
    return name.lower() in _NAMES


def hosts_in(urls: str) -> list[str]:
    """The hosts of URLs that are separated by commas."""
    return [host.strip("[]") for host in re.findall(r"://(\[[^\]]+\]|[^:/,]+)", urls)]


def with_direct_hosts(variables: Mapping[str, str], hosts: Iterable[str]) -> dict[str, str]:
    """The variables, with these hosts added to the ones that bypass the proxy."""
    listed = variables.get("no_proxy") or variables.get("NO_PROXY", "")
    if listed == "*":  # the wildcard only counts if it stands alone
        return dict(variables)
    return {**variables, **dict.fromkeys(("no_proxy", "NO_PROXY"), ",".join(filter(None, (listed, *hosts))))}


def logins(variables: Mapping[str, str]) -> set[str]:
    """Each `user:password` in the URLs of these proxies."""
    matches = (re.match(r"(.*:.+)@", url.split("://", 1)[-1]) for url in variables.values())
    return {match[1] for match in matches if match}
