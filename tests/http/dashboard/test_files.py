"""Serving the dashboard's files. `make e2e` tests the page in a browser."""

import pytest

from slimjobs.http.context import ApiSettings
from slimjobs.http.dashboard import files
from tests.http.support.client import running

TYPES = {".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml"}


@pytest.fixture
def static(tmp_path, monkeypatch):
    directory = tmp_path / "static"
    (directory / "views" / "folder.js").mkdir(parents=True)
    for path in ("static/index.html", "static/main.js", "static/.hidden.js", "static/notes.txt", "outside.js"):
        (tmp_path / path).write_text(path)
    monkeypatch.setattr(files, "DIRECTORY", directory)
    return directory


async def test_every_shipped_file_is_served_within_a_low_rate_limit(service):
    shipped = [each for each in files.DIRECTORY.rglob("*") if each.is_file()]
    assert files.DIRECTORY / "index.html" in shipped
    async with running(service, ApiSettings(external_requests_per_second=1)) as client:
        for file in shipped:
            path = file.relative_to(files.DIRECTORY)
            response = await client.get("/" if str(path) == "index.html" else f"/static/{path}")
            assert (response.status, response.body) == (200, file.read_bytes()), path
            assert response.headers["content-type"] == f"{TYPES[file.suffix]}; charset=utf-8"


@pytest.mark.parametrize("target", ["/?view=runs", "/static/main.js"])
async def test_policy_allows_only_own_files(external_client, static, target):
    headers = (await external_client.get(target)).headers
    policy = dict(each.split(" ", 1) for each in headers["content-security-policy"].split("; "))
    assert {policy[name] for name in ("default-src", "frame-ancestors", "base-uri", "form-action")} == {"'none'"}
    assert {policy[name] for name in ("script-src", "style-src", "connect-src")} == {"'self'"}
    assert (headers["x-content-type-options"], headers["cache-control"]) == ("nosniff", "no-cache")


@pytest.mark.parametrize(("target", "name"), [("/", "index.html"), ("/static/main.js", "main.js")])
async def test_unchanged_file_gets_304(external_client, static, target, name):
    etag = (await external_client.get(target)).headers["etag"]
    for cached in (etag, f'"other", W/{etag}', "*"):
        response = await external_client.get(target, {"if-none-match": cached})
        assert (response.status, response.body, response.headers["etag"]) == (304, b"", etag)
        assert not {"content-type", "content-length"} & response.headers.keys()
    (static / name).write_text("changed")
    assert (await external_client.get(target, {"if-none-match": etag})).body == b"changed"


@pytest.mark.parametrize(
    "path",
    [
        *("../outside.js", "%2e%2e/outside.js", "..%2foutside.js", "views/../main.js", "/etc/passwd", "main.js%00"),
        *("main.js%0a", ".hidden.js", "notes.txt", "index.html", "missing.js", "views/folder.js", "x" * 300 + ".js"),
    ],
    ids=lambda path: path[:20],
)
async def test_other_paths_are_not_served(external_client, static, path):
    assert (await external_client.get(f"/static/{path}")).status == 404
