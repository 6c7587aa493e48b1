"""Every command of the last release still works, with every flag.

Each command has an exercise: a function that runs it and checks the result. The test records the flags that the
exercise used, and fails if the release lists another. The flags of `serve` are in `test_released_settings`.
"""

import csv
import grp
import gzip
import inspect
import json
import os
import re
import tempfile
import time
from pathlib import Path

import pytest

from tests.compatibility.intended_breaks import INTENDED_BREAKS, assert_only_intended
from tests.compatibility.public_surface import (
    PRODUCT_DEFAULTS,
    jobs_needing_attention,
    json_lines,
    open_archive,
    run_command,
    run_json,
    run_to_success,
    single_node,
    webhook_receiver,
)
from tests.compatibility.releases import (
    FIRST_RELEASE,
    FOURTH_RELEASE,
    LAST_RELEASE,
    RELEASE_OF,
    SECOND_RELEASE,
    THIRD_RELEASE,
    Archive,
    differences,
)
from tests.compatibility.runner_limits import RUNNER_JOBS, assert_runner_limits
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.deploy.cli.support.machine import temporary_machine
from tests.support.builds import CURRENT, EIGHTH_CODE, NINTH_CODE
from tests.support.clusters import Cluster
from tests.support.ports import free_port, unreserved_ports
from tests.support.processes import Process, environment

pytestmark = pytest.mark.slow

BACKUP = FIRST_RELEASE.folder / "schedule-jobs-backup.json"
STOPPED = Archive(FIRST_RELEASE, "stopped.tar.gz")
WITH_FAILED_TIMES = Archive(RELEASE_OF[NINTH_CODE], "stopped.tar.gz")
OLD_RUN = "greet/h7ymikj5eoprilm4"
SIGNED_RUN = "fail/fmo33vruqjpv3gva"
INDEXED_RUN = FOURTH_RELEASE.expected["signed"]["signed-with-gap.tgz"]["run"]
ID_OF_CUSTOMER_17 = "ivn2eppq3fpw5ra2"
FAR = "2090-01-01T00:00Z"
MONDAY = {"DAY": {"Default": "monday"}}
JOBS = {
    "Configurations": {
        **FIRST_RELEASE.expected["backups"][BACKUP.name]["configuration"]["Configurations"],
        "lines": {"Command": ["printf", "%s\\n"], "TtlSecondsAfterFinished": 3600},
        "fail": {"Command": ["false"], "BackoffLimit": 0},
        "noisy": {
            "Command": ["sh", "-c", "echo $0; exit 1"],
            "BackoffLimit": 0,
            "TtlSecondsAfterFinished": 3600,
            "Parameters": MONDAY,
        },
        "part": {"Command": ["true"], "Parameters": {"DAY": {}}},
        "sum": {"Command": ["sh", "-c", 'printf 42 > "$SLIMFAAS_RESULT_FILE"'], "KeepResult": True},
        "whole": {"GroupOf": ["part"]},
        "dismissed": {"Command": ["false"], "BackoffLimit": 0},
        "owing": {"Command": ["false"], "BackoffLimit": 0, "Parameters": MONDAY},
        "restricted": {"Command": ["true"], "NumberParallelJob": 4},
        "blocked": {"Command": ["true"], "DependsOn": ["absent"], "Parameters": MONDAY},
        "listed": {"Command": ["true"], "DependsOn": ["absent"]},  # only for `list`, which compares all its runs
    }
}
RELEASED_FLAGS = {
    name: {flag.rstrip("=") for flag in command["flags"]}
    for name, command in LAST_RELEASE.load("commands.json").items()
}
KEPT_FLAGS = {
    name: {flag for flag in flags if f"{name} {flag}" not in INTENDED_BREAKS["commands"]}
    for name, flags in RELEASED_FLAGS.items()
    if name not in INTENDED_BREAKS["commands"]
}
EXERCISES = {}


def exercise(*names):
    """Register the function for these commands. Its parameters after the first name pytest fixtures."""

    def register(function):
        EXERCISES.update({f"slimjobs {name}".strip(): function for name in names})
        return function

    return register


class Command:
    """Runs one command and records its arguments."""

    def __init__(self, name):
        self.words = name.split()[1:]
        self.used = set()

    def run(self, *arguments, **options):
        return run_command(*self._record(arguments), **options).stdout

    def json(self, *arguments, **options):
        return json.loads(self.run(*arguments, "--json", **options))

    def process(self, log, *arguments):
        return Process([*CURRENT.program, *map(str, self._record(arguments))], log, env=environment({}))

    def stderr(self, *arguments):
        return run_command(*self._record(arguments)).stderr

    def run_in_process(self, *arguments):
        return slimjobs_in_process(*map(str, self._record(arguments)))

    def _record(self, arguments):
        self.used.update(arguments)
        return [*self.words, *arguments]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with single_node(tmp_path_factory.mktemp("shared"), SlimFaas__JobsConfiguration=json.dumps(JOBS)) as started:
        yield started.ready()


@pytest.fixture(scope="module")
def old_directory(tmp_path_factory):
    """For commands that only read."""
    return STOPPED.unpack(tmp_path_factory.mktemp("stopped")) / "slimfaas-0"


@pytest.fixture
def with_aliases(tmp_path):
    """A data directory in which the job `sync` has a schedule for each customer."""
    return RELEASE_OF[EIGHTH_CODE].unpack("stopped.tar.gz", tmp_path / "with-aliases") / "slimfaas-0"


