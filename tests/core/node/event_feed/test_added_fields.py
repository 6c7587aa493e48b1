"""Fields that are added from level 6 on appear in an event only when they are set, unless they are declared otherwise.

The fields are added to the real events in a copy of the source, and a process of that copy renders them.
"""

import ast
import json
import os
import shutil
import subprocess
import sys

import pytest

from slimjobs.core.node.event_feed.text import format_event
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from tests.support.builds import REPOSITORY
from tests.timing import HANG_SECONDS

ADDITIONS = [
    ("RunGone", "quiet", ""),
    ("RunDeleted", "constant", "show_default=True"),
    ("RunAdmitted", "quiet", "show_default=True"),
    *((struct, "quiet", "") for struct in ("Actor", "Overrides", "Definition", "Subscription")),
]
PROGRAM = """
import json
from msgspec.structs import replace
from slimjobs.core.node.event_feed.cursor import OLDEST
from slimjobs.core.node.event_feed.rendering import render_event
from slimjobs.core.node.event_feed.text import format_event
from slimjobs.eventlog.events import actors, cluster, definitions, record, roles, runs
from tests.eventlog.events.support.samples import EVENTS, RUN as run

def show(event, **of_actor):
    written = record.Record(0, "time", (event,), actors.sole_actor(actors.Actor(actors.ActorKind.INTERNAL, **of_actor)))
    fields = render_event(OLDEST, written, event, None, viewer=roles.ADMINISTRATOR)
    text, document = format_event(fields, as_json=False), json.loads(format_event(fields, as_json=True))
    assert format_event(document, as_json=False) == text  # `events` has only the JSON, unlike `log cat`
    return {"json": document, "text": text}

def declared(**added):
    job = definitions.Definition(notify=(definitions.Subscription("ops", (), **added),), **added)
    return cluster.DefinitionDeclared(1, "fib", definitions.Source.ANNOTATION, job)

def places(**added):
    return {
        "event": show(runs.RunGone(run, **added)),
        "actor": show(runs.RunGone(run), **added),
        "only override": show(replace(enqueued, overrides=definitions.Overrides(**added))),
        "definition and list": show(declared(**added)),
    }

enqueued = next(each for each in EVENTS if isinstance(each, runs.RunEnqueued))
print(json.dumps({
    "default": places(),
    "set": places(quiet=0),
    "show_default": show(runs.RunDeleted(run)),
    "same name": show(runs.RunAdmitted(run)),
}))
"""


def add_field(folder, struct, name, options):
    """Append a number with the default 7 to a struct, and declare it."""
    [path] = (each for each in folder.glob("*.py") if f"\nclass {struct}(" in each.read_text())
    [node] = (each for each in ast.parse(path.read_text()).body if getattr(each, "name", "") == struct)
    lines = path.read_text().splitlines()
    lines.insert(node.end_lineno, f"    {name}: int = 7")
    lines.insert(node.lineno - 1, f"@added({EVENT_LEVEL}, {name!r}, {options})")
    path.write_text("\n".join(lines))


@pytest.fixture(scope="module")
def shown(tmp_path_factory):
    root, package = tmp_path_factory.mktemp("source"), "slimjobs/eventlog"
    shutil.copytree(REPOSITORY / "eventlog" / package, root / package, ignore=shutil.ignore_patterns("__pycache__"))
    for addition in ADDITIONS:
        add_field(root / package / "events", *addition)
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(root), *sys.path])}
    return json.loads(subprocess.check_output([sys.executable, "-c", PROGRAM], env=environment, timeout=HANG_SECONDS))


@pytest.mark.parametrize(
    ("place", "count"), [("event", 1), ("actor", 1), ("only override", 1), ("definition and list", 2)]
)
def test_field_is_shown_only_when_it_is_set(shown, place, count):
    default, changed = shown["default"][place], shown["set"][place]
    assert "Quiet" not in str(default)
    assert json.dumps(changed["json"]).count('"Quiet": 0') == count
    assert changed["text"].count("Quiet") == count


def test_field_can_be_declared_to_show_its_default(shown):
    assert shown["show_default"]["json"]["Constant"] == 7
    assert " Constant=7" in shown["show_default"]["text"]


def test_declaration_applies_only_to_its_own_event(shown):
    assert shown["same name"]["text"].endswith(" Quiet=7")


def test_event_of_a_newer_node_is_shown_whole():
    line = format_event({"Index": "7.0", "At": 0, "Type": "Unknown", "Count": 0}, as_json=False)
    assert line.endswith(" Unknown Count=0")
