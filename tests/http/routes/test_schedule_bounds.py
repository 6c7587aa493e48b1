"""`NotBefore` and `NotAfter` of a schedule in the REST API, and a time that an edit passes over."""

import json
from datetime import datetime
from urllib.parse import urlencode

import pytest
import trio

from slimjobs.core.machine.inputs import Now
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in
from tests.http.support.runs import until

DEFINITIONS = [("default", Definition()), ("deploy-report", Definition(image="report:1", visibility=Visibility.PUBLIC))]
JOB = "/job-schedules/deploy-report"
PATH = f"{JOB}/acme"
DAILY = {"Schedule": "0 9 * * *", "TimeZone": "Europe/Paris"}
TRIAL = DAILY | {"NotBefore": "2400-03-01", "NotAfter": "2400-03-03T09:00:00+01:00"}

ENDED = DAILY | {"NotAfter": "2400-01-31"}


def ms(text):
    return int(datetime.fromisoformat(text).timestamp() * 1000)


class StandingClock:
    """Its wall time stands still until a test changes it."""

    wall_ms = ms("2400-02-10T08:30+01:00")

    def now(self):
        return Now(self.wall_ms, int(trio.current_time() * 1e9))


@pytest.fixture
def clock():
    return StandingClock()


@pytest.fixture
async def clients(tmp_path, clock):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS, FakeOrchestrator(), clock) as node,
        signed_in(node, tmp_path) as found,
        running(node, ApiSettings()) as found.external,
    ):
        yield found


async def send(client, method, path, body):
    return await client.request(method, path, json.dumps(body).encode())


async def test_external_caller_gets_the_changes_of_a_schedule_without_its_alias(clients):
    schedule = (await send(clients.admin, "PUT", PATH, DAILY)).json["Id"]
    await clients.admin.request("POST", f"{PATH}/pause")
    for client, alias in ((clients.admin, "acme"), (clients.external, None)):
        changes = (await client.request("GET", f"/changes?schedule={schedule}")).json
        assert [(each["Action"], each.get("Alias")) for each in changes] == [("Paused", alias), ("Added", alias)]


async def test_changes_name_only_the_bounds_that_were_edited(clients):
    for body in TRIAL, TRIAL | {"NotBefore": "2400-03-02"}, DAILY | {"NotBefore": "2400-03-02"}:
        await send(clients.admin, "PUT", PATH, body)
    opened, moved, added = (await clients.admin.get("/changes?kind=Schedule")).json
    assert {"Field": "NotBefore", "From": None, "To": "2400-03-01"} in added["Fields"]
    assert moved["Fields"] == [{"Field": "NotBefore", "From": "2400-03-01", "To": "2400-03-02"}]
    assert opened["Fields"] == [{"Field": "NotAfter", "From": TRIAL["NotAfter"], "To": None}]


@pytest.mark.parametrize("role", ["admin", "operate", "external"])
async def test_bounds_are_returned_as_written_by_every_route(clients, role):
    client = getattr(clients, role)
    location = (await client.post(JOB, TRIAL)).headers["location"]
    shown = (await client.get(location)).json
    assert TRIAL.items() <= shown.items()
    assert shown["NextExecutionTimestamp"] == ms("2400-03-01T09:00+01:00")
    assert "Ended" not in shown
    del shown["Version"]  # these lists have none
    assert (await client.get(JOB)).json == [shown]
    jobs = (await client.get("/jobs/status")).json["Definitions"]
    assert [each for job in jobs for each in job["Schedules"]] == [shown]


async def test_schedule_without_bounds_has_no_new_keys(clients):
    shown = (await send(clients.admin, "PUT", PATH, DAILY)).json
    assert not shown.keys() & {"NotBefore", "NotAfter", "Ended", "PassedOver"}
    [added] = (await clients.admin.get("/changes?kind=Schedule")).json
    assert not {each["Field"] for each in added["Fields"]} & {"NotBefore", "NotAfter"}


