"""What each view shows of a day of history, at both widths and in both themes."""

import csv
import re
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, card, fact, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.dialogs import DIALOGS
from tests.e2e.dashboard.support.past import TOKEN
from tests.e2e.dashboard.support.showcase import KEPT_OUTPUT, VIEWS, showcase

LAPTOP = {"width": 1280, "height": 800}
ZONE = ZoneInfo("Asia/Kolkata")


@pytest.fixture(scope="module")
def shown(tmp_path_factory):
    with showcase(tmp_path_factory.mktemp("showcase")) as running:
        yield running


@pytest.fixture
def page(page):
    keep_signed_in(page, TOKEN)
    return page


def local(ms, form):
    return datetime.fromtimestamp(ms / 1000, ZONE).strftime(form)


def listed_ids(scope):
    return scope.locator("td.run-id a")


@pytest.mark.parametrize("name", [*VIEWS, *DIALOGS])
def test_accessible_and_fits(page, shown, name, request):
    if name in ("missing-run", "trigger"):
        request.getfixturevalue("failing_requests")
    view, open_dialog = DIALOGS.get(name, (name, None))
    visit(page, shown.views()[view])
    if open_dialog:
        open_dialog(page)
        expect(page.get_by_role("dialog")).to_be_visible()
    assert not re.findall(r"(?i)\b(?:ledger|instants?|undefined|NaN)\b", page.locator("body").inner_text())
    for theme, size in (("light", LAPTOP), ("dark", NARROW)):
        page.emulate_media(color_scheme=theme)
        page.set_viewport_size(size)
        assert (theme, violations(page), overflowing(page)) == (theme, [], [])


def test_overview_shows_problems_and_jobs(page, shown, failing_requests):
    visit(page, shown.views()["overview"])
    expect(page.get_by_role("heading", level=2).first).to_have_text("Needs attention")
    expect(card(page, "Needs attention")).to_contain_text("export-invoices failed ")
    expect(card(page, "Needs attention")).to_contain_text("the search cluster is being upgraded")
    jobs = card(page, "Jobs")
    expect(row(jobs, "transcode").locator(".badge")).to_have_text(["4 running", "3 queued"])
    expect(row(jobs, "reindex").locator(".badge")).to_have_text(["Paused", "2 queued"])
    expect(page.locator(".figures a", has_text="Queued")).to_contain_text(re.compile(r"oldest for \d+ (s|min)"))
    next_run = row(jobs, "send-digest").locator("[data-label='Next run'] > *")
    expect(next_run).to_have_text([re.compile(r"in \d"), "At 06:30 on Monday to Friday (Europe/Paris)"])
    [last] = shown.node.get("/runs?job=export-invoices&limit=1")
    row(jobs, "export-invoices").get_by_role("link", name="Failed", exact=True).click()
    expect(page.get_by_role("heading", level=1)).to_contain_text(last["Id"])
    page.go_back()
    row(jobs, "transcode").get_by_role("link", name="3 queued").click()
    expect(page.locator("td .status")).to_have_text(["Queued"] * 3)


def test_period_changes_chart_and_figures(page, shown):
    visit(page, shown.views()["overview"])
    page.get_by_role("link", name="7d", exact=True).click()
    total = len(shown.node.get("/runs?status=Failed"))
    expect(card(page, "Outcomes")).to_contain_text(f"succeeded, {total} failed.")
    page.reload()
    expect(page.get_by_role("link", name="7d", exact=True)).to_have_attribute("aria-current", "true")
    expect(page.locator(".figures .bad")).to_have_text(str(total))
    card(page, "Outcomes").locator(".mark.good").first.hover()
    expect(page.locator("#tooltip")).to_contain_text("succeeded")
    card(page, "Outcomes").locator(".mark.good").first.click()
    expect(page.get_by_label("From", exact=True)).not_to_have_value("")
    expect(listed_ids(page).first).to_be_visible()


def test_job_shows_definition_charts_and_changes(page, shown):
    visit(page, shown.views()["job"])
    expect(fact(page, "Limits")).to_have_text("cpu 2, memory 1Gi")
    expect(fact(page, "Visibility")).to_have_text("Public")
    expect(card(page, "Changes")).to_contain_text("Resources.Limits.cpu 1 → 2")
    expect(card(page, "Run time")).to_contain_text(re.compile(r"Latest median \d+ min"))
    expect(card(page, "Wait time").locator(".mark").first).to_be_visible()
    lanes = card(page, "Slots").locator(".lane")
    expect(lanes).to_have_count(4)
    for lane in lanes.all():
        expect(lane.locator(".mark.busy")).to_have_count(1)


