"""Retries, cancellations and replacements of work that spans several runs, with a real log and a real history."""

import sqlite3
from contextlib import asynccontextmanager, closing

import pytest
import trio
from msgspec import msgpack

from slimjobs.core import ports
from slimjobs.core.node.backups.recovery import recover_directory
from slimjobs.core.node.history.queries import superseded
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.http.routes.runs import retry_by_id
from slimjobs.projections.history.merging import closed_run
from slimjobs.projections.history.rows import StoredRun
from tests.http.support import live_node
from tests.http.support.client import running
from tests.http.support.operator import SETTINGS, operating
from tests.http.support.runs import in_status, trigger
from tests.timing import HANG_SECONDS

GROUP_RETRIES = ["/runs/{}/retry", "/runs/retry?status=Failed", "/runs/retry?id={}"]
SKIP = "?skipRetried=true"
ANYWAY = "?skipRetried=false"
KEY = {"idempotency-key": "once"}


@pytest.fixture
async def operator(tmp_path, orchestrator):
    async with operating(tmp_path, orchestrator) as started:
        yield started


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("target", GROUP_RETRIES)
async def test_group_retry_repeats_only_undone_items(operator, target):
    group, ann, bob = await operator.failed_group("ann", "bob")
    await operator.retry(await operator.retry(ann, 1), 0)
    await operator.retry(bob, 1)
    for _ in range(2):
        await operator.post(target.format(group))
        assert await operator.unfinished() == [["bob"]]
        assert len(await operator.unfinished("letters")) == 1


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("target", GROUP_RETRIES)
async def test_repaired_group_succeeds_once(operator, target):
    group, ann = await operator.failed_group("ann")
    await operator.retry(ann, 0)
    first = await operator.post(target.format(group), headers=KEY)
    _, retry = await operator.listed("job=letters")
    assert (await in_status(operator.client, retry, "Succeeded"))["Progress"]["Total"] == 0
    assert (await operator.post(target.format(group), headers=KEY)).json == first.json
    for run in (group, retry):
        assert (await operator.post(f"/runs/{run}/retry", headers={"idempotency-key": "new"})).status == 409
    assert await operator.count("job=letters") == await operator.count(f"id={group}") == 0
    assert [len(await operator.listed(f"job={job}")) for job in ("letter", "report")] == [2, 1]


async def test_repaired_group_respects_a_pause(operator):
    group, ann = await operator.failed_group("ann")
    await operator.retry(ann, 0)
    await operator.post("/queues/letters/pause")
    cancelled = await operator.retry(group)
    assert (await operator.post(f"/runs/{group}/retry")).status == 409
    assert (await operator.post(f"/runs/{cancelled}/cancel")).status == 200
    await in_status(operator.client, cancelled, "Failed")
    retry = await operator.retry(group)
    await operator.post("/queues/letters/resume")
    await in_status(operator.client, retry, "Succeeded")


async def test_group_retry_waits_for_the_retry_of_an_item(operator):
    group, ann, _ = await operator.failed_group("ann", "bob")
    retry = await operator.retry(ann)
    refused = await operator.post(f"/runs/{group}/retry")
    assert (refused.status, refused.json["Objection"], refused.json["OtherId"]) == (409, "UnderWay", retry)
    assert "has not ended" in (await operator.post(f"/runs/{group}/retry{ANYWAY}")).json["detail"]
    assert await operator.count("job=letters") == await operator.count(f"id={group}") == 0


async def test_group_retry_is_refused_if_a_repair_may_have_succeeded(operator, tmp_path):
    group, ann = await operator.failed_group("ann")
    await operator.retry(ann, 1)
    with closing(sqlite3.connect(tmp_path / "data" / "history.sqlite", isolation_level=None)) as store:
        store.execute("UPDATE runs SET reason = 'OutcomeUnknown' WHERE retry_of IS NOT NULL")
    assert (await operator.post(f"/runs/{group}/retry")).json["Objection"] == "MayHaveRun"
    assert "lacks the outcome" in (await operator.post(f"/runs/{group}/retry{ANYWAY}")).json["detail"]
    assert (await operator.post(f"/runs/{group}/retry?includeUnknown=true")).status == 202


