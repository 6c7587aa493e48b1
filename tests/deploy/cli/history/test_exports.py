"""Image digests and further CSV columns from a node, its directory and its archive, and the queries of the manual."""

import csv
import io
import json
from contextlib import closing

import duckdb
import pytest

from slimjobs.client import JobRun
from slimjobs.core.node.history.csv_export import RUN_COLUMNS
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.deploy.cli.reports.run_detail import print_run
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Definition, Overrides, Parameter, ParameterValue
from slimjobs.eventlog.events.runs import RunEnqueued, parse_run_id, run_id_text
from tests.core.decide.support.log_builder import LogBuilder, run_of
from tests.core.node.history.support.logs import LoggedDirectory
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in
from tests.http.support.runs import in_status, trigger
from tests.support import documents
from tests.support.nodes import slimjobs

OLD, NEW = (f"sha256:{digit * 64}" for digit in "ab")
CUSTOMER = 'Smith, "Sons"\n& Co'
REPORT = Definition(image="report:latest", parameters=(Parameter("CUSTOMER"),), number_parallel_per_key=1)


def output_of(*arguments):
    result = slimjobs(*map(str, arguments))
    assert result.returncode == 0, result.stderr
    return result.stdout


def image_lines(*arguments):
    return [line.strip() for line in output_of("show", *arguments).splitlines() if "sha256" in line]


def query_results(export, folder):
    (folder / "runs.csv").write_text(export)
    [block] = documents.blocks("docs/operations/audit.md", "sql")
    load, *queries = block.split("\n\n")
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        database.execute("SET file_search_path = ?", [str(folder)])
        database.execute("SET TimeZone = 'Asia/Tokyo'")
        database.execute(load)
        return [database.sql(each).project("COLUMNS(*)::VARCHAR").fetchall() for each in queries]


@pytest.fixture
def orchestrator():
    return FakeOrchestrator()


@pytest.fixture
async def clients(tmp_path, orchestrator):
    jobs = {"default": Definition(), "deploy-a": REPORT, "deploy-all": Definition(group_of=("deploy-a",))}
    async with (
        node_with_history(tmp_path / "data", jobs.items(), orchestrator) as node,
        signed_in(node, tmp_path) as signed,
    ):
        yield signed


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    """A log with three runs. The second is ten minutes late, and fails with two images."""
    builder = LogBuilder()
    builder.append((LevelRaised(4),))
    builder.configure({"report": REPORT})
    overrides = Overrides(parameters=(ParameterValue("CUSTOMER", CUSTOMER),))
    version = builder.state.definition_for("report").number
    for number, (late_ms, code, digests) in enumerate([(0, 0, [OLD]), (600_000, 1, [OLD, NEW]), (0, 0, [NEW, NEW])]):
        builder.append((RunEnqueued(run_of(number), "report", version, overrides, scheduled_at=builder.now - late_ms),))
        attempts = [ObservedAttempt(at, 1, 2, code, image_digest=each) for at, each in enumerate(digests, 1)]
        builder.observe(run_of(number), Phase.FAILED if code else Phase.SUCCEEDED, *attempts)
        builder.wait(3600)
    with closing(LoggedDirectory(tmp_path_factory.mktemp("data"), builder)) as log:
        log.snapshot()
        return log.directory


async def test_only_administrators_export_parameters_and_keys(clients):
    async def item_of(client, query):
        body = (await client.get(f"/runs?job=deploy-a&format=csv{query}")).body.decode()
        [row] = csv.DictReader(io.StringIO(body, newline=""))
        return row

    item = {"Parameters": {"CUSTOMER": CUSTOMER}, "ConcurrencyKey": "=acme"}
    group = (await clients.admin.post("/job/deploy-all", {"Items": [item]})).json["Id"]
    assert tuple(await item_of(clients.admin, "")) == RUN_COLUMNS
    full, limited = [await item_of(each, "&allColumns") for each in (clients.admin, clients.operate)]
    assert (json.loads(full["Parameters"]), full["ConcurrencyKey"]) == (item["Parameters"], "'=acme")
    assert list(limited.values())[len(RUN_COLUMNS) :] == ["", group, "", "", "", "", ""]


