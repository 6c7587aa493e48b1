"""Apprise turns the URLs of the recipe for alerts into requests that fit each service."""

import json
import re
import sys
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import yaml

from tests.support.documents import read
from tests.support.mock_server import MockHandler, MockServer
from tests.support.nodes import node
from tests.support.processes import until
from tests.support.transcripts import saved_files

pytestmark = [
    pytest.mark.slow,
    pytest.mark.release_check,
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated"),  # imported by Apprise
]

PAGE = "docs/recipes/alert-by-apprise.md"
HEADLINE, ERROR = "Job dump failed", "the disk is full"
LONG_TEXT = "\n".join([HEADLINE, *["x" * 30] * 99, ERROR])


@pytest.fixture
def send(monkeypatch):
    """Returns the requests for a long alert. Apprise has the services' hosts built in, so its transport is replaced."""
    import apprise
    import requests

    sent = []

    def record(_adapter, request, **_):
        sent.append(request)
        response = requests.Response()
        response.status_code = 200
        return response

    def send(service, options=""):
        [url] = re.findall(rf"^\| {service} \| `(.+?)`", read(PAGE), re.M)
        url = url.replace("HOST", "127.0.0.1").replace("WEBHOOK_ID", "1234") + options
        assert apprise.Apprise(url).notify(title="slimjobs", body=LONG_TEXT, body_format="text")
        return sent

    monkeypatch.setattr(requests.adapters.HTTPAdapter, "send", record)
    return send


@pytest.mark.parametrize(("options", "route"), [("", ""), ("&route=12", "/cu/12")])
def test_teams_gets_the_path_of_power_automate(send, options, route):
    [request] = send("Teams", options)
    assert urlsplit(request.url).path.startswith(f"/powerautomate/automations/direct{route}/workflows/WORKFLOW/")
    assert ERROR in request.body


def test_discord_gets_the_whole_text_in_parts_that_fit(send):
    parts = [json.loads(each.body)["content"] for each in send("Discord")]
    assert max(map(len, parts)) <= 2000
    assert HEADLINE in parts[0]
    assert ERROR in parts[-1]
    assert "".join(parts).count("x") == LONG_TEXT.count("x")


def test_failing_url_with_its_own_job_repeats_no_other_alert(tmp_path):
    received = []

    class Service(MockHandler):
        def do_POST(self):
            self.read_body()
            received.append(self.path)
            self.respond(500 if self.path == "/chat" else 200)

    recipe = saved_files(PAGE)["jobs.yaml"].replace("'apprise ", f"'{Path(sys.prefix, 'bin/apprise')} ")
    jobs, webhooks = {"dump": {"Command": ["false"], "BackoffLimit": 0, "Notify": ["mail", "chat"]}}, {}
    with MockServer(Service).running() as service:
        for name in ("mail", "chat"):
            (tmp_path / name).write_text(f"json://127.0.0.1:{service.server_port}/{name}\n")
            copy = yaml.safe_load(recipe.replace("/tmp/alert-url", str(tmp_path / name)))
            jobs[f"send-{name}"] = copy["Configurations"]["send-alert"]
            webhooks[name] = {"Job": f"send-{name}"}
        configuration = json.dumps({"Webhooks": webhooks, "Configurations": jobs})
        with node(tmp_path / "data", SlimFaas__JobsConfiguration=configuration) as served:
            served.trigger("dump")
            until(lambda: received.count("/chat") >= 2 and "/mail" in received, "the failed alert is sent again")
    assert received.count("/mail") == 1
