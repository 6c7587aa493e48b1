"""A command that needs an id and gets a job's name prints commands that work, and keeps its exit code."""

import hashlib
import http.server
import re
import shlex
import socket
import threading
from contextlib import contextmanager

import pytest

from slimjobs.client import RequestRefused
from slimjobs.deploy.cli import main
from tests.support.nodes import node
from tests.support.ports import free_port

pytestmark = pytest.mark.slow

LIKE_AN_ID = "generateinvoices"
NEVER = "30 2 29 2 *"
FAILING = {"Command": ["false"], "BackoffLimit": 0}
SUCCEEDING = {"Command": ["true"]}
JOBS = {
    **dict.fromkeys(("fails", "redone", "lines", LIKE_AN_ID), FAILING),
    **dict.fromkeys(("fine", "idle", "later", "single", "many", "item"), SUCCEEDING),
    "dump": {**FAILING, "TtlSecondsAfterFinished": 1},
    "album": {"GroupOf": ["item"]},
    **{name: {**FAILING, "Parameters": {"token": {}}} for name in ("typed", "stored")},
}
TOKENS = {name: hashlib.sha256(name.encode()).hexdigest() for name in ("root", "ci")}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    directory = tmp_path_factory.mktemp("names")
    (directory / "tokens").write_text(f"root:{TOKENS['root']}\nci:{TOKENS['ci']} trigger fine\n")
    with node(directory / "data", JOBS, SlimFaas__AccessTokenFile=str(directory / "tokens")) as running:
        yield running.ready()


@pytest.fixture
def shell(served, monkeypatch, capfd):
    """A function that runs a line as a shell splits it, checks its exit code and returns its output."""
    monkeypatch.setenv("SLIMJOBS_URL", served.url)

    def run(line, code=0):
        monkeypatch.setattr("sys.argv", shlex.split(line))
        with pytest.raises(SystemExit) as ended:
            main.main()
        printed = capfd.readouterr()
        assert ended.value.code == code, printed
        return printed

    return run


@pytest.fixture
def suggested(shell):
    """A function that runs a refused line, and returns the commands in its error."""

    def commands(line, code=2):
        printed = shell(line, code)
        assert printed.out == ""
        return re.findall(r"(?m)^  .*?: (slimjobs .*)$", printed.err)

    return commands


@contextmanager
def terminal():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdout.isatty", lambda: True)
        patch.setattr("sys.stderr.isatty", lambda: True)
        yield


def ended(served, job, **options):
    return served.client.wait(served.client.trigger(job, **options)).ref


def test_expired_run_is_found_in_the_history(served, shell, suggested):
    run = ended(served, "dump")
    served.until(lambda: not served.get("/job/dump"), "the run has expired")
    for words in ("explain", "events --run", "logs --delete", "retry"):
        assert suggested(f"slimjobs {words} dump") == [f"slimjobs {words} {run}"]
        shell(f"slimjobs {words} {run}")


def test_options_stay_and_are_quoted(served, shell, suggested):
    run = ended(served, "fails")
    (command,) = suggested(f"""slimjobs retry --key fails --key="it's;$x" fails --url {served.url}""")
    assert shlex.split(command)[2:] == ["--key", "fails", "--key=it's;$x", str(run), "--url", served.url]
    assert served.client.get(shell(command).out.strip()).retry_of == run.id


def test_password_of_the_url_is_hidden(served, shell):
    ended(served, "fine")
    url = served.url.replace("//", "//user:secret@")
    error = shell(f"slimjobs explain fine --url {url}", 2).err
    assert "user:***@" in error
    assert "secret" not in error


def test_failure_that_has_a_retry_is_not_offered_again(served, suggested):
    retry = served.client.wait(served.client.retry(ended(served, "redone")))
    assert suggested("slimjobs retry redone") == [f"slimjobs retry {retry.ref}"]


