"""Data that a released version stored opens with everything in its `expected.json`."""

import hashlib
import json
import shutil
import time
import uuid

import pytest

from tests.compatibility.openapi_client import validate_notifications
from tests.compatibility.public_surface import (
    assert_history,
    assert_prints,
    assert_responses,
    clock_after,
    json_lines,
    observed,
    open_archive,
    run_command,
    run_json,
    run_to_success,
    single_node,
    webhook_receiver,
)
from tests.compatibility.releases import (
    ARCHIVES,
    INTERFACE_LISTS,
    LAST_RELEASE,
    RELEASED,
    RELEASES,
    Archive,
    differences,
    expectations,
    gate_marks,
)
from tests.support.clocks import shifted_clock

CHECKED = {
    "archives": {"events", "commands", "answers", "keys", "new_run_of"},
    "backups": {"configuration", "answers", "restore"},
    "soon_after": {"at", "answers", "webhook_variables", "notifications"},
    "continued": {"as", "method", "path", "status", "holds"},
    "folders": {"definitions", "answers"},
    "full_backups": {"configuration", "at", "recover", "new_run_of", "keys", "answers_of", "continued"},
    "histories": {"only_in_store", "answers", "commands"},  # in test_released_history
    "installations": {"at", "answers", "mails", "new_run_of"},  # in test_released_installations
    "repairs": None,  # its keys are titles; test_released_repairs checks those of each step
    "signed": {"log", "run", "verify", "verify_proof", "commands"},  # in test_released_signed_archives
}
OPTIONAL_IN_STEPS = {"body", "hides", "headers", "only", "source"}
CHECKED_IN_ITEMS = {
    "answers": {"get", "holds", "only", "digest"},
    "commands": {"argv", "prints"},
    "continued": CHECKED["continued"] | OPTIONAL_IN_STEPS,
    "keys": {"path", "body", "headers", "status", "answer"},
    "notifications": {"id", "body"},
}


def cases(archives, *mark_functions):
    """Test parameters, each with the marks that these functions give to its archive."""
    return [
        pytest.param(each, id=str(each), marks=[mark for marks_of in mark_functions for mark in marks_of(each)])
        for each in archives
    ]


def by_tier(archive):
    """The directory of a killed node has the most to recover, so the fast tier opens that one."""
    return [pytest.mark.dated if archive.name == "killed.tar.gz" else pytest.mark.slow]


def by_age(archive):
    return gate_marks(archive.release)


def logged_events(directory):
    return json_lines(run_command("log", "cat", "--json", "--directory", directory).stdout)


def assert_begins_with(events, released_events):
    assert differences(released_events, events[: len(released_events)]) == []


def assert_logs_continue(archive, root, last_released_index):
    """Each log has a new snapshot, and still its released events unless the leader sent it that snapshot."""
    kept = []
    for name, events in archive.expected["events"].items():
        assert run_json("log", "verify", "--directory", root / name)["Usable"]
        stat = run_json("log", "stat", "--directory", root / name)
        assert max(stat["Snapshots"]) > last_released_index
        if stat["FirstIndex"] <= last_released_index:
            assert_begins_with(logged_events(root / name), events)
            kept.append(name)
    assert kept


def body_of(request):
    """The body of a hook is given as text, since its signature covers the exact bytes."""
    body = request.get("body")
    return body.encode() if isinstance(body, str) else body


def assert_responses_and_keys(cluster, expected):
    for node in cluster:
        for key in expected["keys"]:
            response = cluster.request("POST", key["path"], body_of(key), via=node, headers=key["headers"])
            assert (response.status, response.headers["Idempotent-Replayed"]) == (key["status"], "true"), response.text
            assert differences(key["answer"], response.body) == []
        assert_responses(node, expected["answers"])  # also shows that the repeated requests added nothing


def assert_continues(cluster, release, steps, *, is_restored=False):
    """Send the requests of a section `continued` in order. A read is repeated until it shows what is expected."""

    def mismatches(step):
        headers = step.get("headers") or release.authorization(step["as"])
        options = {"via": cluster.nodes[-1], "headers": headers, "source": step.get("source", "")}
        response = cluster.request(step["method"], step["path"], body_of(step), **options)
        if is_restored and response.status == 409 and step["status"] == 202:
            assert response.body["Objection"] == "MayHaveRun"  # the changelog has this step
            response = cluster.request(step["method"], f"{step['path']}?includeUnknown=true", body_of(step), **options)
        assert "hides" not in step or step["hides"] not in response.text
        found = differences(step["status"], response.status, "status")
        return found + differences(step["holds"], observed(response, step)) if "holds" in step else found

    for step in steps:
        if step["method"] == "GET":
            cluster.until(lambda step=step: not mismatches(step), str(step))
        else:
            assert mismatches(step) == [], step


def needs_no_input(definition):
    return definition["Command"] and not definition.get("Parameters")


@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_fixtures_are_unchanged(release):
    recorded = dict(line.split()[::-1] for line in (RELEASED / f"{release}.sha256").read_text().splitlines())
    files = release.folder.iterdir()
    assert {f"{release}/{file.name}": hashlib.sha256(file.read_bytes()).hexdigest() for file in files} == recorded