async def test_explicit_retries_repeat_done_work(operator):
    _, ann = await operator.failed_group("ann")
    await operator.retry(ann, 0)
    await operator.retry(ann, query=ANYWAY)
    assert await operator.count("job=letters&includeRetried=true") == 1
    assert await operator.unfinished() == [["ann"]] * 2


async def test_group_and_its_retry_are_one_piece_of_work(operator):
    group, _ = await operator.failed_group("ann")
    retry, item = await operator.fail_items(await operator.retry(group))
    assert await operator.count(f"id={group},{retry},{item}") == 1
    assert await operator.unfinished() == [["ann"]]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("other", "count"), [(0, 0), (None, 0), (1, 1)])
async def test_bulk_retry_sees_the_other_retries_of_a_run(operator, other, count):
    run = await trigger(operator.client, "letter")
    await operator.end(run, 1)
    await operator.retry(run, other)
    await operator.retry(run, 1, ANYWAY)
    assert await operator.count() == count


async def test_refusal_leads_to_the_retry_with_which_to_go_on(operator):
    await operator.end(first := await trigger(operator.client, "letter"), 1)
    second = await operator.retry(first, 1)
    third = await operator.retry(second, 1)
    for run in (first, second):
        refused = await operator.post(f"/runs/{run}/retry")
        assert (refused.status, refused.json["RetriedAs"]) == (409, third)
        assert f"letter/{third}" in refused.json["detail"]
        assert "skipRetried=false" in refused.json["detail"]
    fourth = await operator.retry(third)
    assert await operator.listed("job=letter") == [first, second, third, fourth]


@pytest.mark.parametrize("exit_code", [0, None])
async def test_refusal_names_the_retry_that_has_the_work_before_a_newer_failure(operator, exit_code):
    await operator.end(first := await trigger(operator.client, "letter"), 1)
    with_the_work = await operator.retry(first, exit_code)
    failed_again = await operator.retry(first, 1, ANYWAY)
    for run in (first, failed_again):
        assert (await operator.post(f"/runs/{run}/retry")).json["RetriedAs"] == with_the_work


async def test_refusal_names_the_run_that_has_replaced_a_try(operator):
    await operator.end(old := await trigger(operator.client, "publish", {"ConcurrencyKey": "page"}), 1)
    newer = await trigger(operator.client, "publish", {"ConcurrencyKey": "page"})
    refused = await operator.post(f"/runs/{old}/retry")
    assert refused.status == 409
    assert f"publish/{newer}" in refused.json["detail"]


async def test_runs_that_are_named_by_id_are_retried_once(operator):
    await operator.end(repaired := await trigger(operator.client, "letter"), 1)
    await operator.retry(repaired, 0)
    first, second, third = await operator.tries()
    await operator.stop("cancel", third)
    response = await operator.post(f"/runs/retry?id={repaired},{first},{second},{third}")
    assert response.json == {"Count": 1, "SkippedRetried": 3, "SkippedCancelled": 0}
    assert await operator.listed("job=flaky", "RetryOf") == ["", first, second, third]


async def test_repeating_a_success_is_new_work(operator):
    run = await trigger(operator.client, "letter")
    await operator.end(run)
    await operator.retry(run, 1)
    assert await operator.count() == 1


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("target", "rival"),
    [
        *zip(GROUP_RETRIES, ["retry of the item", "item", "group"], strict=True),
        ("/runs/retry?job=letter", "group"),
        ("/runs/retry?job=letter", "item"),
        ("/runs/retry?job=letter", "group, without an earlier retry"),
    ],
)
async def test_retry_that_races_with_the_selection_is_noticed(operator, monkeypatch, target, rival):
    group, ann = await operator.failed_group("ann")
    runs = {"group, without an earlier retry": group}
    if rival not in runs:
        runs = {"group": group, "item": ann, "retry of the item": await operator.retry(ann, 1)}
    command = operator.node.command

    async def overtaken(*arguments, **keywords):
        monkeypatch.undo()
        assert (await other.post(f"/runs/{runs[rival]}/retry{ANYWAY}")).status == 202
        return await command(*arguments, **keywords)

    monkeypatch.setattr(operator.node, "command", overtaken)
    async with running(operator.node, SETTINGS) as other:  # one server handles one group at a time
        response = await operator.post(target.format(group))
    assert response.status == 409 or response.json["Count"] == 0
    assert await operator.unfinished() == [["ann"]]


