"""The uid of an object has the form of a UUID: four groups with the id of its run, and a random one.

Files and stored outputs are named by uid. So they can be found by the run's id after the history has dropped the run.
The uids of releases up to 0.4.0 are random throughout.
"""

from __future__ import annotations

import os

from slimjobs.eventlog.events.runs import RunId


def uid_prefix(run: RunId) -> str:
    """The prefix of the uids of this run's objects."""
    return f"{run[:4].hex()}-{run[4:].hex('-', 2)}-"


def new_uid(run: RunId) -> str:
    return uid_prefix(run) + os.urandom(6).hex()
