"""An edit shows wherever it is in a long value."""

import json

import pytest

from tests.support.nodes import node, slimjobs

FILLER = ": nothing to do\n" * 50


@pytest.mark.slow
def test_changes_and_explain_show_every_edit_of_a_long_script(tmp_path):
    before, after = (["sh", "-c", f"{FILLER}echo {code}\n{FILLER}exit {code}"] for code in (0, 3))
    with node(tmp_path, {"billing": {"Command": before, "BackoffLimit": 0}}) as served:
        served.until_status("billing", served.trigger("billing"), "Succeeded")
        served.stop()
    with node(tmp_path, {"billing": {"Command": after, "BackoffLimit": 0}}) as served:
        served.expect_log("new configuration active")
        run = served.trigger("billing")
        served.until_status("billing", run, "Failed")
        for command in (["changes"], ["explain", "--compare", f"billing/{run}"]):
            printed = slimjobs(*command, "--url", served.url).stdout
            assert f"  Command: {json.dumps(before)} -> {json.dumps(after)}" in printed, command
