"""`slimjobs archive`, `audit` and `--archive`, with a real node."""

import json
import shutil
from contextlib import suppress
from types import SimpleNamespace

import pytest

from slimjobs.core.audit.archive.errors import ArchiveUnavailable
from slimjobs.core.audit.archive.sources import DirectorySource
from slimjobs.eventlog.events.record import Record, decode_record, encode_record
from slimjobs.eventlog.events.runs import RunEnqueued, RunFailed, RunSucceeded, parse_run_id
from slimjobs.eventlog.raft import Entry, EntryKind
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.log_reader import read_log
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from tests.core.audit.archive.support.archives import MemoryLog, archive, files_of, lines_of
from tests.deploy.cli.support.schedules import NOT_DUE
from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow

SECRET = "hunter2"
FAILING = {
    "Command": ["sh", "-c", "echo $A; exit 1"],
    "BackoffLimit": 0,
    "Environments": [{"name": "A", "value": SECRET}],
}


def succeeds(*arguments):
    result = slimjobs(*map(str, arguments))
    assert result.returncode == 0, result.stderr
    return result.stdout


def fails(code, *arguments):
    result = slimjobs(*map(str, arguments))
    assert (result.returncode, "Traceback" in result.stderr) == (code, False), result.stderr
    return result.stderr


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """A stopped node with a failed run, and its archive: first from the service, then from its directory."""
    root = tmp_path_factory.mktemp("archive")
    made = SimpleNamespace(data=root / "data", archive=root / "archive", key=root / "key", public=root / "key.pub")
    succeeds("audit", "keygen", made.key)
    with node(made.data, {"fail": FAILING}) as running:
        made.run = running.trigger("fail")
        running.until_status("fail", made.run, "Failed")
        running.client.request("POST", "/job-schedules/fail", {"Schedule": NOT_DUE})
        summary = json.loads(succeeds("archive", made.archive, "--key", made.key, "--url", running.url, "--json"))
        made.forgotten = succeeds("audit", "forget", summary["Archive"], "--url", running.url)
        running.stop()
    succeeds("archive", made.archive, "--key", made.key, "--directory", made.data)
    return made


def test_archive_matches_the_log_without_secrets(made):
    result = json.loads(
        succeeds("audit", "verify", made.archive, "--key", made.public, "--directory", made.data, "--json")
    )
    assert result["Compared"]["LastIndex"] == result["LastIndex"] == read_log(made.data).last_index()
    assert not any(SECRET.encode() in line for line in lines_of(made.archive))
    assert made.forgotten.startswith("forgot archive")


def test_verify_takes_the_public_key_as_questions_do(made):
    verify = ("audit", "verify", made.archive)
    assert succeeds(*verify, "--public-key", made.public) == succeeds(*verify, "--key", made.public)


def test_keygen_names_its_files(tmp_path):
    assert f"{tmp_path}/key.pub" in slimjobs("audit", "keygen", str(tmp_path / "key")).stderr


def test_replay_suggests_a_job_for_a_misspelt_name(made):
    result = slimjobs("replay", "--job", "faill", "--directory", str(made.data))
    assert (result.returncode, "did you mean 'fail'?" in result.stderr) == (0, True)


def test_empty_run_is_explained(made):
    assert "is a variable unset?" in fails(2, "result", "", "--directory", made.data)


def test_rewritten_log_is_detected(made, tmp_path):
    def forge(entry):
        if entry.kind is not EntryKind.RECORD:
            return entry
        record = decode_record(entry.payload)
        events = tuple(RunSucceeded(each.run) if isinstance(each, RunFailed) else each for each in record.events)
        payload = encode_record(Record(record.at, record.cause, events, record.actors))
        return Entry(entry.index, entry.term, entry.kind, payload)

    storage = Storage.open(DirectoryOnDisk(tmp_path), "0" * 32, StorageOptions())
    storage.write_hard_state(read_log(made.data).stat().hard_state)
    storage.append(None, list(map(forge, read_log(made.data).entries())))
    storage.sync()
    storage.close()
    error = fails(4, "audit", "verify", made.archive, "--key", made.public, "--directory", tmp_path)
    assert '"type":"RunSucceeded"' in error
    assert '"type":"RunFailed"' in error


def test_proof_and_saved_checkpoint_need_only_the_public_key(made, tmp_path):
    proof, saved, cut = tmp_path / "proof.json", tmp_path / "checkpoint", tmp_path / "cut"
    succeeds("audit", "prove", made.archive, f"fail/{made.run}", "-o", proof)
    assert '"type":"RunFailed"' in succeeds("audit", "verify", proof, "--key", made.public)
    succeeds("audit", "keygen", tmp_path / "new", "--replaces", made.key)
    rotated = slimjobs("audit", "verify", str(proof), "--key", str(tmp_path / "new.pub"))
    assert (rotated.returncode, "signed by the replaced key" in rotated.stderr) == (0, True)
    succeeds("audit", "verify", made.archive, "--key", made.public, "--save", saved)
    shutil.copytree(made.archive, cut)
    for folder in cut.glob("*/000000"):
        max(folder.iterdir()).unlink()
    assert "end of the archive is missing" in fails(4, "audit", "verify", cut, "--key", made.public, "--since", saved)