@pytest.fixture
def signed(tmp_path):
    """A folder with a signed archive, its keys and a checkpoint, and with its node's directory."""
    SECOND_RELEASE.unpack("stopped.tar.gz", tmp_path)
    return SECOND_RELEASE.unpack("signed.tgz", tmp_path)


@pytest.fixture
def indexed(tmp_path):
    """An archive with values, followed by the flags that name its moved index and verify an answer."""
    folder = FOURTH_RELEASE.unpack("signed-with-gap.tgz", tmp_path / "indexed")
    index = (folder / "archive.index").rename(folder / "moved")
    return [folder / "archive", "--index", index, "--public-key", folder / "test-only.key.pub"]


@pytest.fixture
def three_nodes(tmp_path):
    with Cluster(tmp_path, PRODUCT_DEFAULTS) as cluster:
        cluster.start().ready()
        cluster.until(lambda: sum(each["Voter"] for each in cluster.members().values()) == 3, "three voters")
        yield cluster


def add_schedule(node, **fields):
    response = node.request("POST", "/job-schedules/lines", {"Schedule": "0 0 29 2 *", **fields})
    assert response.status == 201, response.text
    return f"lines/{response.body['Id']}"


def ended_run(node):
    """A failed run that has output."""
    run_id = node.trigger("noisy", "Mistake")
    node.until_status("noisy", run_id, "Failed")
    return run_id


def selections(node, run_id):
    """Lists of filters: the first two select the run alone, and the third nothing."""
    run = node.get(f"/runs/{run_id}")
    start, text = run["InQueueTimestamp"], run["Args"][0]
    of_others = ["--schedule", "a" * 16, "--group", "a" * 16, "--concurrency-key", "other", "--day", "2024-02-29"]
    return (
        [run["Job"], "--status", run["Status"], "--from", start, "--to", start + 1, "--search", text],
        [run["Job"], "--caller", "Internal", "--since", start, "--until", start + 1, "-q", text],
        [run["Job"], "--failed", "--reason", "Evicted", *of_others, "--active-at", start],
    )


def assert_bulk_action(command, node, run_id):
    selected, also_selected, nothing = selections(node, run_id)
    assert command.json(*selected, "--param", "DAY=monday", "--dry-run", "--url", node.url)["Count"] == 1
    assert command.json(*selected, "--param", "DAY=sunday", "--yes", "--url", node.url)["Count"] == 0
    assert command.json("--job", *nothing, "--yes", "--url", node.url)["Count"] == 0
    assert command.json(*also_selected, "-y", "--url", node.url)["Count"] == 1


def assert_quiet_omits_summary(command, *arguments):
    assert command.stderr(*arguments, "--json") != ""
    assert command.stderr(*arguments, "--json", "--quiet") == ""


@exercise("")
def version(command):
    assert re.fullmatch(r"slimjobs, version \d+\.\d+\S*\n", command.run("--version"))


@exercise("audit", "cluster", "import", "log", "pool", "queue", "schedule")
def group(command):
    command.run("no-such-command", exit_code=2)


@exercise("completion")
def completion(command):
    for shell in ("bash", "zsh", "fish"):
        assert "_SLIMJOBS_COMPLETE" in command.run(shell)


@exercise("check")
def check(command, old_directory):
    assert differences({"Valid": True, "Problems": []}, command.json(old_directory.parent / "jobs.json")) == []
    assert command.json(SlimFaas__JobsConfiguration=json.dumps(JOBS))["Valid"]
    assert command.json("-", "--strict", stdin='{"Configurations": {"greet": {"Command": ["true"]}}}')["Warnings"] == []
    with_image = json.dumps({"Configurations": {"greet": {"Image": "example/app:1", "Command": ["true"]}}})
    for orchestrator, exit_code in [("Kubernetes", 0), ("Process", 1)]:
        command.run("-", "--strict", "--orchestrator", orchestrator, stdin=with_image, exit_code=exit_code)
    with webhook_receiver() as (url, received):
        command.run("-", "--send-test", stdin=json.dumps({**JOBS, "Webhooks": {"ops": {"Url": url}}}))
    assert len(received) == 1


@exercise("try")
def try_job(command):
    jobs = json.dumps({"Configurations": {"day": {"Command": ["printenv"], "Parameters": {"DAY": {}}}}})
    flags = ["--param", "DAY=monday", "--orchestrator", "Process"]
    assert command.run(*flags, "-", "day", "DAY", stdin=jobs) == "monday\n"
    command.run(*flags, "-", "day", "UNSET", stdin=jobs, exit_code=1)


@exercise("install")
def install(command):
    if os.geteuid() != 0:
        pytest.skip("it needs root")
    with temporary_machine() as machine:
        machine.write("etc/slimjobs/settings", f"SlimFaas__HttpPort={free_port()}\n")
        flags = ["--dry-run", "--user", "root", "--alert-url-file", machine.alert_url]
        done = command.run_in_process(*flags, "--separate-users", machine.jobs)
    assert done.returncode == 0, done.stderr
    assert f"User={machine.layout.node_user}" in done.stdout
    assert "User=root" in done.stdout
    assert "Faults: true" in done.stdout


@exercise("dismiss")
def dismiss(command, node):
    run_id = node.trigger("dismissed")
    node.until_status("dismissed", run_id, "Failed")
    assert "dismissed" in jobs_needing_attention(node)
    command.json("dismissed", "--notices", "--url", node.url)
    assert "dismissed" in jobs_needing_attention(node)
    command.json("dismissed", "--reason", "OPS-142", "--url", node.url)
    assert "dismissed" not in jobs_needing_attention(node)
    assert node.get(f"/runs/{run_id}")["Dismissal"]["Reason"] == "OPS-142"


