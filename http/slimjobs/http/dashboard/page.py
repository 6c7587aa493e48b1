"""`GET /`: the dashboard, a page that shows jobs and runs as they change.

The page calls the other routes like any client, so each viewer sees what that caller may see. It is a single file. Its
Content-Security-Policy allows only its own inline script and style, by hash, so nothing that a job writes can run.
"""

from __future__ import annotations

import hashlib
import re
from base64 import b64encode
from functools import cache
from pathlib import Path
from typing import Final

from slimjobs.http.responses import HttpResponse

HTML: Final = b"text/html; charset=utf-8"

_FILE: Final = Path(__file__).with_name("page.html")
_INLINE: Final = re.compile(rb"<(style|script)[^>]*>(.*?)</\1>", re.S)


@cache
def dashboard() -> HttpResponse:
    """The page, with its security headers."""
    page = _FILE.read_bytes()
    allowed = {kind: b"'sha256-%b'" % b64encode(hashlib.sha256(text).digest()) for kind, text in _INLINE.findall(page)}
    policy = (
        b"default-src 'none'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; "
        b"frame-ancestors 'none'; style-src %b; script-src %b"
    ) % (allowed[b"style"], allowed[b"script"])
    headers = (
        (b"content-security-policy", policy),
        (b"x-content-type-options", b"nosniff"),
        (b"referrer-policy", b"no-referrer"),
        (b"cache-control", b"no-cache"),
    )
    return HttpResponse(200, page, HTML, headers)
