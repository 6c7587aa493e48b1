"""Follows every field of a run through a requeue, a retry, a follow-up, a snapshot, a restore and the history.

The fields are read from the structs, so a new one fails here until it is carried over, or is listed with the reason why
not. "Add a field of a run" in docs/development/contributing.md has the steps.
"""

from contextlib import closing
from functools import cache, reduce
from types import SimpleNamespace

import msgspec
import pytest

from slimjobs.core.decide.commands import RunRequest, Trigger
from slimjobs.core.node.event_feed.fields import field_name
from slimjobs.core.node.history.offline import open_history
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides
from slimjobs.eventlog.events.runs import RunEnqueued, run_id_text
from slimjobs.projections.history.views import PieceState
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.support import run_exceptions as exceptions
from tests.core.support import run_story as story
from tests.core.support.run_forms import RETRY, as_json, forms_in_history, forms_in_state, restore_backup, retry_of
from tests.core.support.sample_run import (
    ENQUEUED,
    ENQUEUED_JSON,
    FIRST_TRY,
    GROUP,
    NOT_SHOWN,
    OVERRIDES,
    SAMPLE,
    SHOWN,
    START,
)

SAMPLES, STORY, EXCEPTIONS = (f"tests/core/support/{name}.py" for name in ("sample_run", "run_story", "run_exceptions"))

ORIGINAL, RESTORED, WITHOUT_HISTORY = NODES = ("original", "restored", "restored-without-history")
ROUTES = {"GET /job/NAME/ID": "RunJson", "GET /runs/ID": "HistoryRunDetailJson"}
FORMS = ("QueuedRun", "Run", "StoredRun", "StoredTrigger", "RetrySource", *ROUTES.values())

fields_of = cache(msgspec.structs.fields)
on_each_node = pytest.mark.parametrize("node", NODES)


@pytest.fixture(scope="module")
def seen(tmp_path_factory):
    """What the story leaves: the `forms` by node and moment, the `retries` by node and run, and the runs it `made`."""
    seen = SimpleNamespace(forms={}, retries={})

    def read(node, moment, state, history):
        seen.forms[node, moment] = forms_in_state(state) | forms_in_history(history)
        if moment == "ended":
            seen.retries[node] = {run: retry_of(run, state, history) for run in (SAMPLE, GROUP)}

    def look(moment):
        log.snapshot()
        seen.forms["snapshot", moment] = forms_in_state(restore(snapshot_frames(log.builder.state)))
        with log.history() as history:
            read(ORIGINAL, moment, log.builder.state, history)
        for node in (RESTORED, WITHOUT_HISTORY):
            directory = tmp_path_factory.mktemp(node)
            state = restore_backup(log, directory, with_history=node == RESTORED)
            with open_history(directory) as history:
                read(node, moment, state, history)

    with closing(LoggedDirectory(tmp_path_factory.mktemp(ORIGINAL), story.Story())) as log:
        seen.made = story.write_story(log.builder, look)
    seen.state = log.builder.state
    return seen


def flat(enqueued):
    """The values of a `RunEnqueued` by the names of their fields, with `overrides.NAME` for those of its overrides."""
    values = msgspec.structs.asdict(enqueued)
    overrides = msgspec.structs.asdict(values.pop("overrides"))
    return values | {f"overrides.{name}": value for name, value in overrides.items()}


def fields_set_in(struct):
    """The fields that differ from their default. Those without a fixed default must not be empty."""
    return {each.name for each in fields_of(type(struct)) if is_set(getattr(struct, each.name), each.default)}


def is_set(value, default):
    return bool(value) if default is msgspec.NODEFAULT else value != default


def check_copy(copy, copied_in, table=""):
    """Compare a `RunEnqueued` with the sample. `table` is the name of its exceptions, if it may have any."""
    listed = getattr(exceptions, table) if table else {}
    sample, found = flat(ENQUEUED), flat(copy)
    expected = sample | {name: value for name, (value, _) in listed.items()}
    wrong = [f"{name} is {found[name]!r}, not {value!r}" for name, value in expected.items() if found[name] != value]
    otherwise = f", or list it with its value and the reason in {table} of {EXCEPTIONS}" if table else ""
    assert not wrong, f"{'; '.join(wrong)}. Carry it over in {copied_in}{otherwise}."
    carried = [name for name in listed if found[name] == sample[name]]
    assert not carried, f"{carried} are carried over. Remove them from {table} in {EXCEPTIONS}."


def changes(before, after):
    """Yields the form, the run and the field of each difference."""
    for (form, run), new in after.items():
        if (old := before.get((form, run))) is not None:
            yield from ((form, run, name) for name in new.__struct_fields__ if getattr(old, name) != getattr(new, name))