async def test_state_and_history_have_the_usage_of_each_attempt(clients, orchestrator, capsys):
    def usage(objects):
        return [(each.get("CpuSeconds"), each.get("PeakMemoryBytes")) for each in objects]

    run = await trigger(clients.admin, "deploy-a")
    await in_status(clients.admin, run, "Running")
    amounts = enumerate([(100, 9), (None, None), (200, 5), (0, None)], 1)
    attempts = [ObservedAttempt(at, 3, 4, 0, cpu_ms=cpu, peak_memory_bytes=peak) for at, (cpu, peak) in amounts]
    for each in attempts:
        orchestrator.move(parse_run_id(run), Phase.SUCCEEDED if each is attempts[-1] else Phase.PENDING, each)
    await in_status(clients.admin, run, "Succeeded")
    live, kept = [(await clients.read.get(path)).json for path in (f"/job/deploy-a/{run}", f"/runs/{run}")]
    assert usage([live, kept]) == [(0.3, 9)] * 2
    assert usage(kept["AttemptList"]) == [(0.1, 9), (None, None), (0.2, 5), (0, None)]
    for events in (live["Events"], kept["Events"], kept["LogEvents"]):
        assert usage(each for each in events if each["Type"] == "AttemptEnded") == usage(kept["AttemptList"])

    for shown in (live, kept):
        print_run(shown | {"PeakMemoryBytes": 3 << 29}, as_json=False)
        assert [line.split("CPU time ")[1] for line in capsys.readouterr().out.splitlines() if "CPU" in line] == [
            "300ms, peak memory 1.5 GiB (includes the page cache)",
            *("100ms, peak memory 0.0 MiB", "200ms, peak memory 0.0 MiB", "0ms"),
        ]


async def test_state_and_history_have_the_digest_of_each_attempt(clients, orchestrator):
    run = await trigger(clients.admin, "deploy-a")
    await in_status(clients.admin, run, "Running")
    orchestrator.move(parse_run_id(run), Phase.SUCCEEDED, ObservedAttempt(2, 3, 4, 0, image_digest=NEW))
    await in_status(clients.admin, run, "Succeeded")
    for path in (f"/job/deploy-a/{run}", f"/runs/{run}"):
        shown = (await clients.read.get(path)).json
        starts = [each.get("ImageDigest") for each in shown["Events"] if each["Type"] == "AttemptStarted"]
        assert (JobRun(shown).image_digest, starts) == (NEW, [None, NEW])
    assert [each.get("ImageDigest") for each in shown["AttemptList"]] == [None, NEW]


@pytest.mark.slow
def test_show_names_attempts_only_if_their_images_differ(directory):
    shown = [image_lines(run_id_text(run_of(number)), "--directory", directory) for number in (1, 2)]
    assert shown == [[f"image {OLD} in attempt 1", f"image {NEW} in attempt 2"], [f"image {NEW}"]]


@pytest.mark.slow
def test_queries_of_the_manual(directory, tmp_path):
    export = output_of("history", "--csv", "--all-columns", "--directory", directory)
    images, late, failures = query_results(export, tmp_path)
    assert images == [
        ("report", OLD, "1", "2023-11-14T22:13:20.000Z", "2023-11-14T22:13:20.000Z"),
        ("report", NEW, "2", "2023-11-14T23:13:20.000Z", "2023-11-15T00:13:20.000Z"),
    ]
    assert (late, failures) == ([("report", run_id_text(run_of(1)), "00:10:00")], [(CUSTOMER, "1")])
    header, _, rows = export.partition("\n")
    assert query_results(header, tmp_path) == [[], [], []]
    # By default, DuckDB guesses the quoting and the types from the first rows.
    plain = f"{run_id_text(run_of(9))},name,2024{',' * (header.count(',') - 2)}\n"
    assert query_results(f"{header}\n{plain * 30_000}{rows}", tmp_path) == [images, late, failures]


@pytest.mark.slow
def test_archive_proves_and_exports_digests(directory, tmp_path):
    key, archive, proof = tmp_path / "key", tmp_path / "archive", tmp_path / "proof.json"
    output_of("audit", "keygen", key)
    output_of("archive", archive, "--key", key, "--directory", directory)
    output_of("audit", "prove", archive, run_id_text(run_of(1)), "--output", proof)
    events = json.loads(output_of("audit", "verify", proof, "--key", f"{key}.pub", "--json"))["Events"]
    assert [each["image_digest"] for each in events if each["type"] == "AttemptStarted"] == [OLD, NEW]
    export = output_of("history", "--csv", "--all-columns", "--archive", archive)
    images, _, [(customer, _)] = query_results(export, tmp_path)
    assert ([row[1] for row in images], customer.partition(":")[0]) == ([OLD, NEW], "hmac-sha256")


def test_all_columns_need_csv(tmp_path):
    result = slimjobs("history", "--all-columns", "--directory", str(tmp_path))
    assert (result.returncode, "--all-columns needs --csv" in result.stderr) == (2, True)
