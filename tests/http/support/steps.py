"""Steps of the tests with a live node and the clients of `signed_in`."""

import json

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.runs import parse_run_id
from tests.http.support.runs import in_status


async def configure(node, **jobs):
    read = read_configuration(json.dumps({"Configurations": jobs}))
    assert not read.problems
    definitions = read.configuration.definitions.items()
    await node.command(Configure({name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in definitions}))


async def end(clients, orchestrator, run, code):
    await in_status(clients.admin, run, "Running")
    orchestrator.end(parse_run_id(run), code)
    return await in_status(clients.admin, run, "Failed" if code else "Succeeded")


async def retry(clients, run):
    response = await clients.operate_all.post(f"/runs/{run}/retry")
    assert response.status == 202, response.body
    return response.json["Id"]


async def items_of(clients, group):
    return [each["Id"] for each in reversed((await clients.admin.get(f"/runs?group={group}")).json)]