async def test_replayed_bulk_retry_has_the_first_counts(operator):
    _, ann, bob, _ = await operator.failed_group("ann", "bob", "cy")
    await operator.retry(bob, 0)
    await operator.post(f"/runs/{(cancelled := await operator.retry(ann))}/cancel")
    await in_status(operator.client, cancelled, "Failed")
    for _ in range(2):
        response = await operator.post("/runs/retry?job=letter", headers=KEY)
        assert response.json == {"Count": 2, "SkippedRetried": 1, "SkippedCancelled": 1}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("is_listed", [True, False])
@pytest.mark.parametrize(("action", "status", "again"), [("cancel", "Failed", 409), ("delete", "Deleted", 404)])
async def test_stopping_a_run_ends_its_tries_but_no_retry(operator, action, status, again, is_listed):
    first, second, third = await operator.tries()
    assert await operator.count(f"id={first}&includeRetried=true") == 1  # only this takes a run whose try waits
    *_, manual = await operator.listed("job=flaky")
    if not is_listed:
        assert (await operator.post(f"/runs/delete?id={first},{second}")).json["Count"] == 2
    assert (await operator.client.delete(f"/job/letter/{first}")).status == 404
    assert await operator.listed("status=Queued") == [third]
    assert (await operator.stop(action, first)).json == {"Id": first}
    assert await operator.listed(f"id={third}", "Status") == [status]
    assert (await operator.stop(action, first)).status == again
    await operator.end(manual)


async def refusals(operator, *runs):
    """Retry each run by its id, with and without `skipRetried`. Returns the details of the 409s."""
    responses = [await operator.post(f"/runs/{run}/retry{query}") for run in runs for query in (ANYWAY, SKIP)]
    assert {each.status for each in responses} == {409}
    return [each.json["detail"] for each in responses]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("is_listed", [True, False])
async def test_retry_is_refused_while_a_try_waits_or_runs(operator, is_listed):
    first, second, third = tries = await operator.tries()
    if not is_listed:
        assert (await operator.post(f"/runs/delete?id={first},{second}")).json["Count"] == 2
    assert all(f"'slimjobs start {third}'" in each for each in await refusals(operator, *tries))
    await operator.post(f"/runs/{third}/start")
    await in_status(operator.client, third, "Running")
    assert all(f"{third} has started" in each for each in await refusals(operator, *tries))
    await operator.end(third)
    assert f"has been done by flaky/{third}" in (await operator.post(f"/runs/{first}/retry{SKIP}")).json["detail"]
    assert await operator.listed(f"id={await operator.retry(first, query=ANYWAY)}", "RetryOf") == [first]


@pytest.mark.slow
async def test_retry_of_an_item_is_refused_while_its_try_waits(operator):
    [item] = await operator.listed(f"group={await trigger(operator.client, 'flakes', {'Items': [{}]})}")
    waiting = (await operator.end(item, 1))["RequeuedAs"]
    assert all(f"/runs/{waiting}/start" in each for each in await refusals(operator, item))


@pytest.mark.slow
@pytest.mark.parametrize("action", ["cancel", "delete"])
async def test_retry_is_refused_until_a_stopped_try_is_gone(operator, orchestrator, action):
    first, _, third = await operator.tries()
    await operator.post(f"/runs/{third}/start")
    await in_status(operator.client, third, "Running")
    async with stopping(operator, orchestrator, action, third):
        await refusals(operator, first, third)
    assert (await operator.post(f"/runs/{first}/retry{SKIP}")).status == 202


@pytest.mark.slow
async def test_only_skip_retried_waits_for_a_deleted_first_try(operator, orchestrator):
    await in_status(operator.client, run := await trigger(operator.client, "flaky"), "Running")
    async with stopping(operator, orchestrator, "delete", run):
        assert "still stopping" in (await operator.post(f"/runs/{run}/retry{SKIP}")).json["detail"]
        assert (await operator.post(f"/runs/{run}/retry{ANYWAY}")).status == 202


@pytest.mark.slow
async def test_deleted_run_is_stopping_although_a_gap_has_closed_its_row(operator, orchestrator, tmp_path):
    await in_status(operator.client, run := await trigger(operator.client, "flaky"), "Running")
    async with stopping(operator, orchestrator, "delete", run):
        await in_status(operator.client, run, "Deleted")
        with closing(sqlite3.connect(tmp_path / "data" / "history.sqlite", isolation_level=None)) as store:
            [(body,)] = store.execute("SELECT body FROM runs")
            closed = closed_run(msgpack.decode(body, type=StoredRun), 0)
            store.execute("UPDATE runs SET body = ?", (msgpack.encode(closed),))
        assert (await operator.post(f"/runs/{run}/retry{SKIP}")).status == 409


