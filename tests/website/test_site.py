"""The site that `make docs` has built, opened from its folder in a browser without a network."""

import json
import re
from html.parser import HTMLParser
from urllib.parse import unquote, urlsplit

import pytest

from slimjobs.http.openapi.webhooks import NOTIFICATIONS
from slimjobs.http.routes.table import ROUTES
from tests.e2e.dashboard.support.browser import NARROW, WIDE, chromium
from tests.support.documents import REPOSITORY, read
from tests.website.searches import SEARCHES

SITE = REPOSITORY / "build/docs"


@pytest.fixture(scope="module")
def browser():
    with chromium() as started:
        yield started


@pytest.fixture
def page(browser):
    """The start page. The test fails if a script does, or if anything is requested that is not a file of the site."""
    with browser.new_context(viewport=WIDE, offline=True) as context:
        context.set_default_timeout(300_000)
        opened = context.new_page()
        requests, errors = [], []
        opened.on("request", lambda request: requests.append(request.url))
        opened.on("pageerror", lambda error: errors.append(error))
        opened.goto((SITE / "README.html").as_uri())
        yield opened
    assert errors == []
    assert [url for url in requests if not url.startswith(SITE.as_uri())] == []


def search(page, query):
    page.get_by_role("textbox", name="Search", exact=True).fill(query)
    page.keyboard.press("Enter")
    page.locator("#search-status:not(:empty)").wait_for()
    return page.locator("#passages li")


def follow(page, link):
    address = link.evaluate("link => link.href")
    link.click()
    page.wait_for_url(address)


def test_search_leads_to_the_row_of_a_setting(page):
    best = search(page, "SlimFaas__GatePods").first
    assert best.get_by_role("link").inner_text() == "Settings › SlimFaas__GatePods"  # noqa: RUF001
    assert "--gate-pods" in best.inner_text()
    follow(page, best.get_by_role("link"))
    assert page.locator("tr:target td").first.inner_text() == "SlimFaas__GatePods"


@pytest.mark.parametrize(
    ("query", "word"),
    [("backups", "backup"), ("gatepo", "gatepods"), ("507", "507")],
)
def test_search_finds_forms_of_a_word_in_the_users_manual(page, query, word):
    best = search(page, query).first
    assert word in best.inner_text().lower()
    assert not best.get_by_role("link").get_attribute("href").startswith("docs/development/")


def test_first_three_results_answer_a_newcomers_search(page):
    search(page, "job")
    missed = {}
    for query, answers in SEARCHES.items():
        # Loading the page again for each search would be much slower.
        page.evaluate("query => { document.getElementById('passages').replaceChildren(); showResults(query) }", query)
        links = page.locator("#passages a").evaluate_all("links => links.map(link => link.getAttribute('href'))")
        found = [link.removeprefix("docs/").replace(".html", "") for link in links[:3]]
        if not any(each in answers or each.partition("#")[0] in answers for each in found):
            missed[query] = found
    assert missed == {}


def test_search_for_log_retention_leads_first_to_the_output_of_jobs(page):
    best = search(page, "log retention").first
    assert best.get_by_role("link").get_attribute("href") == "docs/reference/output.html#log-retention"


def test_search_says_when_nothing_matches(page):
    assert search(page, "<xyzzy>").count() == 0
    assert page.get_by_role("status").inner_text() == "Nothing was found."


def test_navigation_has_every_page_and_separates_development(page):
    def listed(caption):
        links = page.locator(f".sidebar-tree .caption:has-text({json.dumps(caption)}) + ul a")
        return set(links.evaluate_all("links => links.map(link => link.getAttribute('href'))"))

    manual, development = listed("User's manual"), listed("Development")
    assert {"docs/getting-started.html", "docs/reference/jobs.html", "rest-api/runs.html"} <= manual - development
    assert {"ARCHITECTURE.html", "docs/development/decisions/queues.html"} <= development - manual
    files = [*REPOSITORY.glob("*.md"), *REPOSITORY.glob("docs/**/*.md")]
    pages = {str(file.relative_to(REPOSITORY).with_suffix(".html")) for file in files}
    assert pages - manual - development == {"README.html"}


def test_navigation_is_ordered_by_reader(page):
    sections = page.locator(".sidebar-tree .toctree-l1 > a").all_text_contents()
    readers = ["Cron on one server", "Applications", "Kubernetes and clusters", "Audits and simulation"]
    assert sections[:5] == [*readers, "Reference"]
    first_reader = page.locator(".sidebar-tree .toctree-l1").first
    assert first_reader.locator(".toctree-l2 > a").all_text_contents()[0] == "Getting started"
    assert "An alert in Slack" in first_reader.locator(".toctree-l3 > a").all_text_contents()


def test_link_to_a_source_file_shows_it(page):
    page.goto((SITE / "docs/development/releasing.html").as_uri())
    follow(page, page.get_by_role("link", name="version.py", exact=True))
    assert page.locator("pre").text_content() == read("core/slimjobs/core/version.py")


def test_rest_reference_has_every_route_and_notification():
    text = "".join(file.read_text(encoding="utf-8") for file in SITE.glob("rest-api/*.html"))
    headings = {re.sub("<[^>]+>", "", code) for code in re.findall("<h2>(<code.*?</code>)", text)}
    assert headings == {f"{route.method} {route.path}" for route in ROUTES} | NOTIFICATIONS.keys()


def test_page_with_a_wide_table_fits_a_phone(page):
    page.set_viewport_size(NARROW)
    page.goto((SITE / "docs/reference/metrics.html").as_uri())
    assert page.evaluate("document.documentElement.scrollWidth") <= NARROW["width"]


class Document(HTMLParser):
    """The anchors of an HTML file, and the addresses that it refers to, each with its tag."""

    def __init__(self, file):
        super().__init__()
        self.anchors, self.references = {""}, set()
        self.feed(file.read_text(encoding="utf-8"))

    def handle_starttag(self, tag, attrs):
        self.anchors.update(value for name, value in attrs if name == "id")
        self.references.update((tag, urlsplit(value)) for name, value in attrs if name in ("href", "src"))


def test_every_link_and_search_result_resolves_and_nothing_loads_from_another_host():
    documents = {file: Document(file) for file in SITE.rglob("*.html") if not file.is_relative_to(SITE / "_source")}
    passages = json.loads((SITE / "passages.js").read_text(encoding="utf-8").partition("=")[2].rstrip(";\n"))
    assert passages
    results = {("a", urlsplit(f"{each['page']}#{each['anchor']}")) for each in passages}
    documents[SITE / "search.html"].references |= results
    broken = []
    for file, document in documents.items():
        for tag, url in document.references:
            target = (file.parent / unquote(url.path)).resolve() if url.path else file
            if url.scheme or url.netloc:
                is_sound = tag == "a"
            else:
                is_sound = (
                    unquote(url.fragment) in documents[target].anchors if target in documents else target.is_file()
                )
            if not is_sound:
                broken.append((str(file.relative_to(SITE)), url.geturl()))
    assert broken == []
