"""Pulls images, with the credentials in Docker's `config.json`, and finds their digests."""

from __future__ import annotations

import base64
import math
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlencode
from weakref import WeakValueDictionary

import msgspec
import trio

from slimjobs.core.orchestrators.containers.engine import Engine, EngineRefusal
from slimjobs.core.orchestrators.image_digests import digest_in
from slimjobs.core.text_files import TextFileError, read_text_file
from slimjobs.eventlog import paths

MAX_LOGINS_BYTES: Final = 1 << 20
STALL_SECONDS: Final = 600.0
"""A pull that reports no progress for this long is started again."""

_LATEST_HINT: Final = " (the tag 'latest' is always pulled; give a local image another tag)"
_HELPER_HINT: Final = (
    " (no login was sent: slimjobs does not run the credential helper in config.json's credsStore or credHelpers;"
    " for a private image, use 'docker pull' or put the login under 'auths')"
)

_HUB: Final = "docker.io"
_REFERENCE: Final = re.compile(
    r"(?P<repository>(?:(?:[A-Za-z0-9][A-Za-z0-9.-]*|\[[0-9a-fA-F:]+\])(?::[0-9]+)?/)?"
    r"[a-z0-9][a-z0-9._-]*(?:/[a-z0-9][a-z0-9._-]*)*)"
    r"(?::(?P<tag>\w[\w.-]{0,127}))?(?:@(?P<digest>[a-z0-9]+:[0-9a-f]{32,}))?",
    re.ASCII,
)


class PullFailed(Exception):
    """An image cannot be pulled. The message says why."""


class ImageReference(NamedTuple):
    """The name of an image. `version` is its digest if it has one, else its tag."""

    repository: str
    version: str

    @property
    def is_always_pulled(self) -> bool:
        """Whether each attempt pulls it, as by Kubernetes' default policy. Others are pulled only if missing."""
        return self.version == "latest"

    @property
    def is_pinned(self) -> bool:
        """Whether its version is a digest."""
        return ":" in self.version

    @property
    def registry(self) -> str:
        first, slash, _ = self.repository.partition("/")
        return _registry(first) if slash and (first == "localhost" or "." in first or ":" in first) else _HUB


def parse_reference(image: str) -> ImageReference:
    """Raises `PullFailed` if this is not the name of an image."""
    if (match := _REFERENCE.fullmatch(image)) is None:
        raise PullFailed(f"{image!r} is not a valid name of an image; expected [registry/]lower-case-name[:tag]")
    return ImageReference(match["repository"], match["digest"] or match["tag"] or "latest")


async def digest_of_container(engine: Engine, container: str, image: ImageReference) -> str:
    """The digest of the image of a container that was created from `image`. Raises `EngineError` if the engine is away.

    It asks the container, because another pull may have moved the tag. As in Kubernetes, an image without a digest in
    a repository is named by its id. A refusal, as by a proxy that allows only some paths, does not stop the attempt.
    """
    if image.is_pinned:
        return digest_in(image.version)
    image_id, names = "", []
    with suppress(EngineRefusal):
        if (found := await engine.inspect(container)) and (image_id := digest_in(found.image)):
            names = await engine.repository_digests(image_id)
    own = (name for name in names if _short_name(name.partition("@")[0]) == _short_name(image.repository))
    return digest_in(next(own, names[0] if names else image_id))


def _short_name(repository: str) -> str:
    return repository.removeprefix(f"{_HUB}/").removeprefix("library/")


def credentials_path(environment: Mapping[str, str]) -> Path:
    """The file to which `docker login` writes."""
    return Path(environment.get("DOCKER_CONFIG") or Path(environment.get("HOME", "/"), ".docker"), "config.json")


class _Login(msgspec.Struct):
    auth: bytes = b""
    username: str = ""
    password: str = ""
    identitytoken: str = ""


