"""A node may have a thousand idle connections, so none may keep the objects of its last request."""

import gc

import pytest
from trio.testing import wait_all_tasks_blocked

from slimjobs.http.context import RequestContext
from slimjobs.http.server.adapter import AsgiRequest
from slimjobs.http.server.request_body import SizedBody
from slimjobs.http.server.request_head import RequestHead
from tests.http.support.client import exchange

OF_A_REQUEST = (RequestContext, RequestHead, SizedBody)


def count_requests():
    gc.collect()
    return sum(AsgiRequest in type(each).__mro__ or type(each) in OF_A_REQUEST for each in gc.get_objects())


@pytest.mark.parametrize(("method", "target"), [("GET", "/health"), ("POST", "/job/fibonacci")])
async def test_idle_connection_keeps_nothing_of_its_request(internal_client, method, target):
    before = count_requests()
    async with await internal_client.connect() as stream:
        assert (await exchange(stream, method, target)).status < 300
        await wait_all_tasks_blocked()
        assert count_requests() <= before
