"""`slimjobs diff`, between two configurations and with a real node."""

import json
import re
import secrets
import subprocess

import pytest
from click.testing import CliRunner

from slimjobs.client import Client
from slimjobs.deploy.cli.operations.diff.command import diff
from slimjobs.deploy.exits import CommandError
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.testing import Simulation
from tests.support import nodes
from tests.support.mock_server import MockHandler, MockServer
from tests.support.ports import free_port

JOBS = """\
Pools: {db: {Slots: 1}}
Webhooks: {ops: {Url: "http://127.0.0.1:PORT/secret-1"}}
Configurations:
  export:
    Description: Exports orders.
    Command: [sleep, 60]
    Requeue: {Times: 2}
    Resources: {Limits: {memory: 1Gi, cpu: 1}}
    Environments: [{name: B, value: secret-1}, {name: A, value: secret-1}]
    Parameters: {Z: {Default: secret-1}, DAY: {}}
    PodTemplate: {spec: {containers: [{env: [{name: C, value: secret-1}], args: [a]}]}}
  import: {Command: [sleep, 60], Pool: db}
Schedules:
  export:
    - {Schedule: 0 3 29 2 *, Parameters: {DAY: secret-1}, Environments: [{name: D, value: secret-1}]}
""".replace("PORT", str(free_port()))
NOT_STORED = "not compared: Webhooks and Dependencies, which the service does not store\n"
TOKENS = {name: secrets.token_hex(32) for name in ("read", "trigger", "limited", "admin")}


def run(text, *options, **environment):
    """The exit code, and the output with `ID` for each id."""
    result = CliRunner().invoke(diff, ["-", *map(str, options)], input=text, env=environment)
    output = re.sub(r"\b[a-z2-7]{16}\b", "ID", result.output)
    if isinstance(result.exception, CommandError):
        return result.exception.code, output + str(result.exception)
    assert isinstance(result.exception, SystemExit | None), result.exc_info
    return result.exit_code, output


@pytest.fixture
def file(tmp_path):
    (tmp_path / "jobs.yaml").write_text(JOBS)
    return tmp_path / "jobs.yaml"


def test_job_of_a_webhook_is_shown(file):
    text = "Configurations: {one: {}, two: {}}\nWebhooks: {mail: {Job: one}}"
    file.write_text(text)
    changed = run(text.replace("Job: one", "Job: two"), "--against", file)
    assert changed == (1, 'webhook mail: Changed\n  Job: "one" -> "two"\n')


def test_faults_and_output_lines_of_a_webhook_are_shown(file):
    plain = "Webhooks: {ops: {UrlVariable: OPS}}"
    with_faults = plain.replace("OPS", "OPS, Faults: true, OutputLines: 5")
    file.write_text(plain)
    changed = run(with_faults, "--against", file)
    assert changed == (1, "webhook ops: Changed\n  Faults: false -> true\n  OutputLines: 0 -> 5\n")
    file.write_text("{}")
    assert "Faults: true" in run(with_faults, "--against", file)[1]
    assert not re.search("Faults|OutputLines", run(plain, "--against", file)[1])


def test_changes_are_listed_by_field(file):
    assert run(JOBS.replace("1Gi", "1024Mi"), "--against", file) == (0, "no differences\n")
    changed = JOBS.replace("Times: 2", "Times: 3").replace("import:", "load:").replace("Slots: 1", "Slots: 2")
    code, output = run(changed, "--against", file)
    assert code == 1
    assert output.splitlines() == [
        *("pool db: Changed", "  Slots: 1 -> 2"),
        *("definition export: Changed", "  Requeue.Times: 2 -> 3"),
        *("definition import: Removed", '  Command: ["sleep", "60"]', '  Pool: "db"'),
        *("definition load: Added", '  Command: ["sleep", "60"]', '  Pool: "db"'),
    ]


@pytest.mark.parametrize("options", [(), ("--json",)])
@pytest.mark.parametrize(
    ("old", "new", "fields"),
    [
        ("secret-1", "secret-2", ["Url", "Environments.A.value", "Parameters.Z.Default", "PodTemplate", "DAY"]),
        ("export", "renamed", ["Environments.B.value", "Environments.D.value"]),
        ("B, value: secret-1}, {name: A", "A, value: secret-1}, {name: B", ["Environments"]),
    ],
)
def test_values_of_variables_are_compared_but_not_printed(file, options, old, new, fields):
    code, output = run(JOBS.replace(old, new), "--against", file, *options)
    assert (code, [each for each in fields if each not in output]) == (1, [])
    assert "secret" not in output


