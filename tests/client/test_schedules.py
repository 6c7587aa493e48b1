"""The client's methods for schedules and its filter by parameters, against a real node."""

import hashlib
from datetime import UTC, date, datetime, timedelta, timezone

import pytest

from slimjobs.client import (
    InvalidArgument,
    NotFound,
    RequestInvalid,
    ResponseLost,
)
from slimjobs.eventlog.events.aliases import ALIAS_RULE
from tests.client.support.proxy import recording_proxy
from tests.client.support.relay import BAD_GATEWAY, PASS, cut_after, foreign, problem, refuse_with, relay, replace_with
from tests.support.jobs import ENDLESS
from tests.support.nodes import node

LEAP_DAY, LEAP_NOON = "0 0 29 2 *", "0 12 29 2 *"
PARAMETERS = {"CUSTOMER": {"Shown": True}, "SECRET": {}, "FULL": {"Type": "boolean", "Default": False, "Shown": True}}
JOBS = {
    "report": {"Command": ["true"], "Parameters": PARAMETERS},
    "listed": {"Command": ["true"], "Parameters": PARAMETERS},
    "waits": {"Command": ENDLESS, "Parameters": PARAMETERS},
}
TOKEN = hashlib.sha256(b"application").hexdigest()
LOSSES = [cut_after(b""), replace_with(BAD_GATEWAY), replace_with(problem(504, "outcome-unknown"))]


@pytest.fixture(scope="module")
def served(connect, tmp_path_factory):
    folder = tmp_path_factory.mktemp("schedules")
    (folder / "tokens").write_text(f"application:{TOKEN} operate\n")
    settings = {"SlimFaas__AccessTokenFile": str(folder / "tokens"), "SlimFaas__InternalRole": "admin"}
    with node(folder / "data", JOBS, SlimFaas__GraceSeconds="1", **settings) as running:
        yield running.ready()


@pytest.fixture
def client(connect, served):
    return connect(served.url)


def aliases(client, job, **filters):
    return [each.alias for each in client.schedules(job, **filters)]


def test_schedule_has_what_was_set(client, served):
    made = client.set_schedule(
        "Report",
        "ada+1@example.com",
        LEAP_DAY,
        ["a", 1],
        time_zone="Asia/Tokyo",
        concurrency_policy="Forbid",
        starting_deadline=timedelta(hours=1),
        parameters={"CUSTOMER": "ada", "FULL": True},
        env={"TONE": "warm"},
        priority=3,
        concurrency_key="ada",
        overrides={"BackoffLimit": 0},
    )
    stored = served.get(f"/job-schedules/report/{made.id}")
    assert made.raw == stored
    assert (stored["Environments"], stored["BackoffLimit"]) == ([{"name": "TONE", "value": "warm"}], 0)
    assert (made.job, made.alias, made.cron, made.time_zone) == ("report", "ada+1@example.com", LEAP_DAY, "Asia/Tokyo")
    assert (made.args, made.parameters) == (("a", "1"), {"CUSTOMER": "ada", "FULL": "true"})
    assert (made.priority, made.concurrency_key, made.concurrency_policy) == (3, "ada", "Forbid")
    assert (made.starting_deadline_seconds, made.source, made.paused, made.last_at) == (3600, "Api", False, None)
    assert f"{made.next_at:%m-%d %H:%M %Z}" == "02-28 15:00 UTC"
    assert client.get_schedule("report", made.alias) == client.get_schedule("report", made.id) == made


def test_replaced_schedule_keeps_its_id_and_its_pause_unless_that_is_given(client):
    first = client.set_schedule("report", 17, LEAP_DAY, ["old"])
    client.pause_schedule("report", 17)
    second = client.set_schedule("report", 17, LEAP_NOON, paused=None)
    assert (second.id, second.cron, second.args, second.paused) == (first.id, LEAP_NOON, (), True)
    assert not client.set_schedule("report", 17, LEAP_NOON, paused=False).paused
    assert client.set_schedule("report", first.id, LEAP_NOON, paused=True).paused
    client.resume_schedule("report", 17)
    assert not client.get_schedule("report", 17).paused


