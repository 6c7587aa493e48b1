"""`slimjobs cluster backup` and `cluster recover --from`, with a real node."""

import fcntl
import io
import json
import os
import shutil
import socket
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from slimjobs.client import RequestRefused
from slimjobs.core.decide.recovery import PAUSE_NOTE
from slimjobs.core.node.backups.blocks import BackupBegin, BackupEnd, BlockKind, BlockReader, BlockWriter
from slimjobs.core.node.backups.folder import NAME
from slimjobs.eventlog.storage.directory import UNFINISHED_RECOVERY
from slimjobs.projections.history.views import HistoryGap, HistoryStart
from tests.compatibility.releases import THIRD_RELEASE
from tests.deploy.cli.support.machine import as_root
from tests.deploy.cli.support.schedules import NOT_DUE
from tests.support.builds import REPOSITORY, from_tree
from tests.support.jobs import ENDLESS
from tests.support.mock_server import MockHandler, MockServer
from tests.support.nodes import SLIMJOBS, node, slimjobs, started
from tests.support.processes import environment, until

JOBS = {
    "fail": {"Command": ["/bin/sh", "-c", "echo it broke; exit 3"], "BackoffLimit": 0, "TtlSecondsAfterFinished": 0},
    "long": {"Command": ENDLESS, "NumberParallelJob": 1},
    "report": {"Command": ["/bin/true"], "NumberParallelJob": 3},
}
KEY = {"Idempotency-Key": "order-17"}


def has_expired(running, run):
    return all(each["Id"] != run for each in running.get("/job/fail"))


def take_snapshot(running):
    """Write records until a snapshot has everything that happened before."""
    index = running.client.request("GET", "/job/fail").headers["x-slimfaas-index"]

    def has_snapshot():
        running.client.request("POST", "/queues/fail/pause")
        running.client.request("POST", "/queues/fail/resume")
        return any(each.stem >= f"snapshot-{index:0>20}" for each in running.directory.glob("snapshot-*.snap"))

    until(has_snapshot, "there is a snapshot")


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """A node with a run in each state, of which `runs` has the ids. Only its history has the one that failed."""
    with node(tmp_path_factory.mktemp("original"), JOBS, SlimData__SnapshotIntervalEntries="20") as running:
        failed, active = running.trigger("fail"), running.trigger("long")
        running.until_status("long", active, "Running")
        running.until(lambda: has_expired(running, failed), "the failed run has expired", pause=0.2)
        running.client.request("POST", "/job-schedules/report", {"Schedule": NOT_DUE})
        running.client.request("PUT", "/queues/report/limit", {"Limit": 2})
        take_snapshot(running)
        queued = running.client.request("POST", "/job/long", {}, KEY).body["Id"]
        running.runs = {"failed": failed, "active": active, "queued": queued}
        yield running


@pytest.fixture(scope="module")
def backup(original, tmp_path_factory):
    file = tmp_path_factory.mktemp("backup") / "all.backup"
    done = back_up(file, original.url, "--json")
    assert (done.returncode, done.stderr) == (0, "")
    cluster = original.get("/cluster")["ClusterId"]
    assert json.loads(done.stdout) == {"Cluster": cluster, "Index": index_of(file), "Bytes": file.stat().st_size}
    return file


def back_up(file, url, *arguments):
    return slimjobs("cluster", "backup", str(file), "--url", url, *arguments)


def recover(file, directory, *arguments):
    return slimjobs("cluster", "recover", "--from", str(file), "--directory", str(directory), *arguments)


def index_of(file):
    return BlockReader(io.BytesIO(file.read_bytes()).read).finish().index


def contents(directory):
    return {each.name: each.is_file() and each.read_bytes() for each in directory.iterdir()}


