"""A run's output: after its expiry, with gaps and times, resumed, and searched."""

import re
import shlex
import sys
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, confirm, press, visit
from tests.e2e.dashboard.support.jobs import ended
from tests.support.jobs import HeldJob, held_command
from tests.support.nodes import node
from tests.support.processes import until

LIMIT = 32 * 1024 * 1024
PYTHON = {"Command": [sys.executable, "-u", "-X", "utf8", "-c"], "BackoffLimit": 0, "TtlSecondsAfterFinished": 600}
WRITE = shlex.join([sys.executable, "-c", "import os, sys; os.write(1, eval(sys.argv[1]))"])
JOBS = {
    "held": PYTHON | {"Command": held_command(f'{WRITE} "$1"; hold; {WRITE} "$2"'), "NumberParallelJob": 5},
    "live": PYTHON | {"NumberParallelJob": 5},
    "twice": PYTHON | {"BackoffLimit": 1},
    "stored": PYTHON | {"TtlSecondsAfterFinished": 1},
    "kept": PYTHON | {"TtlSecondsAfterFinished": 1, "StoreOutputDays": 0, "KeepSucceededOutputBytes": 100},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), JOBS) as running:
        yield running


@pytest.fixture
def job(tmp_path):
    return HeldJob(tmp_path)


def held_between(served, job, before, after):
    """The id of a run that has written `before`, and writes `after` once it is released. Both are expressions."""
    run = served.trigger("held", job.argument, before, after)
    job.ready()
    next(served.client.follow_logs(run))
    return run


def expired(served, job, program):
    run = ended(served, job, program)
    until(lambda: served.get(f"/runs/{run}")["Events"][-1]["Type"] == "RunsExpired", "the expiry", pause=0.1)
    return run


def search(page, text):
    page.get_by_label("Search the whole output").fill(text)
    press(page, "Search")


def status(page):
    return card(page, "Output").get_by_role("status")


def found(page):
    return page.get_by_role("log").locator(".line")


def downloaded(page):
    with page.expect_download() as saved:
        press(page, "Download")
    return saved.value.path().read_bytes()


def test_stored_output_is_shown_until_it_is_deleted(page, served, failing_requests):
    visit(page, f"{served.url}/#runs/{expired(served, 'stored', 'print(6 * 7)')}")
    expect(page.get_by_role("log")).to_have_text("42")
    expect(card(page, "Output").locator(".badge, .notice, [role=status]")).to_have_text(["Stored"])
    assert downloaded(page) == b"42\n"
    press(page, "Delete output")
    confirm(page, "Delete output")
    expect(status(page)).to_contain_text("The output is gone")
    expect(page.get_by_role("log")).to_be_hidden()


def test_output_goes_with_its_run(page, served):
    # An update takes two requests. If the deletion came between them, the second would get 404. So updates wait.
    run, held, is_deleted = ended(served, "live", "print(6 * 7)"), [], False
    page.route(f"**/runs/{run}", lambda route: route.continue_() if is_deleted else held.append(route))
    page.route(f"**/runs/{run}", lambda route: route.continue_(), times=1)
    visit(page, f"{served.url}/#runs/{run}")
    press(page, "Delete")
    confirm(page, "Delete run")
    is_deleted = True
    for route in held:
        route.continue_()
    expect(card(page, "Output")).to_contain_text("The output was deleted with the run.")
    expect(page.get_by_role("log")).to_have_count(0)


@pytest.mark.parametrize(("code", "key"), [(0, "KeepSucceededOutputBytes"), (1, "KeepFailedOutputBytes")])
def test_kept_end_names_its_key_and_has_no_times(page, served, code, key):
    line = "2026-03-01T02:30:00.120Z the job's own time"
    run = expired(served, "kept", f"print('x' * 9000); print({line!r}); exit({code})")
    visit(page, f"{served.url}/#runs/{run}?timestamps=true")
    expect(card(page, "Output").locator(".notice")).to_have_text(re.compile(f"only the kept end.* raise {key}"))
    expect(card(page, "Output")).to_contain_text("This output has no times.")
    expect(page.get_by_role("log")).to_contain_text(line)


def test_largest_output_is_searched_and_its_gap_is_counted(page, served):
    lines = LIMIT // 64 + 1000
    run = expired(served, "stored", f"print(''.join(f'row {{n}};'.ljust(63) + '\\n' for n in range({lines})), end='')")
    visit(page, f"{served.url}/#runs/{run}")
    gap = re.compile(r"lacks 64,000 bytes.* raise SlimFaas__MaxOutputBytes")
    expect(card(page, "Output").locator(".notice")).to_have_text(gap)
    expect(status(page)).to_contain_text("This is the end of the output")
    expect(page.get_by_role("log")).to_contain_text(f"row {lines - 1};")
    search(page, "ROW")
    expect(status(page)).to_contain_text(f"Found in {LIMIT // 64:,} of", timeout=120_000)
    expect(found(page)).to_have_count(202)
    expect(found(page).first).to_have_text("1 row 0;")
    expect(card(page, "Output").locator(".notice")).to_have_text(gap)