def pairs(table):
    return {(form, name) for form, reasons in table.items() for name in reasons}


# Every field is set ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("sample", [ENQUEUED, OVERRIDES], ids=["RunEnqueued", "Overrides"])
def test_sample_sets_every_field(sample):
    unset = sorted({*sample.__struct_fields__} - fields_set_in(sample))
    assert not unset, f"Give {unset} of {type(sample).__name__} a value that is not the default, in {SAMPLES}."


@pytest.mark.parametrize("form", FORMS)
def test_story_sets_every_field(seen, form):
    structs = [each for forms in seen.forms.values() for (name, _), each in forms.items() if name == form]
    unset = {*structs[0].__struct_fields__}.difference(*map(fields_set_in, structs))
    listed = exceptions.NEVER_SET.get(form, {}).keys()
    assert not unset - listed, (
        f"{sorted(unset - listed)} of {form} never leave their default. Fill them where a {form} is made, and let a "
        f"run in {STORY} have them. Or list them with the reason in NEVER_SET of {EXCEPTIONS}."
    )
    assert not listed - unset, f"Remove {sorted(listed - unset)} from NEVER_SET in {EXCEPTIONS}."


# New runs that are made from the sample -------------------------------------------------------------------------------


def test_requeue(seen):
    next_try = seen.made.last_try
    check_copy(next_try, "the state (see test_state) and decide/runs/requeue.py", "NEXT_TRY")
    assert 20_000 <= next_try.overrides.not_before - (START + 8000) <= 25_000


RETRY_PATH = "queries/retries.py, RetrySource, decide/runs/retries.py, RunRequest and decide/runs/trigger.py"


@on_each_node
def test_retry(seen, node):
    trigger, [retry] = seen.retries[node][SAMPLE]
    check_copy(retry, RETRY_PATH, "RETRY_BY_ID")
    assert trigger.first_runs == FIRST_TRY
    assert trigger.runs[0].untrusted == (node == WITHOUT_HISTORY), "only the history knows who wrote the overrides"


@on_each_node
def test_retry_of_a_group(seen, node):
    trigger, [group, item] = seen.retries[node][GROUP]
    check_copy(item, "ItemRequest, queries/retries.py and decide/runs/group_items.py", "ITEM_OF_A_RETRIED_GROUP")
    assert (item.retry_of, trigger.first_runs) == (seen.made.last_try.run, FIRST_TRY)
    expected = msgspec.structs.replace(story.GROUP_ENQUEUED, run=RETRY, retry_of=GROUP)
    assert flat(group) == flat(expected), f"Carry it over in {RETRY_PATH}, or clear it in GROUP_ENQUEUED of {STORY}."


def test_source_of_a_retry(seen):
    running, ended = (seen.forms[ORIGINAL, moment] for moment in ("running", "ended"))
    sample, group, outside = (ended["RetrySource", run] for run in (SAMPLE, GROUP, story.OUTSIDE))
    assert (sample.status, sample.reason) == ("Failed", "BackoffLimitExceeded")
    assert [(each.trusted, each.external) for each in (sample, outside)] == [(True, True), (False, True)]
    assert [(each.is_group, each.failed_items) for each in (sample, group)] == [(False, None), (True, 1)]
    assert (running["RetrySource", GROUP].group_state, group.group_state) == (PieceState.UNDER_WAY, PieceState.UNDONE)
    assert group.overrides.showable == ("TOKEN",), "the others stay hidden if the job comes to show them"


def test_follow_up(seen):
    follow_up, parent = seen.made.mend, run_id_text(seen.made.last_try.run)
    check_copy(follow_up, "decide/runs/inheritance.py and decide/runs/follow_ups.py", "FOLLOW_UP")
    assert follow_up.overrides.environments == (EnvironmentVariable("SLIMFAAS_PARENT_JOB_ID", parent),)


def test_item_of_a_new_group(seen):
    given = msgspec.structs.asdict(story.GROUP_ENQUEUED) | {"run": RETRY}
    request = RunRequest(**{name: given[name] for name in RunRequest.__struct_fields__ if name in given})
    _, item, _ = story.enqueued_in(story.decided(seen.state, Trigger((request,), internal=True)))
    check_copy(item, "decide/runs/inheritance.py and decide/runs/group_items.py", "NEW_ITEM")


# The sample itself, wherever it is kept -------------------------------------------------------------------------------


@pytest.mark.parametrize("node", [*NODES, "snapshot"])
def test_state(seen, node):
    copied_in = "QueuedRun, QueuedRun.enqueued and the fold of RunEnqueued"
    check_copy(seen.forms[node, "queued"]["QueuedRun", SAMPLE].enqueued(SAMPLE, 1), copied_in)
    for moment in ("running", "ended"):
        run = seen.forms[node, moment]["Run", SAMPLE]
        check_copy(run.events[0].event, copied_in)
        assert (run.job, run.definition, run.overrides, run.path) == ("work", 1, OVERRIDES, "/a/path")


