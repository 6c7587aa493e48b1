"""Exports, reads and reloads do not kill a node in its pod, whatever their data looks like."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from tests.e2e.support.limited_pods import SETTLE_SECONDS, limited_node
from tests.support.processes import until

JOB = {"Command": ["/bin/true"], "DependsOn": ["absent"], "Visibility": "Public", "AllowedOverrides": ["Args"]}
ANONYMOUS = {"X-Forwarded-For": "192.0.2.1"}
EMOJI = "\N{ROCKET}"

pytestmark = pytest.mark.real_start


def settings_for(tmp_path):
    (tmp_path / "jobs").mkdir()
    (tmp_path / "jobs/jobs.json").write_text(json.dumps({"Configurations": {"waiting": JOB}}))
    return {"SlimFaas__JobsConfiguration": None, "SlimFaas__JobsConfigurationFile": tmp_path / "jobs"}


@pytest.fixture
def node(tmp_path, record_property):
    with limited_node(tmp_path / "data", **settings_for(tmp_path)) as node:
        node.settle(SETTLE_SECONDS)
        yield node
        record_property("MiB", node.cgroup.take_peak_mib())
        assert (node.cgroup.oom_kills, node.popen.poll()) == (0, None)


def test_wide_runs_are_exported_and_read_at_once(node):
    args = [EMOJI + '"' * 124] * 1000
    body = json.dumps({"Args": args}, ensure_ascii=False).encode()
    for _ in range(20):
        response = node.try_request("POST", "/job/waiting", body, headers=ANONYMOUS)
        assert response.status == 202, response.text
    run = json.loads(response.content)["Id"]
    assert node.client.cancel_runs(job="waiting") == 20
    node.settle(SETTLE_SECONDS)

    def get_all(targets):
        with ThreadPoolExecutor(len(targets)) as pool:
            return list(pool.map(lambda each: node.try_request("GET", each, headers=ANONYMOUS), targets))

    cell = json.dumps(args, ensure_ascii=False, separators=(",", ":")).replace('"', '""').encode()
    assert [(each.status, each.content.count(cell)) for each in get_all(["/runs?format=csv"] * 4)] == [(200, 20)] * 4
    reads = ["/runs?limit=1{}", "/events?limit=1{}", f"/job/waiting/{run}?wait=0.0{{}}", f"/runs/{run}"]
    statuses = {each.status for each in get_all([each.format(number) for each in reads for number in range(8)])}
    assert {200} <= statuses <= {200, 503}


def test_status_lists_more_schedules_than_fit_a_response(node):
    body = json.dumps({"Schedule": "0 0 29 2 *", "Args": ["\x01" * 40_000]}).encode()
    for _ in range(100):
        assert node.try_request("POST", "/job-schedules/waiting", body).status == 201
    [status] = node.client.request("GET", "/jobs/status?job=waiting").body["Definitions"]
    assert [each["Args"] for each in status["Schedules"]] == [["\x01" * 40_000]] * 100


STRAY_FILES = {
    "numbers.json": lambda: json.dumps([10] * 600_000),
    "records.json": lambda: json.dumps([{"id": number, "tags": []} for number in range(90_000)]),
    "lines.json": lambda: "\n" * 4_000_000 + "{}",
    "wide.json": lambda: f'"{EMOJI}{"a" * 15_000_000}"',
    "list.yaml": lambda: f"[{'ab,' * 300_000}]",
    "valid.json": lambda: json.dumps({"Configurations": {f"j{number}": {"Image": "a"} for number in range(20_000)}}),
}


def test_file_that_does_not_fit_is_refused_by_name(node, tmp_path):
    def status():
        return node.client.request("GET", "/jobs/status").body

    for name, content in STRAY_FILES.items():
        (tmp_path / name).write_text(content())
        stray = (tmp_path / name).rename(tmp_path / "jobs" / name)
        until(lambda stray=stray: any(f"{stray}" in each for each in status()["Problems"]), name, pause=0.2)
        assert "does not fit into memory, so the previous one stays active" in str(status()["Problems"])
        node.client.trigger("waiting")
        stray.unlink()
    (tmp_path / "jobs/more.json").write_text(json.dumps({"Configurations": {"added": JOB}}))
    until(lambda: "added" in {each["Name"] for each in status()["Definitions"]}, "a later change is loaded", pause=0.2)


def test_start_names_a_file_that_does_not_fit(tmp_path):
    settings = settings_for(tmp_path)
    (stray := tmp_path / "jobs/records.json").write_text(STRAY_FILES["records.json"]())
    with limited_node(tmp_path / "data", **settings) as ended:
        assert (ended.exit_code(), f"lacks the memory to load {stray}" in ended.output) == (2, True)


def write_small_jobs(file, count, word="hello"):
    """Each job has six keys and a schedule. Only the first one has this word."""
    jobs, schedules = {}, {}
    for number in range(count):
        jobs[f"job-{number}"] = {
            "Image": "example/job:1",
            "Command": ["sh", "-c", f"echo {'hello' if number else word} {number}"],
            "Environments": [{"Name": "NUMBER", "Value": str(number)}],
            "NumberParallelJob": 2,
            "BackoffLimit": 1,
            "Visibility": "Public",
        }
        schedule = {"Schedule": f"{number % 60} {number % 24} 29 2 *", "TimeZone": "Europe/Paris", "Args": ["-a", "-b"]}
        schedules[f"job-{number}"] = [schedule]
    dump = json.dumps if file.suffix == ".json" else yaml.safe_dump
    file.with_name("new").write_text(dump({"Configurations": jobs, "Schedules": schedules}))
    file.with_name("new").rename(file)
    return {"SlimFaas__JobsConfiguration": None, "SlimFaas__JobsConfigurationFile": file}


@pytest.mark.release_check
@pytest.mark.parametrize("name", ["jobs.json", "jobs.yaml"])
@pytest.mark.parametrize(("count", "words"), [(2000, ["one", "two", "three"]), (2800, [])], ids=["change", "start"])
def test_thousands_of_small_jobs_start_and_change(tmp_path, record_property, name, count, words):
    with limited_node(tmp_path / "data", **write_small_jobs(tmp_path / name, count)) as node:
        node.expect_log("new configuration active", seconds=SETTLE_SECONDS)
        for times, word in enumerate(words, start=2):
            write_small_jobs(tmp_path / name, count, word)
            node.expect_log("new configuration active", times=times, seconds=SETTLE_SECONDS)
        node.until_status("job-0", node.trigger("job-0"), "Succeeded")
        node.settle(SETTLE_SECONDS)
        record_property("MiB", node.cgroup.take_peak_mib())
        node.stop()
    assert not node.logged("the changed configuration")


@pytest.mark.release_check
def test_start_with_too_many_of_the_smallest_jobs_is_refused_instead_of_killed(tmp_path):
    settings = settings_for(tmp_path)
    jobs = {f"job-{number}": {"Command": ["true"]} for number in range(8500)}
    (tmp_path / "jobs/jobs.json").write_text(json.dumps({"Configurations": jobs}))
    with limited_node(tmp_path / "data", **settings) as ended:
        assert (ended.exit_code(), "lacks the memory to load" in ended.output) == (2, True)
