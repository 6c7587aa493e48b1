"""The users and groups of the services."""

from __future__ import annotations

import grp
import pwd
from collections.abc import Iterator
from pathlib import Path

from slimjobs.deploy.cli.operations.install.layout import Layout
from slimjobs.deploy.cli.operations.install.steps import Run


def find_account(user: str) -> pwd.struct_passwd | None:
    """None if there is no such user."""
    try:
        return pwd.getpwnam(user)
    except KeyError:
        return None


def find_uid(user: str) -> int | None:
    """None if there is no such user."""
    return None if (account := find_account(user)) is None else account.pw_uid


def find_group(name: str) -> int | None:
    """The id of a group; None if there is no such group."""
    try:
        return grp.getgrnam(name).gr_gid
    except KeyError:
        return None


def home_of(user: str, layout: Layout) -> Path:
    """The folder in which the service of this user starts."""
    return layout.node_state if user == layout.node_user else layout.state


def account_steps(user: str, group: str, layout: Layout) -> Iterator[Run]:
    """The steps that create the user and the group, as far as they are missing."""
    if find_group(group) is None:
        yield Run(("groupadd", "--system", group))
    if find_account(user) is None:
        home = ("--no-create-home", "--home-dir", str(home_of(user, layout)))
        yield Run(("useradd", "--system", "--gid", group, *home, "--shell", "/usr/sbin/nologin", user))
