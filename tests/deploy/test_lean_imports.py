"""The modules that nodes and commands must not load."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Final

import pytest

from tests.support import nodes

# Without `click.testing`, which imports `pdb`, and `asyncio` with it.
SERVED: Final = """
import contextlib, os, sys
from slimjobs.deploy.cli.main import slimjobs
from slimjobs.deploy.exits import CommandError
os.environ["SlimFaas__HttpPort"] = "no port"
with contextlib.suppress(CommandError):
    slimjobs(["serve"])
import slimjobs.deploy.server.serve
unused = ("kubernetes", "rich", "pygments", "greenlet", "jinja2", "h2", "hpack", "priority", "wsproto", "difflib")
unused += ("asyncio", "h11", "http.cookiejar", "flask.cli", "prometheus_client.metrics", "werkzeug.formparser")
unused += ("bz2", "lzma", "compression.zstd", "flask.blueprints", "quart.blueprints", "trio._path", "trio._file_io")
unused += ("importlib.metadata", "slimjobs.core.orchestrators.process", "slimjobs.core.orchestrators.shared")
queries = ("after_failure", "make_ups", "make_up_skips", "open_faults", "owed_times", "schedule_inputs")
queries += ("comparison", "details", "retries", "superseded")
unused += ("typing_extensions", "pickle")
unused += tuple(f"slimjobs.core.node.history.queries.{name}" for name in queries)
print(*(name for name in sys.modules if name in unused or name.partition(".")[0] in unused))
import rich.table
"""


def test_node_loads_no_unused_libraries() -> None:
    done = subprocess.run([sys.executable, "-W", "error", "-c", SERVED], check=True, capture_output=True, text=True)
    assert done.stdout.split() == []


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("commands", "unused"),
    [
        ("", "http.client msgspec slimjobs.eventlog slimjobs.deploy.cli.arguments.options"),
        ("run list show logs retry queue schedule history", "msgspec slimjobs.core.configuration.settings.settings"),
        ("run status list show logs history", "secrets slimjobs.deploy.cli.installed.endpoint"),
        ("cluster events", "slimjobs.projections slimjobs.core.configuration.settings.settings"),
        ("log", "http.client sqlite3"),
        ("replay explain archive audit check backup", "sqlite3"),
    ],
)
def test_commands_load_only_what_they_use(commands: str, unused: str) -> None:
    code = """
import sys
from slimjobs.deploy.cli.main import slimjobs
for arguments in (["--version"], ["--help"], *([command, "--help"] for command in sys.argv[1:])):
    slimjobs(arguments, standalone_mode=False)
print(*sys.modules, file=sys.stderr)
"""
    done = subprocess.run([sys.executable, "-c", code, *commands.split()], check=True, capture_output=True, text=True)
    never = ("importlib.metadata", "rich", "structlog", "trio", "slimjobs.core.machine.machine")
    assert not {*never, *unused.split()} & {*done.stderr.split()}
    prefix = "slimjobs.core.node."
    of_node = {name.removeprefix(prefix) for name in done.stderr.split() if name.startswith(prefix)}
    topics = {name.partition(".")[0] for name in of_node}
    assert topics <= {"backups", "configuration", "event_feed", "history", "host", "notifications"}
    of_configuration = {name for name in of_node if name.startswith("configuration.")}
    assert of_configuration <= {"configuration.files", "configuration.source"}
    assert not of_node & {"backups.full_backup", "backups.recovery", "backups.restoration", "backups.task"}
    assert not of_node & {"notifications.hook_secrets", "notifications.links", "notifications.task"}


@pytest.mark.slow
def test_first_schedule_starts_no_program() -> None:
    code = """
import sys
from slimjobs.http import lean_imports
lean_imports.import_web_framework()
sys.addaudithook(lambda event, arguments: event == "subprocess.Popen" and print(arguments[0]))
import croniter
"""
    assert subprocess.check_output([sys.executable, "-c", code]) == b""


@pytest.mark.slow
def test_framework_can_load_a_hidden_module() -> None:
    code = """
from slimjobs.http import lean_imports
lean_imports.UNUSED_BY_SERVER += ("werkzeug.local",)
lean_imports.import_web_framework()
import quart_trio
print(quart_trio.QuartTrio("app").jinja_env.from_string("ok").render())
"""
    done = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True)
    assert done.stdout.split()[-1] == "ok"


@pytest.mark.slow
@pytest.mark.parametrize("needed", [(), ("werkzeug.local",)])
def test_node_logs_that_it_loaded_the_whole_framework(tmp_path: Path, needed: tuple[str, ...]) -> None:
    code = f"""
from slimjobs.http import lean_imports
lean_imports.UNUSED_BY_SERVER += {needed}
from slimjobs.deploy.cli.operations.serve_and_runner import serve
serve(["missing.json"])
"""
    done = subprocess.run([sys.executable, "-c", code], check=False, capture_output=True, text=True, cwd=tmp_path)
    assert "the jobs configuration is invalid" in done.stderr
    assert ("MiB more memory" in done.stdout + done.stderr) is bool(needed)


@pytest.mark.slow
def test_process_runner_loads_nothing_for_containers() -> None:
    imports = "import sys, slimjobs.deploy.server.serve, slimjobs.deploy.server.runner"
    program = f"{imports}; print(*(name for name in sys.modules if 'slimjobs' in name and 'container' in name))"
    assert subprocess.check_output([sys.executable, "-c", program]).split() == []


@pytest.mark.slow
@pytest.mark.real_start
def test_node_that_has_run_a_process_has_loaded_nothing_for_containers_or_hooks(tmp_path: Path) -> None:
    with nodes.node(tmp_path, {"job": {"Command": ["true"]}}, PYTHONPROFILEIMPORTTIME="1") as node:
        node.until_status("job", node.trigger("job"), "Succeeded")
        assert node.request("POST", "/hooks/job").status == 404
        node.stop()
    loaded = [each["event"].split()[-1] for each in node.logged("import time:")]
    assert "slimjobs.core.orchestrators.process.runner" in loaded
    assert "urllib.request" not in loaded
    assert [name for name in loaded if "slimjobs" in name and "container" in name] == []
    of_hooks = {name for name in loaded if "slimjobs" in name and (".hook" in name or ".pointers" in name)}
    # Only the route's declaration, and the list of refused deliveries, which every member's report includes.
    assert of_hooks == {"slimjobs.http.routes.triggers.hooks", "slimjobs.core.machine.attention.hooks"}