def test_each_command_offers_only_runs_that_it_can_act_on(served, shell, suggested):
    done = ended(served, "later")
    assert "it has no queued or running run" in shell("slimjobs cancel later", 2).err
    assert "it has no delayed run" in shell("slimjobs start later", 2).err
    delayed = shell("slimjobs run --in 1h later").out.strip()
    for verb in ("start", "cancel", "wait"):
        assert suggested(f"slimjobs {verb} later") == [f"slimjobs {verb} {delayed}"]
    assert suggested("slimjobs retry later") == [f"slimjobs retry {done}"]
    *commands, listing = suggested("slimjobs delete later --yes")
    assert listing == "slimjobs list later"
    assert commands == [f"slimjobs delete {delayed} --yes", f"slimjobs delete {done} --yes"]
    for command in commands:
        shell(command)


def test_several_names_are_replaced_together(served, shell, suggested):
    item = ended(served, "item")
    fine = ended(served, "fine")
    command = suggested("slimjobs wait fine item")[0]
    assert command == f"slimjobs wait {fine} {item}"
    shell(command)


def test_name_that_looks_like_an_id_keeps_its_exit_code(served, shell, suggested):
    run = ended(served, LIKE_AN_ID)
    for verb in ("retry", "wait", "delete", "explain"):
        assert suggested(f"slimjobs {verb} {LIKE_AN_ID}", 1) == [f"slimjobs {verb} {run}"]
    assert suggested(f"slimjobs retry {'a' * 16}", 1) == []


def test_group_filter_offers_the_groups_of_the_job(served, shell, suggested):
    group = ended(served, "album", items=[{"Args": ["a"]}])
    assert suggested("slimjobs history --group=album") == [f"slimjobs history --group={group}"]
    (command,) = suggested("slimjobs cancel --dry-run --group album")
    shell(command)


def test_data_directory_needs_no_service(served, shell, suggested):
    runs = [ended(served, "fine") for _ in range(4)]
    served.settle()
    *commands, listing = suggested(f"slimjobs explain fine --directory {served.directory}")
    assert [command.split()[2] for command in commands] == [str(run) for run in runs[:0:-1]]
    assert "--directory" in listing
    assert runs[0].id in shell(listing).out


def test_list_of_an_archive_is_verified_with_the_given_key(served, shell, suggested, tmp_path):
    for _ in range(4):
        ended(served, "fine")
    served.settle()
    archive, index, key = (tmp_path / name for name in ("archive", "index", "key"))
    shell(f"slimjobs audit keygen {key}")
    shell(f"slimjobs archive {archive} --key {key} --index {index} --directory {served.directory} --no-report")
    options = f"--index {index} --public-key {key}.pub"
    for words in (f"explain fine --archive {archive}", f"audit prove {archive} fine"):
        listing = suggested(f"slimjobs {words} {options}")[-1]
        assert listing == f"slimjobs history fine --archive {archive} {options}"
    shell(listing)


def test_role_is_offered_only_what_it_may_see(served, shell, suggested, monkeypatch):
    ended(served, "fine")
    monkeypatch.setenv("SLIMJOBS_TOKEN", TOKENS["ci"])
    own = shell("slimjobs run --wait fine").out.split()[0]
    assert suggested("slimjobs wait fine") == [f"slimjobs wait {own}"]
    assert "the ids cannot be looked up" in shell("slimjobs schedule pause fine", 2).err


def test_error_says_that_a_retry_would_repeat_a_success(served, shell):
    ended(served, "fine")
    assert "no failure to retry, but you can repeat a success" in shell("slimjobs retry fine", 2).err


def test_arguments_of_a_run_cannot_add_a_line(served, shell):
    ended(served, "lines", args=["a\n  failed: slimjobs delete --job lines --yes #"])
    with terminal():
        assert len(shell("slimjobs retry lines", 2).err.splitlines()) == 2


def test_stored_input_is_not_shown(served, shell):
    ended(served, "stored", args=["secret-1"], parameters={"token": "secret-2"})
    served.client.set_schedule("stored", "nightly", NEVER, ["secret-1"], parameters={"token": "secret-2"})
    for line in ("slimjobs retry stored", "slimjobs schedule remove stored"):
        assert "secret" not in shell(line, 2).err
        with terminal():
            assert "secret" not in shell(line, 2).err


