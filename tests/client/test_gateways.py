"""The responses of proxies and gateways, and `Retry-After`, in virtual time."""

import pickle

import pytest
import trio

from slimjobs.client import AsyncClient, LimitReached, ResponseLost, UnexpectedServer, WaitTimeout
from slimjobs.http.server.response_encoder import closing_response
from tests.client.support.scripted import ENDED, RUN, from_node, response, stream_head

PROBLEM = {"Content_Type": "application/problem+json"}
NO_LEADER = from_node(503, {}, Retry_After=1)
PAUSES = {
    "429": response(429, Retry_After=7),
    "429-problem": response(429, b'{"title": "Slow down"}', Retry_After=7, **PROBLEM),
    "429-other-members": response(429, b'{"errors": {"rate": ["too high"]}}', Retry_After=7, **PROBLEM),
    "429-broken-problem": response(429, b"[]", Retry_After=7, **PROBLEM),
    "503": response(503, Retry_After=7),
    "503-date": response(503, Date="Sun, 06 Nov 1994 08:49:30 GMT", Retry_After="Sun, 06 Nov 1994 08:49:37 GMT"),
    "503-node": from_node(503, {}, Retry_After=7),
}
LINES = stream_head("application/x-ndjson")


@pytest.mark.parametrize("refusal", PAUSES)
@pytest.mark.parametrize(("method", "argument"), [("trigger", "work"), ("wait", RUN)])
async def test_call_is_repeated_after_the_requested_pause(serve, clock, refusal, method, argument):
    server = await serve(PAUSES[refusal])
    await getattr(AsyncClient(server.url), method)(argument)
    assert server.times == [0, 7]


@pytest.mark.parametrize("refusal", ["429", "429-problem"])
async def test_streams_are_resumed_after_the_requested_pause(serve, clock, refusal):
    output = await serve(ENDED, *[PAUSES[refusal]] * 2, [LINES, b'{"Content":"eA=="}\n{"End":true}\n'])
    assert [block async for block in AsyncClient(output.url).follow_logs(RUN)] == [b"x"]
    events = await serve(PAUSES[refusal], [LINES, b'{"Index":"7.0"}\n'])
    assert [event.cursor async for event in AsyncClient(events.url).events()] == ["7.0"]
    assert (output.times[1:4], events.times) == ([0, 7, 14], [14, 21])


@pytest.mark.parametrize("refusal", ["429", "503"])
async def test_callers_that_share_a_poll_all_pause(serve, clock, set_constant, refusal):
    set_constant("waiters.OWN_POLLS", 0)
    server = await serve(ENDED, PAUSES[refusal], from_node(200, []))
    client = AsyncClient(server.url)
    await client.get(RUN)
    async with trio.open_nursery() as callers:
        for _ in range(5):
            callers.start_soon(client.wait, RUN)
    assert server.times == [0, 0, *[7] * 6]


@pytest.mark.parametrize("value", ["1", "0", "-5", "soon", "", "Sun, 99 Nov 99999 08:49:37 GMT"])
async def test_short_or_invalid_pause_keeps_the_quick_backoff(serve, clock, value):
    server = await serve(response(429, Retry_After=value))
    await AsyncClient(server.url).get(RUN)
    assert 0 < server.times[1] <= 0.1


@pytest.mark.parametrize("method", ["get", "wait"])
async def test_pause_applies_only_to_its_url(serve, clock, method):
    paused, other = await serve(PAUSES["503"]), await serve(NO_LEADER, NO_LEADER)
    await getattr(AsyncClient([paused.url, other.url]), method)(RUN)
    assert (paused.times, other.times[0], other.times[2] <= 3) == ([0], 0, True)


async def test_pause_delays_no_other_call(serve, clock, nursery):
    server = await serve(PAUSES["503-node"])
    client = AsyncClient(server.url)
    nursery.start_soon(client.get, RUN)
    await trio.sleep(1)
    await client.trigger("work")
    assert server.times == [0, 1]


async def test_pause_ends_with_the_time_limit_and_a_last_try(serve, clock):
    server = await serve(*[response(429, Retry_After=600)] * 4)
    with pytest.raises(UnexpectedServer, match="limits the rate") as caught:
        await AsyncClient(server.url).get(RUN)
    with pytest.raises(WaitTimeout, match="limits the rate"):
        await AsyncClient(server.url).wait(RUN, 10)
    assert (server.times, caught.value.is_temporary, caught.value.retry_after) == ([0, 30, 30, 40], True, 600)


@pytest.mark.parametrize(("method", "runs"), [("wait", "a" * 16), ("wait_all", ["a" * 16])], ids=["wait", "wait_all"])
async def test_time_limit_includes_finding_the_job_of_an_id(serve, clock, method, runs):
    server = await serve(*[PAUSES["429"]] * 9)
    with pytest.raises(WaitTimeout, match="limits the rate"):
        await getattr(AsyncClient(server.url), method)(runs, 2)
    assert server.times == [0, 2]


