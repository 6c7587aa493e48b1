"""Serving the dashboard's files. `make e2e` tests the page in a browser."""

import re

import pytest

from slimjobs.http.context import ApiSettings
from slimjobs.http.dashboard import files
from slimjobs.http.dashboard.modules import join_modules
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


async def test_page_loads_every_module_and_style_sheet_in_two_files(external_client):
    linked = re.findall(r'"(static/[^"]+\.(?:js|css))"', (await external_client.get("/")).body.decode())
    styles, script = [(await external_client.get(f"/{path}")).body.decode() for path in linked]
    assert [each.name for each in files.DIRECTORY.rglob("*.css") if each.read_text() not in styles] == []
    modules = [str(each.relative_to(files.DIRECTORY)) for each in files.DIRECTORY.rglob("*.js")]
    assert sorted(re.findall(r'(?m)^\$modules\["(.*)"\] =', script)) == sorted(modules)


def test_module_follows_its_imports_and_is_joined_once(static):
    (static / "main.js").write_text('import { b } from "./views/b.js";\nimport {\n  a,\n} from "./a.js";\nb(a);')
    (static / "views" / "b.js").write_text('import { a } from "../a.js";\nexport async function b() {}')
    (static / "a.js").write_text("export const a = 1;\nconst hidden = 2;\nexport class A {}")
    assert " ".join(join_modules(static, "main.js").decode().split()) == (
        "const $modules = {}; "
        '$modules["a.js"] = (() => { const a = 1; const hidden = 2; class A {} return { a, A }; })(); '
        '$modules["views/b.js"] = (() => { const { a } = $modules["a.js"]; async function b() {} return { b }; })(); '
        '$modules["main.js"] = (() => { const { b } = $modules["views/b.js"]; const { a, } = $modules["a.js"]; b(a); '
        "return { }; })();"
    )


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ('import { a } from "./main.js";', "import each other: main.js -> main.js"),
        ('import { a as b } from "./a.js";', "cannot be joined"),
        ('import * as a from "./a.js";', "cannot be joined"),
        ("export let changes = 1;", "cannot be joined"),
        ("export default 1;", "cannot be joined"),
    ],
)
def test_module_whose_meaning_would_change_is_refused(static, source, message):
    (static / "main.js").write_text(source)
    with pytest.raises(ValueError, match=message):
        join_modules(static, "main.js")


@pytest.mark.parametrize("target", ["/?view=runs", "/static/main.js", "/static/all.js"])
async def test_policy_allows_only_own_files(external_client, static, target):
    headers = (await external_client.get(target)).headers
    policy = dict(each.split(" ", 1) for each in headers["content-security-policy"].split("; "))
    assert {policy[name] for name in ("default-src", "frame-ancestors", "base-uri", "form-action")} == {"'none'"}
    assert {policy[name] for name in ("script-src", "style-src", "connect-src")} == {"'self'"}
    assert (headers["x-content-type-options"], headers["cache-control"]) == ("nosniff", "no-cache")


@pytest.mark.parametrize(
    ("target", "name"), [("/", "index.html"), ("/static/main.js", "main.js"), ("/static/all.js", "main.js")]
)
async def test_unchanged_file_gets_304(external_client, static, target, name):
    etag = (await external_client.get(target)).headers["etag"]
    for cached in (etag, f'"other", W/{etag}', "*"):
        response = await external_client.get(target, {"if-none-match": cached})
        assert (response.status, response.body, response.headers["etag"]) == (304, b"", etag)
        assert not {"content-type", "content-length"} & response.headers.keys()
    (static / name).write_text("changed")
    assert (await external_client.get(target, {"if-none-match": etag})).body == (
        join_modules(static, name) if target.endswith("all.js") else b"changed"
    )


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