@exercise("missing")
def missing(command, node):
    run_id = node.trigger("owing", "listed")
    start = node.until_status("owing", run_id, "Failed")["InQueueTimestamp"]

    def listed(*filters):
        return [item["Id"] for item in command.json("owing", *filters, "--url", node.url)]

    assert listed("--status", "Failed", "--from", start, "--to", FAR, "--search", "listed") == [run_id]
    assert listed("--caller", "Internal", "--since", start, "--until", FAR, "-q", "listed") == [run_id]
    assert run_id in listed("--param", "DAY=monday")
    assert node.request("PUT", "/job-schedules/owing/leap", {"Schedule": "0 0 29 2 *"}).status == 201
    others = {"--reason": "Evicted", "--schedule": "leap", "--group": "a" * 16, "--concurrency-key": "other"}
    for flag, value in (others | {"--day": "2024-02-29", "--active-at": "2024-02-29"}).items():
        assert listed(flag, value) == []


@exercise("bench")
def bench(command, tmp_path):
    with unreserved_ports():
        result = command.json("--directory", tmp_path, "--seconds", 1, timeout=180)
    assert [each["Callers"] for each in result["Triggers"] if each["PerSecond"] > 0] == [1, 64]


@exercise("demo")
def demo(command):
    port = 6400  # the ports that the demo derives from it are also below the reserved ones
    with unreserved_ports(), tempfile.TemporaryDirectory() as directory:  # short enough for the path of a socket
        assert str(port) in command.run("--exit-when-done", "--directory", directory, "--port", port, timeout=300)
        assert any(Path(directory).iterdir())


@exercise("runner")
def runner(command, tmp_path, held):
    limits = [
        "--backoff-seconds",
        0.05,
        "--grace-seconds",
        0.05,
        "--max-output-bytes",
        1024,
        "--orchestrator",
        "Process",
    ]
    limits += ["--max-stored-output-bytes", "1Mi", "--no-new-privileges", "true", "--pass-proxy-variables", "false"]
    limits += ["--linger-seconds", 1, "--enforce-resources", "false"]
    logging = ["--log-format", "console", "--log-level", "debug", "--forward-output", "true"]
    settings = PRODUCT_DEFAULTS | {"SlimFaas__JobsConfiguration": RUNNER_JOBS}
    with Cluster(tmp_path, settings, names=["node"], shared_runner=True) as cluster:
        # The command takes the place of the cluster's runner, which would get its settings as variables.
        place = ["--runner", cluster.runner.settings["SlimFaas__Runner"], "--directory", tmp_path / "runner"]
        with command.process(tmp_path / "output", *place, *limits, *logging) as process:
            process.expect_log("ready")
            with cluster["node"] as node:
                assert_runner_limits(node.ready(), held)
            process.expect_log('"job":"verbose"')
            assert process.stop() == 0
            assert not process.output.startswith("{")
    assert any((tmp_path / "runner").iterdir())

    group = "daemon" if os.geteuid() == 0 else grp.getgrgid(os.getegid()).gr_name
    with tempfile.TemporaryDirectory() as directory:  # short enough for the path of a socket
        socket = Path(directory, "socket")
        place = ["--runner", f"unix:{socket}", "--directory", tmp_path / "of-group"]
        with command.process(tmp_path / "output-of-group", *place, "--socket-group", group) as process:
            process.expect_log("ready")
            assert (socket.group(), socket.stat().st_mode & 0o777) == (group, 0o660)


@exercise("run")
def run(command, node):
    accepted = command.json("lines", "a", "b", "--key", "once", "--url", node.url)
    ended = command.json("lines", "a", "b", "--key", "once", "--wait", "--url", node.url)
    assert differences({"Id": accepted["Id"], "Status": "Succeeded", "Definition": {"Args": ["a", "b"]}}, ended) == []
    assert command.run("lines", "--logs", "--url", node.url, "--", "--x") == "--x\n"
    command.run("fail", "--wait", "--url", node.url, exit_code=1)
    assert command.json("--dry-run", "--in", "1h", "lines", "--url", node.url)["StartsAtOnce"] is False
    due_ms = ended["InQueueTimestamp"] + 3_600_000
    delayed = command.json("--priority", 3, "--at", due_ms, "blocked", "--url", node.url)
    assert differences({"Priority": 3, "NotBeforeTimestamp": due_ms}, node.get(f"/job/blocked/{delayed['Id']}")) == []
    keyed = command.json("--param", "DAY=1", "--concurrency-key", "acme", "part", "--url", node.url)
    assert differences({"Parameters": {"DAY": "1"}, "ConcurrencyKey": "acme"}, node.get(f"/runs/{keyed['Id']}")) == []
    group = command.json("--items", "-", "--wait", "whole", "--url", node.url, stdin="a\nb\n")
    assert group["Progress"]["Succeeded"] == 2


@exercise("start")
def start(command, node):
    run_id = node.trigger("lines", NotBefore=int(time.time() + 86_400) * 1000)
    assert command.json(run_id, "--url", node.url)["Id"] == run_id
    node.until_status("lines", run_id, "Succeeded")


@exercise("wait")
def wait(command, node):
    assert '"Succeeded"' in command.run(node.trigger("lines"), "--json", "--url", node.url)
    command.run(node.trigger("lines"), node.trigger("fail"), "--url", node.url, exit_code=1)


