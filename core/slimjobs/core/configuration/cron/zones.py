"""The names of time zones, and which data their rules come from.

Python prefers the system's data to the package `tzdata`, even on a machine that has not been updated for years. So
importing this module puts the newer of the two first. Every program that computes scheduled times imports it.
"""

from __future__ import annotations

import functools
import re
import zoneinfo
from contextlib import suppress
from pathlib import Path

import tzdata  # type: ignore[import-untyped]  # only its version and location are used

from slimjobs.core.configuration.nearest import is_typo
from slimjobs.core.json.tree import printable


def is_time_zone(name: str) -> bool:
    """Whether the IANA data of this machine (or of the tzdata package) has a time zone of this name."""
    return name == "UTC" or name in _time_zones()


def time_zone_complaint(name: str) -> str | None:
    """Why this is not a time zone, for a message; None if it is one."""
    if is_time_zone(name):
        return None
    return f"'{printable(name)}' is not an IANA time zone such as Europe/Paris or UTC{_hint(name[:100])}"


# Do not suggest the most similar name: that would be Asia/Beirut for Asia/Beijing, and EST for CEST.
def _hint(name: str) -> str:
    """Suggest a zone for a UTC offset, or for a city, another spelling or a typo that fits exactly one zone."""
    offset = re.fullmatch(r"(?:UTC|GMT)? ?([+-])([0-9]{1,2})(?::?00)?", name.strip().upper())
    if offset is not None:
        hours = int(offset[1] + offset[2])
        zone = f"Etc/GMT{-hours:+}" if hours else "UTC"
        note = " (the sign in its name is inverted)" if hours else ""
        return f"; '{zone}' has this offset all year{note}" if is_time_zone(zone) else ""
    if re.search("[0-9]", name):
        return ""
    written = _letters(name)
    zones = {_letters(zone): zone for zone in _time_zones() if not re.search("[0-9]", zone)}
    meant = [zone for key, zone in zones.items() if key == written]
    meant = meant or [zone for key, zone in zones.items() if key.endswith(f"/{written}")]
    meant = meant or [zone for key, zone in zones.items() if "/" in key and "etc/" not in key and is_typo(written, key)]
    return f"; did you mean '{meant[0]}'?" if len(meant) == 1 else ""


def _letters(name: str) -> str:
    return re.sub("[^a-z/]", "", name.lower().replace("\\", "/"))


@functools.cache
def _time_zones() -> frozenset[str]:
    # "localtime" is the setting of this machine, on which the nodes of a cluster need not agree.
    return frozenset(zoneinfo.available_timezones()) - {"localtime"}


def _prefer_newer_data() -> None:
    """Search the package first if the system's data is older. Data that does not name its version stays first."""
    for folder in zoneinfo.TZPATH:
        with suppress(OSError), Path(folder, "tzdata.zi").open("rb") as file:
            version = re.match(rb"# version ([0-9]{4}[a-z]+)", file.readline(100))
            if version is not None and version[1].decode() < tzdata.IANA_VERSION:
                zoneinfo.reset_tzpath([Path(tzdata.__file__).absolute().with_name("zoneinfo"), *zoneinfo.TZPATH])
            return


_prefer_newer_data()
