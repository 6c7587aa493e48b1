"""The uid of an object has the form of a UUID: four groups with the id of its run, and a random one.

Files and stored outputs are named by uid. So they can be found by the run's id after the history has dropped the run.
The uids of releases up to 0.4.0 are random throughout.
"""

from __future__ import annotations

import os
import re
from typing import Final

from slimjobs.eventlog.events.runs import RunId

_FILE_NAME: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\..+")


def uid_prefix(run: RunId) -> str:
    """The prefix of the uids of this run's objects."""
    return f"{run[:4].hex()}-{run[4:].hex('-', 2)}-"


def is_named_by_uid(name: str) -> bool:
    """Whether a file belongs to an object. A runner removes no others, since they may be a project's."""
    return _FILE_NAME.fullmatch(name) is not None


def new_uid(run: RunId) -> str:
    return uid_prefix(run) + os.urandom(6).hex()
