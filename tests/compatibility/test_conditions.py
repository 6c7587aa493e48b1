"""A node of the last release cannot check a condition. It must refuse the request, as its server or as its leader."""

import io

import pytest

from slimjobs.client import Conflict, ServerTooOld
from tests.deploy.cli.support.commands import in_process
from tests.support.builds import CURRENT, LAST_CODE, extract_release
from tests.support.nodes import node

pytestmark = pytest.mark.slow

JOBS = {"pay": {"Command": ["false"], "BackoffLimit": 0, "NumberParallelJob": 2}}


@pytest.mark.parametrize("refusal", [ServerTooOld, Conflict], ids=["old server", "level of an old leader"])
def test_condition_is_never_ignored(tmp_path, monkeypatch, capfd, refusal):
    with node(tmp_path / "data", JOBS, build=extract_release(tmp_path / "code", release=LAST_CODE)) as running:
        run = running.trigger("pay")
        running.until_status("pay", run, "Failed")
        running.client.set_schedule("pay", "acme", "0 2 1 1 *")
        if refusal is Conflict:
            running.stop()
            running.start(CURRENT, SlimData__HoldEventLevel="true")
            running.ready()
        client = running.client
        assert client.get_schedule("pay", "acme").version == ""
        changes = running.get("/changes")
        for call in (
            lambda: client.pause_queue("pay", if_version="none"),
            lambda: client.limit_queue("pay", 1, if_version="none"),
            lambda: client.pause_pool("all", if_version="none"),
            lambda: client.set_schedule("pay", "acme", "0 3 1 1 *", if_version="none"),
            lambda: client.edit_schedule("pay", "acme", cron="0 3 1 1 *", if_version="none"),
            lambda: client.pause_schedule("pay", "acme", if_version="none"),
            lambda: client.remove_schedule("pay", "acme", if_version="none"),
            lambda: client.dismiss("pay", if_version="1-0"),
            lambda: client.dismiss_schedule("pay", "acme", if_version="1-0"),
            lambda: client.dismiss_run(run, if_version="1-0"),
            lambda: client.dismiss_item("pay", run, if_version="1-0"),
        ):
            with pytest.raises(refusal):
                call()
        assert running.get("/changes") == changes
        keyboard = io.StringIO("y\ny\n")
        keyboard.isatty = lambda: True
        monkeypatch.setattr("sys.stdin", keyboard)
        printed = in_process(running.url, monkeypatch, capfd)("dismiss pay")
        assert "this also gives up what fails before you answer" in printed.err
        assert not client.missing(job="pay")
