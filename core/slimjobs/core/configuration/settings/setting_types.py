"""The types of settings. Each parses a string, and has a short description of what it accepts."""

from __future__ import annotations

import enum
import ipaddress
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from slimjobs.core.configuration.cron import is_time_zone
from slimjobs.core.configuration.quantities import NANO, parse_quantity
from slimjobs.core.configuration.settings.logs_url import PLACEHOLDERS, LogsUrl

Network = ipaddress.IPv4Network | ipaddress.IPv6Network

MAX_INTEGER: Final = 2**53

UNSET: Final = "\0"
"""A default that differs from every value, since no variable or flag can contain it."""


@dataclass(frozen=True)
class SettingType[T]:
    """How the text of a setting is read. `read` raises ValueError for what it does not accept."""

    description: str
    read: Callable[[str], T]


class Peer(msgspec.Struct, frozen=True):
    """A node of the cluster: its name and the address of its Raft port (a host name is resolved at every connect)."""

    name: str
    host: str
    port: int


class UnixAddress(msgspec.Struct, frozen=True):
    """The Unix socket of a shared runner."""

    path: Path


class LoopbackAddress(msgspec.Struct, frozen=True):
    """The port of a shared runner on this machine. It executes programs, so no other machine may reach it."""

    host: str
    port: int


RunnerAddress = UnixAddress | LoopbackAddress


def integer(minimum: int = 0, maximum: int = MAX_INTEGER, unit: str = "") -> SettingType[int]:
    """A whole number within bounds."""

    def read(text: str) -> int:
        if re.fullmatch(r"[0-9]{1,16}", text) is None or not minimum <= int(text) <= maximum:
            raise ValueError
        return int(text)

    up = "" if maximum == MAX_INTEGER else f" to {maximum}"
    return SettingType(f"a whole number{unit and f' of {unit}'}, {minimum}{up or ' or more'}", read)


def number(unit: str, above_zero: bool = False) -> SettingType[float]:
    """A number that is not negative, decimals allowed."""

    def read(text: str) -> float:
        if re.fullmatch(r"[0-9]{1,12}(\.[0-9]{1,9})?", text) is None or (above_zero and float(text) == 0):
            raise ValueError
        return float(text)

    return SettingType(f"a number of {unit}, {'above 0' if above_zero else '0 or more'}", read)


def byte_size(minimum: int, maximum: int = MAX_INTEGER) -> SettingType[int]:
    """A size in bytes: a whole number, alone or with a suffix (`256Ki`, `8Mi`, `8 MiB`, `1GB`)."""

    def read(text: str) -> int:
        amount = parse_quantity(text.removesuffix("B").replace(" ", ""))
        size, rest = divmod(amount.nanos, NANO)
        if rest or not minimum <= size <= maximum:
            raise ValueError
        return size

    bounds = f"at least {minimum} bytes" if maximum == MAX_INTEGER else f"{minimum} to {maximum} bytes"
    return SettingType(f"a size of {bounds} such as 262144, 256Ki or 2 MiB", read)


def port(minimum: int = 0) -> SettingType[int]:
    """A TCP port. 0, where it is accepted, means any free one."""
    return SettingType(f"a port, {minimum} to 65535", integer(minimum, 65535).read)


def one_of[E: enum.StrEnum](words: type[E]) -> SettingType[E]:
    """A value of an enumeration, in any case."""
    by_folded = {word.value.casefold(): word for word in words}

    def read(text: str) -> E:
        if text.casefold() not in by_folded:
            raise ValueError
        return by_folded[text.casefold()]

    return SettingType(" or ".join(word.value for word in words), read)


def matching(pattern: str, description: str) -> SettingType[str]:
    """A string that matches the pattern."""
    compiled = re.compile(pattern)

    def read(text: str) -> str:
        if compiled.fullmatch(text) is None:
            raise ValueError
        return text

    return SettingType(description, read)


def optional[T](kind: SettingType[T]) -> SettingType[T | None]:
    """The same type, but an empty string gives None."""
    return SettingType(kind.description, lambda text: kind.read(text) if text else None)


_URL: Final = r"https?://[^\s,/]+(/[^\s,]*)?"
URLS: Final = matching(f"{_URL}(,{_URL})*", "a URL with http or https, or several with commas")
BASE_URL: Final = matching(
    r"(?=[!-~]{1,500}$)https?://[^/?#@]+(/[^?#]*)?", "a URL such as https://jobs.example.com, without user, '?' or '#'"
)


def _boolean(text: str) -> bool:
    if text.lower() not in ("true", "false", "1", "0"):
        raise ValueError(text)
    return text.lower() in ("true", "1")


def _path(text: str) -> Path:
    if "\0" in text:
        raise ValueError
    return Path(text)


