"""Drives slimjobs as its users do: through the `slimjobs` command and HTTP.

Tests that use only these two do not change when internal modules move. So they do not use `Node.client`.
"""

import hashlib
import json
import time
from contextlib import contextmanager
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families

from tests.compatibility.releases import differences
from tests.support.builds import CURRENT, Build
from tests.support.clocks import shifted_clock
from tests.support.clusters import Cluster
from tests.support.mock_server import MockHandler, MockServer
from tests.support.nodes import DEFAULT_SETTINGS, Node
from tests.support.ports import LOOPBACK, free_port

PRODUCT_DEFAULTS = dict.fromkeys(DEFAULT_SETTINGS)
"""Unsets the launcher's settings. The product's own defaults are part of what a release promises."""

IGNORING_IMAGES = {"SlimFaas__Orchestrator": "Process"}
"""The upgrade step for the released data, whose jobs have an `Image` and ran as processes."""


def installed_in(venv):
    """The command of a virtual environment. Neither its path nor its working directory leads to the working tree."""
    isolated = ("env", f"--chdir={venv}", "--unset=PYTHONPATH", "--unset=PYTHONDONTWRITEBYTECODE")
    return Build("installed", (*isolated, str(venv / "bin/slimjobs")))


def json_lines(text):
    return [json.loads(line) for line in text.splitlines()]


def run_command(*arguments, build=CURRENT, exit_code=0, **options):
    """Like `Build.run`, for a command that must end with this exit code."""
    result = build.run(*arguments, **options)
    assert result.returncode == exit_code, f"{arguments} exited with {result.returncode}:\n{result.stderr}"
    return result


def run_json(*arguments, **options):
    return json.loads(run_command(*arguments, "--json", **options).stdout)


def assert_prints(commands, *source):
    """Run the commands that `expected.json` lists, with the flag that names what they read."""
    for command in commands:
        printed = json_lines(run_command(*command["argv"], "--json", *source).stdout)
        assert differences(command["prints"], printed) == [], command["argv"]


def own_settings(directory):
    """The settings that keep a node apart from others. It is named after its directory."""
    return {
        "SlimData__Directory": directory,
        "SlimData__Name": directory.name,
        "SlimFaas__HttpHost": LOOPBACK,
        "SlimFaas__HttpPort": free_port(),
    }


def single_node(directory, *arguments, build=CURRENT, **settings):
    """A `Node` with the product's defaults. Its port is fixed, so requests do not wait until it is ready."""
    return Node(PRODUCT_DEFAULTS | own_settings(directory) | settings, "serve", *arguments, build=build)


@contextmanager
def open_archive(archive, root, *, build=CURRENT, **settings):
    """The ready `Cluster` of an archive that was unpacked in `root`."""
    # The events are older than the default retention, and an interrupted run would wait 10 s for its retry.
    settings = {"SlimData__RetentionDays": 36_500, "SlimFaas__BackoffSeconds": 0.05, **settings}
    for configuration in filter(Path.exists, (root / "jobs.json", root / "jobs")):
        settings["SlimFaas__JobsConfigurationFile"] = configuration
    settings = PRODUCT_DEFAULTS | IGNORING_IMAGES | archive.release.token_settings | settings
    with Cluster(root, settings, names=archive.nodes, build=build) as cluster:
        yield cluster.start().ready()


def clock_after(archive):
    """Variables that set a node's clock to ten minutes after the last event, when keys and signed times are valid."""
    last_ms = max(events[-1]["At"] for events in archive.expected["events"].values())
    return shifted_clock(last_ms / 1000 + 600 - time.time())


def until_healthy(node):
    """For a node that serves HTTP, but may never be ready."""
    node.until(lambda: node.try_request("GET", "/health").status == 200, "the node is healthy")


def run_to_success(node, job, *arguments):
    run_id = node.trigger(job, *arguments)
    node.until_status(job, run_id, "Succeeded")
    return run_id


def jobs_needing_attention(node):
    return {entry["Job"] for entry in node.get("/attention")}


def metrics(node):
    """The metric families by the name under which they are queried."""
    families = text_string_to_metric_families(node.get("/metrics"))
    return {family.name + ("_total" if family.type == "counter" else ""): family for family in families}


MISSING_WORK = "RunFailed", "ScheduleSkipped"


def until_no_differences(node, compare, description):
    """Wait until `compare` returns an empty list. A failure shows its last result."""
    found = []

    def is_empty():
        found[:] = compare()
        return not found

    try:
        node.until(is_empty, description)
    except AssertionError as error:
        error.add_note("\n".join(found))
        raise


