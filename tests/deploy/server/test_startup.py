"""Startup errors, and starts on a damaged or changed directory."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

import pytest

from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.raft import Entry, EntryKind, Index
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.store import Storage
from tests.deploy.support.locks import WAITING_FOR_THE_LOCK
from tests.support import stall
from tests.support.api_server import write_kubeconfig
from tests.support.builds import CURRENT
from tests.support.nodes import STOP_SECONDS, Node, configuration, node, slimjobs
from tests.support.ports import free_port
from tests.support.processes import until

pytestmark = pytest.mark.real_start

ECHO = {"echo": {"Command": ["/bin/echo"]}}


def serve(directory: Path, **settings: str) -> subprocess.CompletedProcess[str]:
    """Run `slimjobs serve`, which must end by itself."""
    return slimjobs(
        "serve", "--directory", str(directory), SlimFaas__Orchestrator="Process", SlimFaas__HttpPort="0", **settings
    )


@pytest.mark.slow
def test_invalid_configuration_lists_every_problem(tmp_path: Path) -> None:
    jobs = '{"Configurations": {"good": {}, "_": {}, "bad": {"Imag": "a", "NumberParallelJob": "two"}}}'
    result = serve(tmp_path / "data", SlimFaas__JobsConfiguration=jobs)
    assert result.returncode == 2
    assert result.stdout == ""
    assert "$.Configurations._ (line 1, column 33)" in result.stderr
    assert "unknown key 'Imag'; did you mean 'Image'?" in result.stderr
    assert "$.Configurations.bad.NumberParallelJob" in result.stderr
    assert "Traceback" not in result.stderr
    assert not (tmp_path / "data").exists()


@pytest.mark.slow
def test_file_name_as_configuration_gets_a_hint(tmp_path: Path) -> None:
    result = serve(tmp_path / "data", SlimFaas__JobsConfiguration="/etc/jobs.json")
    assert (result.returncode, "to name a file, use SlimFaas__JobsConfigurationFile" in result.stderr) == (2, True)


@pytest.mark.slow
def test_missing_configuration_file_is_named(tmp_path: Path) -> None:
    result = serve(tmp_path / "data", SlimFaas__JobsConfigurationFile=str(tmp_path / "jobs.json"))
    assert result.returncode == 2
    assert f"the file {tmp_path}/jobs.json cannot be read: No such file or directory" in result.stderr


@pytest.mark.slow
def test_two_configuration_sources_are_an_error(tmp_path: Path) -> None:
    result = serve(tmp_path / "data", SlimFaas__JobsConfiguration="{}", SlimFaas__JobsConfigurationFile="jobs.json")
    assert result.returncode == 2
    assert "are both set; set only one" in result.stderr


@pytest.mark.slow
def test_unknown_setting_gets_a_suggestion(tmp_path: Path) -> None:
    with node(tmp_path / "data", SlimFaas__MaxQueuedJob="5") as started:
        warning = "slimjobs: SlimFaas__MaxQueuedJob: unknown setting, ignored; did you mean 'SlimFaas__MaxQueuedJobs'?"
        started.ready().stop()
        assert started.logged(warning)


@pytest.mark.slow
def test_dependencies_on_kubernetes_are_a_warning(tmp_path: Path) -> None:
    write_kubeconfig(tmp_path / "kubeconfig", f"http://127.0.0.1:{free_port()}", user={})
    services = {name: {"Command": ["true"], "ReadyPort": 8081} for name in ("web", "db")}
    jobs = json.dumps({"Dependencies": services})
    given = {"SlimFaas__Orchestrator": "Kubernetes", "KUBECONFIG": str(tmp_path / "kubeconfig")}
    with node(tmp_path / "data", **given, SlimFaas__HttpHost="127.0.0.1", SlimFaas__JobsConfiguration=jobs) as started:
        started.ready().stop()
        logged = started.logged("the configuration may not do what is meant")
        assert [(each["level"], each["warning"].partition(": on Kubernetes")[0]) for each in logged] == [
            ("warning", f"{name}: its entry in Dependencies is ignored") for name in ("web", "db")
        ]
    with node(tmp_path / "more", SlimFaas__JobsConfiguration=jobs) as started:
        started.ready().stop()
        assert not started.logged("the configuration may not do what is meant")


@pytest.mark.slow
def test_invalid_settings_get_a_line_each(tmp_path: Path) -> None:
    result = serve(tmp_path / "data", SlimFaas__LogLevel="loud", SlimFaas__MaxQueuedJobs="many")
    assert result.returncode == 2
    assert result.stderr.splitlines() == [
        "slimjobs: SlimFaas__LogLevel: 'loud' is not valid; must be debug or info or warning or error",
        "SlimFaas__MaxQueuedJobs: 'many' is not valid; must be a whole number of jobs, 1 or more",
    ]


@pytest.mark.slow
def test_flags_win_over_variables(tmp_path: Path) -> None:
    result = slimjobs("serve", "--directory", str(tmp_path), "--log-level", "loud", SlimFaas__LogLevel="info")
    assert result.returncode == 2
    assert "'loud' is not valid" in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "reason"),
    [("file", "File exists"), ("file/below", "Not a directory"), ("/proc/none", "No such file or directory")],
)
def test_uncreatable_directory_exits_2(tmp_path: Path, path: str, reason: str) -> None:
    (tmp_path / "file").touch()
    result = serve(tmp_path / path)
    assert result.returncode == 2
    assert result.stderr == f"slimjobs: SlimData__Directory: {tmp_path / path} cannot be used: {reason}\n"


UNPRIVILEGED_SCRIPT: Final = """
import os, pathlib, sys
from slimjobs.deploy.server.directory import DirectoryUnusable, prepare_directory
if os.getuid() == 0:
    os.setuid(65534)
