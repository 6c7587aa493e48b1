"""An empty time zone means the default, as in SlimFaas."""

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, running
from tests.http.support.live_node import live_node


async def test_request_and_preview_get_the_default_zone():
    settings = ApiSettings(trusted_networks=LOOPBACK, default_time_zone="Asia/Tokyo")
    async with live_node([("default", Definition(image="a"))]) as live, running(live.node, settings) as client:
        added = await client.post("/job-schedules/report", {"Schedule": "0 8 * * *", "TimeZone": ""})
        assert added.status == 201, added.body
        assert (await client.get(added.headers["location"])).json["TimeZone"] == "Asia/Tokyo"
        assert (await client.get("/schedule-preview?schedule=%40daily&timeZone=")).json["TimeZone"] == "Asia/Tokyo"


def test_declared_schedule_has_no_zone():
    result = read_configuration('{"Schedules": {"report": [{"Schedule": "0 8 * * *", "TimeZone": ""}]}}')
    [schedule] = result.configuration.schedules["report"]
    assert schedule.time_zone is None
