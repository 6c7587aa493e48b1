"""The Python client and the commands against a node of release 0.1.0."""

from datetime import timedelta

import pytest

from slimjobs.client import NotFound, RequestInvalid, ServerTooOld
from tests.support.builds import extract_release
from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def client(connect, tmp_path_factory):
    folder = tmp_path_factory.mktemp("release")
    jobs = {"greet": {"Command": ["echo", "hello"], "TtlSecondsAfterFinished": 3600}}
    with node(folder / "data", jobs, build=extract_release(folder / "tree")) as old:
        yield connect(old.url)
        old.stop()


def test_released_routes_work(client):
    client.wait(client.trigger("greet"))
    run = client.wait(client.trigger("greet", ["Ada"]))
    assert (run.succeeded, run.priority, run.retry_of, run.follow_ups) == (True, 0, None, ())
    assert (client.logs(run), b"".join(client.follow_logs(run))) == ("hello Ada\n", b"hello Ada\n")
    assert next(client.current_runs("greet")).ref == run.ref
    *_, previous, last = client.events(job="greet")
    assert (last.type, last.run_id) == ("RunSucceeded", run.id)
    assert list(client.events(job="greet", after=previous.cursor)) == [last]
    assert client.delete(run)
    for read in (client.wait, client.logs):
        with pytest.raises(NotFound, match="deleted"):
            read(run)


def test_newer_features_are_refused_and_run_nothing(client):
    run = client.wait(client.trigger("greet"))
    before = list(client.current_runs("greet"))
    for call in (
        lambda: client.dry_run("greet"),
        lambda: client.retry(run),
        lambda: client.status(run),
        lambda: client.cancel(run),
        lambda: client.get(run.id),
        lambda: list(client.runs()),
        lambda: client.delete_runs(job="greet"),
        lambda: client.pause_queue("greet"),
        lambda: client.limit_queue("greet", 1),
        lambda: client.dismiss("greet"),
    ):
        with pytest.raises(ServerTooOld):
            call()
    with pytest.raises(RequestInvalid, match="NotBefore"):
        client.trigger("greet", not_before=timedelta(hours=1))
    schedule = client.request("POST", "/job-schedules/greet", {"Schedule": "0 0 1 1 *"}).body["Id"]
    for command, code, message in (
        ("run --dry-run greet", 1, "too old to make a dry run; upgrade it"),
        (f"schedule run greet/{schedule} --for 2026-01-01", 2, "unknown parameter 'for'"),
    ):
        result = slimjobs(*command.split(), SLIMJOBS_URL=client.url)
        assert (result.returncode, message in result.stderr) == (code, True), result.stderr
    assert list(client.current_runs("greet")) == before