@contextmanager
def service_that_sends(content):
    """The URL of a server that answers like a node, with these bytes."""

    class Handler(MockHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\nX-SlimFaas-Index: 1\r\n\r\n" + content)

    with MockServer(Handler).running() as server:
        yield server.url


@pytest.mark.slow
def test_everything_is_back_after_all_volumes_are_lost(original, backup, tmp_path):
    (tmp_path / "lost+found").mkdir()
    done = recover(backup, tmp_path, "--json")
    assert done.returncode == 0, done.stderr
    result = json.loads(done.stdout)
    assert (result["queued"], result["failed"], result["paused"]) == (1, 1, ["long"])
    failed, active, queued = original.runs.values()
    with node(tmp_path, JOBS) as restored:
        assert restored.get("/cluster")["ClusterId"] == result["cluster"] != result["before"]
        run = restored.get(f"/runs/{failed}")
        assert "restored or recovered afterwards" in run.pop("NotChecked")
        assert run == original.get(f"/runs/{failed}")
        assert restored.get("/job-schedules/report") == original.get("/job-schedules/report")
        assert b"".join(restored.client.stream(f"/runs/{failed}/logs")) == b"it broke\n"
        assert restored.row("long", active)["Reason"] == "ClusterRecovered"
        assert restored.client.request("POST", "/job/long", {}, KEY).body["Id"] == queued
        assert PAUSE_NOTE in json.dumps(restored.row("long", queued)["Why"])
        assert restored.client.request("POST", "/queues/report/resume").body["Limit"]["Limit"] == 2
        restored.client.request("POST", "/queues/long/resume")
        restored.until_status("long", queued, "Running")
        assert restored.get("/jobs/status")["Problems"] == []
    assert backup.stat().st_mode & 0o777 == 0o600
    assert slimjobs("log", "verify", "--directory", str(tmp_path)).returncode == 0


@pytest.mark.slow
def test_backup_without_a_snapshot_passes_through_pipes(tmp_path):
    with node(tmp_path / "old", JOBS) as running:
        run = running.trigger("report")
        running.until_status("report", run, "Succeeded")
        options = {"env": environment({}), "check": True, "stdout": subprocess.PIPE}
        content = subprocess.run([*SLIMJOBS, "cluster", "backup", "-", "--url", running.url], **options).stdout
    arguments = ["cluster", "recover", "--from", "-", "--directory", tmp_path / "new"]
    subprocess.run([*SLIMJOBS, *arguments], input=content, **options)
    with node(tmp_path / "new", JOBS) as restored:
        assert restored.get(f"/runs/{run}")["Status"] == "Succeeded"


@pytest.mark.slow
def test_pause_comes_back_with_the_automatic_backup(tmp_path):
    settings = {"SlimData__BackupDirectory": str(tmp_path / "backup"), "SlimData__BackupIntervalSeconds": "0.1"}
    file = tmp_path / "backup" / NAME
    with node(tmp_path / "data", JOBS, **settings) as running:
        schedule = running.client.request("POST", "/job-schedules/report", {"Schedule": NOT_DUE}).body["Id"]
        running.client.request("POST", "/queues/report/pause", {"Reason": "the database is down"})
        until(lambda: file.exists() and "the database is down" in file.read_text(), "the pause is backed up")
    shutil.rmtree(tmp_path / "data")
    with node(tmp_path / "data", JOBS, **settings) as running:
        until(lambda: running.get("/job-schedules/report") != [], "the schedule is restored")
        run = running.client.request("POST", f"/job-schedules/report/{schedule}/run").body["Id"]
        row = running.row("report", run)
        assert (row["Status"], "the database is down" in json.dumps(row["Why"])) == ("Queued", True)


@pytest.mark.slow
def test_external_caller_gets_no_backup(tmp_path):
    with node(tmp_path / "data", JOBS, SlimFaas__TrustedNetworks="192.0.2.0/24") as running:
        done = back_up(tmp_path / "all.backup", running.url)
    assert (done.returncode, "Only internal callers" in done.stderr) == (1, True)
    assert os.listdir(tmp_path) == ["data"]


@pytest.mark.slow
def test_stalled_client_holds_nothing_back(tmp_path):
    with node(tmp_path / "data", JOBS) as running:
        running.client.request("POST", "/queues/long/pause")
        for _ in range(100):  # more than the buffers of a socket hold
            running.client.request("DELETE", f"/job/long/{running.trigger('long', 'x' * 100_000)}")
        with socket.create_connection(("127.0.0.1", running.port)) as stalled:
            stalled.sendall(b"GET /cluster/backup HTTP/1.1\r\nHost: localhost\r\n\r\n")
            until(lambda: len(stalled.recv(2000, socket.MSG_PEEK)) == 2000, "the backup has begun")
            with pytest.raises(RequestRefused, match="already sending a backup"):
                next(running.client.stream("/cluster/backup"))
            run = running.trigger("report")
            until(lambda: running.get(f"/runs/{run}")["Status"] == "Succeeded", "the history has a new run")
        until(lambda: back_up(tmp_path / "all.backup", running.url).returncode == 0, "another backup succeeds")


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["cut", "changed", "failed"])
def test_failed_backup_keeps_the_previous_file(backup, tmp_path, fault):
    good, writer = backup.read_bytes(), BlockWriter(BackupBegin("c1", 3, 0))
    content, reason = {
        "cut": (good[:-1], "it is incomplete"),
        "changed": (good[:200] + bytes([good[200] ^ 1]) + good[201:], "it is damaged"),
        "failed": (writer.first + writer.value(BlockKind.FAILURE, "Its disk failed."), "Its disk failed."),
    }[fault]
    with service_that_sends(content) as url:
        done = back_up(shutil.copy(backup, tmp_path), url)
    assert (done.returncode, reason in done.stderr) == (1, True), done.stderr
    assert contents(tmp_path) == {backup.name: good}


