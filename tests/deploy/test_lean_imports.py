"""The modules that long-running processes must not load."""

from __future__ import annotations

import subprocess
import sys
from typing import Final

SERVED: Final = """
import sys
from click.testing import CliRunner
from slimjobs.deploy.cli.main import slimjobs
CliRunner().invoke(slimjobs, ["serve"], env={"SlimFaas__HttpPort": "no port"})
import slimjobs.deploy.server.serve
unused = ("kubernetes", "rich", "pygments", "greenlet", "jinja2", "h2", "hpack", "priority", "wsproto")
unused += ("importlib.metadata", "slimjobs.core.orchestrators.process", "slimjobs.core.orchestrators.shared")
print(*(name for name in sys.modules if name in unused or name.partition(".")[0] in unused))
import rich.table
"""


def test_node_loads_no_unused_libraries() -> None:
    done = subprocess.run([sys.executable, "-W", "error", "-c", SERVED], check=True, capture_output=True, text=True)
    assert done.stdout.split() == []


def test_listing_commands_load_nothing_of_the_node() -> None:
    code = """
import sys
from slimjobs.deploy.cli import actions, history, main, queues, runs, schedules, trigger
main.slimjobs(["--help"], standalone_mode=False)
print(*sys.modules)
"""
    loaded = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True).stdout.split()
    assert not {"importlib.metadata", "msgspec", "rich", "trio", "slimjobs.core.configuration.settings"} & {*loaded}


def test_framework_can_load_a_hidden_module() -> None:
    code = """
from slimjobs.http import lean_imports
lean_imports.UNUSED_BY_SERVER += ("urllib.request",)
lean_imports.import_web_framework()
import prometheus_client, quart_trio
prometheus_client.exposition.HTTPRedirectHandler()
print(quart_trio.QuartTrio("app").jinja_env.from_string("ok").render())
"""
    done = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True)
    assert done.stdout.split()[-1] == "ok"