@pytest.mark.parametrize(
    "words",
    [
        f"schedule set typed '{NEVER}' --param token=secret",
        f"schedule set typed '{NEVER}' postgres://user:secret@db/shop",
        "history --schedule typed --param token=secret",
        "history --schedule typed --search secret",
    ],
)
def test_command_with_typed_input_is_not_repeated(served, shell, words):
    schedule = served.client.set_schedule("typed", "nightly", NEVER, parameters={"token": "old"})
    error = shell(f"slimjobs {words}", 2).err
    assert "secret" not in error
    assert error.endswith(f": write typed/{schedule.id} in place of typed\n")


def test_command_that_would_be_printed_with_escapes_is_not_repeated(served, shell):
    ended(served, "fine")
    assert "slimjobs retry" not in shell("slimjobs retry fine --key 'a\tb'", 2).err


def test_usage_error_does_not_wait_out_a_rate_limit(shell):
    requests = []

    class Gateway(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self.path)
            self.send_response_only(429)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", free_port()), Gateway) as gateway:
        threading.Thread(target=gateway.serve_forever, args=(0.01,)).start()
        try:
            error = shell(f"slimjobs retry dump --url http://127.0.0.1:{gateway.server_port}", 2).err
        finally:
            gateway.shutdown()
    assert "the ids cannot be looked up" in error
    assert len(requests) == 1


@pytest.mark.parametrize("words", ["retry", "schedule pause"])
def test_usage_error_waits_only_briefly_for_a_silent_node(shell, monkeypatch, words):
    timeouts = set()
    set_timeout = socket.socket.settimeout

    def record_timeout(connection, seconds):
        timeouts.add(seconds)
        set_timeout(connection, 0.05)

    with socket.create_server(("127.0.0.1", free_port())) as silent:
        monkeypatch.setattr(socket.socket, "settimeout", record_timeout)
        error = shell(f"slimjobs {words} dump --url http://127.0.0.1:{silent.getsockname()[1]}", 2).err
    assert "the ids cannot be looked up" in error
    assert max(timeouts) <= 5


def test_misspelt_name_gets_the_nearest(shell):
    assert "did you mean 'single'" in shell("slimjobs retry singel", 2).err


def test_only_schedule_is_paused_and_resumed_but_not_otherwise_changed(served, shell, suggested):
    schedule = shell(f"slimjobs schedule add single '{NEVER}'").out.strip()
    assert shell("slimjobs schedule pause single").out == f"{schedule} is paused\n"
    assert served.get(f"/job-schedules/{schedule}")["Paused"]
    assert shell("slimjobs schedule resume single").out == f"{schedule} is resumed\n"
    assert not served.get(f"/job-schedules/{schedule}")["Paused"]
    for words in ("history --schedule single", "schedule run single", "schedule set single '0 3 29 2 *'"):
        (command,) = suggested(f"slimjobs {words}")
        shell(command)
    (command,) = suggested("slimjobs schedule remove single")
    shell(command)
    with pytest.raises(RequestRefused):
        served.client.request("GET", f"/job-schedules/{schedule}")


def test_of_many_schedules_a_few_are_offered_and_none_is_changed(served, shell, suggested):
    for number in range(6):
        served.client.set_schedule("many", f"customer-{number}", NEVER)
    paused = served.client.set_schedule("many", "on-leave", NEVER, paused=True)
    *commands, listing = suggested("slimjobs schedule pause many")
    error = shell("slimjobs schedule resume many", 2).err
    assert len(commands) == 3
    assert listing == "slimjobs schedule list many"
    assert error.splitlines()[1:] == [f"  on-leave, {NEVER}, paused: slimjobs schedule resume many/{paused.id}"]
    assert [each["Id"] for each in served.get("/job-schedules/many") if each["Paused"]] == [paused.id]


def test_schedule_audit_names_the_option_for_a_job(served, shell):
    served.client.set_schedule("idle", "nightly", NEVER)
    served.settle()
    audit = f"slimjobs schedule audit --directory {served.directory}"
    assert "give --job idle" in shell(f"{audit} --schedule idle", 1).err
    shell(f"{audit} --job idle")
