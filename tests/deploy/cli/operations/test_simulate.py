"""`slimjobs simulate`. It starts no server, so these tests call it directly."""

import json
import tempfile

import pytest
import yaml

from slimjobs.core.machine.machine import Machine
from slimjobs.deploy.simulation import forecast
from slimjobs.testing import Simulation
from tests.deploy.cli.support.forecasts import HOURLY, MINUTE, START, configuration, report, run
from tests.support import nodes
from tests.support.processes import until

SHARED_POOL = configuration(
    {"load": {"Schedule": "30 1 * * *"}, "sync": HOURLY}, {"db": {"Slots": 1}}, load={"Pool": "db"}, sync={"Pool": "db"}
)


@pytest.mark.dated
def test_reports_waits_pools_and_assumptions(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    found = report(SHARED_POOL, "--takes load=2h --strict")
    assert (found["From"], found["To"], found["Seed"], found["Findings"]) == (START, START + 480 * MINUTE, 0, [])
    assert {job: each["Source"] for job, each in found["Durations"].items()} == {"load": "Given", "sync": "Assumed"}
    load, sync = found["Jobs"]
    assert (load["Runs"], load["LongestWait"], sync["Runs"]) == (1, None, 8)
    assert sync["Figures"]["WaitMilliseconds"]["Worst"] == 90 * MINUTE
    assert (sync["LongestWait"]["Kind"], sync["LongestWait"]["Since"]) == ("Pool", START + 120 * MINUTE)
    assert found["Pools"][1] == {"Name": "db", "Slots": 1, "Peak": 1}
    assert list(tmp_path.iterdir()) == []


def test_peak_of_a_pool_includes_its_holds():
    pools = {"api": {"Slots": 5, "MinHoldSeconds": 150}}
    given = configuration({"a": {"Schedule": "* * * * *"}}, pools, a={"Pool": "api"})
    assert report(given, "--for 5m --strict")["Pools"][1]["Peak"] == 3


def test_timeline_fits_the_terminal():
    _, output = run(SHARED_POOL, "--takes load=1h --fail load", COLUMNS="30")
    assert "load ...####x........\nsync ..#.~~~~#.#.#.##\n" in output


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("given", "options", "kind", "count"),
    [
        (configuration({"a": {**HOURLY, "ConcurrencyPolicy": "Forbid"}}, a={}), "--takes a=90m", "SkippedInstant", 4),
        (configuration({"a": HOURLY}, a={"ActiveDeadlineSeconds": 60}), "--takes a=2m", "MissedDeadline", 7),
        (configuration({"a": HOURLY}, a={"ExpectSuccessSeconds": 7200}), "--fail a", "Overdue", 1),
        (configuration({"a": HOURLY}, a={}), "--takes a=61m", "GrowingQueue", 1),
        (configuration({"a": HOURLY}, a={}), "--takes a=1d", "GrowingQueue", 1),
        (
            configuration(
                {"b": HOURLY},
                b={"OnSuccess": ["a"], "Parameters": {"X": {}}},
                a={"Parameters": {"X": {"Required": True}}},
            ),
            "",
            "DroppedFollowUp",
            7,
        ),
    ],
)
def test_finding_comes_first_and_fails_strict(given, options, kind, count):
    [finding] = report(given, options)["Findings"]
    assert (finding["Kind"], finding["Job"], finding["Count"]) == (kind, "a", count)
    code, output = run(given, f"{options} --strict")
    assert (code, output.startswith("Findings with seed 0:\n- a ")) == (1, True)


def test_seeds_names_one_that_repeats_the_finding():
    given = configuration({"a": {"Schedule": "0 1 * * *"}}, a={"ActiveDeadlineSeconds": 90})
    found = report(given, "--takes a=1s..100s --seeds 100")
    assert found["SeedsTried"] == found["Seed"] + 1 > 1
    assert report(given, f"--takes a=1s..100s --seed {found['Seed']}")["Findings"] == found["Findings"] != []


def test_settings_come_from_the_environment():
    given = configuration({"a": {"Schedule": "0 12 * * *"}}, a={})
    assert report(given)["Jobs"] == []
    assert report(given, SlimFaas__JobDefaultTimeZone="Asia/Tokyo")["Jobs"][0]["Runs"] == 1


def test_idle_time_takes_no_turns_of_the_machine(monkeypatch):
    turns, handle = [], Machine.handle
    monkeypatch.setattr(Machine, "handle", lambda *given: turns.append(1) or handle(*given))
    given = configuration({"a": {"Schedule": "0 0 1 6 *"}}, a={})
    assert report(given, "--for 365d --takes a=30d")["Jobs"][0]["Succeeded"] == 1
    assert len(turns) < 60


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--takes laod=1h", "did you mean 'load'"),
        ("--fail other", "no job 'other'"),
        ("--takes load", "not of the form"),
        ("--takes load=40", "not a valid duration"),
        ("--takes load=2h..1h", "shorter duration must come first"),
        ("--takes load=1h --takes Load=2h", "names a job twice"),
        ("--for 0s", "longer than 0s"),
        ("--for 5000d", "125,000 runs, and the limit is 100,000"),
        ("--for 99999999999999999999d", "the years 2000 to 2199"),
    ],
)
def test_wrong_options_are_named(options, message):
    code, output = run(SHARED_POOL, options)
    assert code == 2
    assert message in output