@exercise("status")
def status(command, node):
    assert ended_run(node) in command.run("--json", "--url", node.url, exit_code=1)


@exercise("pool list")
def pool_list(command, node):
    assert [pool["Name"] for pool in command.json("--url", node.url)] == ["all"]


@exercise("pool pause")
def pool_pause(command, node):
    tomorrow_ms = int(time.time() + 86_400) * 1000
    try:
        paused = command.json("all", "--until", tomorrow_ms, "--reason", "repairs", "--url", node.url)
        assert differences({"Until": tomorrow_ms, "Reason": "repairs"}, paused["Pause"]) == []
        assert 0 < command.json("all", "--for", "1h", "--url", node.url)["Pause"]["Until"] < tomorrow_ms
    finally:
        node.request("POST", "/pools/all/resume")


@exercise("pool resume")
def pool_resume(command, node):
    assert node.request("POST", "/pools/all/pause", {}).body["Pause"]
    assert command.json("all", "--url", node.url)["Pause"] is None


@exercise("list")
def list_runs(command, node):
    run_id = node.trigger("listed")
    assert run_id in [row["Id"] for row in command.json("listed", "--status", "Queued", "--url", node.url)]
    assert command.json("listed", "--status", "Failed", "--url", node.url) == []
    assert command.json("listed", "--day", "2024-02-29", "--url", node.url) == []
    assert "listed" in command.run("--url", node.url)


@exercise("show")
def show(command, node, signed, indexed):
    assert INDEXED_RUN.endswith(command.json(INDEXED_RUN, "--archive", *indexed)["Id"])
    run_id = run_to_success(node, "lines")
    assert differences({"Id": run_id, "Status": "Succeeded"}, command.json(f"lines/{run_id}", "--url", node.url)) == []
    assert command.json(SIGNED_RUN, "--archive", signed / "archive")["Status"] == "Failed"
    assert command.json(SIGNED_RUN, "--directory", signed / "slimfaas-0")["Status"] == "Failed"


@exercise("logs")
def logs(command, node, signed, indexed):
    named = f"lines/{run_to_success(node, 'lines', 'a', 'b')}"
    assert command.run(named, "--follow", "--attempt", 1, "--url", node.url) == "a\nb\n"
    assert command.run(named, "-f", "--tail", 1, "--url", node.url) == "b\n"
    assert command.run(SIGNED_RUN, "--tail", 1, "--directory", signed / "slimfaas-0") == "error: locked\n"
    with_values = SECOND_RELEASE.unpack("signed-with-gap.tgz", signed / "with-values") / "archive"
    assert command.run("fail/hya6s4h7cnphfma4", "--tail", 1, "--archive", with_values) == "error: locked\n"
    assert command.run(INDEXED_RUN, "--tail", 1, "--archive", *indexed) == "error: locked\n"
    assert command.run(named, "--timestamps", "--url", node.url).endswith("Z b\n")
    command.run(named, "--delete", "--url", node.url, exit_code=1)  # only after the run has expired
    assert node.get(f"/job/{named}/logs") == "a\nb\n"


@exercise("result")
def result(command, node, tmp_path):
    assert command.run(run_to_success(node, "sum"), "--url", node.url).strip() == "42"
    directory = FOURTH_RELEASE.unpack("recovered.tar.gz", tmp_path) / "slimfaas-0"
    assert "in /usr with" in str(command.json("ieu7amc6uzzldpfr", "--directory", directory))


@exercise("schema")
def schema(command):
    assert "Configurations" in json.loads(command.run())["properties"]


@exercise("import crontab")
def import_crontab(command):
    for flags, line in [([], "0 3 * * * echo hello\n"), (["--system"], "0 3 * * * root echo hello\n")]:
        configuration = command.run(*flags, "-", stdin=line)
        assert "Command: [/bin/sh, -c, 'echo hello']" in configuration
        assert "Schedule: '0 3 * * *'" in configuration
        assert run_json("check", "-", stdin=configuration)["Valid"]
    pipe = "0 3 * * * pg_dump shop | gzip > dump\n"
    assert "[/bin/bash, -o, pipefail, " in command.run("--adapt", "-", stdin=pipe)
    assert "[/bin/sh, -c, " in command.run("--no-adapt", "-", stdin=pipe)


@exercise("diff")
def diff(command, node, old_directory):
    command.run("-", "--url", node.url, stdin=json.dumps(JOBS))
    earlier = old_directory.parent / "jobs.json"
    assert "restricted" in str(command.json("-", "--against", earlier, stdin=json.dumps(JOBS), exit_code=1))


@exercise("simulate")
def simulate(command, node):
    hourly = {"Schedule": "@hourly", "ConcurrencyPolicy": "Forbid"}
    jobs = json.dumps({"Configurations": {"lines": {"Command": ["true"]}}, "Schedules": {"lines": [hourly]}})
    flags = ["-", "--from", FAR, "--for", "6h", "--seed", 1, "--seeds", 2, "--strict"]
    command.run(*flags, "--fail", "lines", "--durations-from-history", "--url", node.url, stdin=jobs)
    assert command.json(*flags, "--takes", "lines=90m", stdin=jobs, exit_code=1)["Findings"]