@pytest.mark.parametrize(("method", "path"), [("POST", JOB), ("PUT", PATH)])
async def test_past_end_is_accepted_with_a_warning(clients, method, path):
    response = await send(clients.operate, method, path, ENDED)
    assert response.status == 201
    [warning] = response.json["Warnings"]
    assert "has ended, since its NotAfter, 2400-01-31, has passed" in warning
    shown = (await clients.operate.get(response.headers["location"])).json
    assert shown["Ended"] is True
    assert shown["NextExecutionTimestamp"] == -1
    assert (await clients.admin.get(f"/job-schedules?{urlencode({'owner': 'operate'})}")).json[0]["Ended"] is True


async def test_bounds_without_a_time_between_them_get_a_warning(clients):
    body = DAILY | {"NotBefore": "2400-03-01T10:00+01:00", "NotAfter": "2400-03-01"}
    [warning] = (await send(clients.operate, "PUT", PATH, body)).json["Warnings"]
    assert "is never due" in warning


async def test_ended_schedule_is_sent_back_and_extended(clients):
    ended = (await send(clients.admin, "PUT", PATH, ENDED)).json
    assert (await send(clients.admin, "PUT", PATH, ended)).json == ended
    assert (await clients.admin.post(JOB, ended)).status == 201
    extended = (await send(clients.admin, "PUT", PATH, ended | {"NotAfter": "2400-02-29"})).json
    assert "Ended" not in extended
    assert extended["NextExecutionTimestamp"] == ms("2400-02-10T09:00+01:00")
    assert (await clients.admin.get(f"{PATH}/fires")).json["Fires"] == []


async def test_paused_schedule_ends_too(clients, clock):
    assert "Ended" not in (await send(clients.admin, "PUT", PATH, TRIAL | {"Paused": True})).json
    clock.wall_ms = ms("2400-03-04T00:00Z")
    assert (await clients.admin.get(PATH)).json["Ended"] is True
    assert (await clients.admin.get(JOB)).json[0]["Ended"] is True


async def test_slimfaas_status_has_no_next_time_after_the_end(clients):
    await send(clients.admin, "PUT", PATH, ENDED)
    jobs = (await clients.admin.get("/status-jobs")).json
    assert [each["NextExecutionTimestamp"] for job in jobs for each in job["Schedules"]] == [None]


@pytest.mark.parametrize(
    ("bounds", "pointer", "cause"),
    [
        ({"NotBefore": "tomorrow"}, "/NotBefore", "is not a day"),
        ({"NotAfter": "2400-03-01T09:00"}, "/NotAfter", "has no offset"),
        ({"NotAfter": "2400-02-30"}, "/NotAfter", "does not exist"),
        ({"NotBefore": "2400-03-02", "NotAfter": "2400-03-01"}, "/NotAfter", "is before NotBefore"),
        ({"NotBefore": "2400-03-01T23:30Z", "NotAfter": "2400-03-01"}, "/NotAfter", "is before NotBefore"),
    ],
)
async def test_invalid_bound_is_refused_alike_by_every_route(clients, bounds, pointer, cause):
    query = {key[0].lower() + key[1:]: value for key, value in (DAILY | bounds).items()}
    for response in (
        await clients.admin.post(JOB, DAILY | bounds),
        await send(clients.admin, "PUT", PATH, DAILY | bounds),
        await clients.admin.get(f"/schedule-preview?{urlencode(query)}"),
    ):
        assert response.status == 400
        [error] = response.json["errors"]
        assert error["pointer"] == pointer
        assert cause in error["detail"]
    assert (await clients.admin.get(JOB)).json == []


async def test_preview_has_only_the_times_within_the_bounds(clients):
    query = {key[0].lower() + key[1:]: value for key, value in TRIAL.items()}
    preview = (await clients.external.get(f"/schedule-preview?{urlencode(query)}")).json
    assert preview["Instants"] == [ms(f"2400-03-0{day}T09:00+01:00") for day in (1, 2, 3)]


async def test_idempotency_key_tells_bounds_apart(clients):
    key = {"idempotency-key": "once"}
    first = await clients.admin.post(JOB, TRIAL, headers=key)
    assert (await clients.admin.post(JOB, TRIAL, headers=key)).json["Id"] == first.json["Id"]
    assert (await clients.admin.post(JOB, TRIAL | {"NotAfter": "2400-04-01"}, headers=key)).status == 422


