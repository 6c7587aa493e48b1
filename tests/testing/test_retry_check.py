"""Every way to repeat a failure first asks whether its work is done, under way or outdated."""

from datetime import timedelta

import pytest

from slimjobs.client import Client, RequestRefused
from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import in_process
from tests.testing.support.company import DAY, JOBS, MINUTE, ONCE, open_company

pytestmark = pytest.mark.slow

NEWEST_COUNTS = pytest.mark.parametrize(("job", "options"), [("deploy", {}), ("index", {"concurrency_key": "page"})])


@pytest.fixture
def company():
    with open_company() as opened:
        yield opened


@pytest.fixture
def command(company, monkeypatch, capfd):
    monkeypatch.setenv("SLIMJOBS_TOKEN", company.simulation.tokens["ada"])
    return in_process(company.simulation.url, monkeypatch, capfd)


# Done and under way -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("is_dismissed", [False, True])
def test_payment_that_was_sent_again_is_repeated_only_on_purpose(company, is_dismissed):
    failed = company.failed("pay", "acme")
    if is_dismissed:
        company.client.dismiss("pay")
    again = company.client.trigger("pay", ["acme"], not_before=timedelta(seconds=30)).id
    assert company.objection(failed) == ("UnderWay", again)
    assert company.client.retry_runs(job="pay").skipped_under_way == 1
    company.wait()
    assert company.objection(failed) == ("Done", again)
    assert company.objection(failed, include_unknown=True) == ("Done", again)
    assert company.client.retry_runs(job="pay").skipped_done == 1
    assert company.done("pay") == ["acme"]
    company.client.retry(failed, skip_retried=False)
    assert company.done("pay") == ["acme", "acme"]


def test_cancelled_run_is_repeated_unless_its_input_has_succeeded_since(company):
    cancelled = [company.client.trigger("pay", [name], not_before=timedelta(hours=1)).id for name in ("acme", "globex")]
    company.client.cancel_runs(job="pay")
    again = company.succeeded("pay", "acme")
    assert company.objection(cancelled[0]) == ("Done", again)
    company.client.retry(cancelled[1])
    assert company.done("pay") == ["acme", "globex"]


@pytest.mark.parametrize("has_keys", [False, True])
@pytest.mark.parametrize("is_paused", [False, True])
def test_equal_runs_that_never_started_are_cancelled_and_repeated_one_by_one(company, has_keys, is_paused):
    client, later = company.client, timedelta(hours=1)
    runs = [client.trigger("pay", ["acme"], key=f"{n}" if has_keys else None, not_before=later).id for n in range(3)]
    if is_paused:
        client.pause_queue("pay")
    for _ in range(1 + is_paused):
        for position in (1, 2, 0):
            client.cancel(cancelled := runs[position])
            runs[position] = client.retry(cancelled).id
            assert company.objection(cancelled) == ("UnderWay", runs[position])
            company.wait()
    client.resume_queue("pay")
    assert company.done("pay") == ["acme"] * 3


def test_cancelled_retry_of_a_dismissed_failure_is_done_by_a_run_from_before_its_cancellation(company):
    failed = company.failed("pay", "acme")
    company.client.dismiss("pay")
    company.client.pause_queue("pay")
    retry = company.client.retry(failed).id
    again = company.client.trigger("pay", ["acme"]).id
    company.client.cancel(retry)
    assert company.objection(retry) == ("UnderWay", again)
    company.client.resume_queue("pay")
    assert company.done("pay") == ["acme"]
    assert company.objection(retry) == ("Done", again)


def test_earlier_success_does_not_do_a_later_failure(company):
    first = company.failed("pay", "acme")
    success = company.succeeded("pay", "acme")
    company.failed("pay", "acme")
    assert company.objection(first) == ("Done", success)
    assert company.client.retry_runs(job="pay") == 1
    assert company.done("pay") == ["acme", "acme"]


def test_failures_of_the_same_work_get_one_run(company):
    failures = [company.failed("pay", name) for name in ("acme", "acme", "globex", "acme")]
    count = company.client.retry_runs(job="pay")
    assert count == 2
    assert count.skipped_duplicate == 2
    assert company.objection(failures[1])[0] == "UnderWay"
    assert sorted(company.done("pay")) == ["acme", "globex"]
    assert company.objection(failures[1])[0] == "Done"


def test_retry_of_an_earlier_follow_up_ends_its_item(company):
    for _ in range(3):
        with company.failing("receipt"):
            company.client.trigger("order", ["acme"])
    company.wait(seconds=2 * DAY)  # the state forgets the runs
    last, middle, first = (each.id for each in company.client.runs(job="receipt"))
    retry = company.client.retry(middle).id
    assert company.objection(first) == ("UnderWay", retry)
    assert company.objection(last) == ("UnderWay", retry)
    assert len(company.done("receipt")) == 1
    assert not company.client.missing(job="receipt")