@exercise("delete")
def delete(command, node):
    run_id = node.trigger("blocked")
    assert differences({"Id": run_id, "Certain": True}, command.json(f"blocked/{run_id}", "--url", node.url)) == []
    assert node.request("GET", f"/job/blocked/{run_id}").status == 404
    run_id = node.trigger("blocked", "deleted")
    assert_bulk_action(command, node, run_id)
    assert node.request("GET", f"/job/blocked/{run_id}").status == 404


@exercise("cancel")
def cancel(command, node):
    named, selected = (node.trigger("blocked", text) for text in ("named", "selected"))
    assert command.json(named, "--url", node.url)["Id"] == named
    assert_bulk_action(command, node, selected)
    assert [node.get(f"/job/blocked/{run_id}")["Reason"] for run_id in (named, selected)] == ["Cancelled"] * 2


@exercise("retry")
def retry(command, node):
    run_id = ended_run(node)
    assert_bulk_action(command, node, run_id)
    assert len(node.get(f"/runs/{run_id}")["Retries"]) == 1
    again = [*selections(node, run_id)[0], "--dry-run", "--url", node.url]
    assert (command.json(*again)["Count"], command.json(*again, "--include-retried")["Count"]) == (0, 1)
    run_id = ended_run(node)
    for exit_code in (0, 1):
        command.run(run_id, "--skip-retried", "--url", node.url, exit_code=exit_code)
        assert len(node.get(f"/runs/{run_id}")["Retries"]) == 1
    run_id = run_to_success(node, "lines", "again")
    ended = command.json(run_id, "--key", "retried", "--wait", "--url", node.url)
    assert differences({"Status": "Succeeded", "RetryOf": run_id}, ended) == []
    assert command.run(run_id, "--key", "retried", "--logs", "--url", node.url) == "again\n"
    assert len(node.get(f"/runs/{run_id}")["Retries"]) == 1
    run_id = node.trigger("owing", "repeated")
    node.until_status("owing", run_id, "Failed")
    missing = ["--missing", "owing", "--search", "repeated", "--include-unknown", "--yes", "--url", node.url]
    assert command.json(*missing)["Started"] == 1
    assert len(node.get(f"/runs/{run_id}")["Retries"]) == 1


@exercise("queue pause", "queue limit")
def queue_pause_or_limit(command, node):
    key, slots = ("Limit", [2]) if command.words[-1] == "limit" else ("Pause", [])
    tomorrow_ms = int(time.time() + 86_400) * 1000
    restricted = command.json("restricted", *slots, "--until", tomorrow_ms, "--reason", "repairs", "--url", node.url)
    assert differences({"Until": tomorrow_ms, "Reason": "repairs"}, restricted[key]) == []
    assert 0 < command.json("restricted", *slots, "--for", "1h", "--url", node.url)[key]["Until"] < tomorrow_ms
    if slots:
        assert command.json("restricted", "--remove", "--url", node.url)["Limit"] is None


@exercise("queue resume")
def queue_resume(command, node):
    assert node.request("POST", "/queues/restricted/pause", {}).body["Pause"]
    assert command.json("restricted", "--url", node.url)["Pause"] is None


@exercise("history")
def history(command, node, signed, indexed):
    assert "ImageDigest" in command.run("--csv", "--all-columns", "--archive", *indexed)
    run_id = ended_run(node)
    selected, also_selected, nothing = selections(node, run_id)
    assert [row["Id"] for row in command.json(*selected, "--param", "DAY=monday", "--url", node.url)] == [run_id]
    assert command.json(*selected, "--param", "DAY=sunday", "--url", node.url) == []
    assert run_id in command.run(*also_selected, "--csv", "--url", node.url)
    assert command.json(*nothing, "--url", node.url) == []
    assert_quiet_omits_summary(command, *selected, "--url", node.url)
    for source in (["--archive", signed / "archive"], ["--directory", signed / "slimfaas-0"]):
        assert [row["Job"] for row in command.json("fail", "--failed", "--tail", 1, "--limit", 1, *source)] == ["fail"]


@exercise("changes")
def changes(command, node, signed, indexed):
    assert len(command.json("--limit", 1, "--archive", *indexed)) == 1
    schedule = add_schedule(node).partition("/")[2]
    latest = ["lines", "--kind", "schedule", "--caller", "Internal", "--limit", 1, "--url", node.url]
    assert [row["Name"] for row in command.json(*latest, "--since", "1h", "--until", FAR)] == [schedule]
    assert [row["Name"] for row in command.json("--schedule", f"lines/{schedule}", "--url", node.url)] == [schedule]
    assert any(schedule in row for row in csv.reader(command.run(*latest, "--csv").splitlines()))
    period = ["--from", 1770033680000, "--to", 1770033690000]
    archived = command.json(*period, "--archive", signed / "archive")
    assert archived
    assert_quiet_omits_summary(command, *period, "--archive", signed / "archive")
    logged = command.json(*period, "--directory", signed / "slimfaas-0")
    assert [row["Index"] for row in archived] == [row["Index"] for row in logged]


@exercise("archive")
def archive(command, node, signed):
    old_key, new_key = signed / "test-only.key", signed / "new.key"
    run_command("audit", "keygen", new_key, "--replaces", old_key)
    command.json(signed / "archive", "--key", new_key, "--rotate-key", "--directory", signed / "slimfaas-0")
    assert run_json("audit", "verify", signed / "archive", "--key", f"{new_key}.pub")["Lines"] > 196

    flags = [
        "--keep-values",
        "--no-report",
        "--accept-gap",
        "--follow",
        "--interval",
        "1s",
        "--index",
        signed / "index",
    ]
    with command.process(
        signed / "output", signed / "followed", "--key", new_key, *flags, "--url", node.url
    ) as process:
        process.until(lambda: any(signed.glob("followed/checkpoints/*/*.txt")), "the first checkpoint")
        run_id = ended_run(node)

        def archived():
            assert process.is_running
            return b"".join(gzip.decompress(file.read_bytes()) for file in signed.glob("followed/events/*/*.gz"))

        process.until(lambda: run_id.encode() in archived(), "a later run to be archived")
    assert node.get("/events?type=ArchiveAdvanced") == ""