def test_run_is_extra_or_makes_up_for_a_time(client):
    client.set_schedule("report", "runs", LEAP_DAY, ["given"])
    extra = client.run_schedule("report", "runs", key="once")
    assert client.run_schedule("report", "runs", key="once") == extra
    assert client.wait(extra).args == ("given",)
    missed = datetime(2024, 2, 29, tzinfo=UTC)
    made_up = client.run_schedule("report", "runs", make_up_for=missed)
    assert client.run_schedule("report", "runs", make_up_for=missed) == made_up
    assert client.request("GET", f"/runs/{made_up.id}").body["ScheduledTimestamp"] == missed.timestamp() * 1000


def test_removed_schedule_is_not_found(client):
    client.set_schedule("report", "gone", LEAP_DAY)
    client.remove_schedule("report", "gone")
    for method in ("get", "pause", "resume", "run", "remove"):
        with pytest.raises(NotFound):
            getattr(client, f"{method}_schedule")("report", "gone")


def test_warnings_of_a_schedule_are_reported(connect, served):
    warnings = []
    connect(served.url, on_warning=warnings.append).set_schedule("report", "step", "*/90 0 29 2 *")
    assert ["*/90" in each for each in warnings] == [True]


def test_list_takes_exactly_the_given_values(connect, client, served):
    customers = {"a": 17, "b": 170, "c": "17,170", "d": "", "e": "x=&y +%é"}
    for alias, customer in customers.items():
        client.set_schedule("listed", alias, LEAP_DAY, parameters={"CUSTOMER": customer, "SECRET": "s"})
    client.set_schedule("listed", "full", LEAP_DAY, parameters={"CUSTOMER": 170, "FULL": True})
    role = connect(served.url, token=TOKEN)
    assert aliases(role, "listed") == [*customers, "full"]
    for alias, customer in customers.items():
        assert aliases(role, "listed", parameters={"CUSTOMER": customer, "FULL": False}) == [alias]
    assert aliases(role, "listed", parameters={"CUSTOMER": 170}) == ["b", "full"]
    assert role.get_schedule("listed", "a").parameters == {"CUSTOMER": "17", "SECRET": None}
    with pytest.raises(RequestInvalid, match="Shown"):
        aliases(role, "listed", parameters={"SECRET": "s"})


def test_filter_of_runs_takes_one_customer_on_every_page(client, set_constant):
    set_constant("operations.PAGE_ROWS", 2)
    values = [(17, True)] * 3 + [(170, True), (17, False)]
    runs = [client.trigger("waits", parameters={"CUSTOMER": each, "FULL": full}) for each, full in reversed(values)]
    own = {"job": "waits", "parameters": {"CUSTOMER": 17, "FULL": True}}
    assert {each.ref for each in client.runs(**own)} == set(runs[2:])
    assert client.cancel_runs(**own) == 3
    assert client.retry_runs(**own, reason="Cancelled", dry_run=True) == 3
    assert client.delete_runs(**own) == 3
    assert [client.get(each).has_ended for each in runs[:2]] == [False, False]


@pytest.mark.parametrize("parameters", [{}, {"CUSTOMER": None}, {"CUSTOMER": [17]}, {"CUSTOMER=1": 7}, "CUSTOMER=17"])
def test_unclear_filter_is_not_sent(connect, served, parameters):
    with recording_proxy(served) as proxy:
        client = connect(proxy.url)
        with pytest.raises(InvalidArgument, match="parameters"):
            client.cancel_runs(job="waits", parameters=parameters)
        with pytest.raises(InvalidArgument, match="parameters"):
            aliases(client, "listed", parameters=parameters)
    assert proxy.requests == []


@pytest.mark.parametrize("name", ["", ".", "..", "a/pause", "../other", None, True])
def test_name_that_could_lead_to_another_route_is_not_sent(connect, served, name):
    with recording_proxy(served) as proxy:
        client = connect(proxy.url)
        for job, alias in (("report", name), (name, "alias")):
            with pytest.raises(InvalidArgument):
                client.set_schedule(job, alias, LEAP_DAY)
            for method in ("get", "pause", "resume", "run", "remove"):
                with pytest.raises(InvalidArgument):
                    getattr(client, f"{method}_schedule")(job, alias)
    assert proxy.requests == []


@pytest.mark.parametrize("alias", ["", ".", "..", "a/b"])
def test_alias_that_is_not_sent_gets_the_rule_of_the_server(client, alias):
    with pytest.raises(InvalidArgument) as refused:
        client.set_schedule("report", alias, LEAP_DAY)
    assert str(refused.value) == f"alias cannot be '{alias}': {ALIAS_RULE}"