def test_sample_in_json_has_every_field():
    for struct, expected in ((RunEnqueued, ENQUEUED_JSON), (Overrides, ENQUEUED_JSON["Overrides"])):
        missing = {field_name(struct, name) for name in struct.__struct_fields__} - expected.keys()
        assert not missing, f"Add {sorted(missing)} to ENQUEUED_JSON in {SAMPLES}."


@on_each_node
@pytest.mark.parametrize("moment", ["queued", "running", "ended"])
def test_history(seen, node, moment):
    first_event = as_json(seen.forms[node, moment]["HistoryRunDetailJson", SAMPLE])["LogEvents"][0]
    assert {key: first_event.get(key) for key in ENQUEUED_JSON} == ENQUEUED_JSON, (
        "Store the field in the rows (projections/runs/history.py), and read it in _events of queries/details.py."
    )


@pytest.mark.parametrize("node", [ORIGINAL, RESTORED])
def test_history_has_the_caller(seen, node):
    first_event = as_json(seen.forms[node, "expired"]["HistoryRunDetailJson", GROUP])["LogEvents"][0]
    assert (first_event["Cause"], first_event["Actor"]) == ("internal", {"Kind": "Internal", "User": "deployer"})


def test_every_field_is_shown_or_listed():
    unknown = flat(ENQUEUED).keys() ^ {*SHOWN, *NOT_SHOWN}
    assert not unknown, f"Add {sorted(unknown)} to SHOWN in {SAMPLES}, or with the reason to NOT_SHOWN."


@on_each_node
@pytest.mark.parametrize("route", ROUTES)
def test_route_shows_the_fields(seen, node, route):
    for moment in ("queued", "running", "ended"):
        response = as_json(seen.forms[node, moment][ROUTES[route], SAMPLE])
        shown = {key: reduce(dict.get, key.split("."), response) for key, _ in SHOWN.values()}
        assert shown == dict(SHOWN.values()), f"Show it in {route} while the run is {moment}."


@on_each_node
@pytest.mark.parametrize("route", ROUTES)
def test_route_links_follow_ups_and_their_parent(seen, node, route):
    parent, mend, report = (each.run for each in (seen.made.last_try, seen.made.mend, seen.made.report))
    for moment in ("ended", "expired"):  # `mend` has ended, `report` is queued, and only the parent expires
        forms = seen.forms[node, moment]
        assert [forms[ROUTES[route], run].parent for run in (mend, report)] == [run_id_text(parent)] * 2
    follow_ups = seen.forms[node, "ended"][ROUTES[route], parent].follow_ups
    assert [each.id for each in follow_ups] == [run_id_text(mend), run_id_text(report)]


# All forms of all runs ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("moment", story.MOMENTS)
def test_snapshot_changes_nothing(seen, moment):
    before, after = seen.forms[ORIGINAL, moment], seen.forms["snapshot", moment]
    assert after.keys() == {key for key in before if key[0] in ("QueuedRun", "Run", "RunJson")}
    assert not list(changes(before, after)), "Save these in the snapshot tables of projections/runs/folds.py."


@pytest.mark.parametrize("node", [RESTORED, WITHOUT_HISTORY])
def test_restore_changes_only_what_is_listed(seen, node):
    of_active, of_others = set(), set()
    for moment in story.MOMENTS:
        before, after = seen.forms[ORIGINAL, moment], seen.forms[node, moment]
        kept = {(form, run) for form, run in before if node == RESTORED or ("RunJson", run) in before}
        assert after.keys() == kept, "only an expired run may be lost, and only with the history"
        for form, run, name in changes(before, after):
            is_active = run != GROUP and ("Run", run) in before and before["Run", run].ended_at < 0
            (of_active if is_active else of_others).add((form, name))
    table = "CHANGED_BY_RESTORE" if node == RESTORED else "LOST_WITH_THE_HISTORY"
    of_any = pairs(exceptions.CHANGED_BY_RESTORE) | pairs(getattr(exceptions, table))
    unlisted = (of_others - of_any) | (of_active - of_any - pairs(exceptions.CHANGED_IF_ACTIVE))
    assert not unlisted, (
        f"A restore changes {sorted(unlisted)}. Keep them, or list them with the reason in {table} or "
        f"CHANGED_IF_ACTIVE of {EXCEPTIONS}. Note that a recovery changes the cluster's id."
    )
    unchanged = (of_any | pairs(exceptions.CHANGED_IF_ACTIVE)) - of_active - of_others
    assert not unchanged, f"A restore keeps {sorted(unchanged)}. Remove them from {EXCEPTIONS}."