@exercise("audit keygen")
def audit_keygen(command, signed):
    command.run(signed / "new.key", "--name", "example.com/jobs", "--replaces", signed / "test-only.key")
    public = (signed / "new.key.pub").read_text()
    assert public.startswith("example.com/jobs")
    assert (signed / "test-only.key.pub").read_text() in public


@exercise("audit prove")
def audit_prove(command, signed, indexed):
    command.run(*indexed, INDEXED_RUN, "--output", signed / "from-index")
    assert json.loads((signed / "from-index").read_bytes()) == json.loads((signed / "indexed/proof.json").read_bytes())
    for flag in ("--output", "-o"):
        command.run(signed / "archive", SIGNED_RUN, flag, signed / f"proof{flag}")
        assert differences(*(json.loads((signed / name).read_bytes()) for name in ("proof.json", f"proof{flag}"))) == []


@exercise("audit verify")
def audit_verify(command, signed, indexed):
    assert command.json(*indexed)["Index"]["SignedSnapshots"]
    flags = ["--since", signed / "checkpoint.txt", "--save", signed / "saved.txt", "--directory", signed / "slimfaas-0"]
    verified = command.json(signed / "archive", "--key", signed / "test-only.key.pub", *flags)
    assert verified["Compared"]
    assert (signed / "saved.txt").read_text() == verified["Checkpoint"]
    assert_quiet_omits_summary(command, signed / "archive", "--key", signed / "test-only.key.pub")


@exercise("audit forget")
def audit_forget(command, tmp_path):
    with single_node(tmp_path / "node") as node:
        assert node.ready().request("PUT", "/archives/9f86d081884c7d65", {"Through": 1}).status == 200
        assert command.json("9f86d081884c7d65", "--url", node.url)["Id"] == "9f86d081884c7d65"
        assert node.get("/events?type=ArchiveForgotten")


@exercise("cluster reset-clock")
def cluster_reset_clock(command, node):
    assert command.json("--url", node.url)["Reset"] is False


@exercise("events")
def events(command, node, tmp_path):
    run_to_success(node, "lines")
    run_id = node.trigger("blocked")
    printed = json_lines(command.run("--job", "blocked", "--json", "--url", node.url))
    assert {event["Job"] for event in printed} == {"blocked"}
    (index,) = [event["Index"] for event in printed if event.get("Id") == run_id]
    filters = ["--run", run_id, "--type", "RunEnqueued", "--since", "1h", "--until", FAR]
    for caller, indexes in [("Internal", [index]), ("somebody-else", [])]:
        printed = json_lines(command.run(*filters, "--caller", caller, "--json", "--url", node.url))
        assert [event["Index"] for event in printed] == indexes
    for flag in ("--follow", "-f"):
        with command.process(tmp_path / f"output{flag}", flag, "--from", index, "--json", "--url", node.url) as process:
            process.expect_log(run_id)
            process.expect_log(node.trigger("blocked"))
        assert json.loads(process.output.splitlines()[0])["Index"] == index


@exercise("schedule add")
def schedule_add(command, node):
    arguments = ["lines", "0 0 29 2 *", "a", "b", "--time-zone", "Asia/Tokyo", "--key", "added", "--url", node.url]
    arguments = ["--priority", 2, "--concurrency-policy", "Forbid", "--starting-deadline", "1h", *arguments]
    arguments += ["--not-before", "2080-01-01", "--not-after", "2089-12-31"]
    added = command.json(*arguments)
    assert command.json(*arguments) == added
    expected = {"Schedule": "0 0 29 2 *", "TimeZone": "Asia/Tokyo", "Args": ["a", "b"], "Priority": 2}
    expected |= {"ConcurrencyPolicy": "Forbid", "StartingDeadlineSeconds": 3600}
    expected |= {"NotBefore": "2080-01-01", "NotAfter": "2089-12-31"}
    assert differences(expected, node.get(f"/job-schedules/lines/{added['Id']}")) == []
    keyed = command.json("--param", "DAY=1", "--concurrency-key", "acme", "part", "@yearly", "--url", node.url)
    expected = {"Parameters": {"DAY": "1"}, "ConcurrencyKey": "acme"}
    assert differences(expected, node.get(f"/job-schedules/part/{keyed['Id']}")) == []