def test_proof_checks_the_name_of_the_job(made, tmp_path):
    error = fails(1, "audit", "prove", made.archive, f"other/{made.run}", "-o", tmp_path / "proof.json")
    assert f"the run {made.run} belongs to the job 'fail', not to 'other'" in error
    assert not (tmp_path / "proof.json").exists()
    assert "not a valid job name" in fails(2, "audit", "prove", made.archive, f"f l/{made.run}")
    assert "is not NAME/ID" in fails(2, "audit", "prove", made.archive, f"a/fail/{made.run}")
    assert f"audit prove {made.archive} fail/{made.run}" in fails(2, "audit", "prove", made.archive, "fail")
    assert succeeds("audit", "prove", made.archive, f"FAIL/{made.run}") == succeeds(
        "audit", "prove", made.archive, made.run
    )


def test_proof_says_that_a_gap_hides_the_job(tmp_path):
    log, run = MemoryLog(), "a" * 16
    log.records, log.dropped = [Record(1, "internal", (RunSucceeded(parse_run_id(run)),))] * 2, 1
    archive(tmp_path, log)
    result = slimjobs("audit", "prove", str(tmp_path), f"fail/{run}")
    assert (result.returncode, "does not show its job" in result.stderr) == (0, True), result.stderr


def test_recovered_cluster_is_refused(made, tmp_path):
    shutil.copytree(made.data, tmp_path / "data", ignore=shutil.ignore_patterns("*.sock"))
    succeeds("cluster", "recover", "--directory", tmp_path / "data", "--yes")
    before = files_of(made.archive)
    assert "needs a new archive" in fails(
        2, "archive", made.archive, "--key", made.key, "--directory", tmp_path / "data"
    )
    assert files_of(made.archive) == before


@pytest.mark.parametrize("command", ["history", "changes", "explain fail/RUN", "replay", "schedule audit"])
def test_archive_is_a_source(made, command):
    arguments = [*command.replace("RUN", made.run).split(), "--json"]
    archived = succeeds(*arguments, "--archive", made.archive)
    digest = next(json.loads(line) for line in lines_of(made.archive) if b'"name":"A"' in line)
    expected = succeeds(*arguments, "--directory", made.data)
    assert archived.replace(digest["definition"]["environments"][0]["value"], SECRET) == expected


def test_archive_with_a_late_start_has_history_but_no_state(made, tmp_path):
    entries = list(read_log(made.data).entries())
    log = MemoryLog()
    log.records = [decode_record(each.payload) for each in entries if each.kind is EntryKind.RECORD]
    log.dropped = next(at for at, record in enumerate(log.records) if isinstance(record.events[0], RunEnqueued))
    archive(tmp_path, log)
    assert "RunFailed" in succeeds("explain", f"fail/{made.run}", "--archive", tmp_path)
    [run] = json.loads(succeeds("history", "--json", "--archive", tmp_path))
    assert (run["Status"], run["Partial"]) == ("Failed", True)
    jobs = made.data.with_name("jobs.json")
    jobs.write_text(json.dumps({"Configurations": {"fail": FAILING}}))
    for command in (["replay"], ["replay", "--what-if", jobs], ["schedule", "audit"]):
        error = fails(1, *command, "--archive", tmp_path)
        assert f"lacks the entries 1 to {log.dropped}" in error
        assert "use --directory" in error


def is_deleted(data, index):
    """A dropped entry can still be archived until its segment is gone."""
    with suppress(ArchiveUnavailable):
        return DirectorySource(data).page(index, accept_gap=True).first > index
    return False


def test_dropped_entries_become_a_signed_gap(made, tmp_path):
    data, target = tmp_path / "data", tmp_path / "archive"
    with node(data, {"fail": FAILING}, SlimData__RetentionDays=f"{1 / 86_400:.8f}") as running:
        command = ("archive", str(target), "--key", str(made.key), "--url", running.url)
        last = json.loads(succeeds(*command, "--no-report", "--json"))["LastIndex"]
        running.trigger("fail")
        running.until(lambda: is_deleted(data, last + 1), "retention drops what is not archived")
        assert "--accept-gap" in fails(1, *command[:4], "--directory", data)
        assert f"the entries {last + 1} to " in slimjobs(*command).stderr
        late = slimjobs("archive", str(tmp_path / "late"), *command[2:], "--no-report")
        assert (late.returncode, "the entries 1 to " in late.stderr) == (0, True), late.stderr
        [problem] = [each for each in running.get("/jobs/status")["Problems"] if "gap" in each]
    assert f"has a gap: the log entries {last + 1} to " in problem
    assert f"signed gap: the entries {last + 1} to " in succeeds("audit", "verify", target, "--key", made.public)
    replayed = slimjobs("replay", "--job", "fail", "--json", "--archive", str(target))
    assert (replayed.returncode, "a node's snapshot" in replayed.stderr) == (0, True), replayed.stderr
    assert len(json.loads(replayed.stdout)) == 1