@pytest.mark.slow
def test_periods_that_the_backup_lacks_are_named(tmp_path):
    writer, hour = BlockWriter(BackupBegin("c1", 3, 50)), 3_600_000
    start = HistoryStart(40, 5 * hour, gaps=(HistoryGap(end=10, to_ms=hour), HistoryGap(20, 3 * hour)))
    history = [writer.value(BlockKind.HISTORY, {"start": each}) for each in (HistoryStart(), start)]
    content = b"".join((writer.first, *history, writer.value(BlockKind.END, BackupEnd(50, 0))))
    with service_that_sends(content) as url:
        done = back_up(tmp_path / "all.backup", url, "--json")
    assert (done.returncode, json.loads(done.stdout)["Index"], contents(tmp_path)) == (0, 50, {"all.backup": content})
    assert [line.partition("lacks the runs that ended ")[2] for line in done.stderr.splitlines()] == [
        "before 1970-01-01T01:00:00+00:00",
        "between 1970-01-01T03:00:00+00:00 and 1970-01-01T05:00:00+00:00",
    ]


@pytest.mark.slow
def test_backup_of_another_cluster_is_kept(original, backup, tmp_path):
    writer, file = BlockWriter(BackupBegin("c1", 3, 0)), tmp_path / "all.backup"
    file.write_bytes(other := writer.first + writer.value(BlockKind.END, BackupEnd(0, 0)))
    for _ in range(2):
        assert back_up(file, original.url).returncode == 0
        assert contents(tmp_path).keys() == {"all.backup", "all.backup.c1"}
    assert ((tmp_path / "all.backup.c1").read_bytes(), index_of(file) >= index_of(backup)) == (other, True)


@pytest.mark.slow
def test_other_files_are_not_replaced(original, tmp_path):
    (file := tmp_path / "notes.txt").write_text("my notes")
    done = back_up(file, original.url)
    assert (done.returncode, "is not replaced" in done.stderr) == (1, True)
    assert contents(tmp_path) == {"notes.txt": b"my notes"}


@pytest.mark.slow
def test_one_backup_writes_a_file_at_a_time(original, tmp_path):
    with (tmp_path / ".all.backup.new").open("wb") as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        other.write(b"x" * 1_000_000)
        assert back_up(tmp_path / "all.backup", original.url).returncode == 3
    assert back_up(tmp_path / "all.backup", original.url).returncode == 0  # as after a backup that was killed
    assert (os.listdir(tmp_path), (tmp_path / "all.backup").stat().st_mode & 0o777) == (["all.backup"], 0o600)
    assert index_of(tmp_path / "all.backup")


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["cut", "changed", "schedules", "later format", "later level"])
def test_unusable_file_is_refused(backup, tmp_path, fault):
    good = backup.read_bytes()
    content, code, reason = {
        "cut": (good[:-1], 4, "it is incomplete"),
        "changed": (good[:-100] + bytes([good[-100] ^ 1]) + good[-99:], 4, "it is damaged"),
        "schedules": (b'{"Format": 1,\n', 4, "not a file of `slimjobs cluster backup`"),
        "later format": (b"slimjobs-backup 2\n", 2, "use a later one"),
        "later level": (BlockWriter(BackupBegin("c1", 99, 0)).first, 2, "event level 99"),
    }[fault]
    (tmp_path / "file").write_bytes(content)
    done = recover(tmp_path / "file", tmp_path / "data")
    assert (done.returncode, reason in done.stderr, os.listdir(tmp_path)) == (code, True, ["file"]), done.stderr


@pytest.mark.slow
def test_missing_file_is_named(tmp_path):
    done = recover(tmp_path / "none", tmp_path / "data")
    assert (done.returncode, "none: No such file" in done.stderr, os.listdir(tmp_path)) == (2, True, [])