@pytest.mark.parametrize(
    ("old", "new", "code", "words"),
    [
        ("{name: B, value: secret-1}", "B=secret", 2, "Environments[0] (line 9, column 20): expected an object"),
        ("[{name: D, value: secret-1}]", "D=secret", 2, "expected an array"),
        ("B, value: secret-1", "B, value:secret", 2, "space after ':'"),
        ("B, value: secret-1", "B, value: a,secret", 2, "contains ',' in quotes"),
        ("B, value: secret-1", "B, vaule: secret", 2, "did you mean 'value'"),
        ("B, value: secret-1", "B, value: !%c0%80secret ", 2, "begins with '!' in quotes"),
        ("{Default: secret-1}", "secret", 2, "expected a declaration"),
        ("Z: {Default: secret-1}", "Z=secret", 2, "cannot be the name"),
        ("DAY: secret-1", "DAY:secret", 2, "is not the name"),
        ("{name: C, value: secret-1}", "C=secret", 1, "(hidden)"),
        ("[{name: C, value: secret-1}]", "{C: secret}", 1, "(hidden)"),
        ("C, value: secret-1", "C, Value: secret", 1, "(hidden)"),
        ("{spec:", "{metadata: {labels: {env: staging}}, spec:", 1, '"staging"'),
    ],
)
def test_variable_in_a_wrong_form_is_not_printed(file, old, new, code, words):
    found, output = run(JOBS.replace(old, new), "--against", file)
    assert (found, words in output, "secret" in output) == (code, True, False), output


def test_syntax_error_in_json_prints_no_variable(file):
    code, output = run('{"Configurations": {"a": {"Environments": [{"value": secret}]}}}', "--against", file)
    assert (code, "needs double quotes" in output, "secret" in output) == (2, True, False)


def test_every_failure_exits_with_2(file):
    port = free_port()
    for text, options, words in (
        (JOBS, ("--url", f"http://127.0.0.1:{port}"), "slimjobs serve"),
        (JOBS, ("--against", file.with_name("none")), "cannot be read"),
        (JOBS, ("--against", "-"), "stdin"),
        (JOBS, ("--against", file, "--url", f"http://127.0.0.1:{port}"), "only one of"),
        (JOBS + "Pool: 1", ("--against", file), "did you mean 'Pools'"),
    ):
        code, output = run(text, *options)
        assert (code, words in output) == (2, True), output


def test_jobs_of_cron_jobs_and_keys_of_other_versions():
    def job(name):
        schedules = [{"Name": name, "Id": "a", "Source": "Annotation"}]
        keys = {"Image": "a", "NewKey": 1}
        return {"Name": name, "Source": "Annotation", "Removed": False, "Definition": keys, "Schedules": schedules}

    responses = {
        "/whoami": {"Internal": True, "EventLevel": EVENT_LEVEL},
        "/schedule-preview": {"TimeZone": "UTC"},
        "/jobs/status": {"Definitions": [job("default"), job("report")]},
    }

    class Service(MockHandler):
        def do_GET(self):
            headers = {"Content-Type": "application/json", "X-SlimFaas-Index": "1"}
            self.respond(200, responses[self.path.partition("?")[0]], headers)

    with MockServer(Service).running() as server:
        rest = NOT_STORED + "not compared: NewKey, which only the service's newer version knows\n"
        assert run("{}", "--url", server.url) == (0, "no differences\n" + rest)
        taken_over = 'definition report: Changed\n  Source: "Annotation" -> "Configuration"\n'
        assert run("Configurations: {report: {Image: a}}", "--url", server.url) == (1, taken_over + rest)
        responses["/jobs/status"] = []
        assert run("{}", "--url", server.url)[0] == 2


@pytest.mark.slow
def test_full_disk_exits_with_2(file):
    with open("/dev/full", "w") as full:
        assert subprocess.run([*nodes.SLIMJOBS, "diff", file, "--against", file], stdout=full).returncode == 2


def serve(file, **settings):
    source = {"SlimFaas__JobsConfiguration": "", "SlimFaas__JobsConfigurationFile": str(file)}
    return nodes.node(file.with_name("data"), SlimFaas__JobDefaultTimeZone="Asia/Tokyo", **source, **settings)


