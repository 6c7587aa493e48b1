"""A real node whose jobs print their secret and return it. It is searched for in all that the node stores or sends."""

import base64
import gzip
import json
import re
from types import SimpleNamespace

import pytest

from tests.core.node.notifications.support.receiver import receiver
from tests.deploy.cli.support.schedules import NOT_DUE
from tests.support.nodes import node, slimjobs
from tests.support.processes import until

pytestmark = pytest.mark.slow

SECRET = "correct-horse-battery-staple"
MASKED = "password=***\n"
SCRIPT = """printf password=; printf %s "$DB" | dd bs=1 2> /dev/null; echo
echo "password=$DB" > "$SLIMFAAS_RESULT_FILE"; exit $0"""


def forms(text):
    """The text as it is, in hex, and as it appears in base64 at each alignment."""
    raw = text.encode()
    return [raw, raw.hex().encode(), *(base64.b64encode(raw[skip:])[:-4] for skip in range(3))]


def contains(content, text):
    return any(form in content for form in forms(text))


def printed(*arguments):
    result = slimjobs(*map(str, arguments))
    assert result.returncode == 0, result.stderr
    return result.stdout


def files_in(folder):
    files = {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    return b"".join(gzip.decompress(content) if path.suffix == ".gz" else content for path, content in files.items())


def every_response(served, run, schedule):
    """The responses of all routes that read, by their paths in the OpenAPI document."""
    responses = {}
    for path, methods in served.request("GET", "/openapi.json").json()["paths"].items():
        if "get" in methods:
            target = path.replace("{id}", schedule if "schedules" in path else run)
            response = served.request("GET", re.sub(r"\{\w+\}", "leaky", target))
            responses[path] = response.headers.as_bytes() + response.content
    return responses


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    """`seen`: what a node stored and sent until it was killed. `served`: a node that continues from its full backup."""
    root = tmp_path_factory.mktemp("secrets")
    (root / "db").write_text(f"{SECRET}\n")
    leaky = {
        "Command": ["sh", "-c", SCRIPT],
        "Args": ["0"],
        "Environments": [{"name": "DB", "valueFrom": {"file": str(root / "db")}}],
        "BackoffLimit": 0,
        "TtlSecondsAfterFinished": 3600,
        "KeepResult": True,
        "KeepSucceededOutputBytes": 100,
        "Notify": [{"Webhook": "ops", "On": ["Failed", "Succeeded"], "OutputLines": 5}],
    }
    returns = ["sh", "-c", 'printf %s "$0" > "$SLIMFAAS_RESULT_FILE"']
    jobs = {"leaky": leaky, "brief": {"Command": returns, "KeepResult": True, "TtlSecondsAfterFinished": 0}}
    with receiver() as ops:
        configuration = {"Webhooks": {"ops": {"Url": ops.url}}, "Configurations": jobs}
        settings = {"SlimFaas__JobsConfiguration": json.dumps(configuration), "SlimFaas__LogLevel": "debug"}
        backups = {"SlimData__BackupDirectory": str(root / "backups"), "SlimData__BackupIntervalSeconds": "0.1"}
        with node(root / "data", **settings, **backups) as first:
            schedule = first.request("POST", "/job-schedules/leaky", {"Schedule": NOT_DUE}).json()["Id"]
            waited = [first.request("POST", "/job/leaky?wait=60", {"Args": [code]}) for code in "01"]
            runs = [each.json()["Id"] for each in waited]
            until(lambda: len(ops.requests) >= 2, "both are notified")
            until(lambda: len(list(first.client.events(types="OutputKept"))) == 2, "both outputs are kept")
            until(lambda: any((root / "backups").glob("[!.]*.json")), "the schedules are backed up")
            seen = every_response(first, runs[1], schedule)
            seen["dry run"] = first.request("POST", "/dry-run/leaky", {}).content
            printed("audit", "keygen", root / "key")
            printed("archive", root / "archive", "--key", root / "key", "--keep-values", "--url", first.url)
            printed("cluster", "backup", root / "backups" / "full", "--url", first.url)
            first.request("GET", "/job/leaky/last-request")
            first.expect_log("", path="last-request")  # all earlier messages have then arrived
            first.kill()
        seen |= {name: files_in(root / name) for name in ("data", "data/runner", "backups", "archive")}
        seen["triggers"] = b"".join(each.content for each in waited)
        seen["notifications"] = b"".join(each.body for each in ops.requests)
        seen["log messages"] = first.output.encode()
        printed("cluster", "recover", "--from", root / "backups" / "full", "--directory", root / "restored")
        with node(root / "restored", **settings) as served:
            yield SimpleNamespace(root=root, seen=seen, runs=runs, served=served.ready())


def test_secret_is_nowhere(world):
    assert [place for place, content in world.seen.items() if contains(content, SECRET)] == []


def test_search_finds_the_masked_text(world):
    assert {place for place, content in world.seen.items() if contains(content, MASKED.strip())} >= {
        *("data", "data/runner", "backups", "archive", "triggers", "notifications", "/events", "/log/records"),
        *("/cluster/backup", "/runs/{id}", "/runs/{id}/logs", "/job/{name}/{id}", "/job/{name}/{id}/logs"),
    }


def test_reference_is_shown(world):
    for place in ("/jobs/status", "/runs/{id}", "/events", "dry run"):
        assert b'{"name":"DB","valueFrom":{"file":"%b"}}' % bytes(world.root / "db") in world.seen[place]


def test_no_request_adds_a_reference(world):
    body = {"Environments": [{"name": "COPY", "valueFrom": {"file": str(world.root / "db")}}]}
    bodies = {
        "/job/leaky": body,
        "/jobs": [{"Name": "leaky", **body}],
        "/job-schedules/leaky": {"Schedule": "@daily", **body},
    }
    for path, sent in bodies.items():
        response = world.served.request("POST", path, sent)
        assert (response.status, "only a job's definition" in response.text) == (400, True)


def test_results_and_output_survive_a_restore(world):
    client = world.served.client
    assert [(client.get(run).result, client.logs(run)) for run in world.runs] == [(MASKED, MASKED)] * 2


def test_result_outlives_its_run_and_is_no_output(world):
    def wait_with_the_same_key():
        body, key = {"Args": ["é" * 3000]}, {"Idempotency-Key": "once"}
        return world.served.request("POST", "/job/brief?wait=60", body, headers=key).json()

    ended = wait_with_the_same_key()
    assert (ended["Result"], ended["ResultTruncated"]) == ("é" * 2048, True)
    until(lambda: world.served.request("GET", f"/job/brief/{ended['Id']}").status == 404, "it has expired")
    assert wait_with_the_same_key() == ended
    assert world.served.client.wait(ended["Id"]).result_truncated
    assert world.served.request("GET", f"/runs/{ended['Id']}/logs").status == 404


def test_commands_print_the_result_as_text(world):
    outcome, *result = printed("run", "--url", world.served.url, "--wait", "brief", "a\n\x1b[2J").splitlines()
    assert (outcome.endswith("succeeded"), result) == (True, ["result:", "| a", "| \\u001b[2J"])
    assert f"  result: {MASKED}" in printed("show", world.runs[0], "--directory", world.root / "data")