@asynccontextmanager
async def stopping(operator, orchestrator, action, run):
    """Cancel or delete a run. Its object stays until the end of the block."""
    carry_out, may_stop = orchestrator.carry_out, trio.Event()

    async def held(effect):
        if isinstance(effect, ports.Stop | ports.Delete) and effect.run == parse_run_id(run):
            await may_stop.wait()
        return await carry_out(effect)

    orchestrator.carry_out = held
    assert (await operator.post(f"/runs/{action}?id={run}")).json == {"Count": 1}
    yield
    may_stop.set()
    with trio.fail_after(HANG_SECONDS):
        while True:
            events = (await operator.client.get(f"/runs/{run}")).json["LogEvents"]
            if any(each["Type"] in ("RunGone", "RunFailed") for each in events):
                return
            await trio.sleep(0.01)


@pytest.mark.slow
async def test_retry_that_races_with_a_requeue_is_refused(operator, monkeypatch):
    first, _, third = await operator.tries()
    await operator.post(f"/runs/{third}/start")
    read = operator.node.history.read

    async def overtaken(*arguments, **keywords):
        monkeypatch.undo()
        found = await read(*arguments, **keywords)
        await operator.end(third, 1)
        return found

    monkeypatch.setattr(operator.node.history, "read", overtaken)
    assert f"{third} has started" in (await operator.post(f"/runs/{first}/retry")).json["detail"]


@pytest.mark.slow
async def test_retry_that_an_older_node_accepted_beside_a_try_is_replayed(operator, monkeypatch):
    first, *_ = await operator.tries()
    with monkeypatch.context() as older:
        older.setattr(retry_by_id, "refuse_unfinished_work", lambda *_, **__: None)
        accepted = await operator.post(f"/runs/{first}/retry{ANYWAY}", headers=KEY)
    replay = await operator.post(f"/runs/{first}/retry", headers=KEY)
    assert (replay.status, replay.json) == (202, accepted.json)
    assert (await operator.post(f"/runs/{first}/retry", headers={"idempotency-key": "new"})).status == 409


async def test_skip_retried_takes_the_first_id_once_all_tries_have_failed(operator):
    first, second, third = await operator.tries()
    await operator.post(f"/runs/{third}/start")
    last = (await operator.end(third, 1))["RequeuedAs"]
    await operator.post(f"/runs/{last}/start")
    await operator.end(last, 1)
    retry = (await operator.post(f"/runs/{first}/retry{SKIP}", headers=KEY)).json["Id"]
    assert (await operator.client.get(f"/runs/{first}/status")).json["RetriedAs"] == retry
    assert await operator.listed(f"id={retry}", "RetryOf") == [last]
    assert [(await operator.post(f"/runs/{run}/retry{SKIP}")).status for run in (first, second, last)] == [409] * 3
    assert (await operator.post(f"/runs/{first}/retry{SKIP}", headers=KEY)).json["Id"] == retry


@pytest.mark.slow
async def test_skip_retried_sees_the_retry_of_an_earlier_try(operator):
    first, second, third = await operator.tries()
    await operator.stop("cancel", third)
    await operator.retry(second, query=ANYWAY)
    assert "RetriedAs" in (await operator.post(f"/runs/{first}/retry{SKIP}")).json


@pytest.mark.slow
async def test_skip_retried_repeats_a_success_every_time(operator):
    await operator.end(run := await trigger(operator.client, "letter"))
    assert [(await operator.post(f"/runs/{run}/retry{SKIP}")).status for _ in range(2)] == [202, 202]


@pytest.mark.slow
async def test_tries_from_before_a_recovery_are_stopped(tmp_path, orchestrator):
    async with operating(tmp_path, orchestrator) as operator:
        firsts = {action: (await operator.tries())[0] for action in ("cancel", "delete")}
        await operator.post("/runs/delete?status=Failed")
    recover_directory(DirectoryOnDisk(tmp_path / "data"), live_node.OPTIONS, live_node.SETTINGS.name)
    async with operating(tmp_path, live_node.FakeOrchestrator()) as operator:
        assert len(await operator.unfinished("flaky")) == 2
        for action, first in firsts.items():
            assert (await operator.stop(action, first)).json == {"Id": first}
        assert await operator.unfinished("flaky") == []