@pytest.mark.slow
def test_service_makes_the_changes_that_were_announced(file):
    changed = JOBS.replace("import", "load").replace("db", "sql").replace("Times: 2", "Times: 3").replace("0 3", "0 4")
    with serve(file) as node:
        client = node.client
        [schedule] = client.request("GET", "/job-schedules/export").body
        client.request("POST", f"/job-schedules/export/{schedule['Id']}/pause")
        client.request("POST", "/job-schedules/import", {"Schedule": "0 5 29 2 *"})
        client.pause_queue("import")
        client.pause_pool("db")
        node.trigger("import")
        earlier = client.request("GET", "/changes").body
        assert run(JOBS, "--url", node.url) == (0, "no differences\n" + NOT_STORED)
        assert "takes over the pause" in run(JOBS.replace("DAY: secret-1", "DAY: 2"), "--url", node.url)[1]
        split = changed.replace("DAY: secret-1", "DAY: 2") + "    - {Schedule: 0 5 29 2 *, Parameters: {DAY: 3}}\n"
        assert "a new schedule with other times will not be" in run(split, "--url", node.url)[1]
        beside = changed + "    - {Schedule: 0 3 29 2 *, Parameters: {DAY: 3}}\n"  # the input counts before the times
        assert "the new schedule '0 4 29 2 *' takes over" in run(beside, "--url", node.url)[1]
        code, output = run(changed, "--url", node.url)
        assert (code, output.count('TimeZone: "Asia/Tokyo"')) == (1, 2)
        assert re.findall("note: (.*)", output) == [
            "its jobs have runs: 1 queued, 0 active",
            "it is paused, but the jobs that leave it can start",
            "it stays as long as these removed jobs or CronJobs need it: import",
            "it is paused, and the new schedule '0 4 29 2 *' takes over the pause",
            "its runs stay, with the old definition: 1 queued, 0 active",
            "its pause holds only its remaining runs; a job with another name will not be paused",
            "the added schedule import/ID stays, and will miss its times",
        ]
        announced = json.loads(nodes.slimjobs("diff", "-", "--json", stdin=changed, SLIMJOBS_URL=node.url).stdout)
        assert client.request("GET", "/changes").body == earlier

        file.write_text(changed)
        node.until(lambda: run(changed, "--url", node.url)[0] == 0, "the service has the configuration")
        assert [each["Paused"] for each in client.request("GET", "/job-schedules/export").body] == [True]
        client.delete_runs(job="import")
        node.until(
            lambda: not any(each.slots for each in client.pools() if each.name == "db"), "the old pool is removed"
        )
        made = fields_by_change(client.request("GET", "/changes").body[: -len(earlier)])
    expected = fields_by_change(announced["Changes"])
    made.pop(("Queue", "import", "Resumed"), None)  # follows the deletion of its last run
    assert made.keys() == expected.keys()
    assert all(expected[change] <= made[change] for change in made)


def fields_by_change(changes):
    return {(each["Kind"], each["Name"], each["Action"]): {one["Field"] for one in each["Fields"]} for each in changes}


@pytest.mark.slow
def test_roles_and_more_schedules_than_the_status_lists(file):
    many = "".join(f"    - {{Schedule: 0 0 29 2 *, Args: [{number}]}}\n" for number in range(110))
    jobs = JOBS.replace("Pools: {", "Pools: {spare: {Slots: 2}, ")
    file.write_text(text := f"{jobs}{many}  undefined:\n{many}  unlisted: [{{Schedule: 0 0 29 2 *}}]\n")
    tokens = file.with_name("tokens")
    lines = "reader:{read} read\nci:{trigger} trigger\nteam:{limited} read export\nroot:{admin}\n"
    tokens.write_text(lines.format(**TOKENS))
    with serve(file, SlimFaas__AccessTokenFile=str(tokens)) as node:
        results = {name: run(text, "--url", node.url, SLIMJOBS_TOKEN=token) for name, token in TOKENS.items()}
    assert {name: code for name, (code, _) in results.items()} == {"read": 0, "trigger": 0, "limited": 2, "admin": 0}
    assert [name for name, (_, output) in results.items() if "only the role admin sees" in output] == [
        "read",
        "trigger",
    ]
    assert "not compared: Pools and Schedules, which the role trigger does not see" in results["trigger"][1]
    assert "not compared: pools that no job uses, which only the role admin sees: spare\n" in results["read"][1]
    assert "not compared: removed schedules of names without a definition" in results["admin"][1]


@pytest.mark.slow
def test_edit_of_schedules_with_catch_up_says_what_becomes_of_their_times():
    def jobs(*hours, policy="Allow", **keys):
        schedules = [{"Schedule": f"0 {hour} * * *", "ConcurrencyPolicy": policy, **keys} for hour in hours]
        job = {"Command": ["true"], "CatchUpSeconds": 604_800}
        return {"Configurations": {"report": job}, "Schedules": {"report": schedules}}

    def notes(before, after):
        with Simulation(before, start="2030-01-01T08:30Z", tokens={"ops": "admin"}) as simulation:
            _, output = run(json.dumps(after), "--url", simulation.url, SLIMJOBS_TOKEN=simulation.tokens["ops"])
        return re.findall("note: (.*)", output)

    stays = "no new schedule continues it, so any missing times stay a fault until you run: slimjobs dismiss report"
    assert notes(jobs(9, 10), jobs(11, 12, 13)) == [stays] * 2
    assert notes(jobs(9), jobs()) == [stays]
    assert notes(jobs(9, policy="Replace"), jobs()) == []
    assert notes(jobs(9), jobs(8)) == [
        "applied now, the new time 2030-01-01T08:00:00+00:00 has passed, so its run is due at once"
    ]


