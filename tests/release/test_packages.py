"""The files that `make dist` has built install and run a job, in new virtual environments outside the checkout."""

import json
import os
import re
import subprocess
import sys
import tarfile
import zipfile

import pytest
import yaml

from slimjobs.core.version import VERSION
from tests.compatibility.public_surface import installed_in, run_command, single_node
from tests.support.documents import REPOSITORY, blocks, read
from tests.support.processes import environment

pytestmark = pytest.mark.real_start

DIST = REPOSITORY / "dist"
WHEEL = DIST / f"slimjobs-{VERSION}-py3-none-any.whl"
CLIENT_WHEEL = DIST / f"slimjobs_client-{VERSION}-py3-none-any.whl"
SDIST = DIST / f"slimjobs-{VERSION}.tar.gz"
CHART = DIST / f"slimjobs-{VERSION}.tgz"

JOBS = json.dumps({"Configurations": {"greet": {"Command": ["echo", "hello"]}}})
GREET = """
from {package} import Client
client = Client({url!r})
run = client.wait(client.trigger("greet", ["Ada"]))
print(run.status, client.logs(run), end="")
"""


def run(*command, cwd):
    variables = environment({"PYTHONPATH": "", "GIT_CONFIG_GLOBAL": os.devnull})
    result = subprocess.run(command, cwd=cwd, env=variables, capture_output=True, text=True, timeout=600, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


class VirtualEnvironment:
    """An environment that starts without any package."""

    def __init__(self, directory):
        self.directory, self.python = directory, directory / "bin/python"
        self.build = installed_in(directory)
        run(sys.executable, "-m", "venv", "--without-pip", directory, cwd=directory)

    def pip(self, *arguments):
        return run(sys.executable, "-m", "pip", "--python", self.python, *arguments, cwd=self.directory)

    def uv(self, *arguments):
        return run(sys.executable, "-m", "uv", "pip", *arguments, "--python", self.python, cwd=self.directory)

    def install_server(self, package):
        # uv installs the many dependencies much faster than pip.
        self.uv("install", package, "--constraint", REPOSITORY / "requirements.lock")

    def installed(self):
        return {each["name"]: each["version"] for each in json.loads(self.uv("list", "--format", "json"))}

    def serve(self):
        settings = {"SlimFaas__JobsConfiguration": JOBS, "SlimFaas__Orchestrator": "Process"}
        return single_node(self.directory / "node", build=self.build, **settings)

    def assert_client_runs_a_job(self, package, url):
        program = GREET.format(package=package, url=url)
        assert run(self.python, "-I", "-c", program, cwd=self.directory) == "Succeeded hello Ada\n"


@pytest.fixture
def empty(tmp_path):
    return VirtualEnvironment(tmp_path)


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    """A node that was installed from the wheel."""
    server = VirtualEnvironment(tmp_path_factory.mktemp("server"))
    server.install_server(WHEEL)
    with server.serve() as node:
        yield node.ready().url


@pytest.fixture(scope="module")
def git_url(tmp_path_factory):
    """A repository with the files of the sdist. Unlike the checkout's own, it has the uncommitted changes."""
    directory = tmp_path_factory.mktemp("repository")
    run("tar", "--extract", "--strip-components=1", "--file", SDIST, cwd=directory)
    run("git", "init", cwd=directory)
    run("git", "add", ".", cwd=directory)
    run("git", "-c", "user.name=test", "-c", "user.email=test", "commit", "--message", "Test", cwd=directory)
    return directory.as_uri()


def test_client_wheel_installs_alone_and_runs_a_job(empty, url):
    empty.pip("install", "--no-index", CLIENT_WHEEL)
    assert empty.installed() == {"slimjobs-client": VERSION}
    empty.assert_client_runs_a_job("slimjobs_client", url)


@pytest.mark.parametrize("installer", [VirtualEnvironment.pip, VirtualEnvironment.uv])
def test_client_installs_from_the_documented_git_url(installer, empty, url, git_url):
    [requirement] = re.findall(r'pip install "(git\+.*)"', read("docs/reference/python-client.md"))
    installer(empty, "install", requirement.replace("https://HOST/REPOSITORY", git_url))
    assert empty.installed() == {"slimjobs-client": VERSION}
    empty.assert_client_runs_a_job("slimjobs_client", url)


def test_async_client_installs_from_the_documented_git_url(empty, url, git_url):
    page = "docs/reference/python-client.md"
    [requirement] = re.findall(r'pip install "(.*\[async\].*)"', read(page))
    empty.uv("install", requirement.replace("https://HOST/REPOSITORY", git_url))
    [example] = (each for each in blocks(page, "python") if "AsyncClient" in each)
    program = example.replace("slimjobs.client", "slimjobs_client").replace("AsyncClient()", f"AsyncClient({url!r})")
    assert run(empty.python, "-I", "-c", program, cwd=empty.directory) == "hello Ada\nSucceeded\n"


@pytest.mark.parametrize(("removed", "kept"), [("slimjobs", "slimjobs_client"), ("slimjobs-client", "slimjobs.client")])
def test_wheels_install_together_and_either_can_be_removed(removed, kept, empty, url):
    empty.install_server(WHEEL)
    assert "slimjobs-client" not in empty.installed()
    empty.uv("install", CLIENT_WHEEL)
    empty.assert_client_runs_a_job(kept, url)
    empty.uv("uninstall", removed)
    empty.assert_client_runs_a_job(kept, url)


def test_client_wheel_has_the_same_files_and_the_licence():
    def files(wheel, folder):
        with zipfile.ZipFile(wheel) as archive:
            names = (each for each in archive.namelist() if each.startswith(folder))
            return {name.removeprefix(folder): archive.read(name) for name in names}

    expected = files(WHEEL, "slimjobs/client/") | {"LICENSE": read("LICENSE").encode()}
    assert "py.typed" in expected
    assert files(CLIENT_WHEEL, "slimjobs_client/") == expected


def test_sdist_installs_and_runs_a_job(empty):
    empty.install_server(SDIST)
    with empty.serve() as node:
        result = run_command("run", "--logs", "greet", "Ada", build=empty.build, SLIMJOBS_URL=node.ready().url)
        assert result.stdout == "hello Ada\n"
        assert "<html" in node.get("/")


def test_chart_images_and_changelog_name_this_version():
    with tarfile.open(CHART) as archive:
        assert yaml.safe_load(archive.extractfile("slimjobs/Chart.yaml"))["appVersion"] == VERSION
    for manifest in ("deploy/compose/compose.yaml", "deploy/kubernetes/base/nodes.yaml"):
        assert set(re.findall(r"image: slimjobs:(\S+)", read(manifest))) == {VERSION}, manifest
    assert re.findall(r"^## (\S+)", read("CHANGELOG.md"), re.M)[0] == VERSION
