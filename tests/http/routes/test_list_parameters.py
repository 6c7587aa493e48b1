"""A list in a query is accepted as HTTP clients send it: with commas, repeated, or repeated as `name[]`."""

import re

import pytest

from slimjobs.eventlog.events.definitions import Definition
from slimjobs.http.context import BadRequest
from slimjobs.http.routes.parameters import Parameter, RawRequest, Repeated, RouteArguments
from slimjobs.http.routes.table import ROUTES
from tests.http.openapi.support.conformance import DOCUMENT
from tests.http.support.client import TRUSTING, running
from tests.http.support.live_node import node_with_history

DEFINITIONS = [("default", Definition()), ("slow", Definition(image="b:1", number_parallel_job=1))]
FORMS = ["{0}={1},{2}", "{0}={1}&{0}={2}", "{0}[]={1}&{0}[]={2}", "{0}%5B%5D={1}&{0}%5B%5D={2}", "{0}={1}&{0}[]={2}"]
FORMS += ["{0}[]={1}&{0}={2}"]
UNKNOWN = "a" * 16


@pytest.fixture
async def client(tmp_path, orchestrator):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS, orchestrator) as node,
        running(node, TRUSTING) as started,
    ):
        yield started


async def three_runs(client):
    """The ids of a run that has the slot, of a cancelled one and of a queued one."""
    ids = [(await client.request("POST", "/job/slow", b"{}")).json["Id"] for _ in range(3)]
    assert (await client.request("POST", f"/runs/{ids[1]}/cancel")).status == 200
    return ids


@pytest.mark.parametrize("form", FORMS)
async def test_every_form_of_a_list_selects_the_same(client, form):
    first, cancelled, queued = await three_runs(client)

    statuses = await client.get(f"/runs/status?{form.format('id', queued, first)}")
    assert [each["Id"] for each in statuses.json] == [queued, first]
    by_id = await client.get(f"/runs?{form.format('id', first, queued)}")
    assert [each["Id"] for each in by_id.json] == [queued, first]
    by_status = await client.get(f"/runs?{form.format('status', 'Queued', 'Failed')}")
    assert [each["Id"] for each in by_status.json] == [queued, cancelled]


@pytest.mark.parametrize("form", FORMS)
async def test_link_to_the_next_page_keeps_the_whole_list(client, form):
    first, _, queued = await three_runs(client)
    page = await client.get(f"/runs?limit=1&{form.format('id', queued, first)}")
    following = await client.get(re.fullmatch('<(.*)>; rel="next"', page.headers["link"])[1])
    assert [each["Id"] for each in page.json + following.json] == [queued, first]


@pytest.mark.parametrize(
    ("query", "error"),
    [
        (f"id={UNKNOWN}&id=wrong", "not 'wrong'"),
        (f"id[]={UNKNOWN}&id[]=", "not ''"),
        ("&".join([f"id={UNKNOWN}"] * 201), "1 to 200 ids .*; its 201 occurrences have too many values together"),
        ("&".join(["id=" + ",".join([UNKNOWN] * 150)] * 2), "; its 2 occurrences have too many values together"),
        (f"id={UNKNOWN}&wait=1&wait=2", "'wait' is given twice"),
        (f"id={UNKNOWN}&wait[]=1", r"unknown parameter 'wait\[\]'"),
    ],
    ids=["wrong item", "empty item", "too many", "too many in two lists", "no list", "no list with brackets"],
)
async def test_error_names_what_is_wrong_with_a_list(client, query, error):
    response = await client.get(f"/runs/status?{query}")
    assert response.status == 400
    assert re.search(error, response.json["detail"])


def test_every_parameter_with_commas_may_be_repeated_and_the_document_says_so():
    lists = [(route, each) for route in ROUTES for each in route.parameters if "(," in each.schema.get("pattern", "")]
    assert {each.name for _, each in lists} >= {"id", "status", "type"}
    for route, parameter in lists:
        first = parameter.example.partition(",")[0]
        repeated = arguments(parameter, {f"{parameter.name}[]": [parameter.example, first]})
        assert repeated == arguments(parameter, {parameter.name: [f"{parameter.example},{first}"]})
        described = DOCUMENT["paths"][route.path][route.method.lower()]["parameters"]
        assert any(f"repeated, also as `{parameter.name}[]`" in each["description"] for each in described)


def test_repeated_parameter_gets_its_texts_in_order_and_unsplit():
    def parse(texts):
        return tuple(texts) if all("=" in text for text in texts) else None

    pairs = Parameter("pair", "query", {}, [], "", Repeated(parse), (), expected="NAME=VALUE")
    assert arguments(pairs, {}) == ()
    assert arguments(pairs, {"pair": ["b=1,2", "a="]}) == ("b=1,2", "a=")
    with pytest.raises(BadRequest) as raised:
        arguments(pairs, {"pair[]": ["b=1", "a"]})
    assert [each.detail for each in raised.value.refusal.problems] == [
        "the parameter 'pair' must be NAME=VALUE, not 'a'"
    ]


def arguments(parameter, query):
    return RouteArguments([parameter], RawRequest("GET", {}, query, {}, b""), False)[parameter]