@pytest.mark.slow
def test_sigterm_leaves_no_files(tmp_path):
    (file := tmp_path / "jobs.json").write_text(json.dumps(configuration({"a": HOURLY}, a={})))
    with nodes.started([*nodes.SLIMJOBS, "simulate", str(file), "--for", "4000d"], TMPDIR=str(tmp_path)) as process:
        until(lambda: any(tmp_path.glob("*/*")), "the simulation has files")
        process.terminate()
        assert (process.wait(), list(tmp_path.iterdir())) == (143, [file])


def test_limit_counts_follow_ups(monkeypatch):
    monkeypatch.setattr(forecast, "MAX_RUNS", 10)
    given = configuration({"a": HOURLY}, a={"OnSuccess": ["b"]}, b={})
    assert run(given, "") == (2, "the period has at least 11 runs, and the limit is 10; shorten it")


@pytest.mark.slow
def test_durations_come_from_the_history():
    with Simulation(SHARED_POOL) as service:
        service.job("sync", takes=300)
        service.advance(4 * 3600)
        found = report(SHARED_POOL, f"--durations-from-history --url {service.url} --takes load=1m")["Durations"]
    assert found["sync"] == {"MinMilliseconds": 5 * MINUTE, "MaxMilliseconds": 5 * MINUTE, "Source": "History"}
    assert found["load"]["Source"] == "Given"


GROUP = configuration({"both": HOURLY}, a={}, b={})
GROUP["Configurations"] |= {"both": {"GroupOf": ["a", "b"]}, "one": {"GroupOf": ["a"]}}


def test_options_of_a_group_apply_to_its_jobs():
    found = report(GROUP, "--takes both=10m --takes b=1m --fail both --for 110m")
    assert {job: each["MaxMilliseconds"] for job, each in found["Durations"].items()} == {"a": 10 * MINUTE, "b": MINUTE}
    assert [each["Failed"] for each in found["Jobs"]] == [1, 1, 1]
    assert "different durations" in run(GROUP, "--takes both=10m --takes one=1m")[1]


def test_options_of_default_apply_to_undeclared_names():
    job = {"Command": ["true"], "BackoffLimit": 0, "NumberParallelJob": 2}
    given = {"Configurations": {"Default": job, "own": job}, "Schedules": {name: [HOURLY] for name in ("own", "loose")}}
    found = report(given, "--takes Default=10m --fail Default --for 110m")
    assert {each["Job"]: each["Failed"] for each in found["Jobs"]} == {"loose": 1, "own": 0}
    assert found["Durations"]["loose"]["MaxMilliseconds"] == 10 * MINUTE


def test_named_orchestrator_rejects_what_it_cannot_run(capfd):
    given = {"Configurations": {"a": {"Image": "example/a:1"}}, "Schedules": {"a": [HOURLY]}}
    assert report(given, "--for 90m")["Jobs"][0]["Succeeded"] == 1
    found = report(given, "--takes a=2h", SlimFaas__Orchestrator="Process")
    assert (found["Findings"], found["Jobs"][0]["Failed"]) == ([], 8)
    assert "cannot run images" in capfd.readouterr().err


def cron_job(**annotations):
    annotations = {"Job": "true", "UseCronJobSchedule": "true", **annotations}
    pod = {"spec": {"restartPolicy": "Never", "containers": [{"name": "dump", "image": "example/dump:1"}]}}
    return {
        "kind": "CronJob",
        "metadata": {"name": "dump", "annotations": {f"SlimFaas/{key}": value for key, value in annotations.items()}},
        "spec": {"suspend": True, "schedule": "30 2 * * *", "jobTemplate": {"spec": {"template": pod}}},
    }


def config_map(given):
    return {"kind": "ConfigMap", "data": {"SlimFaas__JobsConfiguration": json.dumps(given)}}


def manifests(*items):
    return {"kind": "List", "items": items}


def test_cron_job_without_a_schedule_in_force_is_named(capfd):
    ignored, note = cron_job(), "no schedule starts dump"
    del ignored["metadata"]["annotations"]["SlimFaas/UseCronJobSchedule"]
    assert run(ignored, "--strict")[0] == 0
    assert note in capfd.readouterr().err
    for scheduled in (cron_job(), manifests(ignored, config_map(configuration({"dump": HOURLY})))):
        assert run(scheduled, "--strict")[0] == 0
        assert note not in capfd.readouterr().err


def test_manifests_of_several_files_make_one_service(tmp_path):
    given = configuration({"noon": {"Schedule": "0 12 * * *"}}, {"db": {"Slots": 1}}, noon={"Pool": "db"})
    zone = {"name": "SlimFaas__JobDefaultTimeZone", "value": "Asia/Tokyo"}
    service = {"kind": "StatefulSet", "spec": {"template": {"spec": {"containers": [{"env": [zone]}]}}}}
    (file := tmp_path / "dump.yaml").write_text(yaml.safe_dump(cron_job(Pool="db", DependsOn="database")))
    dump, noon = report(manifests(config_map(given), service), f"{file} --takes dump=1h")["Jobs"]
    assert (dump["Succeeded"], noon["Figures"]["WaitMilliseconds"]["Worst"]) == (1, 30 * MINUTE)


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"kind": "Service"}, "nothing to simulate"),
        (config_map({"Configurations": {"a": {"Comand": []}}}), "did you mean 'Command'"),
        (manifests(config_map(GROUP), config_map(SHARED_POOL)), "there are several"),
        (manifests(cron_job(), cron_job(Pool="db")), "the same name"),
        (cron_job(Pool="db"), "'dump' was refused: the annotation SlimFaas/Pool"),
    ],
)
def test_wrong_manifests_are_named(given, message):
    code, output = run(given, "")
    assert code == 2
    assert message in output
