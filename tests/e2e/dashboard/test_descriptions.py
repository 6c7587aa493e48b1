"""A job's description on the overview, in its search, on the job's page and in the trigger form."""

from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, press, visit
from tests.e2e.dashboard.support.jobs import SLEEPS
from tests.support.nodes import node

TEXT = "Sends <b>Invoices</b> & reminders.\n" + "x" * 900


def test_description_is_shown_as_text_and_found(page, tmp_path):
    jobs = {f"job-{number}": SLEEPS for number in range(11)} | {"billing": {**SLEEPS, "Description": TEXT}}
    with node(tmp_path, jobs) as served:
        visit(page, f"{served.url}/#/")
        page.get_by_label("Find a job").fill("invoices")
        expect(card(page, "Jobs").locator(".job-summary")).to_have_text("Sends <b>Invoices</b> & reminders. …")
        expect(card(page, "Jobs").locator("tbody tr")).to_have_count(1)
        card(page, "Jobs").get_by_role("link", name="billing").click()
        expect(page.locator(".description")).to_have_text(TEXT)
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        page.goto("about:blank")


ADDRESSES = {
    "See https://a.example/run-book.": ["https://a.example/run-book"],
    "(at http://a.example/x?y=1&z=2#top), then": ["http://a.example/x?y=1&z=2#top"],
    "(https://a.example/wiki/Cron_(Unix))!": ["https://a.example/wiki/Cron_(Unix)"],
    "[https://a.example/1](https://a.example/2)": ["https://a.example/1", "https://a.example/2"],
    "<HTTPS://a.example>, 'http://[::1]:80/a'": ["HTTPS://a.example", "http://[::1]:80/a"],
    "“https://a.example/é”, 见https://a.example/b。": ["https://a.example/é", "https://a.example/b"],
    '<a href="https://a.example/"onclick="x">': ["https://a.example/"],
    "https://a.example/\u202egnp.exe": ["https://a.example/"],
    "javascript:alert(1) ftp://a.example www.a.example me@a.example xhttp://a.example http://. https://:80": [],
}


def test_only_web_addresses_become_links_wherever_a_description_is_shown(page, tmp_path):
    text, addresses = "\n".join(ADDRESSES), [each for found in ADDRESSES.values() for each in found]
    parameters = {"REGION": {"Type": "string", "Description": "One of https://a.example/regions."}}
    with node(tmp_path, {"billing": {**SLEEPS, "Description": text, "Parameters": parameters}}) as served:
        form = page.get_by_role("dialog")

        def expect_links(description, text=text, addresses=addresses):
            assert description.text_content() == text
            expect(description.locator("*")).to_have_text(addresses)
            assert [each.get_attribute("href") for each in description.locator("*").all()] == addresses

        visit(page, f"{served.url}/#/")
        shortened = served.get("/jobs/overview")["Jobs"][0]["Description"]
        expect_links(page.locator(".job-summary"), shortened, [each for each in addresses[:7] if each in shortened])
        visit(page, f"{served.url}/#/billing")
        expect_links(page.locator(".description"))
        press(page, "Trigger")
        expect_links(form.locator(".description"))
        expect(form.locator(".hint a")).to_have_attribute("href", "https://a.example/regions")
        expect(form.get_by_label("REGION")).to_be_focused()
        page.goto("about:blank")