@pytest.mark.parametrize("suffix", ["?x", "#x", "%2Fpause", " ", "\n", "é", ";x", "\\.."])
def test_invalid_alias_is_not_taken_for_its_beginning(client, suffix):
    kept = client.set_schedule("report", "kept", LEAP_DAY)
    with pytest.raises(RequestInvalid, match="alias"):
        client.set_schedule("report", f"kept{suffix}", LEAP_NOON)
    with pytest.raises((NotFound, RequestInvalid)):
        client.remove_schedule("report", f"kept{suffix}")
    assert client.get_schedule("report", "kept") == kept


def test_misspelt_option_is_refused(client):
    with pytest.raises(TypeError, match="'timezone'; expected one of time_zone"):
        client.set_schedule("report", "misspelt", LEAP_DAY, timezone="UTC")
    with pytest.raises(InvalidArgument, match="starting_deadline must be a whole number"):
        client.set_schedule("report", "misspelt", LEAP_DAY, starting_deadline=0.5)


@pytest.mark.parametrize("loss", range(len(LOSSES)))
def test_changes_are_repeated_without_a_key_after_a_lost_response(connect, client, served, loss):
    alias = f"lost-{loss}"
    with relay(served, *[LOSSES[loss], PASS] * 4) as lossy:
        unlucky = connect(lossy.url)
        made = unlucky.set_schedule("report", alias, LEAP_DAY)
        unlucky.pause_schedule("report", alias)
        assert client.get_schedule("report", alias).paused
        unlucky.resume_schedule("report", alias)
        assert [each for each in client.schedules("report") if each.alias == alias] == [made]
        unlucky.remove_schedule("report", alias)
    assert ["Idempotency-Key" in each for each in lossy.requests] == [False] * 8
    assert alias not in aliases(client, "report")


@pytest.mark.parametrize(
    ("given", "returned"),
    [
        (date(2000, 2, 29), date(2000, 2, 29)),
        ("2000-02-29", date(2000, 2, 29)),
        (datetime(2000, 2, 29, 9, tzinfo=timezone(timedelta(hours=9))), datetime(2000, 2, 29, tzinfo=UTC)),
        ("2000-02-29 00:00z", datetime(2000, 2, 29, tzinfo=UTC)),
    ],
)
def test_bounds_are_days_or_times(client, given, returned):
    made = client.set_schedule("report", "trial", LEAP_DAY, not_before=given, not_after=given)
    assert made.not_before == returned
    assert made.not_after == returned
    assert made.ended
    assert made.next_at is None


def test_schedule_that_is_set_without_its_bounds_has_none(client):
    client.set_schedule("report", "extended", LEAP_DAY, not_before=date(2000, 1, 1), not_after=date(2000, 12, 31))
    made = client.set_schedule("report", "extended", LEAP_DAY)
    assert made.not_before is None
    assert made.not_after is None
    assert not made.ended
    assert made.passed_over is None


@pytest.mark.parametrize("name", ["not_before", "not_after"])
@pytest.mark.parametrize(
    ("bound", "reason"),
    [
        (datetime.fromisoformat("2030-01-01"), "needs a time zone"),
        (timedelta(days=30), "must be a date"),
        (0, "must be a date"),
    ],
)
def test_bound_that_is_neither_a_day_nor_a_time_with_a_zone_is_refused(client, name, bound, reason):
    with pytest.raises(InvalidArgument, match=f"{name} {reason}"):
        client.set_schedule("report", "never-set", LEAP_DAY, **{name: bound})


def test_lost_response_runs_a_schedule_once(connect, client, served):
    made = client.set_schedule("report", "once", LEAP_DAY)
    with relay(served, cut_after(b"")) as lossy:
        run = connect(lossy.url).run_schedule("report", "once")
    assert [each.ref for each in client.runs(schedule=made.id)] == [run]


@pytest.mark.parametrize("later", [foreign(404), problem(403, "forbidden"), problem(404, "other")])
def test_removal_stays_unknown_unless_the_schedule_is_gone(connect, client, served, later):
    client.set_schedule("report", "stays", LEAP_DAY)
    with relay(served, refuse_with(b""), refuse_with(later)) as lossy, pytest.raises(ResponseLost) as raised:
        connect(lossy.url).remove_schedule("report", "stays")
    assert raised.value.outcome_unknown