def test_gap_that_arises_while_following_is_counted(page, served, job):
    run = held_between(served, job, "b'begun'", f"b'x' * {LIMIT} + b'done'")
    visit(page, f"{served.url}/#runs/{run}")
    expect(page.get_by_role("log")).to_have_text("begun")
    job.release()
    expect(card(page, "Output").locator(".notice")).to_contain_text("lacks 9 bytes", timeout=120_000)
    expect(page.get_by_role("log")).to_contain_text("xdone", timeout=120_000)
    assert len(page.get_by_role("log").text_content()) <= 200_000


def test_search_is_literal_and_has_context_and_pages(page, served):
    last = r"'é' * 99999 + '<b>\x1b[31m(a.\x1b[0m*</b>' + 'z' * 999"
    run = ended(served, "live", f"for n in range(1, 251): print('item', n)\nprint({last}, end='')")
    visit(page, f"{served.url}/#runs/{run}")
    search(page, "<B>(a.*</b>")
    expect(found(page)).to_have_text(["249 item 249", "250 item 250", f"251 …{'é' * 300}<b>(a.*</b>{'z' * 300}…"])
    expect(page.locator("mark")).to_have_text("<b>(a.*</b>")
    search(page, "item")
    page.get_by_role("link", name="Later").click()
    expect(status(page)).to_have_text("Found in 250 of 251 lines. These are matches 201 to 250. Earlier")
    expect(found(page).first).to_have_text("199 item 199")
    page.get_by_role("link", name="Clear").click()
    expect(page.get_by_role("log")).to_contain_text("item 1 item 2")
    expect(page.get_by_label("Search the whole output")).to_have_value("")


def test_search_is_repeated_when_the_run_ends(page, served, job):
    run = held_between(served, job, r"b'one\n'", r"b'two\n'")
    visit(page, f"{served.url}/#runs/{run}?q=two")
    expect(status(page)).to_contain_text("Found in 0 of 1 line so far.")
    job.release()
    expect(status(page)).to_have_text("Found in 1 of 2 lines.")


def test_times_are_local_and_neither_overwritten_nor_searched(page, served):
    run = ended(served, "live", r"print('10%\r\x1b[32m100%\ndone')")
    timed = b"".join(served.client.stream(f"/runs/{run}/logs?timestamps=true"))
    times = [datetime.fromisoformat(line.split()[0]) for line in timed.decode().split("\n")[:2]]
    first, second = (f"{each.astimezone(ZoneInfo('Asia/Kolkata')):%H:%M:%S.%f}"[:-3] for each in times)
    visit(page, f"{served.url}/#runs/{run}")
    page.get_by_label("Times").click()
    expect(page.get_by_role("log")).to_have_text(re.compile(f"{first} 100%\n.*{second} done\n$"))
    assert downloaded(page) == timed
    search(page, "0")
    expect(status(page)).to_have_text("Found in 1 of 2 lines.")
    expect(found(page).last).to_contain_text(f"{second} done")


def break_next_response(page):
    """End it after the output so far, as a proxy does that times out."""

    def respond(route):
        response = route.fetch(url=route.request.url.replace("follow=true", "follow=false"))
        route.fulfill(response=response, body=response.body().replace(b'{"End":true}\n', b'{"Content":"AA'))

    page.route("**/logs?*", respond, times=1)


def test_broken_output_resumes_within_a_character(page, served, job, failing_requests):
    run = held_between(served, job, r"b'one\ncaf\xc3'", r"b'\xa9\n' + b'more\n' * 2500")
    page.route("**/logs?*", lambda route: route.abort())
    break_next_response(page)
    visit(page, f"{served.url}/#runs/{run}")
    expect(status(page)).to_contain_text("The service does not respond.")
    expect(page.get_by_role("log")).to_have_text("one caf")
    job.release()
    served.until_status("held", run, "Succeeded")
    page.unroute("**/logs?*")
    expect(page.get_by_role("log")).to_have_js_property("textContent", "one\ncafé\n" + "more\n" * 2500)
    expect(status(page)).to_have_count(0)


def test_broken_search_says_so_and_can_be_repeated(page, served):
    break_next_response(page)
    visit(page, f"{served.url}/#runs/{ended(served, 'live', 'print(1)')}?q=2")
    expect(status(page)).to_have_text("The output broke off after 1 line, so matches may be missing.")
    press(page, "Search")
    expect(status(page)).to_have_text("Found in 0 of 1 line.")


def test_search_covers_all_attempts_and_names_the_one_that_it_could_not_read(page, served, tmp_path, failing_requests):
    mark = tmp_path / "mark"
    program = f"import os; again = os.path.exists('{mark}'); open('{mark}', 'w'); print('got', again); exit(not again)"
    visit(page, f"{served.url}/#runs/{ended(served, 'twice', program)}?attempt=1")
    search(page, "got")
    expect(found(page)).to_have_text(["Attempt 2", "1 got True", "Attempt 1", "1 got False"])
    expect(status(page)).to_have_text("Found in 2 of 2 lines.")
    page.route("**/logs?attempt=1*", lambda route: route.abort(), times=1)
    press(page, "Search")
    expect(status(page)).to_have_text("Found in 1 of 1 line. Attempt 1: The service does not respond.")
    page.get_by_role("link", name="Attempt 1").click()
    expect(page.get_by_role("log")).to_have_text("got False")