def test_failure_is_repeated_after_its_retry_was_cancelled(company):
    failed = company.failed("pay", "acme")
    company.client.pause_queue("pay")
    company.client.cancel(company.client.retry(failed))
    company.client.cancel(company.client.retry(failed))
    company.client.resume_queue("pay")
    assert company.client.retry_runs(job="pay") == 1
    assert company.done("pay") == ["acme"]


def test_later_day_does_not_do_a_scheduled_failure(company):
    with company.failing("report", DAY):
        company.client.set_schedule("report", "daily", "0 6 * * *")
    [failed] = company.client.runs(job="report")
    company.wait(seconds=DAY)
    retry = company.client.retry(failed).id
    assert len(company.done("report")) == 2
    assert company.objection(failed) == ("Done", retry)


# Dismissed, and may have run ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("only_the_run", [False, True])
def test_dismissed_failures_are_repeated_only_by_id(company, only_the_run):
    _, middle, last = (company.failed("pay", "acme") for _ in range(3))
    if only_the_run:
        company.client.dismiss_run(last)
    else:
        company.client.dismiss("pay")
    company.failed("pay", "globex")
    count = company.client.retry_runs(job="pay")
    assert count.skipped_dismissed == 3
    assert company.done("pay") == ["globex"]
    company.client.retry(middle)
    assert company.done("pay") == ["globex", "acme"]


@pytest.mark.parametrize("is_dismissed", [False, True])
def test_equal_input_with_another_key_may_have_run(company, command, is_dismissed):
    failed = company.failed("pay", "acme", key="order-1")
    if is_dismissed:
        company.client.dismiss("pay")
    other = company.succeeded("pay", "acme", key="order-2")
    assert company.objection(failed) == ("MayHaveRun", other)
    assert company.client.retry_runs(ids=[failed]).skipped_unknown == 1
    assert company.client.retry_runs(ids=[failed], include_unknown=True, dry_run=True) == 1
    assert "use --include-unknown" in command(f"retry {failed}", 1).err
    command(f"retry --include-unknown {failed}")
    assert company.done("pay") == ["acme", "acme"]


# Outdated -----------------------------------------------------------------------------------------------------------


@NEWEST_COUNTS
def test_input_is_outdated_while_a_newer_run_is_unfinished_listed_or_has_succeeded(company, job, options):
    old = company.failed(job, "v1", **options)
    with company.failing(job):
        new = company.client.trigger(job, ["v2"], **options).id
        assert company.objection(old)[1] == new
    assert company.objection(old) == ("Outdated", new)
    retry = company.client.retry(new).id
    assert company.done(job) == ["v2"]
    assert company.objection(old)[1] == retry


@NEWEST_COUNTS
@pytest.mark.parametrize("line", ["retry --missing --yes", "retry --failed --yes"])
def test_only_the_newest_failure_runs(company, command, job, options, line):
    for version in ("v1", "v2", "v3"):
        company.failed(job, version, **options)
    assert command(f"{line} --dry-run {job}").out.startswith("1 run would be")
    command(f"{line} {job}")
    assert company.done(job) == ["v3"]
    assert not company.client.missing(job=job)


def test_dismissed_or_cancelled_newer_run_outdates_nothing(company):
    company.failed("deploy", "v1")
    company.client.dismiss_run(company.failed("deploy", "v2"))
    company.client.cancel(company.client.trigger("deploy", ["v3"], not_before=timedelta(hours=1)))
    assert company.client.retry_missing(job="deploy").started == 1
    assert company.done("deploy") == ["v1"]


@NEWEST_COUNTS
@pytest.mark.parametrize("fails", [False, True])
def test_retry_of_a_cancelled_newer_run_takes_over_from_an_older_failure(company, job, options, fails):
    for _ in range(2):
        company.succeeded("pay", "other")
    company.failed(job, "v1", **options)
    newer = company.client.trigger(job, ["v2"], not_before=timedelta(hours=1), **options).id
    company.client.cancel(newer)
    company.wait(DAY)
    with company.failing(job if fails else None):
        company.client.retry(newer)
    company.client.retry_missing(job=job)
    assert company.done(job) == ["v2"]
    assert company.client.missing() == []


@NEWEST_COUNTS
def test_old_input_that_is_repeated_on_purpose_ends_no_newer_failure(company, job, options):
    older = company.failed(job, "v1", **options)
    company.succeeded(job, "v2", **options)
    newest = company.failed(job, "v3", **options)
    company.client.retry(older, skip_retried=False)
    company.wait()
    assert [each.id for each in company.client.missing()] == [newest]


