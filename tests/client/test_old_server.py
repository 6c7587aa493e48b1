"""The Python client and the commands against a node of the last release, and requests that it does not know."""

from datetime import timedelta

import pytest

from slimjobs.client import NotFound, RequestInvalid, ServerTooOld
from tests.support.builds import LAST_CODE, extract_release
from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def client(connect, tmp_path_factory):
    folder = tmp_path_factory.mktemp("release")
    jobs = {"greet": {"Command": ["echo", "hello"], "TtlSecondsAfterFinished": 3600}}
    with node(folder / "data", jobs, build=extract_release(folder / "tree", release=LAST_CODE)) as old:
        yield connect(old.url)
        old.stop()


def test_released_routes_work(client):
    first = client.wait(client.trigger("greet"))
    run = client.wait(client.trigger("greet", ["Ada"]))
    assert (run.succeeded, run.priority, run.retry_of, run.follow_ups) == (True, 0, None, ())
    assert (client.logs(run), b"".join(client.follow_logs(run))) == ("hello Ada\n", b"hello Ada\n")
    assert next(client.current_runs("greet")).ref == run.ref
    *_, previous, last = client.events(job="greet")
    assert (last.type, last.run_id) == ("RunSucceeded", run.id)
    assert list(client.events(job="greet", after=previous.cursor)) == [last]
    assert client.delete(run)
    assert [each.id for each in client.current_runs("greet")] == [first.id]


@pytest.mark.parametrize(
    ("method", "path", "unknown"),
    [
        ("GET", "/forecasts?days=7", "GET /forecasts"),
        ("POST", "/runs/aaaaaaaaaaaaaaaa/postpone", "POST /runs/aaaaaaaaaaaaaaaa/postpone"),
        ("DELETE", "/attention", "DELETE /attention"),
        ("GET", "/runs?colour=red", "the parameter 'colour'"),
        ("POST", "/runs/delete?job=greet&from=x&colour=red", "the parameter 'colour'"),
    ],
)
def test_unknown_route_or_parameter_means_that_the_server_is_too_old(client, method, path, unknown):
    with pytest.raises(ServerTooOld) as raised:
        client.request(method, path)
    assert str(raised.value).startswith(f"the server at {client.url} is too old to know {unknown}")


def test_stream_with_an_unknown_parameter_means_the_same(client):
    with pytest.raises(ServerTooOld, match="the parameter 'colour'"):
        list(client.stream("/events?colour=red"))


def test_other_refusals_keep_their_class(client):
    with pytest.raises(NotFound):
        client.cancel("aaaaaaaaaaaaaaaa")
    with pytest.raises(NotFound):
        client.logs(client.trigger("greet", not_before=timedelta(days=1)))  # this 404 has no problem type either
    with pytest.raises(RequestInvalid):
        client.trigger("greet", parameters={"COLOUR": "red"})
    with pytest.raises(RequestInvalid):
        client.request("GET", "/runs?limit=x")


def test_command_names_both_causes_of_an_unknown_route(client):
    result = slimjobs("history", "--url", f"{client.url}/prefix")
    assert result.returncode == 1
    assert "too old to know GET /runs; upgrade it, or check --url" in result.stderr