async def test_passed_over_time_is_returned_until_it_is_made_up(clients):
    eight = ms("2400-02-10T08:00+01:00")
    await send(clients.operate, "PUT", PATH, DAILY)
    moved = (await send(clients.operate, "PUT", PATH, DAILY | {"Schedule": "0 8 * * *"})).json
    assert moved["PassedOver"] == eight
    [warning] = moved["Warnings"]
    assert warning.endswith("slimjobs schedule run deploy-report/acme --for 2400-02-10T07:00:00Z")
    assert (await send(clients.operate, "PUT", PATH, moved)).json == moved
    assert (await clients.read.get(PATH)).json["PassedOver"] == eight
    [fire] = (await clients.read.get(f"{PATH}/fires")).json["Fires"]
    assert fire["Reason"] == "PassedOver"
    change, _ = (await clients.admin.get("/changes?kind=Schedule")).json
    assert [each["Field"] for each in change["Fields"]] == ["Expression"]
    assert (await clients.operate.post(f"{PATH}/run?for=2400-02-10T07:00:00Z")).status == 202
    assert "PassedOver" not in (await clients.read.get(PATH)).json


@pytest.mark.parametrize(("catch_up", "words"), [("", "is missing"), ("&catchUp=true", "its run is due at once")])
async def test_preview_of_an_edit_warns_and_changes_nothing(clients, catch_up, words):
    before = (await send(clients.operate, "PUT", PATH, DAILY)).json
    preview = (await clients.read.get(f"{PATH}/preview?schedule=0+8+*+*+*&timeZone=Europe/Paris{catch_up}")).json
    [warning] = preview["Warnings"]
    assert warning.endswith(words)
    assert preview["Instants"][0] == ms("2400-02-10T08:30+01:00" if catch_up else "2400-02-11T08:00+01:00")
    assert (await clients.operate.get(PATH)).json["NextExecutionTimestamp"] == before["NextExecutionTimestamp"]


async def test_preview_of_an_edit_refuses_wrong_times_schedules_and_callers(clients):
    await send(clients.operate, "PUT", PATH, DAILY)
    wrong = await clients.read.get(f"{PATH}/preview?schedule=61+8+*+*+*&timeZone=Mars")
    assert [each["pointer"] for each in wrong.json["errors"]] == ["/Schedule", "/TimeZone"]
    assert (await clients.read.get(f"{PATH}/preview?schedule=@daily&catchUp=maybe")).status == 400
    assert (await clients.read.get(f"{JOB}/none/preview?schedule=@daily")).status == 404
    assert (await clients.external.get(f"{PATH}/preview?schedule=@daily")).status == 403


async def test_passed_over_time_is_no_longer_returned_after_the_next_run(clients, clock):
    await send(clients.operate, "PUT", PATH, DAILY)
    await send(clients.operate, "PUT", PATH, DAILY | {"Schedule": "0 8 * * *"})
    clock.wall_ms = ms("2400-02-11T08:00+01:00")
    fired = await until(clients.read, PATH, lambda response: response.json["LastExecutionTimestamp"] > 0)
    assert "PassedOver" not in fired.json


async def test_hour_24_is_stored_as_the_start_of_the_next_day(clients):
    await send(clients.admin, "PUT", PATH, DAILY | {"NotAfter": "2400-03-31T24:00:00Z"})
    [added] = (await clients.admin.get("/changes?kind=Schedule")).json
    assert {"Field": "NotAfter", "From": None, "To": "2400-04-01T00:00:00Z"} in added["Fields"]


async def test_offset_that_an_earlier_release_has_stored_is_shown_so_that_clients_can_parse_it(clients, monkeypatch):
    monkeypatch.setattr("slimjobs.core.configuration.cron.bounds.normalize_bound", lambda text: text)
    await send(clients.admin, "PUT", PATH, DAILY | {"NotAfter": "2400-03-31T08:00+01:60"})
    [added] = (await clients.admin.get("/changes?kind=Schedule")).json
    assert {"Field": "NotAfter", "From": None, "To": "2400-03-31T08:00+01:60"} in added["Fields"]
    assert (await clients.admin.get(PATH)).json["NotAfter"] == "2400-03-31T08:00:00+02:00"
