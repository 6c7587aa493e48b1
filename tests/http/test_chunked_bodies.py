"""Bodies without a length, on the routes that the framework serves."""

import h11

from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, read_response, running

SETTINGS = ApiSettings(trusted_networks=LOOPBACK, max_body_bytes=1000, max_batch_bytes=2000)


async def post_in_chunks(client, chunks, *, ends):
    connection = h11.Connection(h11.CLIENT)
    headers = [("host", "test"), ("transfer-encoding", "chunked")]
    events = [h11.Request(method="POST", target="/jobs", headers=headers), *(h11.Data(data=each) for each in chunks)]
    async with await client.connect() as stream:
        await stream.send_all(b"".join(map(connection.send, [*events, h11.EndOfMessage()] if ends else events)))
        return await read_response(stream, connection)


async def test_body_of_many_chunks_is_read_whole(service):
    async with running(service, SETTINGS) as client:
        response = await post_in_chunks(client, [bytes([each]) for each in b'[{"Name": "fibonacci"}]'], ends=True)
    assert response.status == 202


async def test_oversized_body_is_refused_before_its_end(service):
    async with running(service, SETTINGS) as client:
        assert (await post_in_chunks(client, [b" " * 100] * 21, ends=False)).status == 413
