"""`NotBefore` and `NotAfter` in declared schedules, `check`, `diff`, `simulate` and both backups."""

import json
import re

import pytest
from click.testing import CliRunner

from slimjobs.client import Client
from slimjobs.core.decide.schedules.management import with_declared_ids
from slimjobs.deploy.cli.arguments.configuration import load_argument
from slimjobs.deploy.cli.operations.check.command import check_configuration
from slimjobs.deploy.cli.operations.diff.command import diff
from slimjobs.deploy.exits import CommandError
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.testing import Simulation
from tests.deploy.cli.support.forecasts import HOURLY, configuration, report, run
from tests.support.nodes import node, slimjobs

NINE = {"Schedule": "0 9 * * *"}


def declared(*schedules, **job):
    return configuration({"report": list(schedules)}, report=job)


def plans_in(tmp_path, schedule):
    file = tmp_path / "jobs.yaml"
    file.write_text(f"Schedules:\n  report:\n    - {schedule}\n")
    return [each.plan("Europe/Paris") for each in load_argument(file).schedules["report"]]


@pytest.mark.parametrize("bound", ["2030-01-31", "2030-01-31T08:00:00Z", "2030-01-31 08:00:00+01:00"])
def test_bound_needs_no_quotes_in_yaml(tmp_path, bound):
    [plan] = plans_in(tmp_path, f"{{Schedule: 0 9 * * *, NotBefore: {bound}, NotAfter: {bound}}}")
    assert (plan.not_before, plan.not_after) == (bound, bound)
    assert plan.overrides.not_before is None


@pytest.mark.parametrize(
    ("source", "released"), [(Source.CONFIGURATION, "vx5cwc2recehhd54"), (Source.ANNOTATION, "hrtr3rdqgpxo4ix5")]
)
def test_schedule_without_bounds_has_the_id_of_release_0_8(tmp_path, source, released):
    plans = plans_in(tmp_path, "{Schedule: 0 9 * * *, Args: [a]}")
    [(schedule, _)] = with_declared_ids(source, {"report": plans})
    assert schedule_id_text(schedule) == released


def strict_warnings(given, **environment):
    arguments = ["--strict", "--json", "-"]
    result = CliRunner().invoke(check_configuration, arguments, input=json.dumps(given), env=environment)
    assert result.exit_code == 0, result.output
    return json.loads(result.stdout)["Warnings"]


def test_past_end_gets_a_warning_that_passes_a_strict_check():
    assert strict_warnings(declared(NINE | {"NotAfter": "8000-01-31"})) == []
    [warning] = strict_warnings(declared(NINE | {"NotAfter": "2020-01-31"}))
    assert warning.endswith("report: the schedule '0 9 * * *' has ended, since its NotAfter, 2020-01-31, has passed")


def test_end_that_is_before_the_start_only_in_the_default_zone_gets_a_warning():
    given = declared(HOURLY | {"NotBefore": "8000-01-31T20:00Z", "NotAfter": "8000-01-31"})
    assert strict_warnings(given, SlimFaas__JobDefaultTimeZone="UTC") == []
    [warning] = strict_warnings(given, SlimFaas__JobDefaultTimeZone="Asia/Tokyo")
    assert "is never due: it has no time from 8000-01-31T20:00Z to 8000-01-31 in Asia/Tokyo" in warning


def compare(given, *options):
    result = CliRunner().invoke(diff, ["-", *map(str, options)], input=json.dumps(given))
    assert isinstance(result.exception, CommandError | None), result.exc_info
    assert result.exception is None or result.exception.code == 1, result.exception
    return result.stdout


def test_diff_shows_only_the_bounds_that_are_set(tmp_path):
    file = tmp_path / "jobs.json"
    file.write_text(json.dumps(declared(NINE)))
    output = compare(declared(NINE | {"NotAfter": "2030-01-31"}), "--against", file)
    assert re.findall("Not.*", output) == ['NotAfter: "2030-01-31"']