@exercise("schedule set")
def schedule_set(command, node):
    flags = ["--param", "DAY=1", "--time-zone", "Asia/Tokyo", "--concurrency-key", "acme", "--priority", 2]
    flags += ["--concurrency-policy", "Forbid", "--starting-deadline", "1h", "--paused"]
    flags += ["--not-before", "2080-01-01", "--not-after", "2089-12-31"]
    created = command.json(*flags, "part/customer-17", "0 0 29 2 *", "a", "b", "--url", node.url)
    expected = {
        "Id": created["Id"],
        "Alias": "customer-17",
        "Schedule": "0 0 29 2 *",
        "Args": ["a", "b"],
        "Parameters": {"DAY": "1"},
        "TimeZone": "Asia/Tokyo",
        "ConcurrencyKey": "acme",
        "Priority": 2,
        "ConcurrencyPolicy": "Forbid",
        "StartingDeadlineSeconds": 3600,
        "NotBefore": "2080-01-01",
        "NotAfter": "2089-12-31",
        "Paused": True,
    }
    assert differences(expected, node.get("/job-schedules/part/customer-17")) == []

    command.run("--replace", "--no-paused", "part/customer-17", "@yearly", "--url", node.url)
    expected = {"Id": created["Id"], "Schedule": "@yearly", "TimeZone": "UTC", "Paused": False}
    assert differences(expected, node.get("/job-schedules/part/customer-17")) == []


@exercise("schedule list")
def schedule_list(command, node, with_aliases):
    named = add_schedule(node)
    for job in (["lines"], []):
        assert named in [f"{each['Name']}/{each['Id']}" for each in command.json(*job, "--url", node.url)]
    stored = command.json("sync", "--param", "CUSTOMER=17", "--directory", with_aliases)
    assert [each["Alias"] for each in stored] == ["customer-17"]


@exercise("schedule pause", "schedule resume")
def schedule_pause_or_resume(command, node):
    pauses = command.words[-1] == "pause"
    named = add_schedule(node, Paused=not pauses)
    assert f"lines/{command.json(named, '--url', node.url)['Id']}" == named
    assert node.get(f"/job-schedules/{named}")["Paused"] is pauses


@exercise("schedule run")
def schedule_run(command, node, tmp_path):
    now = [add_schedule(node), "--key", "extra", "--url", node.url]
    run_id = command.json(*now)["Id"]
    node.until_status("lines", run_id, "Succeeded")
    assert command.json(*now)["Id"] == run_id
    run_id = command.json(add_schedule(node), "--for", "2024-02-29", "--url", node.url)["Id"]
    assert node.get(f"/runs/{run_id}")["ScheduledTimestamp"] == 1709164800000
    period = [add_schedule(node), "--from", "2020-02-01", "--to", "2020-03-31", "--url", node.url]
    before = len(node.get("/runs?job=lines"))
    for flag, added in [("--dry-run", 0), ("--yes", 1), ("-y", 1)]:
        command.run(*period, flag, "--include-unknown")
        assert len(node.get("/runs?job=lines")) == before + added

    with open_archive(WITH_FAILED_TIMES, WITH_FAILED_TIMES.unpack(tmp_path)) as cluster:
        day = ["--from", "2026-06-09", "--to", "2026-06-09", "--dry-run", "--url", cluster.nodes[0].url]
        assert "globex" in command.run("report", *day)
        selected = command.run("report", "--param", "CUSTOMER=acme", *day)
    assert "acme" in selected
    assert "globex" not in selected


@exercise("schedule remove")
def schedule_remove(command, node):
    named = add_schedule(node)
    assert named.partition("/")[2] not in command.run("--owner", "nobody", "--dry-run", "--url", node.url)
    assert f"lines/{command.json(named, '--url', node.url)['Id']}" == named
    assert node.request("GET", f"/job-schedules/{named}").status == 404


@exercise("schedule audit")
def schedule_audit(command, old_directory, signed, indexed, with_aliases):
    assert command.run("--json", "--archive", *indexed) == ""  # none of its schedules was due
    period = ["--from", "2026-01-05T12:05:00Z", "--to", 1767614700001]
    rows = json_lines(command.run("--job", "tock", *period, "--json", "--directory", old_directory))
    assert {(row["Job"], row["Instant"]) for row in rows} == {("tock", 1767614700000)}
    ticks = ["--job", "tick", "--from", 1770202200000, "--to", 1770207600000, "--json"]
    archived = json_lines(command.run(*ticks, "--archive", signed / "archive"))
    assert archived
    assert archived == json_lines(command.run(*ticks, "--directory", signed / "slimfaas-0"))
    rows = json_lines(command.run("--schedule", "sync/customer-17", "--json", "--directory", with_aliases))
    assert {row["Schedule"] for row in rows} == {ID_OF_CUSTOMER_17}


@exercise("backup")
def backup(command, old_directory, tmp_path):
    file, released = tmp_path / "backup.json", json.loads(BACKUP.read_bytes())
    assert command.json(file, "--dry-run", "--directory", old_directory)["Schedules"] == 2
    assert not file.exists()
    command.run(file, "--directory", old_directory)
    assert differences(released["Schedules"], json.loads(file.read_bytes())["Schedules"]) == []
    assert command.run("--directory", old_directory) == file.read_text()


@exercise("restore")
def restore(command, node):
    assert command.json(BACKUP, "--dry-run", "--url", node.url)["Restored"] == 2
    assert node.get("/job-schedules/yearly") == []
    edited = BACKUP.read_text().replace("leap", "edited")
    command.run("-", "--url", node.url, stdin=edited, exit_code=2)
    assert command.json("-", "--edited", "--url", node.url, stdin=edited)["Restored"] == 2
    assert node.get("/job-schedules/yearly")[0]["Args"] == ["edited"]


@exercise("explain")
def explain(command, old_directory, node, signed, indexed):
    assert command.json(INDEXED_RUN, "--archive", *indexed)["Job"] == "fail"
    assert command.json(OLD_RUN, "--directory", old_directory)["Events"][0]["Type"] == "RunEnqueued"
    assert command.json(SIGNED_RUN, "--archive", signed / "archive")["Job"] == "fail"
    assert command.json(node.trigger("blocked"), "--url", node.url)["Job"] == "blocked"
    earlier, later = (run_to_success(node, "sum") for _ in range(2))
    assert command.json(later, "--compare", "--url", node.url)["Comparison"]["LastSuccess"]["Id"] == earlier


