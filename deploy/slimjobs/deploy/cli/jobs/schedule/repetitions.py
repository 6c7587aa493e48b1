"""Keeps a repeated command silent if the command changes nothing.

A crontab sets the schedule `* 3 * * *` every hour. The service advises against that expression in every response, and
cron mails whatever is on stderr. So only the first command prints the advice.

The responses to a replacement and to a pause do not say whether they have changed anything, so the commands read the
schedule first. A change of only a value that is hidden from the caller goes unnoticed.
"""

from __future__ import annotations

from typing import Final

from slimjobs.client import Client, ClientError
from slimjobs.deploy.cli.client import Row

_KEYS_OF_THE_SERVICE: Final = frozenset(
    {"Owner", "Ended", "PassedOver", "NextExecutionTimestamp", "LastExecutionTimestamp", "LastOutcome", "Warnings"}
    | {"CatchUpOf", "UnlistedTimes", "UnknownUntil", "CannotRun", "Version"}
)


def settings_of(schedule: Row) -> Row:
    """A schedule's JSON without the keys that can change although its settings stay the same."""
    return {key: value for key, value in schedule.items() if key not in _KEYS_OF_THE_SERVICE}


def is_paused(client: Client, job: str, schedule: str) -> bool:
    """False if the schedule cannot be read, since that must not keep anybody from pausing it."""
    try:
        return client.get_schedule(job, schedule).paused
    except ClientError:
        return False
