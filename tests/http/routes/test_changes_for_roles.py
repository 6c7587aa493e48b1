"""What `GET /changes` and `slimjobs changes` show of a schedule's parameters and dismissals, and what they hide."""

from urllib.parse import urlsplit

import pytest

from slimjobs.deploy.cli.reports.changes import change_lines
from slimjobs.testing import Simulation
from tests.http.support.overviews import DAY, HOUR, MINUTE, ONCE, START, call, ms
from tests.support.http_requests import request

pytestmark = pytest.mark.slow

NIGHTLY = "0 2 * * *"


def configuration(*, shown=True, declared=None, **fields):
    parameters = {"CUSTOMER": {"Shown": shown}, "PASSWORD": {}}
    job = ONCE | {"Parameters": parameters, "Visibility": "Public"} | fields
    schedules = [{"Alias": "own", "Schedule": NIGHTLY, "Parameters": {"CUSTOMER": declared}}] if declared else []
    return {"Configurations": {"report": job}, "Schedules": {"report": schedules}}


def simulation(**keywords):
    settings = {"SlimFaas__TrustedNetworks": "192.0.2.0/24"}
    tokens = {"admin": "admin", "support": "read"}
    return Simulation(configuration(**keywords), start=START, tokens=tokens, settings=settings)


def changes(sim, query="", viewer="support"):
    headers = {"Authorization": f"Bearer {sim.tokens[viewer]}"} if viewer else {}
    response = request(urlsplit(sim.url).port, "GET", f"/changes?{query}", headers=headers)
    assert response.status == 200, response.text
    return response


def set_values(sim, customer, password="secret", alias="acme"):
    sim.client.set_schedule("report", alias, NIGHTLY, parameters={"CUSTOMER": customer, "PASSWORD": password})


def customers(sim):
    """The old and the new value in each change of a schedule that shows them, the oldest first."""
    fields = [field for change in reversed(changes(sim, "kind=Schedule").json()) for field in change["Fields"]]
    return [(field["From"], field["To"]) for field in fields if field["Field"] == "Parameters.CUSTOMER"]


def test_role_sees_shown_values_and_the_names_of_hidden_ones():
    with simulation() as sim:
        set_values(sim, "Ltd")
        set_values(sim, "plc", "another secret")
        changed = changes(sim).json()[0]
        assert change_lines(changed)[1:] == [
            '  Parameters.CUSTOMER: "Ltd" -> "plc"',
            "  hidden, and may have changed: Parameters.PASSWORD",
        ]
        assert "secret" not in changes(sim).text
        exported = changes(sim, "format=csv&allColumns=true").text
        assert "secret" not in exported
        assert ",Parameters.CUSTOMER,Ltd,plc," in exported
        assert "Hidden" not in changes(sim, viewer="admin").json()[0]


def test_external_caller_sees_no_value():
    with simulation() as sim:
        set_values(sim, "Ltd")
        external = changes(sim, "kind=Schedule", viewer=None)
        assert external.json()[0]["Hidden"] == ["Parameters.CUSTOMER", "Parameters.PASSWORD"]
        assert "Ltd" not in external.text


def test_change_does_not_tell_whether_a_hidden_value_differs():
    with simulation() as sim:
        for alias, password in (("same", "secret"), ("other", "another secret")):
            set_values(sim, "Ltd", alias=alias)
            set_values(sim, "plc", password, alias=alias)
        other, same = (each for each in changes(sim).json() if each["Action"] == "Changed")
        assert other["Fields"] == same["Fields"]
        assert other["Hidden"] == same["Hidden"]


def test_adding_the_key_shows_no_older_value():
    with simulation(shown=False) as sim:
        set_values(sim, "first secret")
        set_values(sim, "Ltd")
        sim.reload(configuration())
        set_values(sim, "plc")
        sim.reload(configuration(NumberParallelJob=2))
        assert customers(sim) == [("Ltd", "plc")]


def test_reload_that_adds_the_key_and_replaces_a_secret_does_not_show_it():
    with simulation(shown=False, declared="secret") as sim:
        sim.reload(configuration(declared="Ltd"))
        sim.reload(configuration(declared="plc"))
        assert "secret" not in changes(sim).text
        assert customers(sim) == [("Ltd", "plc")]


@pytest.mark.parametrize("without", [configuration(shown=False), {"Configurations": {"other": ONCE}}])
def test_removing_the_key_or_the_job_hides_all_values_for_good(without):
    with simulation(declared="Ltd") as sim:
        assert customers(sim) == [(None, "Ltd")]
        sim.reload(without)
        assert customers(sim) == []
        sim.reload(configuration())
        assert customers(sim) == []


def test_variables_are_named_as_hidden():
    with simulation(Environments=[{"name": "REGION", "value": "secret"}]) as sim:
        sim.reload(configuration(Environments=[{"name": "REGION", "value": "another secret"}]))
        changed = changes(sim).json()[0]
        assert changed["Fields"] == []
        assert changed["Hidden"] == ["Environments.REGION"]


def test_changes_of_a_schedule_have_the_dismissals_that_cover_it():
    def listed(alias, more=""):
        found = changes(sim, f"job=report&schedule={alias}{more}").json()
        return [each["Action"] for each in reversed(found)]

    with simulation(CatchUpSeconds=HOUR) as sim:
        set_values(sim, "Ltd")
        set_values(sim, "Inc", alias="birch")
        sim.job("report", exit_codes=[1])
        sim.advance(3 * HOUR)
        sim.outage(2 * DAY + 2 * HOUR)
        sim.advance(MINUTE)
        failed = next(each.run_id for each in sim.attempts if each.parameters["CUSTOMER"] == "Ltd")
        call(sim, "POST", f"/runs/{failed}/dismiss")
        schedule = call(sim, "GET", "/job-schedules/report/acme").json()["Id"]
        call(sim, "POST", "/missing/dismiss", {"Job": "report", "Id": f"{schedule}-{ms(DAY + 2 * HOUR)}"})
        lines = change_lines(changes(sim).json()[0])
        assert lines[0].endswith("queue report/acme: ScheduleDismissed")
        assert any(line.startswith("  Instant: 2030-03-") for line in lines)
        call(sim, "POST", "/job-schedules/report/acme/dismiss")
        call(sim, "POST", "/queues/report/dismiss")
        set_values(sim, "AG", alias="cedar")

        assert listed("acme") == ["Added", "RunDismissed", "ScheduleDismissed", "ScheduleDismissed", "Dismissed"]
        assert listed("acme", "&kind=Schedule") == ["Added"]
        assert listed("birch") == ["Added", "Dismissed"]
        assert listed("cedar") == ["Added"]