@exercise("replay")
def replay(command, old_directory, signed, indexed):
    assert command.json("--job", INDEXED_RUN, "--archive", *indexed)["Status"] == "Failed"
    for index, status in [(6, "Pending"), (20, "Succeeded")]:
        assert command.json("--at", index, "--job", OLD_RUN, "--directory", old_directory)["Status"] == status
    period = ["--from", 1770033680000, "--to", 1770033690000]
    simulated = command.json("--what-if", signed / "jobs.json", *period, "--archive", signed / "archive")
    assert (simulated["From"], simulated["To"]) == (1770033680000, 1770033690000)
    assert simulated["Jobs"]


@exercise("log cat")
def log_cat(command, old_directory):
    printed = json_lines(command.run("--from", 7, "--job", "greet", "--json", "--directory", old_directory))
    assert (printed[0]["Index"], {event["Job"] for event in printed}) == ("7.0", {"greet"})


@exercise("log stat", "log verify")
def log_summary(command, old_directory):
    assert command.json("--directory", old_directory)["LastIndex"] == 91


@exercise("cluster status")
def cluster_status(command, node):
    assert [member["Role"] for member in command.json("--url", node.url)["Members"]] == ["Leader"]


@exercise("cluster transfer")
def cluster_transfer(command, three_nodes):
    url, (_, successor, _) = three_nodes.nodes[0].url, three_nodes.leader_first()
    command.json(successor.name, "--url", url)
    three_nodes.until(lambda: three_nodes.leader() is successor, f"{successor.name} to lead")
    command.json("--url", url)
    three_nodes.until(lambda: three_nodes.leader() is not successor, "another node to lead")


@exercise("cluster remove")
def cluster_remove(command, three_nodes):
    leader, removed, _ = three_nodes.leader_first()
    removed.stop()
    assert command.json(removed.name, "--url", leader.url)["Name"] == removed.name

    def absent():
        return [name for name, each in three_nodes.members().items() if each["Role"] == "Absent"]

    three_nodes.until(lambda: absent() == [removed.name], f"{removed.name} to leave the membership")


@exercise("cluster recover")
def cluster_recover(command, tmp_path):
    Archive(FIRST_RELEASE, "cluster.tar.gz").unpack(tmp_path)
    for flag, name in [("--name", "slimfaas-0"), ("--node-name", "slimfaas-1")]:
        recovered = command.json("--yes", flag, name, "--directory", tmp_path / name)
        assert differences({"name": name, "queued": 2, "failed": 0}, recovered) == []
    with single_node(tmp_path / "slimfaas-0") as node:
        assert [row["Status"] for row in node.ready().get("/job/needy")] == ["Queued", "Queued"]
    recovered = command.json("--from", THIRD_RELEASE.folder / "full.backup", "--directory", tmp_path / "restored")
    assert differences({"queued": 12, "failed": 1}, recovered) == []


@exercise("cluster delete-jobs")
def cluster_delete_jobs(command, tmp_path):
    objects = FOURTH_RELEASE.unpack("cluster.tar.gz", tmp_path) / "runner" / "objects"
    cluster_id = run_json("log", "stat", "--directory", tmp_path / "slimfaas-0")["Cluster"]
    assert any(objects.glob("*.json"))
    with Cluster(tmp_path, PRODUCT_DEFAULTS, names=[], shared_runner=True) as cluster:
        command.run(cluster_id, "--runner", cluster.start().runner.settings["SlimFaas__Runner"])
        cluster.until(lambda: not any(objects.glob("*.json")), "the objects to be deleted")


@exercise("cluster backup")
def cluster_backup(command, node, tmp_path):
    run_id = run_to_success(node, "lines")
    command.json(tmp_path / "all.backup", "--url", node.url)
    run_command("cluster", "recover", "--from", tmp_path / "all.backup", "--directory", tmp_path / "restored")
    assert run_json("show", run_id, "--directory", tmp_path / "restored")["Status"] == "Succeeded"


def flags_in_help(name):
    """The flags that the command's help lists, or None if there is no such command."""
    long_form, short_form = (Command(name).run_in_process(flag) for flag in ("--help", "-h"))
    if long_form.returncode != 0 or not long_form.stdout.startswith(f"Usage: {name} "):
        return None
    assert short_form.stdout == long_form.stdout
    first_column = re.findall(r"(?m)^  (-\S+(?: \S+)*)", long_form.stdout)
    return set(re.findall(r"(?<!\S)--?\w[\w-]*", " ".join(first_column)))


def test_every_command_and_flag_is_in_the_help():
    gone = []
    for name, released in RELEASED_FLAGS.items():
        flags = flags_in_help(name)
        gone += [name] if flags is None else [f"{name} {flag}" for flag in released - flags]
    assert_only_intended("commands", gone)


@pytest.mark.parametrize("name", [name for name in KEPT_FLAGS if name != "slimjobs serve"])
def test_command_works_with_every_flag(name, request):
    function, command = EXERCISES[name], Command(name)
    _, *fixtures = inspect.signature(function).parameters
    function(command, *map(request.getfixturevalue, fixtures))
    assert KEPT_FLAGS[name] - command.used == {"--help", "-h"}