try:
    prepare_directory(pathlib.Path(sys.argv[1]))
except DirectoryUnusable as refused:
    sys.exit(str(refused))
"""


def test_directory_of_another_user_is_refused() -> None:
    with tempfile.TemporaryDirectory() as path:
        Path(path).chmod(0o777)
        Path(path, "lock").touch(0o000)
        command = [sys.executable, "-c", UNPRIVILEGED_SCRIPT, path]
        result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    reason = "it contains files of another user, which this user cannot write"
    assert result.stderr == f"SlimData__Directory: {path} cannot be used: {reason}\n"


@pytest.mark.slow
def test_locked_directory_exits_3(tmp_path: Path) -> None:
    with node(tmp_path) as holder:
        holder.ready()
        result = serve(tmp_path)
        assert result.returncode == 3
        assert result.stderr == (
            f"slimjobs: the directory {tmp_path} is held by process {holder.pid} (or a process started by it)\n"
        )


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_node_stops_while_waiting_for_the_lock(tmp_path: Path, number: signal.Signals) -> None:
    with node(tmp_path) as holder:
        holder.ready()
        with Node({"SlimData__Directory": str(tmp_path)}, build=WAITING_FOR_THE_LOCK) as waiting:
            until(lambda: listening_port(waiting.pid) is not None, "it listens, and then takes its directory")
            waiting.signal(number)
            assert waiting.exit_code() == 0
            assert [message["event"] for message in waiting.messages] == ["stopping"]


@pytest.mark.slow
def test_occupied_port_exits_3(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        result = slimjobs("serve", "--directory", str(tmp_path / "data"), "--http-port", str(port))
    assert result.returncode == 3
    settings = "--http-host or SlimFaas__HttpHost, --http-port or SlimFaas__HttpPort"
    message = f"cannot listen on 127.0.0.1 port {port}: Address already in use ({settings})"
    assert result.stderr == f"slimjobs: {message}\n"
    assert not (tmp_path / "data").exists()


# After a crash, a disk fault or a manual change -----------------------------------------------------------------------


def used_directory(directory: Path) -> Path:
    """A stopped node's directory with a run in its log. Returns the segment, all of which is durable."""
    with node(directory, ECHO) as started:
        started.until_status("echo", started.trigger("echo", "hello"), "Succeeded")
        started.stop()
    return next(iter(sorted(directory.glob("segment-*.log"))))


@pytest.mark.slow
def test_flipped_byte_names_segment_and_offset(tmp_path: Path) -> None:
    segment = used_directory(tmp_path)
    content = bytearray(segment.read_bytes())
    at = content.index(b"echo")
    content[at] ^= 1
    segment.write_bytes(content)
    result = serve(tmp_path)
    assert result.returncode == 4
    assert f"{segment.name} is damaged at byte " in result.stderr
    assert len(result.stderr.splitlines()) == 1
    verified = slimjobs("log", "verify", "--directory", str(tmp_path))
    last = json.loads(slimjobs("log", "verify", "--json", "--directory", str(tmp_path)).stdout)["LastIndex"]
    assert (verified.returncode, last > 0) == (4, True)
    assert verified.stdout == f"not usable; the log can be read up to index {last}\n"
    assert f"{segment.name} is damaged at byte " in verified.stderr
    assert segment.read_bytes() == content