@pytest.mark.slow
@pytest.mark.parametrize("query", ["status=Queued,Pending,Running", "caller=Internal"])
@pytest.mark.parametrize(("action", "status", "reason"), [("cancel", "Failed", "Cancelled"), ("delete", "Deleted", "")])
async def test_bulk_action_stops_the_groups_that_it_selects(operator, query, action, status, reason):
    await operator.post("/queues/letter/pause")
    groups = [await trigger(operator.client, "letters", {"Items": [{}] * count}) for count in (260, 2)]
    for dry_run in ("true", "false"):
        assert (await operator.post(f"/runs/{action}?{query}&dryRun={dry_run}")).json == {"Count": 264}
    assert await operator.unfinished() == await operator.listed("job=alarm") == []
    assert [(await in_status(operator.client, each, status))["Reason"] for each in groups] == [reason] * 2
    assert await operator.count() == 0


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("is_active", [False, True])
async def test_newest_trigger_of_a_key_has_the_last_word(operator, is_active):
    old = await trigger(operator.client, "publish", {"Args": ["v1"], "ConcurrencyKey": "page"})
    if not is_active:
        old = (await operator.end(old, 1))["RequeuedAs"]
    new = await trigger(operator.client, "publish", {"Args": ["v2"], "ConcurrencyKey": "page"})
    await operator.end(new)
    if is_active:
        await operator.end(old, 1)
    assert await operator.unfinished("publish") == []
    assert await operator.listed(f"id={old}", "ReplacedBy") == [new]
    assert await operator.count() == 0


async def indexed(operator, version, exit_code=None, key="page"):
    run = await trigger(operator.client, "index", {"Args": [version], "ConcurrencyKey": key})
    await (in_status(operator.client, run, "Running") if exit_code is None else operator.end(run, exit_code))
    return run


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("newer_exit_code", "reason"), [(0, "SkippedDone"), (None, "SkippedUnderWay")])
async def test_bulk_retry_writes_no_old_input_over_newer(operator, newer_exit_code, reason):
    old = await indexed(operator, "v1", 1)
    await indexed(operator, "other", 1, key="another page")
    await indexed(operator, "v2", newer_exit_code)
    response = await operator.post("/runs/retry?status=Failed")
    assert response.json == {"Count": 1, "SkippedRetried": 1, "SkippedCancelled": 0, reason: 1}
    assert ["v1"] not in await operator.unfinished("index")
    for query, count in ((f"id={old}", 0), ("status=Failed&includeRetried=true", 2)):
        assert (await operator.post(f"/runs/retry?{query}&dryRun=true")).json["Count"] == count
    assert (await operator.post(f"/runs/{old}/retry")).status == 409
    assert (await operator.post(f"/runs/{old}/retry{ANYWAY}")).status == 202


@pytest.mark.slow
@pytest.mark.parametrize(("exit_codes", "expected"), [((0, 1), []), ((1, 0), [["v2"]])])
async def test_input_of_a_retry_is_as_old_as_its_trigger(operator, monkeypatch, exit_codes, expected):
    monkeypatch.setattr(superseded, "PAGE_ROWS", 1)
    monkeypatch.setattr(superseded, "FAILURES_PER_PASS", 1)
    old, new = await indexed(operator, "v1", 1), await indexed(operator, "v2", 1)
    for run, exit_code in zip((new, old), exit_codes, strict=True):
        await operator.retry(run, exit_code, ANYWAY)
    await operator.count()
    assert await operator.unfinished("index") == expected


@pytest.mark.slow
async def test_trigger_that_races_with_the_selection_is_noticed(operator, monkeypatch):
    await indexed(operator, "v1", 1)
    command = operator.node.command

    async def overtaken(*arguments, **keywords):
        monkeypatch.undo()
        await indexed(operator, "v2", 0)
        return await command(*arguments, **keywords)

    monkeypatch.setattr(operator.node, "command", overtaken)
    assert (await operator.post("/runs/retry?status=Failed")).json["Count"] == 0