@pytest.mark.slow
def test_diff_announces_the_time_that_the_service_then_passes_over():
    before = declared(NINE | {"NotAfter": "2030-12-31"})
    after = declared({"Schedule": "0 8 * * *", "NotAfter": "2030-12-31"})
    with Simulation(before, start="2030-01-07T07:30Z") as simulation:
        client = Client(simulation.url)
        assert compare(before, "--url", simulation.url).startswith("no differences")
        assert "note:" not in compare(after, "--url", simulation.url)
        simulation.advance(3600)
        [_, note] = re.findall("note: (.*)", compare(after, "--url", simulation.url))
        simulation.reload(after)
        [row] = client.request("GET", "/job-schedules/report").body
        assert row["PassedOver"] == 1_894_003_200_000
        assert note.endswith(f"slimjobs schedule run report/{row['Id']} --for 2030-01-07T08:00:00Z")
        earlier = declared({"Schedule": "0 7 * * *"})
        assert "--for 2030-01-07T08:00:00Z" in compare(earlier, "--url", simulation.url)
        client.request("POST", f"/job-schedules/report/{row['Id']}/run?for=2030-01-07T08:00:00Z")
        assert "note:" not in compare(earlier, "--url", simulation.url)


@pytest.mark.slow
def test_diff_counts_no_ended_schedule_as_refused():
    ended = NINE | {"NotAfter": "2030-01-06"}
    with Simulation(declared(ended), start="2030-01-07T00:00Z") as simulation:
        client = Client(simulation.url)
        client.request("PUT", "/job-schedules/report/gone", ended)
        client.request("PUT", "/job-schedules/report/staying", NINE | {"NotAfter": "2030-01-07"})
        output = compare(declared(ended, Parameters={"FORMAT": {"Required": True}}), "--url", simulation.url)
    assert re.findall("would be refused: (.*?):", output) == ["1 schedule of report (staying)"]


def test_simulate_runs_only_the_times_within_the_bounds():
    bounded = HOURLY | {"NotBefore": "2030-01-01T02:00Z", "NotAfter": "2030-01-01T04:00Z"}
    given = declared(bounded, NINE | {"NotAfter": "2029-12-31"})
    found = report(given)
    assert [each["Runs"] for each in found["Jobs"]] == [3]
    assert found["Findings"] == []
    assert "too short" not in run(given, "")[1]


@pytest.mark.slow
def test_simulate_does_not_add_up_schedules_that_follow_each_other():
    first = HOURLY | {"NotAfter": "2030-01-01T03:30Z"}
    second = HOURLY | {"NotBefore": "2030-01-01T03:30Z"}
    assert report(declared(first, second), "--takes report=40m")["Findings"] == []
    [finding] = report(declared(HOURLY, second), "--takes report=40m")["Findings"]
    assert finding["Kind"] == "GrowingQueue"


def command(*arguments):
    done = slimjobs(*map(str, arguments))
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.slow
def test_bounds_survive_both_kinds_of_backup_and_the_archive(tmp_path):
    jobs = {"report": {"Command": ["true"]}}
    bodies = {"ended": NINE | {"NotAfter": "2020-01-31"}, "later": NINE | {"NotBefore": "2400-01-01T00:00:00+01:00"}}
    archive = tmp_path / "archives" / "archive"
    archive.parent.mkdir()
    command("audit", "keygen", tmp_path / "key")
    with node(tmp_path / "old", jobs, SlimData__Name="a") as old:
        for alias, body in bodies.items():
            old.ready().client.request("PUT", f"/job-schedules/report/{alias}", body)
        stored = old.client.request("GET", "/job-schedules/report").body
        command("backup", tmp_path / "schedules.json", "--directory", old.directory)
        assert "2020-01-31" in command("events", "--url", old.url)
        command("cluster", "backup", tmp_path / "full", "--url", old.url)
        command("archive", archive, "--key", tmp_path / "key", "--url", old.url)
    assert "2020-01-31" in command("changes", "--kind", "Schedule", "--archive", archive)
    recovery = "--from", tmp_path / "full", "--directory", tmp_path / "recovered", "--node-name", "a", "--yes"
    command("cluster", "recover", *recovery)
    with node(tmp_path / "recovered", jobs, SlimData__Name="a") as recovered:
        assert recovered.ready().client.request("GET", "/job-schedules/report").body == stored
    with node(tmp_path / "empty", jobs, SlimData__Name="a") as new:
        restore = "restore", tmp_path / "schedules.json", "--url", new.ready().url
        assert "0 9 * * * UTC until 2020-01-31\n" in command(*restore, "--dry-run")
        command(*restore)
        assert new.client.request("GET", "/job-schedules/report").body == stored


@pytest.mark.slow
def test_node_logs_that_a_declared_schedule_has_ended(tmp_path):
    given = json.dumps(declared(NINE | {"NotAfter": "2020-01-31"}))
    with node(tmp_path / "data", SlimFaas__JobsConfiguration=given) as running:
        assert "has ended" in running.expect_log("the configuration may not do what is meant")["warning"]