def _time_zone(text: str) -> str:
    if not is_time_zone(text):
        raise ValueError
    return text


def _networks(text: str) -> tuple[Network, ...]:
    if text.lower() == "none":
        return ()
    return tuple(ipaddress.ip_network(item.strip()) for item in text.split(",") if item.strip())


def _domains(text: str) -> tuple[str, ...]:
    names = tuple(item.strip().lower() for item in text.split(",") if item.strip())
    if not all(re.fullmatch(r"[a-z0-9_-]+(\.[a-z0-9_-]+)*", name) for name in names):
        raise ValueError
    return names


def _origins(text: str) -> tuple[str, ...]:
    """Origins as browsers send them: in lower case, and without a slash or the scheme's default port."""
    origins = [item.strip().lower().removesuffix("/") for item in text.split(",") if item.strip()]
    if not all(
        re.fullmatch(r"\*|[a-z][a-z0-9+.-]*://([a-z0-9_.-]+|\[[0-9a-f:.]+\])(:[0-9]+)?", each) for each in origins
    ):
        raise ValueError
    default_ports = {"http": ":80", "https": ":443"}
    return tuple(each.removesuffix(default_ports.get(each.partition(":")[0], "")) for each in origins)


def _host(text: str) -> str | None:
    if text == "*":
        return None
    if re.fullmatch(r"[A-Za-z0-9.:_%-]{1,253}", text) is None:
        raise ValueError
    return text


def _endpoint(text: str) -> tuple[str, int]:
    match = re.fullmatch(r"(?:\[([0-9A-Fa-f:.]+)\]|([A-Za-z0-9._-]+)):([0-9]{1,5})", text)
    if match is None:
        raise ValueError
    return match[1] or match[2], port(1).read(match[3])


def _peers(text: str) -> tuple[Peer, ...]:
    peers = []
    for item in filter(None, (part.strip() for part in text.split(","))):
        name, _, endpoint = item.partition("=")
        if re.fullmatch(NODE_NAME, name) is None:
            raise ValueError
        peers.append(Peer(name, *_endpoint(endpoint)))
    if len({peer.name for peer in peers}) < len(peers):
        raise ValueError
    return tuple(peers)


def _runner(text: str) -> RunnerAddress:
    if text.startswith("unix:") and len(text) > len("unix:"):
        return UnixAddress(_path(text.removeprefix("unix:")))
    host, number = _endpoint(text)
    if host != "localhost" and not ipaddress.ip_address(host).is_loopback:
        raise ValueError
    return LoopbackAddress(host, number)


NODE_NAME: Final = r"[A-Za-z0-9_]([A-Za-z0-9_.-]{0,251}[A-Za-z0-9_])?"

ANY_TEXT: Final = SettingType("any text", str)
BOOLEAN: Final = SettingType("true or false", _boolean)
PATH: Final = SettingType("a path", _path)
TIME_ZONE: Final = SettingType("an IANA time zone such as Europe/Paris", _time_zone)
NETWORKS: Final = SettingType("networks such as 10.0.0.0/8,fd00::/8 (no bits set beyond the mask), or none", _networks)
# `optional` does not fit here: a value of only spaces must mean no network, and only `UNSET` gives None.
TRUSTED_NETWORKS: Final = SettingType(NETWORKS.description, lambda text: None if text == UNSET else _networks(text))
DOMAINS: Final = SettingType("domains such as jobs.example.com,jobs.example.org (no ports)", _domains)
ORIGINS: Final = SettingType("origins such as https://app.example.com,http://localhost:3000, or *", _origins)
HOST: Final = SettingType("an address or host name of this machine, or * for all its addresses", _host)
PEERS: Final = SettingType("name=host:port,... with unique names", _peers)
RUNNER: Final = SettingType("unix:PATH or a loopback address such as 127.0.0.1:5001", _runner)
NAMESPACE: Final = matching(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?", "a Kubernetes namespace (a DNS label)")
LABEL_VALUE: Final = matching(
    r"[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?",
    "a label value: at most 63 letters, digits, '-', '.' and '_', with a letter or digit at both ends",
)
NAME: Final = matching(NODE_NAME, "the name of a node: letters, digits, '-', '.' and '_'")
_PROXY_HEADER: Final = r"(?i)(?!(proxy-)?authorization$|cookie$|x-slimfaas-proxy-token$)[a-z0-9_-]{1,100}"
USER_HEADER: Final = matching(_PROXY_HEADER, "the name of a header without credentials, such as X-Forwarded-User")
GROUPS_HEADER: Final = matching(_PROXY_HEADER, "the name of a header without credentials, such as X-Forwarded-Groups")
LOGS_URL: Final = SettingType(
    "an http or https URL without user, with any of " + ", ".join(f"{{{name}}}" for name in PLACEHOLDERS), LogsUrl.parse
)
