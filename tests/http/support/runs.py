"""Triggers runs over HTTP, and polls until they have a status."""

from __future__ import annotations

import trio


async def until(client, target, holds):
    with trio.fail_after(10):
        while not holds(response := await client.get(target)):  # noqa: ASYNC110 - polls as a client does
            await trio.sleep(0.01)
    return response


async def until_status(client, target, status):
    """The run at this path, once it has this status."""
    return (await until(client, target, lambda response: response.json["Status"] == status)).json


async def in_status(client, run, status):
    """Like `until_status`, for a run in the history."""
    return await until_status(client, f"/runs/{run}", status)


async def trigger(client, target="slow", body=b""):
    response = await client.post(f"/job/{target}", body)
    assert response.status == 202, response.body
    return response.json["Id"]


async def started(client, target="slow", body=b""):
    return (await in_status(client, await trigger(client, target, body), "Running"))["Id"]