def test_failure_from_before_the_job_got_replace_queued_is_outdated_too(company):
    failed = company.failed("pay", "v1", concurrency_key="page")
    company.simulation.reload({"Configurations": JOBS | {"pay": JOBS["index"]}})
    newer = company.succeeded("pay", "v2", concurrency_key="page")
    assert company.objection(failed) == ("Outdated", newer)
    assert company.client.retry_missing(job="pay").outdated == 1
    assert company.done("pay") == ["v2"]


def test_another_concurrency_key_outdates_nothing(company):
    old = company.failed("index", "v1", concurrency_key="page")
    company.succeeded("index", "v2", concurrency_key="another page")
    company.client.retry(old)
    assert company.done("index") == ["v2", "v1"]


# Filters ------------------------------------------------------------------------------------------------------------


def test_filters_take_successes_only_if_they_name_them(company):
    success = company.succeeded("pay", "acme")
    assert company.client.retry_runs(job="pay", dry_run=True) == 0
    assert company.client.retry_runs(job="pay", status="Succeeded", dry_run=True) == 1
    assert company.client.retry_runs(ids=[success], dry_run=True) == 1


def test_command_says_why_it_retries_nothing(company, command):
    company.succeeded("pay", "initech")
    assert "they take only failures" in command("retry --job pay --yes").err
    company.client.dismiss_run(company.failed("pay", "globex"))
    company.failed("pay", "acme")
    company.succeeded("pay", "acme")
    printed = command("retry --job pay --yes")
    assert printed.out == "0 runs retried\n"
    assert printed.err.splitlines() == [
        "slimjobs: left out 1 run whose work another run has done; --include-retried adds them",
        "slimjobs: left out 1 dismissed run; --include-retried adds them",
    ]


# Roles --------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "repeat",
    [
        lambda client, run: client.retry(run),
        lambda client, _: client.retry_runs(job="pay"),
        lambda client, _: client.retry_missing(job="pay"),
    ],
)
def test_operator_repeats_listed_input_that_it_could_not_send(company, repeat):
    failed = company.failed("pay", "acme")
    oncall = company.client_of("oncall")
    with pytest.raises(RequestRefused, match="admin"):
        oncall.trigger("pay", ["acme"])
    with company.failing("pay"):
        repeat(oncall, failed)
    repeat(oncall, next(company.client.runs(job="pay")).id)
    assert company.done("pay") == ["acme"]


def test_operator_repeats_no_other_input_that_it_could_not_send(company):
    success = company.succeeded("pay", "acme")
    dismissed = company.failed("pay", "globex")
    company.client.dismiss("pay")
    replaced = company.failed("index", "v1", concurrency_key="page")
    company.failed("index", "v2", concurrency_key="page")
    for run in (success, dismissed, replaced):
        with pytest.raises(RequestRefused, match="admin"):
            company.client_of("oncall").retry(run, skip_retried=False)


def test_listed_input_of_a_role_stays_untrusted(company):
    company.simulation.reload({"Configurations": JOBS | {"pay": ONCE | {"AllowedOverrides": ["Args"]}}})
    oncall = company.client_of("oncall")
    with company.failing("pay"):
        failed = company.client_of("shop").trigger("pay", ["acme"])
    with company.failing("pay"):
        retry = oncall.retry(failed)
    company.simulation.reload({"Configurations": JOBS})
    for client in (oncall, company.client):
        with pytest.raises(RequestRefused, match="admin"):
            client.retry(retry)


def test_role_learns_no_id_of_a_parent_that_it_cannot_see(company):
    with company.failing("receipt"):
        company.client.trigger("order", ["acme"])
    again = company.client.trigger("order", ["acme"], not_before=timedelta(hours=1)).id
    assert [each.next_run_id for each in company.client.missing()] == [again]
    assert [(each.state, each.next_run_id) for each in company.client_of("mail").missing()] == [("UnderWay", None)]


def test_external_retry_does_not_take_over_an_internal_item():
    jobs = {"pay": ONCE | {"Visibility": "Public", "AllowedOverrides": ["Args"]}}
    without_loopback = {"SlimFaas__TrustedNetworks": "192.0.2.0/24"}
    with Simulation({"Configurations": jobs}, settings=without_loopback) as simulation:
        simulation.job("pay", behaviour=lambda each: AttemptOutcome(takes=1, exit_code=int("acme" in each.args)))
        stranger = Client(simulation.url)
        internal = simulation.client.trigger("pay", ["acme"], key="order-1").id
        simulation.advance(MINUTE)
        external = stranger.trigger("pay", ["acme"])
        simulation.advance(MINUTE)
        stranger.retry(external)
        simulation.advance(MINUTE)
        stranger.trigger("pay", ["bolt"])
        simulation.advance(MINUTE)
        assert [each.id for each in simulation.client.missing()] == [internal]