def test_schedule_shows_instants_and_ledger(page, shown, failing_requests):
    visit(page, shown.views()["scheduled-job"])
    expect(card(page, "Schedules")).to_contain_text("Last 20 due times: 19 succeeded, 1 with no run")
    page.get_by_role("link", name="Every hour (UTC)").first.click()
    expect(card(page, "Next runs").get_by_role("listitem").first).to_contain_text(":30:00 UTC+5:30")
    listed = row(card(page, "Past runs"), "On time").first.get_by_role("link")
    listed.click()
    expect(card(page, "Output")).to_contain_text("The output is gone")
    expect(fact(page, "Scheduled for")).to_contain_text(":30:00")
    fact(page, "Schedule").get_by_role("link").click()
    expect(page).to_have_url(shown.views()["schedule"])
    page.get_by_role("link", name="All its runs").click()
    expect(page.locator("td a.job").first).to_be_visible()  # the schedule's own view also lists ids
    expect(listed_ids(page).first).to_be_visible()
    assert set(page.locator("td a.job").all_inner_texts()) == {"backup"}


def test_skipped_instant_is_made_up(page, shown):
    visit(page, shown.views()["schedule"])
    [skipped] = [
        fire for fire in shown.node.get(f"/job-schedules/backup/{shown.schedule}/fires")["Fires"] if not fire["Id"]
    ]
    row(page, "No run").get_by_role("button", name="Make up").click()
    expect(row(page, "Made up")).to_contain_text(local(skipped["Instant"], "%H:%M:%S"))
    expect(row(page, "Made up")).to_contain_text("Succeeded")
    expect(page.get_by_role("button", name="Make up")).to_have_count(0)


def test_runs_are_filtered(page, shown):
    visit(page, shown.views()["runs"])
    page.get_by_label("Status").select_option("Failed")
    page.get_by_label("Caller").fill("billing-1")
    page.get_by_label("Arguments or id").fill("north & west")
    page.keyboard.press("Enter")
    expected = [run["Id"] for run in shown.node.get("/runs?status=Failed&caller=billing-1&q=north%20%26%20west")]
    expect(listed_ids(page)).to_have_text(expected)
    expect(page.get_by_label("Arguments or id")).to_be_focused()
    expect(row(page, shown.failed).locator("td:not(.select)")).to_contain_text(
        ["export-invoices", "--region 'North & West'error: the database is locked", "Failed exit 3", "billing-1"]
    )
    page.get_by_label("From", exact=True).fill(local(shown.busy_at, "%Y-%m-%dT%H:%M"))
    page.get_by_label("To", exact=True).fill(local(shown.busy_at + 60_000, "%Y-%m-%dT%H:%M"))
    press(page, "Search")
    page.reload()
    expect(listed_ids(page).filter(has_text=shown.failed)).to_be_visible()
    minute = shown.busy_at // 60_000 * 60_000
    assert f"from={minute}&to={minute + 60_000}" in page.url
    page.get_by_role("link", name="Clear").click()
    expect(listed_ids(page)).to_have_count(50)
    expect(page.get_by_label("Caller")).to_have_value("")
    expect(page.get_by_label("Status")).to_have_value("")


def test_search_for_id_opens_run(page, shown):
    visit(page, shown.views()["runs"])
    page.get_by_label("Arguments or id").fill(f"export-invoices-slimfaas-job-{shown.failed}")
    page.keyboard.press("Enter")
    expect(page).to_have_url(shown.views()["run"])


def test_runs_are_paged_and_exported(page, shown):
    ids = [run["Id"] for run in shown.node.get("/runs?job=transcode&limit=1000")]
    visit(page, f"{shown.views()['runs']}?job=transcode")
    for name, first in (("Older", 50), ("Older", 100), ("Newer", 50), ("Newest", 0)):
        page.get_by_role("link", name=name).click()
        expect(listed_ids(page)).to_have_text(ids[first : first + 50])
        expect(listed_ids(page).first).to_be_in_viewport()
    with page.expect_download() as saved:
        press(page, "Download CSV")
    assert [each["Id"] for each in csv.DictReader(saved.value.path().read_text().splitlines())] == ids


def test_expired_run_shows_phases_and_output(page, shown):
    visit(page, shown.views()["run"])
    expect(card(page, "Timeline").locator("li > :first-child")).to_have_text(
        [
            "Waiting for a slot",
            "Starting",
            "Pulling the image",
            "Starting",
            "Attempt 1",
            "Waiting to restart",
            "Attempt 2",
        ]
    )
    expect(card(page, "Timeline").get_by_role("listitem").nth(2)).to_contain_text("24 s")
    expect(fact(page, "Triggered")).to_have_text(local(shown.busy_at, "%a %Y-%m-%d %H:%M:%S UTC+5:30"))
    expect(page.get_by_role("banner")).to_contain_text("UTC+5:30")
    expect(page.get_by_role("button", name="Delete")).to_have_count(0)
    expect(page.get_by_role("log")).to_contain_text("attempt 2")
    page.get_by_role("link", name="Attempt 1").click()
    expect(page.get_by_role("log")).to_contain_text("attempt 1")
    with page.expect_download() as saved:
        press(page, "Download")
    assert saved.value.path().read_bytes() == KEPT_OUTPUT % 1
    page.go_back()
    expect(page.get_by_role("log")).to_contain_text("attempt 2")


