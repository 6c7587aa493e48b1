"""The overview of ten jobs on a morning: what its first screen tells, and where the marks of its lanes are and lead."""

import re
from contextlib import contextmanager
from urllib.parse import parse_qs, urlsplit

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, WIDE, card, keep_signed_in, press, visit
from tests.e2e.dashboard.support.morning import JOBS, LONG_AT, MIDNIGHT, ZONE, morning
from tests.e2e.dashboard.support.past import DAY, HOUR, MINUTE, TOKEN

# Everything is read in one step, since the axis moves. Edges are in pixels from the left edge of the lane.
GEOMETRY = """(lane) => {
  const { left, width } = lane.getBoundingClientRect();
  const edges = (shapes) => {
    const boxes = [...shapes].map((each) => each.getBoundingClientRect());
    return [Math.min(...boxes.map((box) => box.left)) - left, Math.max(...boxes.map((box) => box.right)) - left];
  };
  const middle = (shape) => edges([shape]).reduce((one, other) => one + other) / 2;
  const labels = [...document.querySelectorAll(".lane-axis text")];
  return {
    width,
    now: middle(lane.querySelector("line.now")),
    labels: Object.fromEntries(labels.map((each) => [each.textContent, middle(each)])),
    bars: [...lane.querySelectorAll("a:has(.mark)")].map((each) => edges(each.querySelectorAll(".mark"))),
    coming: [...lane.querySelectorAll(".coming")].map(middle),
  };
}"""


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with morning(tmp_path_factory.mktemp("morning")) as node:
        yield node


@pytest.fixture
def timezone():
    return ZONE


@pytest.fixture
def page(page):
    keep_signed_in(page, TOKEN)
    return page


def job_row(page, name):
    return card(page, "Jobs").locator(f"tr[data-key={name}]")


def marks(page, name, kind):
    return job_row(page, name).locator(f".job-lane a[data-kind={kind}]")


def click_on(shape):
    """Click where the shape is, as a user does. Whatever is on top there gets the click."""
    shape.scroll_into_view_if_needed()
    box = shape.bounding_box()
    shape.page.mouse.click(box["x"] + box["width"] / 2, box["y"] + box["height"] / 2)


@contextmanager
def requested_axes(page):
    """Gives a list that receives `from` and `to` of each request for the jobs."""
    axes = []

    def record(sent):
        if "/jobs/overview" in sent.url:
            query = parse_qs(urlsplit(sent.url).query)
            axes.append((int(query["from"][0]), int(query["to"][0])))

    page.on("request", record)
    yield axes


def test_eight_jobs_fit_below_three_faults(page, served):
    visit(page, served.url)
    faults = [each["Job"] for each in served.get("/attention") if each["Severity"] == "Fault"]
    assert sorted(faults) == ["db-dump", "send-invoices", "transcode"]
    expect(card(page, "Needs attention").locator(".run-error")).to_have_count(3)
    rows = card(page, "Jobs").locator("tbody tr")
    expect(rows).to_have_count(len(JOBS))
    expect(rows.locator(".job-summary")).to_have_count(len(JOBS))
    expect(card(page, "Jobs").locator("header")).to_contain_text("10 in all")
    expect(card(page, "Jobs").locator(".legend li").last).to_have_text("Coming up")
    assert page.viewport_size == {"width": 1440, "height": 900}
    eighth = rows.nth(7).bounding_box()
    assert eighth["y"] + eighth["height"] <= 900
    headings = page.get_by_role("heading", level=2).all_inner_texts()
    assert headings == ["Needs attention", "Jobs", "Outcomes", "Running", "Queued", "Pools"]


def test_rows_tell_what_failed_what_took_long_and_what_runs_next(page, served):
    def lines(name, column):
        return job_row(page, name).locator(f"[data-label='{column}'] > *")

    visit(page, served.url)
    expect(card(page, "Jobs").locator("a.job")).to_contain_text(["db-dump", "send-invoices", "transcode"])
    failure = re.compile(r"^exit 3 after [\d.]+ s, usually 2\d min$")
    expect(lines("db-dump", "Last run")).to_have_text(["Failed 6 h ago", failure])
    long_run = re.compile(r"^took 2 h 10 min, usually (19|2\d) min$")
    expect(lines("sales-report", "Last run")).to_have_text(["Succeeded 2 h ago", long_run])
    expect(card(page, "Jobs").locator(".second-line.waiting")).to_have_text([long_run])
    expect(lines("rotate-logs", "Last run")).to_have_text(["Succeeded 8 h ago", re.compile(r"^took \d+ s$")])
    expect(lines("send-digest", "Next run")).to_have_text([re.compile(r"^in [45]\d min$"), "Every day at 09:30"])
    expect(lines("transcode", "Next run")).to_have_count(0)
    expect(card(page, "Jobs").locator(".badge")).to_have_text(["2 running", "1 queued", "next"])
    expect(job_row(page, "sync-inventory").locator(".badge")).to_have_text("next")

    job_row(page, "customer-export").get_by_role("link", name="12 schedules").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("Schedules")
    expect(page.locator("tbody tr")).to_have_count(12)