@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_only_the_last_release_lists_its_interface(release):
    lists = INTERFACE_LISTS & {file.name for file in release.folder.iterdir()}
    assert lists == (INTERFACE_LISTS if release == LAST_RELEASE else set())


def test_no_release_is_removed():
    assert {folder.name for folder in RELEASED.iterdir() if folder.is_dir()} == set(map(str, RELEASES))
    assert {file.stem for file in RELEASED.glob("*.sha256")} == set(map(str, RELEASES))


@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_every_archive_has_expectations(release):
    expected = release.expected
    described = {*expected["archives"], *expected.get("installations", ())}
    assert {file.name for file in release.folder.glob("*.tar.gz")} == described
    assert {file.name for file in release.folder.glob("*.tgz")} == set(expected.get("signed", ()))
    assert {file.name for file in release.folder.glob("*.backup")} == set(expected.get("full_backups", ()))


@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_every_kind_of_expectation_is_checked(release):
    for section, files in release.expected.items():
        for name, expected in files.items():
            keys = set().union(*expected) - OPTIONAL_IN_STEPS if isinstance(expected, list) else set(expected)
            assert CHECKED[section] in (keys, None), (section, name)
            for key in CHECKED_IN_ITEMS.keys() & keys:
                assert set().union(*expected[key]) <= CHECKED_IN_ITEMS[key], (section, name, key)


@pytest.mark.parametrize(
    ("actual", "found"),
    [
        ({"A": [{"B": 1, "New": 2}], "New": 3}, []),
        ({"A": [{}]}, ["$.A[0].B is missing"]),
        ({"A": [{"B": True}]}, ["$.A[0].B is True, not 1"]),
        ({"A": [{"B": 2}]}, ["$.A[0].B is 2, not 1"]),
        ({"A": []}, ["$.A has 0 items, not 1"]),
        ({"A": [{"B": 1}, {"B": 1}]}, ["$.A has 2 items, not 1"]),
        ({"A": None}, ["$.A is None, not [{'B': 1}]"]),
    ],
)
def test_comparison_allows_only_new_keys(actual, found):
    assert differences({"A": [{"B": 1}]}, actual) == found


@pytest.mark.parametrize("archive", cases(ARCHIVES, by_tier, by_age))
def test_log_has_every_released_event(archive, tmp_path):
    archive.unpack(tmp_path)
    for name, events in archive.expected["events"].items():
        assert differences(events, logged_events(tmp_path / name), name) == []


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("archive", cases(ARCHIVES, by_tier, by_age))
def test_commands_print_released_results(archive, tmp_path):
    archive.unpack(tmp_path)
    for name in archive.nodes:
        assert run_json("log", "verify", "--directory", tmp_path / name)["Usable"]
        assert_prints(archive.expected["commands"], "--directory", tmp_path / name)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("archive", cases(ARCHIVES, by_tier))
def test_nodes_serve_released_data_and_run_new_jobs(archive, tmp_path):
    """The gate runs this for every release."""
    with open_archive(archive, archive.unpack(tmp_path)) as cluster:
        for name, events in archive.expected["events"].items():
            assert_responses(cluster[name], archive.expected["answers"])
            served = cluster.request("GET", f"/events?from={events[0]['Index']}", via=cluster[name])
            assert_begins_with(json_lines(served.text), events)
            if archive.history:
                assert_history(cluster, cluster[name], archive.history)
        if job := archive.expected["new_run_of"]:
            for node in cluster:
                node.until_status(job, cluster.trigger(job, via=node), "Succeeded")
        cluster.stop()


@pytest.mark.slow
@pytest.mark.parametrize("archive", cases([each for each in ARCHIVES if each.expected["keys"]], by_age))
def test_released_idempotency_keys_are_remembered(archive, tmp_path):
    with open_archive(archive, archive.unpack(tmp_path), **clock_after(archive)) as cluster:
        assert_responses_and_keys(cluster, archive.expected)


