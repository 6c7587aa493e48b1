"""Content negotiation: 406 if `Accept` excludes the response, 415 if the body has a content coding."""

from __future__ import annotations

import gzip

import pytest

from tests.http.support.client import Client
from tests.http.support.memory_service import MemoryService

READABLE = [
    "*/*",
    "application/*",
    "application/json",
    "APPLICATION/JSON; charset=utf-8",
    "text/html, application/json;q=0.1",
    "text/html,application/xhtml+xml,*/*;q=0.8",
    "application/json, */*;q=0",
    "",
    "what is this",
]
UNREADABLE = ["text/html", "application/xml, text/*", "application/json;q=0", "application/json;q=0, */*", "*/*;q=0"]


@pytest.mark.parametrize("chunked", [False, True], ids=["short", "chunked"])
@pytest.mark.parametrize("accept", READABLE)
async def test_matching_accept_is_served(internal_client: Client, accept: str, chunked: bool) -> None:
    assert (await internal_client.post("/job/fibonacci", chunked=chunked, headers={"accept": accept})).status == 202
    assert (await internal_client.get("/job/fibonacci", headers={"accept": accept})).status == 200


@pytest.mark.parametrize("chunked", [False, True], ids=["short", "chunked"])
@pytest.mark.parametrize("accept", UNREADABLE)
async def test_mismatched_accept_is_406_without_effect(
    service: MemoryService, internal_client: Client, accept: str, chunked: bool
) -> None:
    response = await internal_client.post("/job/fibonacci", chunked=chunked, headers={"accept": accept})
    assert response.status == 406
    assert response.headers["content-type"] == "application/problem+json"
    assert "application/json" in response.json["detail"]
    assert (await internal_client.get("/job/fibonacci", headers={"accept": accept})).status == 406
    assert (await internal_client.request("HEAD", "/job/fibonacci", headers={"accept": accept})).status == 406
    assert service.enqueued == []


async def test_accept_is_checked_per_route(internal_client: Client) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    lines = {"accept": "application/x-ndjson"}
    text = {"accept": "text/plain"}
    assert (await internal_client.post("/jobs", b'{"Name":"fibonacci"}', headers=lines)).status == 202
    assert (await internal_client.post("/job/fibonacci", headers=lines)).status == 406
    assert (await internal_client.get(f"{location}/logs", headers=text)).status == 200
    assert (await internal_client.get(location, headers=text)).status == 406


async def test_empty_response_ignores_accept(internal_client: Client) -> None:
    assert (await internal_client.request("OPTIONS", "/job/fibonacci", headers={"accept": "text/html"})).status == 204
    assert (await internal_client.get("/nowhere", headers={"accept": "text/html"})).status == 404


@pytest.mark.parametrize("chunked", [False, True], ids=["short", "chunked"])
async def test_compressed_body_is_415(service: MemoryService, internal_client: Client, chunked: bool) -> None:
    for target in ("/job/fibonacci", "/jobs", "/job-schedules/fibonacci"):
        coding = {"content-encoding": "gzip"}
        response = await internal_client.post(target, gzip.compress(b'{"Args":["1"]}'), chunked=chunked, headers=coding)
        assert response.status == 415
        assert response.headers["accept-encoding"] == "identity"
    assert service.commands == []
    plain = {"content-encoding": "Identity"}
    assert (await internal_client.post("/job/fibonacci", chunked=chunked, headers=plain)).status == 202