@pytest.mark.parametrize(
    ("last", "usual", "text", "is_long"),
    [
        (90_000, 60_000, "took 1 min 30 s, usually 1 min", True),
        (89_000, 60_000, "took 1 min 29 s", False),
        (31_000, 60_000, "took 31 s", False),
        (30_000, 60_000, "took 30 s, usually 1 min", False),
        (2500, 200, "took 2.5 s", False),
        (90_000, None, "took 1 min 30 s", False),
    ],
)
def test_usual_duration_is_shown_if_the_last_differs_by_half(page, served, last, usual, text, is_long):
    overview = served.get("/jobs/overview?q=rotate-logs")
    [job] = overview["Jobs"]
    job["UsualMilliseconds"] = usual
    job["LastRun"]["FinishTimestamp"] = job["LastRun"]["StartTimestamp"] + last
    page.route("**/jobs/overview?*", lambda route: route.fulfill(json=overview))
    visit(page, served.url)
    expect(page.locator(".last-cell .second-line")).to_have_text(text)
    expect(page.locator(".last-cell .waiting")).to_have_count(int(is_long))
    expect(card(page, "Jobs").get_by_text("Unusually long")).to_have_count(int(is_long))


def test_marks_are_where_their_times_are(page, served):
    [run] = served.get(f"/runs?job=sales-report&from={LONG_AT}")
    with requested_axes(page) as axes:
        visit(page, served.url)
        report = job_row(page, "sales-report").locator(".job-lane").evaluate(GEOMETRY)
        digest = job_row(page, "send-digest").locator(".job-lane").evaluate(GEOMETRY)
    start, end = axes[-1]
    assert end - start == 30 * HOUR

    def pixel(ms):
        # The axis may have moved by a minute meanwhile, which is a third of a pixel.
        return pytest.approx(report["width"] * (ms - start) / (end - start), abs=1)

    assert report["bars"] == [[pixel(run["StartTimestamp"]), pixel(run["FinishTimestamp"])]]
    assert report["now"] == pixel(start + DAY)
    assert report["labels"]["now"] == pixel(start + DAY)
    assert report["labels"]["04:00"] == pixel(MIDNIGHT + 4 * HOUR)
    assert report["labels"]["Jan 13"] == pixel(MIDNIGHT)
    assert digest["coming"] == [pixel(MIDNIGHT + 9 * HOUR + 30 * MINUTE)]
    [(left, right)] = digest["bars"]
    assert right - left == pytest.approx(3, abs=0.1)  # six minutes would be less than two pixels


@pytest.mark.parametrize(("period", "past"), [("15m", 15 * MINUTE), ("7d", 7 * DAY), ("30d", 30 * DAY)])
def test_axis_follows_the_period(page, served, period, past):
    with requested_axes(page) as axes:
        visit(page, f"{served.url}/#/?period={period}")
    start, end = axes[-1]
    assert end - start == past * 5 // 4
    lane = job_row(page, "db-dump").locator(".job-lane").evaluate(GEOMETRY)
    assert lane["now"] == pytest.approx(0.8 * lane["width"], abs=1)
    form = r"\d\d:\d\d" if period == "15m" else r"[A-Z][a-z]{2} \d+"
    labels = set(lane["labels"]) - {"now"}
    assert len(labels) >= 4
    assert all(re.fullmatch(form, label) for label in labels)


def test_failure_within_a_band_is_on_top_and_opens_its_run(page, served):
    [failed] = served.get("/runs?job=sync-inventory&status=Failed")
    visit(page, f"{served.url}/#/?period=7d")
    expect(marks(page, "sync-inventory", "Succeeded").locator(".band")).to_have_count(1)
    mark = marks(page, "sync-inventory", "Failed")
    expect(mark).to_have_accessible_name(re.compile(r"^Failed after [\d.]+ s, started at Jan 12 21:00:0\d$"))
    assert mark.locator(".sign").bounding_box()["width"] >= 12
    mark.locator(".sign").hover()
    expect(page.locator("#tooltip")).to_contain_text("Failed after")
    click_on(mark.locator(".sign"))
    expect(page.get_by_role("heading", level=1)).to_contain_text(failed["Id"])


