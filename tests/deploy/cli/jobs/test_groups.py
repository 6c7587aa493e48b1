"""Groups and parameters in the command line and the Python client, against a real node."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest

from slimjobs.client import InvalidArgument, RequestInvalid, WaitTimeout
from slimjobs.eventlog.utc import utc_offset_millis
from tests.deploy.cli.support.commands import in_process
from tests.support.jobs import HeldJob, held_command
from tests.support.nodes import SLIMJOBS, TIMEOUT_SECONDS, configuration, node
from tests.support.processes import environment

SIZE = {"SIZE": {"Type": "integer", "Default": 640}}
DEFINITIONS = {
    "resize": {"Command": ["sh", "-c", 'echo "$0 $SIZE"; [ "$0" != bad ]'], "BackoffLimit": 0, "Parameters": SIZE},
    "album": {"GroupOf": ["resize"], "Parameters": SIZE},
    "gate": {"Command": held_command()},
    "close": {"Command": ["true"], "ReplaceQueued": True},
    "gates": {"GroupOf": ["gate"]},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("groups") / "data", DEFINITIONS) as running:
        yield running.ready()


@pytest.fixture
def command(served, monkeypatch, capfd, tmp_path):
    """Runs a command in this process, in an empty directory."""
    monkeypatch.chdir(tmp_path)
    return in_process(served.url, monkeypatch, capfd)


@pytest.mark.slow
def test_retry_by_filter_counts_the_items_of_groups(command):
    Path("items").write_text("one\nbad\nbad\n")
    command("run --items items --param SIZE=77 --wait album", code=1)
    retry = "retry --failed --param SIZE=77 --dry-run album"
    assert command(retry).out == "1 run would be retried, with 2 failed or cancelled items of groups\n"
    assert json.loads(command(f"{retry} --json").out)["Items"] == 2


@pytest.mark.slow
def test_failed_items_are_listed_with_commands_that_work(served, command):
    Path("items").write_text("one\nbad\nthree\n")
    out, err = command("run --items items --param SIZE=9 --wait album", code=1)
    assert "3 of 3 ended, 1 failed\n" in err
    assert " failed: exit 1  bad SIZE=9\n" in err
    assert "\r" not in err
    history, retry = (each.removeprefix("slimjobs ") for each in err.split("`")[1::2])
    for source in ("", f"--directory {served.directory}"):
        assert command(f"{history} {source}").out.count("SIZE=9") == 1
    assert "1 of 1 ended, 1 failed" in command(f"{retry} --wait", code=1).err
    shown = command(f"show {out.split()[0]}").out
    assert all(text in shown for text in ("group of resize", "parameter SIZE=9", "3 of 3 ended"))


def test_wait_lists_failed_items(command):
    Path("items").write_text("one\nbad\n")
    group = command("run --items items album").out.strip()
    err = command(f"wait {group}", code=1).err
    assert " failed: exit 1  bad" in err
    assert f"`slimjobs retry {group}`" in err


@pytest.mark.parametrize("parameter", ["SIZE=big", "COLOUR=red"])
def test_refused_parameter_is_reported_once(command, parameter):
    [line] = command(f"run --param {parameter} resize", code=2).err.splitlines()
    assert parameter.partition("=")[0] in line


def test_refusal_names_the_line(command):
    Path("items").write_text('{}\n\n{"Parameters": {"SIZE": "big"}}\n')
    for option in ("", "--dry-run"):
        assert (
            "items, line 3: Parameters/SIZE: the parameter" in command(f"run {option} --items items album", code=2).err
        )
    assert "No such file" in command("run --items absent album", code=2).err
    assert "is not NAME=VALUE" in command("run --param SIZE album", code=2).err


def test_items_of_all_files_run(served, command):
    Path("ids").write_text("[101, 102]")
    Path("sizes.csv").write_text("SIZE\n7\n")
    group = command("run --items ids --items sizes.csv --items ids --wait album").out.split()[0]
    assert sorted(map(served.client.logs, served.client.runs(group=group))) == ["101 640\n", "102 640\n", "sh 7\n"]


def test_wrong_column_is_reported_once(command):
    Path("sizes.csv").write_text("SIZES\n7\n8\n9\n")
    _, error = command("run --items sizes.csv album", code=2).err.splitlines()
    assert error.startswith("  sizes.csv, line 2 and later items: Parameters/SIZES")
    assert error.endswith("declares SIZE")


def test_header_is_matched_with_the_parameters_of_the_job(served, command):
    Path("sizes.csv").write_text("Size,Our remarks\n7,call first\n")
    out, err = command("run --items sizes.csv --wait Album")
    assert list(map(served.client.logs, served.client.runs(group=out.split()[0]))) == ["sh 7\n"]
    assert "left out: Our remarks" in err


def test_dry_run_shows_the_first_items(command):
    Path("items").write_text("\n".join("abcdefg"))
    assert '7 items; the first 5:\n    {"Args": ["a"]}\n' in command("run --dry-run --items items album").err
    shown = json.loads(command("run --dry-run --json --items items album").out)
    assert (shown["ItemCount"], shown["FirstItems"]) == (7, [{"Args": [each]} for each in "abcde"])


def test_debounced_due_time_is_given_once(served, command):
    [on_time] = command("run --concurrency-key ticket --in 1h close").err.splitlines()
    assert re.fullmatch(r"close/\w+ is due at [^,]+", on_time)
    out, err = command("run --concurrency-key ticket --in 2d close")
    due = served.client.get(out.strip()).raw["NotBeforeTimestamp"]
    [warning] = err.splitlines()
    assert f"is due at {utc_offset_millis(due)}, before its NotBefore" in warning


def test_parameters_of_runs_and_schedules(command):
    assert command("run --param SIZE=+07 --logs resize a").out == "a 7\n"
    assert command("run --logs resize -- --param SIZE=7").out == "--param 640\n"
    command("schedule add resize @yearly --param SIZE=8")
    assert "SIZE=8" in command("schedule list resize").out


def test_terminal_gets_a_bar_that_is_erased(served):
    reader, terminal = os.openpty()
    try:
        subprocess.run(
            [*SLIMJOBS, "run", "--items", "-", "--wait", "album"],
            input=b"a\nb\n",
            stderr=terminal,
            env=environment({"SLIMJOBS_URL": served.url}),
            timeout=TIMEOUT_SECONDS,
            check=True,
        )
        os.write(terminal, b"$")
        shown = b""
        while not shown.endswith(b"$"):
            shown += os.read(reader, 4096)
    finally:
        os.close(reader)
        os.close(terminal)
    assert shown.decode().endswith(f"\r[{'#' * 24}] 2 of 2 ended\x1b[K\r\x1b[K$")


def test_client_reports_progress_while_the_status_stays(served, held, tmp_path):
    client, released, seen = served.client, HeldJob(tmp_path), []
    released.release()
    ends, stays = Path(released.argument), Path(held.argument)
    group = client.trigger("gates", items=iter([ends, [ends], {"Args": [stays]}]))
    with pytest.raises(WaitTimeout):
        client.wait(group, 0.1, on_progress=seen.append)

    def on_progress(progress):
        seen.append(progress)
        if progress.ended == 2:
            held.release()

    ended = client.wait(group, TIMEOUT_SECONDS, on_progress=on_progress)
    assert (ended.progress.succeeded, ended.progress) == (3, seen[-1])
    assert [item.group for item in client.runs(group=group)] == [group.id] * 3


def test_client_takes_neither_a_string_nor_nothing_for_items(served):
    with pytest.raises(InvalidArgument, match="items must be a list"):
        served.client.trigger("album", items="abc")
    with pytest.raises(RequestInvalid):
        served.client.trigger("album", items=[])


@pytest.mark.slow
def test_archive_hides_values_and_can_be_simulated(served, command):
    run = served.client.wait(served.client.trigger("resize", parameters={"SIZE": 918273645}))
    command("audit keygen key")
    command("archive archive --key key")
    shown = json.loads(command(f"show {run.ref} --archive archive --json").out)
    assert shown["Parameters"]["SIZE"].startswith("hmac-sha256:")
    Path("jobs.json").write_text(configuration(DEFINITIONS))
    assert "The first refusal" not in command("replay --archive archive --what-if jobs.json").out