@pytest.mark.parametrize(("month", "offsets"), [(1, [" UTC+2", ""]), (7, ["", " UTC+1"])])
def test_time_names_an_offset_that_is_not_todays(browser, shown, month, offsets):
    twice = [1_761_438_600_000, 1_761_442_200_000]  # 2025-10-26 02:30 in Paris
    with browser.new_context(timezone_id="Europe/Paris") as context:
        page = context.new_page()
        page.clock.set_system_time(datetime(2026, month, 15, tzinfo=ZONE))
        visit(page, f"{shown.node.url}/#schedules")
        texts = page.evaluate("async (all) => all.map((await import('./static/lib/format.js')).shortTime)", twice)
    assert texts == [f"2025-10-26 02:30:00{offset}" for offset in offsets]


@pytest.mark.parametrize(("view", "name", "submit"), [("runs", "from", "Search"), ("at", "time", "Show")])
def test_untouched_time_keeps_its_instant(browser, shown, view, name, submit):
    at = 1_761_442_200_250  # 2025-10-26 02:30 in Paris, for the second time that night
    with browser.new_context(timezone_id="Europe/Paris") as context:
        page = context.new_page()
        visit(page, f"{shown.node.url}/#{view}?{name}={at}")
        press(page, submit)
        assert page.evaluate("location.hash") == f"#{view}?{name}={at}"
        page.locator(f"input[name={name}]").fill("2025-10-26T04:00")
        press(page, submit)
        assert page.evaluate("location.hash") == f"#{view}?{name}=1761447600000"


def test_queued_run_shows_why_and_estimate(page, shown):
    visit(page, shown.views()["queued-run"])
    why = page.locator(".notice")
    expect(why).to_contain_text("Waiting at position 3")
    expect(why).to_contain_text("4 of 4 slots of 'transcode' are held")
    expect(why).to_contain_text("Estimated start:")
    why.get_by_role("link", name=shown.running).click()
    expect(page.get_by_role("log")).to_contain_text("part 1 of 600 done")


def test_time_travel_shows_past_runs(page, shown):
    moment = shown.busy_at // 1000 * 1000 + 2000
    visit(page, f"{shown.node.url}/#at")
    expect(card(page, "Running then")).to_contain_text(shown.running)
    page.get_by_label("Moment").fill(local(moment, "%Y-%m-%dT%H:%M:%S").removesuffix(":00"))
    press(page, "Show")
    expect(row(card(page, "Queued then"), shown.failed)).to_contain_text("Failed")
    running = [run["Id"] for run in shown.node.get(f"/runs?activeAt={moment}")]
    expect(listed_ids(card(page, "Running then"))).to_have_text(running)
    expect(row(card(page, "Jobs then"), "export-invoices").locator("[data-label=Running]")).to_have_text("2")
    page.get_by_role("link", name="\N{MINUS SIGN}10 s").click()
    expect(page).to_have_url(re.compile(f"time={moment - 10_000}$"))
    expect(card(page, "Queued then")).not_to_contain_text(shown.failed)


def test_changes_are_filtered(page, shown):
    visit(page, shown.views()["changes"])
    page.get_by_label("Kind").select_option("Queue")
    expect(page.locator("tbody tr")).to_have_text([re.compile("Queue paused.*reindex.*on-call")])


@pytest.mark.usefixtures("failing_requests")  # the list of missing work does not know the name
def test_job_may_have_the_name_of_a_view(page, shown):
    visit(page, f"{shown.node.url}/#/runs")
    expect(page.locator(".notice")).to_contain_text("This job has no definition of its own")


@pytest.mark.usefixtures("failing_requests")
@pytest.mark.parametrize(
    ("fragment", "message"),
    [
        (f"/backup/{'a' * 16}", f"no run {'a' * 16}"),
        ("/../cluster", "No view has this address"),
        ("runs?from=yesterday", "the parameter 'from'"),
        ("at?time=soon", "cannot be read"),
    ],
)
def test_wrong_url_is_explained(page, shown, fragment, message):
    visit(page, f"{shown.node.url}/#{fragment}")
    expect(page.get_by_role("main")).to_contain_text(message)


def test_theme_is_remembered(page, shown):
    visit(page, shown.views()["schedules"])
    press(page, "Switch to the dark theme")
    page.reload()
    expect(page.locator("html")).to_have_css("color-scheme", "dark")
    press(page, "Switch to the light theme")
    expect(page.locator("html")).to_have_css("color-scheme", "light dark")


def test_wrong_clock_of_viewer_is_ignored(page, shown):
    page.clock.set_system_time(datetime(2020, 1, 1, tzinfo=ZONE))
    visit(page, shown.views()["run"])
    page.get_by_role("link", name="Overview").click()
    expect(row(card(page, "Jobs"), "db-dump").locator("[data-label='Last run'] time")).to_have_text("12 h ago")
    expect(row(card(page, "Jobs"), "db-dump").locator(".job-lane a[data-kind=Failed]")).to_have_count(1)