def test_skipped_and_coming_times_open_their_schedule(page, served):
    [schedule] = served.get("/job-schedules/exchange-rates")
    for kind, name, shape in (("Skipped", "No run at 02:00:00", ".sign"), ("Coming", "Coming at 10:00:00", ".coming")):
        visit(page, served.url)
        mark = marks(page, "exchange-rates", kind).first
        expect(mark).to_have_accessible_name(name)
        click_on(mark.locator(shape))
        expect(page).to_have_url(f"{served.url}/#/exchange-rates/schedules/{schedule['Id']}")

    visit(page, served.url)
    click_on(marks(page, "sync-inventory", "Coming").locator(".band"))
    expect(page).to_have_url(f"{served.url}/#schedules?job=sync-inventory")


def test_band_opens_exactly_its_runs(page, served):
    """On the axis of 30 days, the three failed videos are one band among the successes."""
    failed = [run["Id"] for run in served.get("/runs?job=transcode&status=Failed")]
    visit(page, f"{served.url}/#/?period=30d")
    band = marks(page, "transcode", "Failed")
    expect(band).to_have_accessible_name(re.compile("^3 failed runs from Jan 12 13:"))
    click_on(band.locator(".sign").last)
    expect(page.locator("td.run-id a")).to_have_text(failed)

    visit(page, f"{served.url}/#/?period=7d")
    band = marks(page, "customer-export", "Succeeded").nth(2)
    expect(band).to_have_accessible_name(re.compile("^12 successful runs from Jan 8 07:20:0"))
    click_on(band.locator(".band"))
    expect(page.locator("td.name")).to_contain_text(["customer-export"] * 12)
    expect(page.locator("tbody tr")).to_have_count(12)


def test_band_of_names_without_a_definition_says_that_it_opens_other_runs_too(page, served):
    overview = served.get("/jobs/overview?q=sync-inventory")
    overview["Jobs"][0]["Name"] = "default"
    page.route("**/jobs/overview?*", lambda route: route.fulfill(json=overview))
    visit(page, served.url)
    band = marks(page, "default", "Succeeded").filter(has=page.locator(".band")).first
    expect(band).to_have_accessible_name(re.compile(r"successful runs .*\. Opens the runs of all jobs in that time$"))


def test_keyboard_passes_a_lane_in_one_step(page, served):
    visit(page, served.url)
    row = job_row(page, "exchange-rates")
    assert row.locator(".job-lane a").count() > 10
    row.get_by_role("link", name="Succeeded", exact=True).focus()
    page.keyboard.press("Tab")
    expect(row.get_by_role("link", name="Every 2 hours")).to_be_focused()


def test_trigger_opens_the_form_of_the_job(page, served):
    visit(page, served.url)
    press(page, "Trigger db-dump")
    expect(page.get_by_role("dialog").locator(".description")).to_have_text(JOBS["db-dump"].description)
    expect(page.get_by_label("Arguments")).to_be_visible()


@pytest.mark.parametrize("size", [WIDE, {"width": 900, "height": 900}, NARROW], ids=lambda size: str(size["width"]))
def test_page_is_accessible_and_fits_with_its_axis_above_the_lanes(page, served, size):
    page.set_viewport_size(size)
    visit(page, served.url)
    lane = job_row(page, "db-dump").locator(".job-lane").evaluate(GEOMETRY)
    assert lane["labels"]["now"] == pytest.approx(lane["now"], abs=1)
    assert overflowing(page) == []
    for theme in ("light", "dark"):
        page.emulate_media(color_scheme=theme)
        assert violations(page) == [], theme


def test_external_viewer_sees_only_the_public_job(context, served):
    page = context.new_page()
    visit(page, served.url)
    expect(card(page, "Jobs").locator("a.job")).to_have_text(["exchange-rates"])
    expect(marks(page, "exchange-rates", "Succeeded")).not_to_have_count(0)
    expect(page.get_by_role("heading", level=2).filter(has_text=re.compile("Running|Queued"))).to_have_count(0)
    assert [name for name in JOBS if name in page.content()] == ["exchange-rates"]
    visit(page, f"{served.url}/#/?q=dump")
    expect(card(page, "Jobs")).to_contain_text("No job has such a name or description, as far as you may see.")