def assert_responses(node, expectations):
    """Wait until the routes show what `expected.json` lists: runs that were interrupted must end first."""

    def mismatches():
        for each in expectations:
            if each["get"] == "/attention" and predates_missing_list(each):
                yield from unlisted_faults(node, each)
            else:
                yield from differences(each["holds"], observed(node.request("GET", each["get"]), each), each["get"])

    until_no_differences(node, mismatches, "the responses are those of the release")


def predates_missing_list(expectation):
    """Whether this expects faults for missing work in the form of a release before 0.11.0."""
    has_faults = any(each.get("Severity") == "Fault" and "Missing" not in each for each in expectation["holds"])
    return has_faults and expectation.get("only", {}).get("Kind") in MISSING_WORK


def unlisted_faults(node, expectation):
    """A release had a fault for each skipped schedule, and one for the last failed try.

    Each must now be an item of its job's one fault, unless a further try or a newer run is still to do its work.
    """
    faults = [each for each in node.get("/attention") if each["Kind"] in MISSING_WORK and each["Severity"] == "Fault"]
    for expected in expectation["holds"]:
        job = (expectation["only"] | expected)["Job"]
        subject = expected["Subject"]
        of_job = [each for each in faults if each["Job"] == job]
        if len(of_job) == 1 and not differences(expected, of_job[0]):
            continue
        items = node.get(f"/missing?job={job}&limit=1000")["Items"]
        if len(of_job) == 1 and any(subject in (each["Run"], each["Schedule"]) for each in items):
            continue
        run = node.request("GET", f"/runs/{subject}").body
        is_still_tried = (run.get("RequeuedAs") or run.get("ReplacedBy")) and node.get(f"/runs?job={job}&status=Queued")
        if not is_still_tried:
            yield f"{job}: {expected} is not in {of_job} or {items}"


def assert_history(cluster, node, expected):
    """Compare the node's history with an entry of `histories` in `expected.json`."""
    assert_responses(node, expected["answers"])
    runs = json_lines(cluster.request("GET", "/runs?format=ndjson", via=node).text)
    assert set(expected["only_in_store"]) <= {run["Id"] for run in runs}


def without_later_events(body):
    """A release before 0.11.0 expects no event for a failure that leaves the list of missing work."""
    if not isinstance(body, dict):
        return body
    lists = (name for name in ("Events", "LogEvents") if isinstance(body.get(name), list))
    return body | {name: [each for each in body[name] if each.get("Type") != "FailureUnlisted"] for name in lists}


def with_time_of_cursor(body, expected):
    """A cursor of `/missing` ends with the time of the log's last record, which every write changes."""
    if not (isinstance(body, dict) and "~" in (body.get("Next") or "") and expected.get("Next")):
        return body
    position = body["Next"].rpartition("~")[0]
    return body | {"Next": f"{position}~{expected['Next'].rpartition('~')[2]}"}


def observed(response, expectation):
    """The part of a response that the expectation's `holds` describes."""
    if "only" in expectation and response.status == 200:
        return [entry for entry in response.body if not differences(expectation["only"], entry)]
    if not expectation.get("digest"):
        body = with_time_of_cursor(response.body, expectation["holds"])
        return body if "FailureUnlisted" in str(expectation["holds"]) else without_later_events(body)
    headers = {name: response.headers[name] for name in expectation["holds"]}
    return headers | {"Bytes": len(response.content), "Sha256": hashlib.sha256(response.content).hexdigest()}


@contextmanager
def webhook_receiver(status=204):
    """A loopback server for notifications. Yields its URL, and the bodies that it has received by their ids."""
    received = {}

    class Handler(MockHandler):
        def do_POST(self):
            received[self.headers["webhook-id"]] = json.loads(self.read_body())
            self.respond(status)

    with MockServer(Handler).running() as server:
        yield server.url, received


@contextmanager
def forbidding_server():
    """A loopback server that responds with a Kubernetes 403. Yields its URL and the (path, headers) of its requests."""
    requests = []

    class Handler(MockHandler):
        def do_GET(self):
            requests.append((self.path, self.headers))
            body = {"kind": "Status", "status": "Failure", "reason": "Forbidden", "code": 403}
            self.respond(403, body, {"Content-Type": "application/json"})

    with MockServer(Handler).running() as server:
        yield server.url, requests