@pytest.mark.slow
def test_torn_tail_is_truncated(tmp_path: Path) -> None:
    segment = used_directory(tmp_path)
    end = len(segment.read_bytes().rstrip(b"\0"))
    with segment.open("r+b") as file:
        file.seek(end + 8 - end % 8)
        file.write(b"half a batch")
    with node(tmp_path, ECHO) as started:
        (row,) = started.ready().client.request("GET", "/job/echo").body
        assert row["Status"] == "Succeeded"
        started.stop()
        (message,) = started.logged("removed an incomplete write at the end of the log")
        assert message["file"] == segment.name
        assert message["dropped_bytes"] > 0


@pytest.mark.slow
def test_newer_directory_format_is_refused(tmp_path: Path) -> None:
    used_directory(tmp_path)
    line = b"slimjobs-log 2 and what only that version knows"
    (tmp_path / "identity").write_bytes(b"%s %s\n" % (line, hashlib.blake2b(line, digest_size=8).hexdigest().encode()))
    result = serve(tmp_path)
    assert result.returncode == 2
    assert len(result.stderr.splitlines()) == 1
    assert "format 2" in result.stderr


# Standard streams -----------------------------------------------------------------------------------------------------


def redirected(directory: Path, redirection: str, stdout: int = subprocess.DEVNULL) -> Node:
    """A node whose standard streams a shell closes or redirects. Its port is fixed, since it may not log it."""
    settings = {
        "SlimFaas__HttpPort": free_port(),
        "SlimFaas__LogFormat": None,
        "SlimData__Directory": directory,
        "SlimFaas__JobsConfiguration": configuration(ECHO),
    }
    return Node(settings, build=CURRENT.under("/bin/sh", "-c", f'exec "$@" {redirection}', "sh"), stdout=stdout)


def listening_port(pid: int) -> int | None:
    """The port on which a process listens, if it does."""
    table = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:]]
    ports = {line[9]: int(line[1].rpartition(":")[2], 16) for line in table if line[3] == "0A"}
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # closed since it was listed
            port = ports.get(os.readlink(descriptor).removeprefix("socket:[").removesuffix("]"))
            if port is not None:
                return port
    return None


@pytest.mark.slow
@pytest.mark.parametrize("redirection", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-", "2>/dev/full"])
def test_node_works_with_any_standard_streams(tmp_path: Path, redirection: str) -> None:
    with redirected(tmp_path / "data", redirection) as started:
        started.until(lambda: started.is_ready, "it is ready")
        assert slimjobs("run", "echo", "--wait", "--url", started.url).returncode == 0
        for number in (0, 1, 2):
            assert os.readlink(f"/proc/{started.pid}/fd/{number}").startswith(("/dev/", "pipe:"))
        assert started.stop_within(STOP_SECONDS) == 0


@pytest.mark.slow
def test_node_survives_a_closed_stderr(tmp_path: Path) -> None:
    # The launcher reads its own pipe to the end, so stderr goes to another one.
    with redirected(tmp_path / "data", "2>&1 >/dev/null", subprocess.PIPE) as started:
        with started.popen.stdout:
            started.until(lambda: listening_port(started.pid), "it listens")
        started.until(lambda: started.is_ready, "it is ready")
        # Each of these logs a message, since refusals are logged at the level that is shown.
        for _ in range(3):
            assert slimjobs("show", "echo/nothing", "--url", started.url).returncode == 1
        assert slimjobs("run", "echo", "--wait", "--url", started.url).returncode == 0
        assert started.stop_within(STOP_SECONDS) == 0


@pytest.mark.slow
def test_node_stops_before_it_is_ready(tmp_path: Path) -> None:
    with node(tmp_path) as started, stall.pause_after():
        until(lambda: (tmp_path / "lock").exists() or not started.is_running, "it has its directory")
        started.stop()


def names(started: Node) -> list[str]:
    return [each["Name"] for each in started.client.request("GET", "/jobs/status").body["Definitions"]]


@pytest.mark.slow
def test_node_without_configuration_has_default_job(tmp_path: Path) -> None:
    with node(tmp_path, SlimFaas__JobsConfiguration="") as started:
        assert names(started) == ["default"]


@pytest.mark.slow
def test_higher_event_level_asks_for_an_upgrade(tmp_path: Path) -> None:
    with node(tmp_path, ECHO) as running:
        running.ready().stop()
    storage = Storage.open(DirectoryOnDisk(tmp_path), "0" * 32)
    raised = encode_record(Record(0, "membership", (LevelRaised(EVENT_LEVEL + 1),)))
    storage.append(None, [Entry(Index(storage.last_index + 1), storage.hard_state.term, EntryKind.RECORD, raised)])
    storage.sync()
    storage.close()
    result = serve(tmp_path)
    assert result.returncode == 2
    assert f"the cluster uses event level {EVENT_LEVEL + 1}" in result.stderr
    assert "No data is lost; start a newer version" in result.stderr