@pytest.mark.slow
def test_directory_with_data_is_refused(backup, tmp_path):
    assert recover(backup, tmp_path).returncode == 0
    before = contents(tmp_path)
    done = recover(backup, tmp_path)
    assert (done.returncode, "is not empty" in done.stderr, contents(tmp_path)) == (2, True, before)


@pytest.mark.slow
def test_no_node_starts_after_a_killed_recovery(original, backup, tmp_path):
    directory, pipe = tmp_path / "data", tmp_path / "pipe"
    os.mkfifo(pipe)
    command = [*SLIMJOBS, "cluster", "recover", "--from", pipe, "--directory", directory]
    with started(command) as recovery, pipe.open("wb", buffering=0) as source:
        source.write(backup.read_bytes()[:-1])
        until(lambda: any(directory.glob("*/snapshot-*.snap")), "the snapshot is restored")
        recovery.kill()
    for moved in ("snapshot-*.snap", "identity"):  # as after a kill while the files are moved
        with node(directory, JOBS) as refused:
            assert (refused.exit_code(), "was interrupted" in str(refused.messages)) == (4, True), refused.messages
        shutil.move(next((directory / UNFINISHED_RECOVERY).glob(moved)), directory)
    assert recover(backup, directory).returncode == 0
    with node(directory, JOBS) as restored:
        assert {each["Id"] for each in restored.get("/runs")} == set(original.runs.values())


@pytest.fixture
def home():
    """A folder of the user nobody, in one of root's."""
    with tempfile.TemporaryDirectory() as parent:
        os.chmod(parent, 0o755)
        (folder := Path(parent, "home")).mkdir(0o700)
        shutil.chown(folder, "nobody")
        yield folder


@as_root
@pytest.mark.slow
@pytest.mark.parametrize(("mode", "owner"), [(0o755, "nobody"), (0o700, "root")], ids=["reachable", "unreachable"])
def test_root_recovers_as_the_owner_of_the_folder(backup, home, mode, owner):
    home.parent.chmod(mode)
    for arguments in (["--from", str(backup)], ["--yes"]):
        done = slimjobs("cluster", "recover", *arguments, "--directory", str(home / "data"))
        assert done.returncode == 0, done.stderr
        assert {each.owner() for each in home.rglob("*")} == {owner}


@as_root
@pytest.mark.slow
def test_root_learns_that_the_owner_may_not_read_the_code(home, tmp_path):
    (code := tmp_path / "code").mkdir(0o700)
    for portion in REPOSITORY.glob("*/slimjobs"):
        shutil.copytree(portion, code / portion.relative_to(REPOSITORY), ignore=shutil.ignore_patterns("__pycache__"))
    recover = ["cluster", "recover", "--from", THIRD_RELEASE.folder / "full.backup", "--directory", home / "data"]
    done = from_tree("private", code).run(*recover)
    assert done.returncode == 1
    assert done.stderr.startswith("slimjobs: the directory's owner may not read this copy of slimjobs")
    assert list(home.glob("data/*")) == []


@as_root
@pytest.mark.slow
@pytest.mark.parametrize(
    ("link", "target", "reason"), [("data", "empty", "Permission denied"), ("data/lock", "file", "it has lock")]
)
def test_root_writes_through_no_link_of_the_owner(backup, home, link, target, reason):
    (home.parent / "empty").mkdir()
    (home.parent / "file").write_text("kept")
    script = f"mkdir -p $(dirname {link}); ln -s {home.parent / target} {link}"
    subprocess.run(["sh", "-ec", script], cwd=home, user="nobody", check=True)
    done = slimjobs("cluster", "recover", "--from", str(backup), "--directory", str(home / "data"))
    assert (done.returncode, reason in done.stderr) == (2, True)
    assert (os.listdir(home.parent / "empty"), (home.parent / "file").read_text()) == ([], "kept")


@as_root
@pytest.mark.slow
def test_root_follows_no_link_of_the_owner_into_a_closed_folder(backup, home):
    (closed := home.parent / "closed").mkdir(0o700)
    subprocess.run(["ln", "-s", closed, home / "link"], user="nobody", check=True)
    done = slimjobs("cluster", "recover", "--from", str(backup), "--directory", str(home / "link/data"))
    assert (done.returncode, "Permission denied" in done.stderr, os.listdir(closed)) == (2, True, [])
