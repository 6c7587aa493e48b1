"""The recipe's web application in a browser, with a real node. Its job waits until the test releases it."""

import secrets
import sqlite3
import subprocess
import sys
from contextlib import closing

import pytest
import yaml
from playwright.sync_api import expect

from tests.support.client_alone import copy_client
from tests.support.jobs import HeldJob
from tests.support.nodes import Node
from tests.support.ports import free_ports
from tests.support.processes import Process, environment, until
from tests.support.transcripts import saved_files

FILES = saved_files("docs/recipes/web-application.md")
SECRET = "whsec_" + "test" * 8
NAME = "<img src=x> & {{ 7 * 7 }} é.txt"


@pytest.fixture
def project(tmp_path):
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    copy_client(tmp_path)
    return tmp_path


@pytest.fixture
def job(tmp_path):
    return HeldJob(tmp_path)


@pytest.fixture
def dependencies():
    """The names of the services that the job depends on. They never become ready."""
    return []


@pytest.fixture
def service(project, job, page, dependencies):
    """The node. The page shows the application."""
    (node_port, port, closed_port), token = free_ports(3), secrets.token_hex(32)
    jobs = yaml.safe_load(FILES["jobs.yaml"].replace("5001", str(port)))
    jobs["Configurations"]["count"]["Command"] = job.command(f"echo '40% held'; hold; {sys.executable} count.py")
    jobs["Configurations"]["count"]["DependsOn"] = dependencies
    jobs["Dependencies"] = {name: {"Command": ["sleep", "3600"], "ReadyPort": closed_port} for name in dependencies}
    (project / "jobs.yaml").write_text(yaml.safe_dump(jobs))
    (project / "tokens").write_text(f"web:{token} operate count\n")
    settings = {"SlimData__Directory": project / "data", "SlimFaas__HttpPort": node_port, "CALLBACK_SECRET": SECRET}
    with Node(settings, "serve", "--access-token-file", "tokens", "jobs.yaml", cwd=project) as node:
        variables = {"SLIMJOBS_URL": node.ready().url, "SLIMJOBS_TOKEN": token}
        variables |= {"CALLBACK_SECRET": SECRET, "SESSION_SECRET": "test"}
        command = [sys.executable, "-m", "hypercorn", "--workers=0", f"--bind=127.0.0.1:{port}", "--log-file=app.log"]
        (log := project / "app.log").touch()
        with Process([*command, "app:app"], cwd=project, env=environment(variables)):
            until(lambda: "Running on" in log.read_text(), "the application listens")
            page.goto(f"http://127.0.0.1:{port}")
            yield node
            page.close()


def upload(page, content=b"one two three"):
    page.get_by_label("Text file").set_input_files({"name": NAME, "mimeType": "text/plain", "buffer": content})
    press(page, "Upload")


def press(page, label):
    page.get_by_role("button", name=label, exact=True).click()


@pytest.mark.usefixtures("service")
def test_progress_cancel_retry_and_result(page, job):
    upload(page)
    expect(page.get_by_role("heading", level=2)).to_have_text(NAME)
    expect(page.get_by_role("progressbar")).to_have_js_property("value", 40)
    press(page, "Cancel")
    expect(page.get_by_text("Cancelled.")).to_be_visible()
    job.release()
    press(page, "Retry")
    expect(page.get_by_text("Done: 3 words")).to_be_visible()

    page.get_by_role("link", name="Word count").click()
    upload(page, b"\x89PNG")
    expect(page.get_by_text("This is not a text file.")).to_be_visible()


@pytest.mark.usefixtures("service")
def test_callback_needs_no_stored_run_id(page, job, project):
    """It may arrive before the trigger's response."""
    upload(page)
    expect(page.get_by_role("progressbar")).to_be_visible()
    with closing(sqlite3.connect(project / "app.db", isolation_level=None)) as database:
        database.execute("UPDATE uploads SET run = NULL")
        job.release()
        rows = until(lambda: database.execute("SELECT result FROM uploads WHERE result NOTNULL").fetchall(), "a result")
    assert rows == [("3 words",)]


def test_page_says_that_the_queue_is_paused(page, service):
    service.client.pause_queue("count")
    upload(page)
    expect(page.locator("#live")).to_have_text("Counting is paused")


@pytest.mark.usefixtures("service")
@pytest.mark.parametrize("dependencies", [["model"]])
def test_page_says_that_a_dependency_is_not_ready(page):
    upload(page)
    expect(page.locator("#live")).to_have_text("Waiting for a service on our side")


@pytest.mark.usefixtures("failing_requests")
def test_upload_during_an_outage_can_be_retried(page, job, service):
    service.kill()
    upload(page)
    page.get_by_role("link", name="your uploads").click()
    page.get_by_role("link", name=NAME).click()
    service.start().ready()
    job.release()
    press(page, "Retry")
    expect(page.get_by_text("Done: 3 words")).to_be_visible()


def test_mypy_accepts_it(project):
    command = [sys.executable, "-m", "mypy", "--strict", *(name for name in FILES if name.endswith(".py"))]
    result = subprocess.run(command, cwd=project, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
