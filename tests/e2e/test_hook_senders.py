"""The manual's hooks with the real Alertmanager and Gitea, on loopback. `make test-release` installs both."""

import os
import re
import secrets
import shutil
import sqlite3
import subprocess
import sys
import tempfile
from base64 import b64encode
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from tests.support.documents import blocks
from tests.support.hook_senders import SECRET
from tests.support.http_requests import request, try_request
from tests.support.nodes import node
from tests.support.ports import free_ports
from tests.support.processes import Process, until
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.release_check

PROGRAMS = Path(sys.prefix) / "hook-senders"
REFERENCE, RECIPE = "docs/reference/hooks.md", "docs/recipes/github-push.md"
# Debian's build reads templates from /usr/share. Installing the package would start a service, so it is only unpacked.
ALERTMANAGER = [
    *("unshare", "--mount", "sh", "-c"),
    'mount --bind "$0/share" /usr/share && exec "$0/bin/prometheus-alertmanager" "$@"',
    PROGRAMS / "usr",
]
GITEA_SETTINGS = """
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
PATH = {home}/gitea.db
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[queue]
MAX_WORKERS = 1
[webhook]
ALLOWED_HOST_LIST = loopback
"""


def example(page, key):
    [found] = [each for each in map(yaml.safe_load, blocks(page, "yaml")) if key in each]
    return found


def runs(served, job):
    return [served.get(f"/runs/{each['Id']}") for each in served.get(f"/job/{job}")]


def kept(job):
    return job | {"TtlSecondsAfterFinished": 3600}


def test_each_alert_starts_one_run_and_its_end_starts_none(tmp_path):
    (tmp_path / "slimjobs-token").write_text(token := secrets.token_hex(32))
    (tokens := tmp_path / "tokens").write_text(f"alertmanager:{token} trigger repair\n")
    job, settings = example(REFERENCE, "Configurations")["Configurations"]["repair"], example(REFERENCE, "route")
    settings["route"] |= {"receiver": "people", "group_by": ["instance"], "group_wait": "0s", "group_interval": "1s"}
    settings["receivers"].append({"name": "people"})
    [port] = free_ports(1)
    flags = ["--config.file=am.yaml", "--storage.path=am", f"--web.listen-address=127.0.0.1:{port}"]

    def alert(name, **fields):
        body = [{"labels": {"alertname": name, "instance": "db1", "action": "repair"}, **fields}]
        assert request(port, "POST", "/api/v2/alerts", body, headers={"Content-Type": "application/json"}).status == 200

    def groups():  # a group is dropped after its last notification
        return int(re.search(rb"(?m)^\w+_aggregation_groups (\d+)", request(port, "GET", "/metrics").content)[1])

    with node(tmp_path / "data", {"repair": kept(job)}, SlimFaas__AccessTokenFile=str(tokens)) as served:
        settings["receivers"][0]["webhook_configs"][0]["url"] = f"{served.ready().url}/hooks/repair"
        (tmp_path / "am.yaml").write_text(yaml.safe_dump(settings))
        with Process([*ALERTMANAGER, *flags, "--cluster.listen-address="], tmp_path / "am.log", cwd=tmp_path):
            until(lambda: try_request(port, "GET", "/-/ready").status == 200, "Alertmanager", pause=0.2)
            alert("DiskFull")
            until(lambda: runs(served, "repair"), "the first run", pause=0.2)
            alert("QueueStuck")
            until(lambda: len(runs(served, "repair")) > 1, "the second run", pause=0.2)
            alert("DiskFull", endsAt=datetime.now(UTC).isoformat())
            until(lambda: groups() == 1, "the end of the first alert", 2 * HANG_SECONDS, pause=0.5)
        found = sorted((each["Parameters"]["ALERT"], each["Caller"]["Role"]) for each in runs(served, "repair"))
        assert found == [("DiskFull", "trigger"), ("QueueStuck", "trigger")]


@pytest.fixture
def gitea():
    """Gitea refuses to run as root, so it and its files are in a folder that another user can reach."""
    with tempfile.TemporaryDirectory() as home:
        [port], password = free_ports(1), secrets.token_hex(16)
        (settings := Path(home, "app.ini")).write_text(GITEA_SETTINGS.format(port=port, home=home))
        command = [shutil.copy(PROGRAMS / "bin/gitea", home), "--work-path", home, "--config", str(settings)]
        options = {"cwd": home, "env": {"HOME": home, "PATH": os.defpath}}
        if os.geteuid() == 0:
            options |= {"user": "nobody", "group": "nogroup", "extra_groups": []}
            for each in (home, settings):
                shutil.chown(each, "nobody")
        authorization = "Basic " + b64encode(f"dev:{password}".encode()).decode()

        def api(method, path, **body):
            headers = {"Authorization": authorization, "Content-Type": "application/json"}
            response = request(port, method, f"/api/v1{path}", body, headers=headers)
            assert response.status < 300, response.content
            return response

        def deliveries():  # the API does not list them
            with closing(sqlite3.connect(Path(home, "gitea.db"), HANG_SECONDS)) as database:
                return database.execute("SELECT event_type, is_succeed FROM hook_task").fetchall()

        with Process([*command, "web"], Path(home, "output"), **options):
            until(lambda: try_request(port, "GET", "/api/healthz").status == 200, "Gitea", pause=0.5)
            user = f"--username=dev --password={password} --email=dev@example.com --must-change-password=false"
            subprocess.run([*command, "admin", "user", "create", *user.split()], check=True, **options)
            yield SimpleNamespace(api=api, deliveries=deliveries)


def test_gitea_starts_jobs_for_a_push_and_a_tag_but_not_for_their_deletion(tmp_path, gitea):
    job, repository = kept(example(RECIPE, "Configurations")["Configurations"]["deploy"]), "/repos/dev/site"
    hooks = {
        "as-for-github": {},
        "push": example(RECIPE, "When"),
        "tag": example(REFERENCE, "When") | {"Parameters": {"COMMIT": "/ref"}},
    }
    jobs = {name: job | {"Hook": job["Hook"] | hook} for name, hook in hooks.items()}

    def has_delivered_both_deletions():
        sent = gitea.deliveries()
        return sent.count(("delete", 1)) == 2 * len(jobs) and all(succeeded for _, succeeded in sent)

    with node(tmp_path, jobs, HOOK_SECRET=SECRET) as served:
        gitea.api("POST", "/user/repos", name="site", auto_init=True, default_branch="trunk")
        for name in jobs:
            config = {"url": f"{served.ready().url}/hooks/{name}", "content_type": "json", "secret": SECRET}
            events = ["push", "create", "delete"]
            gitea.api("POST", f"{repository}/hooks", type="gitea", active=True, events=events, config=config)
        commit = gitea.api("POST", f"{repository}/contents/a", content="YQ==", new_branch="main").json()["commit"]
        gitea.api("POST", f"{repository}/tags", tag_name="v1", target="main")
        until(lambda: runs(served, "push") and runs(served, "tag"), "both runs", pause=0.5)
        gitea.api("DELETE", f"{repository}/branches/main")
        gitea.api("DELETE", f"{repository}/tags/v1")
        until(has_delivered_both_deletions, "the deletions", pause=0.5)
        found = {name: [each["Parameters"]["COMMIT"] for each in runs(served, name)] for name in jobs}
        assert found == {"as-for-github": [], "push": [commit["sha"]], "tag": ["v1"]}