async def test_pause_ends_while_the_generated_key_is_valid(serve, clock):
    server = await serve(response(503, Retry_After=700))
    await AsyncClient(server.url, retry_seconds=900).trigger("work")
    assert 290 < server.times[1] < 300


async def test_shared_pause_ends_when_the_gateway_serves_another_waiter(serve, clock, set_constant):
    set_constant("waiters.OWN_POLLS", 0)
    server = await serve(ENDED, response(503, Retry_After=600), ENDED, from_node(200, []))
    client = AsyncClient(server.url)
    await client.get(RUN)
    async with trio.open_nursery() as callers:
        callers.start_soon(client.wait, RUN)
        await trio.sleep(10)
        await client.wait(RUN, 0)
    assert trio.current_time() <= 11


async def test_wait_without_a_limit_pauses_for_an_hour_at_most(serve, clock):
    server = await serve(response(503, Retry_After=10**17))
    await AsyncClient(server.url).wait(RUN)
    assert server.times == [0, 3600]


@pytest.mark.parametrize("kind", ["about:blank", "urn:slimjobs:problem:queue-full"])
async def test_limit_of_a_node_is_raised_at_once(serve, clock, kind):
    server = await serve(from_node(429, {"type": kind}, Retry_After=5))
    with pytest.raises(LimitReached) as caught:
        await AsyncClient([server.url, server.url]).trigger("work")
    assert (server.times, caught.value.is_temporary, trio.current_time()) == ([0], False, 0)


@pytest.mark.parametrize(("refusal", "kind"), [("429", UnexpectedServer), ("429-problem", LimitReached)])
async def test_write_without_a_key_is_not_repeated(serve, clock, refusal, kind):
    server = await serve(PAUSES[refusal])
    with pytest.raises(kind) as caught:
        await AsyncClient(server.url, generate_keys=False).trigger("work")
    copy = pickle.loads(pickle.dumps(caught.value))
    assert (server.times, copy.is_temporary, copy.retry_after) == ([0], True, 7)


GATEWAY_FAILURES = pytest.mark.parametrize(
    "failure",
    [
        pytest.param(response(status, b'{"type": "about:blank"}', **headers), id=f"{status}-{form}")
        for status in (500, 502, 503, 504, 507, 520, 524, 530)
        for form, headers in (("plain", {}), ("problem", PROBLEM))
    ],
)


@GATEWAY_FAILURES
async def test_outcome_is_unknown_after_any_failure_of_a_gateway(serve, clock, failure):
    server = await serve(failure)
    with pytest.raises(UnexpectedServer, match=r"the proxy at .* may or may not have been carried out") as caught:
        await AsyncClient(server.url, generate_keys=False).trigger("work")
    assert caught.value.outcome_unknown
    assert len(server.times) == 1


@GATEWAY_FAILURES
@pytest.mark.parametrize(("method", "argument"), [("trigger", "work"), ("wait", RUN)])
async def test_wait_and_write_with_a_key_go_on_after_any_failure_of_a_gateway(serve, clock, failure, method, argument):
    server = await serve(failure)
    await getattr(AsyncClient(server.url), method)(argument)
    assert len(server.times) == 2


async def test_write_without_a_key_is_repeated_if_a_node_has_refused_its_connection(serve, clock):
    server = await serve(closing_response(503, "Too many connections."))
    await AsyncClient(server.url, generate_keys=False).trigger("work")
    assert len(server.times) == 2


async def test_rate_limit_keeps_an_earlier_outcome_unknown(serve, clock):
    server = await serve(b"", *[response(429, Retry_After=600)] * 2)
    with pytest.raises(ResponseLost) as caught:
        await AsyncClient(server.url).trigger("work")
    assert (caught.value.outcome_unknown, server.times[2:]) == (True, [pytest.approx(30)])


@pytest.mark.parametrize(
    ("refusal", "text"),
    [
        (response(413), "the request is too large"),
        (response(502), "the service is unavailable"),
        (response(308, Location="https://jobs.example/job/work"), "redirects to https://jobs.example/job/work "),
        (response(302, Location="/login?next=%2Fjob"), "redirects to /login?next=%2Fjob "),
        (response(301, Location="https://ada:secret@jobs.example/\x1b[2J"), "https://ada:***@jobs.example/%1B[2J"),
        (response(302, Location="https://sso:8443/?hint=ada@example.com"), "https://sso:8443/?hint=ada@example.com"),
        (response(301), "is not slimjobs"),
    ],
    ids=["413", "502", "308", "302", "password", "no-password", "no-location"],
)
async def test_error_names_the_cause(serve, clock, refusal, text):
    server = await serve(refusal)
    with pytest.raises(UnexpectedServer) as caught:
        await AsyncClient(server.url, retry_seconds=0).trigger("work")
    assert text in str(caught.value) == str(pickle.loads(pickle.dumps(caught.value)))
