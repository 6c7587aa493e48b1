"""The harnesses for real nodes: other tests rely on what they wait for, and on what they refuse."""

import signal
import sqlite3
import subprocess
import sys
from contextlib import closing
from types import SimpleNamespace

import pytest

from tests.support import stall
from tests.support.builds import REPOSITORY, extract_release, from_tree
from tests.support.clusters import cluster
from tests.support.jobs import ENDLESS, HeldJob
from tests.support.network import Cut, Network
from tests.support.nodes import UnexpectedExit, node
from tests.support.ports import free_port
from tests.support.processes import Process, alive, memory_mib, until

pytestmark = pytest.mark.slow

JOBS = {"endless": {"Command": ENDLESS}}


def stored_runs(member):
    """Reads the file, since a request would wait for the history by itself."""
    [file] = member.directory.rglob("history.sqlite")
    with closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True)) as store:
        return store.execute("SELECT count(*) FROM runs").fetchone()[0]


def test_settle_waits_for_the_history_of_every_node(tmp_path):
    with cluster(tmp_path, JOBS, network=Network) as nodes:
        leader, _, behind = nodes.leader_first()
        nodes.network.isolate(behind.name, Cut.RESET)
        for _ in range(3):
            nodes.trigger("endless", via=leader)
        with pytest.raises(AssertionError, match="the nodes have settled"):
            nodes.settle(seconds=0)
        nodes.network.heal()
        nodes.settle()
        assert [stored_runs(each) for each in nodes] == [3, 3, 3]


def test_single_node_settles(tmp_path):
    with node(tmp_path, JOBS) as served:
        before = served.settle()
        served.trigger("endless")
        assert (served.settle() > before, stored_runs(served)) == (True, 1)


def test_wait_fails_when_a_process_ends_by_itself(tmp_path):
    with cluster(tmp_path, JOBS, names=["alone"], shared_runner=True) as nodes:
        nodes.runner.signal(signal.SIGKILL)
        until(lambda: not nodes.runner.is_running, "it has ended")
        nodes.runner.expect_log("ready")  # reading its log must not hide the exit
        with pytest.raises(UnexpectedExit, match=r"runner \(current\) exited with -9"):
            nodes.until(lambda: False, "never")


def test_log_lines_are_read_only_after_the_exit(tmp_path):
    with node(tmp_path) as served:
        first = served.expect_log("ready")["pid"]
        with pytest.raises(AssertionError, match="use expect_log"):
            served.logged("ready")
        served.stop()
        assert served.start().expect_log("ready", orchestrator="Process")["pid"] == served.pid
        served.stop()
        assert [each["pid"] for each in served.logged("ready")] == [first, served.pid]
        with pytest.raises(AssertionError, match="exited with 0 before"):
            served.expect_log("stopping", times=2)


def test_node_with_the_default_log_format_gets_ready(tmp_path):
    with node(tmp_path, SlimFaas__LogFormat="console") as served:
        assert served.is_ready


def test_memory_of_a_forked_node_is_not_measured(tmp_path):
    with node(tmp_path) as served, pytest.raises(AssertionError, match="real_start"):
        memory_mib(served.pid)


def test_build_fails_if_it_imports_code_of_another_tree(tmp_path):
    assert "0.1.0" in extract_release(tmp_path / "release").run("--version").stdout
    (package := tmp_path / "mixed/deploy/slimjobs/deploy").mkdir(parents=True)
    (package / "__init__.py").write_text(f"__path__.append({str(REPOSITORY / 'deploy/slimjobs/deploy')!r})")
    (package / "entry.py").write_text("import slimjobs.deploy.exits\nmain = print")
    result = from_tree("mixed", tmp_path / "mixed").run()
    assert (result.returncode, "exits.py" in result.stderr) == (99, True)


def test_held_job_waits_at_each_step(tmp_path):
    job = HeldJob(tmp_path)
    with Process(job.command("trap 'hold cleanup; exit $?' TERM; echo working; hold"), tmp_path / "output") as process:
        assert job.ready() == process.pid
        process.signal(signal.SIGTERM)
        assert alive(job.ready("cleanup"))
        job.release("cleanup", code=3)
        assert (process.exit_code(), process.output) == (3, "working\n")


@pytest.mark.parametrize(("delay", "is_logged"), [(0, True), (3600, False)])
def test_stall_loses_the_late_messages_of_a_killed_node(tmp_path, monkeypatch, delay, is_logged):
    monkeypatch.setattr(stall, "log_delay", lambda: delay)
    job = HeldJob(tmp_path)
    jobs = {"held": {"Command": job.command("trap 'hold cleanup' TERM; hold")}}
    with node(tmp_path / "data", jobs, SlimFaas__GraceSeconds=600) as served:
        served.trigger("held")
        job.ready()
        served.signal(signal.SIGTERM)
        job.ready("cleanup")
    assert bool(served.logged("stopping")) == is_logged


def test_stall_pauses_once_after_each_outermost_wait(monkeypatch):
    pauses = []
    monkeypatch.setattr(stall, "is_enabled", True)
    monkeypatch.setattr(stall, "time", SimpleNamespace(sleep=pauses.append))
    for _ in range(3):
        until(lambda: until(lambda: True, "inner"), "in a loop")
    until(lambda: True, "another")
    assert pauses == [stall.PAUSE_SECONDS] * 2


def test_other_process_does_not_get_a_reserved_port():
    code = f"from tests.support import ports; ports._candidates = [{free_port()}]; ports.free_port()"
    result = subprocess.run([sys.executable, "-c", code], cwd=REPOSITORY, capture_output=True, text=True, check=False)
    assert "are reserved or in use" in result.stderr