@pytest.mark.slow
def test_schedules_that_move_alike_share_a_preview_unless_their_days_differ(monkeypatch):
    def jobs(hour, count):
        schedules = [{"Schedule": f"0 {hour} * * *", "Alias": f"c{number}"} for number in range(count)]
        job = {"Command": ["true"], "CatchUpSeconds": 604_800}
        return {"Configurations": {"report": job}, "Schedules": {"report": schedules}}

    paths = []
    request = Client.request

    def recording(client, method, path, *arguments, **options):
        paths.append(path)
        return request(client, method, path, *arguments, **options)

    with Simulation(jobs(8, 10), start="2030-01-01T07:30Z", tokens={"ops": "admin"}) as simulation:
        simulation.advance(3600)
        simulation.reload(jobs(8, 20))
        monkeypatch.setattr(Client, "request", recording)
        _, output = run(json.dumps(jobs(9, 20)), "--url", simulation.url, SLIMJOBS_TOKEN=simulation.tokens["ops"])
    assert output.count("gets no run, since the old time was already due") == 10
    assert sum("/preview" in path for path in paths) == 2


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{}, {"CatchUpSeconds": 604_800}])
def test_time_that_a_paused_schedule_passes_over_is_announced_and_can_be_made_up(keys):
    def jobs(day):
        schedule = {"Schedule": f"0 8 {day} * *", "Alias": "acme"}
        return {"Configurations": {"bill": {"Command": ["true"], **keys}}, "Schedules": {"bill": [schedule]}}

    with Simulation(jobs(15), start="2030-01-07T00:00Z", tokens={"ops": "admin"}) as simulation:
        simulation.client.request("POST", "/job-schedules/bill/acme/pause")
        _, output = run(json.dumps(jobs(5)), "--url", simulation.url, SLIMJOBS_TOKEN=simulation.tokens["ops"])
        assert re.findall("note: (.*)", output) == [
            "applied now, the new time 2030-01-05T08:00:00+00:00 has passed, and gets no run because of the pause"
        ]
        simulation.reload(jobs(5))
        simulation.client.request("POST", "/job-schedules/bill/acme/resume")
        simulation.advance(60)
        assert simulation.attempts == []
        simulation.client.request("POST", "/job-schedules/bill/acme/run?for=2030-01-05T08:00:00Z")
        simulation.advance(60)
        assert len(simulation.attempts) == 1


@pytest.mark.parametrize("staying", ["acme", "bolt"])
@pytest.mark.parametrize(
    "input_of",
    [
        lambda customer, version: {"Args": [version, customer]},
        lambda customer, version: {"Parameters": {"CUSTOMER": customer, "VERSION": version}},
        lambda customer, version: {"Environments": [{"Name": "A", "Value": version}, {"Name": "B", "Value": customer}]},
    ],
)
@pytest.mark.slow_after(2)
def test_pause_is_announced_for_its_own_customer_among_schedules_with_the_same_times(input_of, staying):
    def jobs(version, *customers):
        job = {"Command": ["./report"], "Parameters": {"CUSTOMER": {}, "VERSION": {}}}
        schedules = [{"Schedule": "0 9 * * *", **input_of(each, version)} for each in customers]
        return {"Configurations": {"report": job}, "Schedules": {"report": schedules}}

    with Simulation(jobs("1", "acme"), tokens={"ops": "admin"}) as simulation:
        [acme] = simulation.client.schedules("report")
        simulation.client.pause_schedule("report", acme.id)
        simulation.reload(jobs("1", "acme", "bolt"))
        after = jobs("2", staying)
        _, output = run(json.dumps(after), "--url", simulation.url, SLIMJOBS_TOKEN=simulation.tokens["ops"])
        simulation.reload(after)
        [schedule] = simulation.client.request("GET", "/job-schedules/report").body
    assert schedule["Paused"] is (staying == "acme")
    successor = "and the new schedule with the same times" if staying == "acme" else "but no new schedule"
    assert re.findall("note: (.*)", output) == [f"it is paused, {successor} takes over the pause"]