@pytest.mark.slow
@pytest.mark.parametrize(("release", "name", "expected"), expectations("soon_after"))
def test_released_delays_pauses_and_notifications_are_kept(release, name, expected, tmp_path):
    archive = Archive(release, name)
    with webhook_receiver() as (url, received):
        settings = dict.fromkeys(expected["webhook_variables"], url) | shifted_clock(
            expected["at"] / 1000 - time.time()
        )
        with open_archive(archive, archive.unpack(tmp_path), **settings) as cluster:
            for node in cluster:
                assert_responses(node, expected["answers"])
            bodies = {each["id"]: each["body"] for each in expected["notifications"]}
            cluster.until(lambda: bodies.keys() <= received.keys(), "the pending notifications")
            assert differences(bodies, received) == []
    validate_notifications([received[each] for each in bodies])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("archive", "hold_level"),
    [
        *(pytest.param(each, "false", marks=by_age(each)) for each in ARCHIVES),
        *((each, "true") for each in ARCHIVES if each.release == LAST_RELEASE),  # an older level cannot be held
    ],
    ids=str,
)
def test_released_data_survives_a_new_snapshot_and_a_restart(archive, hold_level, tmp_path):
    archive.unpack(tmp_path)
    expected = archive.expected
    last_released_index = max(int(events[-1]["Index"].split(".")[0]) for events in expected["events"].values())
    settings = {"SlimData__HoldEventLevel": hold_level, **clock_after(archive)}

    with open_archive(archive, tmp_path, SlimData__SnapshotIntervalEntries=2, **settings) as cluster:
        definitions = cluster.request("GET", "/jobs/status").body["Definitions"]
        job = next(each["Name"] for each in definitions if needs_no_input(each["Definition"]))

        def write_until_snapshot():
            key = {"Idempotency-Key": uuid.uuid4().hex}
            schedule = cluster.request("POST", f"/job-schedules/{job}", {"Schedule": "@yearly"}, headers=key)
            assert schedule.status == 201, schedule.text
            assert cluster.request("DELETE", schedule.headers["Location"]).status == 204
            members = cluster.members().values()
            return all(member["CheckpointIndex"] > last_released_index for member in members)

        cluster.until(write_until_snapshot, "a new snapshot on every node")
        assert_responses_and_keys(cluster, expected)
        cluster.stop()
    assert_logs_continue(archive, tmp_path, last_released_index)

    with open_archive(archive, tmp_path, **settings) as cluster:
        assert_responses_and_keys(cluster, expected)
        cluster.stop()
    assert_logs_continue(archive, tmp_path, last_released_index)


@pytest.mark.dated
@pytest.mark.slow
@pytest.mark.parametrize(("release", "name", "expected"), expectations("backups"))
def test_new_cluster_restores_released_backup_from_its_folder(release, name, expected, tmp_path):
    file = release.folder / name
    (tmp_path / "backups").mkdir()
    shutil.copyfile(file, tmp_path / "backups" / file.name)
    settings = {
        "SlimFaas__JobsConfiguration": json.dumps(expected["configuration"]),
        "SlimData__BackupDirectory": tmp_path / "backups",
    }
    with single_node(tmp_path / "node", **settings) as node:
        assert_responses(node.ready(), expected["answers"])
        printed = run_command("restore", file, "--json", "--url", node.url).stdout
        assert differences(expected["restore"], json_lines(printed)) == []


@pytest.mark.slow
@pytest.mark.parametrize(("release", "name", "expected"), expectations("backups"))
def test_restore_command_reads_released_backup(release, name, expected, tmp_path):
    file = release.folder / name
    with single_node(tmp_path / "node", SlimFaas__JobsConfiguration=json.dumps(expected["configuration"])) as node:
        restored = run_json("restore", file, "--url", node.ready().url)
        assert (restored["Restored"], restored["Known"]) == (len(json.loads(file.read_bytes())["Schedules"]), 0)
        assert_responses(node, expected["answers"])


@pytest.mark.dated
@pytest.mark.slow
@pytest.mark.parametrize(("release", "name", "steps"), expectations("continued"))
def test_released_roles_apply_and_unfinished_work_ends(release, name, steps, tmp_path):
    archive = Archive(release, name)
    with open_archive(archive, archive.unpack(tmp_path)) as cluster:
        assert_continues(cluster, release, steps)


@pytest.mark.dated
@pytest.mark.slow
@pytest.mark.parametrize(("release", "name", "expected"), expectations("full_backups"))
def test_released_full_backup_is_recovered_whole(release, name, expected, tmp_path):
    archive = Archive(release, expected["answers_of"])
    [node_name], clock = archive.nodes, shifted_clock(expected["at"] / 1000 + 60 - time.time())
    flags = ["--from", release.folder / name, "--directory", tmp_path / node_name, "--name", node_name]
    assert differences(expected["recover"], [run_json("cluster", "recover", *flags, **clock)]) == []

    (tmp_path / "jobs.json").write_text(json.dumps(expected["configuration"]))
    with open_archive(archive, tmp_path, **clock) as cluster:
        node = cluster[node_name]
        assert_history(cluster, node, archive.history)
        assert_responses_and_keys(cluster, archive.expected | {"keys": expected["keys"]})
        run_to_success(node, expected["new_run_of"])
        cluster.stop()
    with open_archive(archive, tmp_path) as cluster:  # by now, the delays of its runs have ended
        assert_continues(cluster, release, expected["continued"], is_restored=True)


@pytest.mark.slow
@pytest.mark.parametrize(("release", "name", "expected"), expectations("folders"))
def test_released_configuration_folder_declares_the_same(release, name, expected, tmp_path):
    folder = release.unpack(name, tmp_path) / "jobs"
    run_command("check", "--strict", folder, **release.token_settings)
    with single_node(tmp_path / "empty", folder, **release.token_settings) as node:
        assert_responses(node.ready(), expected["answers"])
        declared = {each["Name"]: each["Definition"] for each in node.get("/jobs/status")["Definitions"]}
    assert declared.keys() == expected["definitions"].keys()
    assert differences(expected["definitions"], declared) == []