class _Logins(msgspec.Struct, rename="camel"):
    auths: dict[str, _Login] | None = None
    creds_store: str | None = None
    cred_helpers: dict[str, str] | None = None


def _read_logins(path: Path) -> _Logins:
    try:
        content = read_text_file(path, MAX_LOGINS_BYTES) if paths.exists(path) else b""
        return msgspec.json.decode(content.strip() or b"{}", type=_Logins)
    except (OSError, TextFileError, msgspec.DecodeError, UnicodeDecodeError) as error:
        raise PullFailed(f"the credentials in {path} cannot be read: {error}") from None


def _has_credential_helper(path: Path, registry: str) -> bool:
    logins = _read_logins(path)
    return bool(logins.creds_store) or registry in map(_registry, logins.cred_helpers or ())


def read_credentials(path: Path, registry: str) -> dict[str, str]:
    """The credentials for a registry, as the engine takes them; empty if there are none. Raises `PullFailed`."""
    for address, login in (_read_logins(path).auths or {}).items():
        if _registry(address) == registry and login != _Login():
            user, _, password = login.auth.decode(errors="replace").partition(":")
            return {
                "serveraddress": address,
                "username": user or login.username,
                "password": password or login.password,
                "identitytoken": login.identitytoken,
            }
    return {}


def _registry(address: str) -> str:
    host = address.rpartition("://")[2].partition("/")[0].lower()
    return _HUB if host in (f"index.{_HUB}", f"registry-1.{_HUB}") else host


class _LastPull:
    def __init__(self) -> None:
        self.lock = trio.Lock()
        self.began_at = -math.inf
        self.error = ""


class ImagePuller:
    """Pulls images. Callers that wait for the same image share the next pull."""

    def __init__(self, engine: Engine, credentials: Path) -> None:
        self._engine = engine
        self._credentials = credentials
        self._pulls: WeakValueDictionary[ImageReference, _LastPull] = WeakValueDictionary()

    async def pull(self, image: ImageReference) -> None:
        """Raises `PullFailed`, or `EngineError` if the engine is away."""
        requested_at, last = trio.current_time(), self._pulls.setdefault(image, _LastPull())
        async with last.lock:
            if last.began_at <= requested_at:
                last.began_at, last.error = trio.current_time(), await self._pull(image)
            if last.error:
                raise PullFailed(last.error)

    async def _pull(self, image: ImageReference) -> str:
        """Returns the error, if any."""
        login = await trio.to_thread.run_sync(read_credentials, self._credentials, image.registry)
        headers = {"X-Registry-Auth": base64.urlsafe_b64encode(msgspec.json.encode(login)).decode()} if login else {}
        target = f"/images/create?{urlencode({'fromImage': image.repository, 'tag': image.version})}"
        try:
            with trio.move_on_after(STALL_SECONDS) as stall:
                async with self._engine.stream("POST", target, headers=headers, seconds=math.inf) as progress:
                    rest = b""
                    while chunk := await progress.read():
                        stall.deadline = trio.current_time() + STALL_SECONDS
                        *lines, rest = (rest + chunk).split(b"\n")
                        for line in lines:
                            _check_progress(line)
        except EngineRefusal as refusal:
            error = str(refusal)
            if not login and await trio.to_thread.run_sync(_has_credential_helper, self._credentials, image.registry):
                error += _HELPER_HINT
            return error + (_LATEST_HINT if image.is_always_pulled else "")
        return f"the pull made no progress for {STALL_SECONDS:.0f} s" if stall.cancelled_caught else ""


def _check_progress(line: bytes) -> None:
    """Raise `EngineRefusal` if this line of a pull's progress reports an error.

    Errors that occur after the response's headers arrive this way. Podman 4 reports all errors like this.
    """
    try:
        report = msgspec.json.decode(line)
        message = report.get("error") or report["errorDetail"]["message"]
    except msgspec.DecodeError, UnicodeDecodeError, AttributeError, LookupError, TypeError:
        return
    raise EngineRefusal(200, str(message))
