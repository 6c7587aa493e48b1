"""Triggers runs over HTTP, and polls until they have a status."""

from __future__ import annotations

import trio


async def until(client, target, holds):
    with trio.fail_after(10):
        while not holds(response := await client.get(target)):  # noqa: ASYNC110 - polls as a client does
            await trio.sleep(0.01)
    return response


async def running_run(client, job, *args):
    run = (await client.post(f"/job/{job}", {"Args": args})).json["Id"]
    await until(client, f"/job/{job}/{run}", lambda response: response.json["Status"] == "Running")
    return run


async def in_status(client, run, status):
    return (await until(client, f"/runs/{run}", lambda response: response.json["Status"] == status)).json


async def trigger(client, target="slow", body=b""):
    response = await client.post(f"/job/{target}", body)
    assert response.status == 202, response.body
    return response.json["Id"]


async def started(client, target="slow", body=b""):
    return (await in_status(client, await trigger(client, target, body), "Running"))["Id"]
