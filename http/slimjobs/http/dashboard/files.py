"""Serves the files of `static/`: each by itself, and all modules and all style sheets joined, as the page loads them.

Files are read for each request and not kept. An ETag is a hash of the content, so it is the same on every node of a
release. Browsers revalidate each file at each load, and therefore never run a stale module after an upgrade.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from slimjobs.http.dashboard.modules import join_modules
from slimjobs.http.etags import unless_current, with_etag
from slimjobs.http.responses import HttpResponse

DIRECTORY: Final = Path(__file__).with_name("static")
INDEX: Final = "index.html"
ALL_MODULES: Final = "all.js"
ALL_STYLES: Final = "all.css"
# Later styles override earlier ones.
STYLES: Final = ("base", "layout", "controls", "tables", "charts", "jobs", "terminal")

# Not from `mimetypes`, whose results depend on the system: a browser refuses a module with a wrong type.
MEDIA_TYPES: Final[Mapping[str, str]] = {"js": "text/javascript", "css": "text/css", "svg": "image/svg+xml"}

FOLDER_NAME: Final = "[A-Za-z0-9_-]{1,64}"
FILE_NAME: Final = rf"{FOLDER_NAME}\.({'|'.join(MEDIA_TYPES)})"
_PATH: Final = re.compile(f"(?:{FOLDER_NAME}/)?{FILE_NAME}")

# Nothing that a user or a job wrote can run: there is no inline code, and `nosniff` keeps a browser from loading a
# job's output, which has the same origin, as a script or a style.
_SECURITY_HEADERS: Final = (
    (
        b"content-security-policy",
        b"default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; "
        b"base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    (b"x-content-type-options", b"nosniff"),
    (b"referrer-policy", b"same-origin"),  # with `no-referrer`, a browser may send `Origin: null` with the page's POST
    (b"cross-origin-opener-policy", b"same-origin"),
    (b"cache-control", b"no-cache"),
)


def index_response(if_none_match: bytes) -> HttpResponse | None:
    """The page itself; None if the installation lacks it."""
    return _response(INDEX, "text/html", if_none_match)


def file_response(path: str, if_none_match: bytes) -> HttpResponse | None:
    """A file that the page loads, by its path in `static/`; None if there is no such file."""
    found = _PATH.fullmatch(path)
    return None if found is None else _response(path, MEDIA_TYPES[found[1]], if_none_match)


def _content(path: str) -> bytes:
    if path == ALL_MODULES:
        return join_modules(DIRECTORY, "main.js")
    if path == ALL_STYLES:
        return b"\n".join([_content(f"styles/{name}.css") for name in STYLES])
    return (DIRECTORY / path).read_bytes()


def _response(path: str, media_type: str, if_none_match: bytes) -> HttpResponse | None:
    try:
        content = _content(path)
    except FileNotFoundError, NotADirectoryError, IsADirectoryError:
        return None
    response = HttpResponse(200, content, f"{media_type}; charset=utf-8".encode(), _SECURITY_HEADERS)
    return unless_current(with_etag(response), if_none_match)
