"""What cron takes from the machine: the account, the time zone and the programs."""

from __future__ import annotations

import os
import pwd
import re
import shutil
import zoneinfo
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.core.configuration.cron.zones import is_time_zone
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.eventlog import paths

CRON_PATH: Final = "/usr/bin:/bin"

_LOCALE_VARIABLE: Final = re.compile(r"""(?m)^[ \t]*(?:export )?(LANG|LANGUAGE|LC_[A-Z]+)=["']?([\w.@:-]+)""")


class CronDefaults(NamedTuple):
    """What holds for a crontab that sets no variables."""

    user: str
    home: str
    zone: str | None  # None if the machine's zone has no known name
    bash: str | None  # its path, if it is installed
    locale: tuple[tuple[str, str], ...] = ()  # `LANG` and the like, with their values


def cron_defaults() -> CronDefaults:
    """The defaults for the current user. Like cron, this ignores the caller's `HOME` and `TZ`."""
    try:
        account = pwd.getpwuid(os.getuid())
    except KeyError:
        raise CommandError(
            ExitCode.USAGE, f"the user id {os.getuid()} has no account; run this as the crontab's owner"
        ) from None
    bash = shutil.which("bash", path="/bin:/usr/bin:/usr/local/bin")
    etc = Path("/etc")
    return CronDefaults(account.pw_name, account.pw_dir, machine_zone(etc), bash, machine_locale(etc))


def machine_locale(etc: Path) -> tuple[tuple[str, str], ...]:
    """The variables of the locale. The first file is systemd's, and Debian's cron reads the others in this order."""
    variables: dict[str, str] = {}
    for name in ("locale.conf", "environment", "default/locale"):
        with suppress(OSError):
            variables.update(_LOCALE_VARIABLE.findall((etc / name).read_text(errors="replace")))
    return tuple(variables.items())


def machine_zone(etc: Path) -> str | None:
    """The name of the zone in `localtime`, which is a link or a copy. The file `timezone` may be outdated."""
    localtime = etc / "localtime"
    if not paths.exists(localtime):
        return "UTC"
    if is_time_zone(linked := str(localtime.resolve()).rpartition("/zoneinfo/")[2].removeprefix("posix/")):
        return linked
    names, rules = sorted(zoneinfo.available_timezones()), localtime.read_bytes()
    with suppress(OSError):
        names.insert(0, (etc / "timezone").read_text(errors="replace").strip())
    for name in filter(is_time_zone, names):
        for folder in zoneinfo.TZPATH:
            with suppress(OSError):
                if Path(folder, name).read_bytes() == rules:
                    return name
    return None


def is_only_a_user(word: str, path: str) -> bool:
    """Whether the word names an account, and no program on this search path. `sync` is often both."""
    try:
        pwd.getpwnam(word)
    except KeyError:
        return False
    return shutil.which(word, path=path) is None
