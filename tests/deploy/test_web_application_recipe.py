"""What the web recipe's own commands and tests do not show. test_manual.py runs those."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.client_alone import copy_client
from tests.support.processes import environment
from tests.support.transcripts import saved_files
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow

FILES = saved_files("docs/recipes/web-application.md")
AS_PROCESS_1 = ("unshare", "--map-root-user", "--pid", "--fork", "--kill-child")
ENDLESS_JOB = """
import os, runpy, time
print(os.readlink("/proc/self"))  # its id outside the namespace
def work(_, sleep=time.sleep):
    while True:
        sleep(0.1)
time.sleep = work
runpy.run_path("count.py")
"""
FURTHER_TEST = """
async def test_large_result(simulation):
    simulation.job("count", takes=600, result="long " * 1000)
    page = await upload(acme := app.test_client())
    simulation.advance(3600)
    assert "Done: The summary is too long." in await text(acme, page)
    [sent] = simulation.notifications
    await acme.post("/callback", data=sent.content, headers=sent.headers)
    assert "The summary is too long." in await text(acme, "/")

    Path(f".{page}.json").write_text("{}")
    response = await acme.get(f"{page}/counts")
    assert (await response.get_data(), response.headers["Cache-Control"]) == (b"{}", "no-store")
    await upload(globex := app.test_client())
    assert (await globex.get(f"{page}/counts")).status_code == 404
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    for name, text in (FILES | {"uploads/notes": "one two"}).items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


def test_job_ends_at_sigterm_as_process_1(project: Path) -> None:
    if subprocess.run([*AS_PROCESS_1, "true"], check=False).returncode:
        pytest.skip("this user cannot create a PID namespace")
    command = [*AS_PROCESS_1, sys.executable, "-uc", ENDLESS_JOB]
    variables = environment({"UPLOAD": "notes", "SLIMFAAS_RESULT_FILE": "result"})
    with subprocess.Popen(command, cwd=project, env=variables, stdout=subprocess.PIPE) as unshare:
        try:
            job = int(unshare.stdout.readline())
            assert unshare.stdout.readline().startswith(b"0%")
            os.kill(job, signal.SIGTERM)
            assert unshare.wait(HANG_SECONDS) == 143
        finally:
            unshare.kill()


def test_cut_result_is_not_shown_and_only_the_owner_downloads(project: Path) -> None:
    copy_client(project)
    (project / "test_app.py").write_text(FILES["test_app.py"] + FURTHER_TEST)
    command = [sys.executable, "-m", "pytest", "test_app.py::test_large_result"]
    result = subprocess.run(command, cwd=project, env=environment({}), capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
