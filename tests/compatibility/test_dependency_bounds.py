"""The dependencies in pyproject.toml are complete, and their lower bounds are true."""

import ast
import json
import subprocess
import sys
import tomllib
from importlib.metadata import packages_distributions
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from tests.compatibility.public_surface import (
    assert_responses,
    forbidding_server,
    installed_in,
    json_lines,
    metrics,
    open_archive,
    run_command,
    run_json,
    run_to_success,
    single_node,
    until_healthy,
)
from tests.compatibility.releases import ARCHIVES, differences
from tests.support.api_server import write_kubeconfig

pytestmark = pytest.mark.real_start

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
DECLARED = {canonicalize_name(each.name): each for each in map(Requirement, PROJECT["project"]["dependencies"])}
EXTRAS = PROJECT["project"]["optional-dependencies"]
OPTIONAL = {canonicalize_name(Requirement(each).name) for extra in EXTRAS.values() for each in extra}
PACKAGES = PROJECT["tool"]["hatch"]["build"]["targets"]["wheel"]["packages"]


def imported_modules(file):
    """The top-level names of all absolute imports, including those inside functions."""
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.Import):
            yield from (alias.name.partition(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.level == 0:
            yield node.module.partition(".")[0]


def lower_bound(requirement):
    return next((Version(each.version) for each in requirement.specifier if each.operator in (">=", "==")), None)


def uv(*arguments):
    command = [sys.executable, "-m", "uv", *map(str, arguments)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.fixture(scope="module")
def lowest_environment(tmp_path_factory):
    """A virtual environment with the project, and the lowest allowed version of each direct dependency."""
    directory = tmp_path_factory.mktemp("lowest")
    venv = directory / "venv"
    uv("venv", "--python", sys.executable, venv)
    requirements = ("--requirement", ROOT / "pyproject.toml", "--extra", "async")
    uv("pip", "install", "--python", venv, "--resolution", "lowest-direct", *requirements)
    build = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", directory]
    subprocess.run(build, cwd=ROOT, check=True, capture_output=True)
    uv("pip", "install", "--python", venv, "--no-deps", *directory.glob("*.whl"))
    return venv


@pytest.fixture
def lowest(lowest_environment):
    return installed_in(lowest_environment)


def test_every_imported_module_is_declared():
    files = [file for package in PACKAGES for file in (ROOT / package).rglob("*.py")]
    importers = {module: str(file.relative_to(ROOT)) for file in files for module in imported_modules(file)}
    assert "trio" in importers
    providers = packages_distributions()
    undeclared = {
        module: file
        for module, file in importers.items()
        if module not in {"slimjobs", *sys.stdlib_module_names}
        and (DECLARED.keys() | OPTIONAL).isdisjoint(map(canonicalize_name, providers.get(module, [])))
    }
    assert undeclared == {}


def test_every_dependency_has_a_lower_bound():
    assert [name for name, requirement in DECLARED.items() if lower_bound(requirement) is None] == []


def test_h2_has_the_fix_for_cve_2026_71554():
    assert lower_bound(DECLARED["h2"]) >= Version("4.4.1")


def test_libraries_whose_internals_we_use_have_an_upper_bound():
    names = ("flask", "h2", "hypercorn", "kubernetes", "pyyaml", "quart", "quart-trio", "trio", "werkzeug")
    assert [name for name in names if not any(each.operator in ("<", "==") for each in DECLARED[name].specifier)] == []


@pytest.mark.slow
def test_lower_bounds_can_be_installed_together(lowest_environment):
    """A bound that the resolver has to exceed would go untested."""
    listed = json.loads(uv("pip", "list", "--python", lowest_environment, "--format", "json"))
    installed = {canonicalize_name(each["name"]): Version(each["version"]) for each in listed}
    assert {name: installed[name] for name in DECLARED} == {name: lower_bound(each) for name, each in DECLARED.items()}


@pytest.mark.slow
def test_lowest_versions_run_jobs_metrics_and_commands(lowest, tmp_path):
    jobs = json.dumps({"Configurations": {"greet": {"Command": ["echo"]}}})
    # An empty PYTHONTZPATH hides the system's time zones, so that those of tzdata are used.
    with single_node(tmp_path / "node", build=lowest, SlimFaas__JobsConfiguration=jobs, PYTHONTZPATH="") as node:
        run_id = run_to_success(node.ready(), "greet", "over HTTP")
        labels = [sample.labels for sample in metrics(node)["slimfaas_jobs_http_requests_total"].samples]
        assert {"route": "/job/{name}", "method": "POST", "status": "202"} in labels
        assert "/job/{name}" in node.get("/openapi.json")["paths"]
        assert "<html" in node.get("/")

        def run(*arguments):
            return run_command(*arguments, SLIMJOBS_URL=node.url, build=lowest).stdout

        assert run("run", "greet", "by command", "--logs") == "by command\n"
        assert run_id in run("list", "greet")
        assert run("show", f"greet/{run_id}").startswith(f"greet/{run_id}  succeeded")
        assert "Leader" in run("cluster", "status")
        run("schedule", "add", "greet", "30 6 * * MON-FRI", "--time-zone", "Europe/Kyiv")
        assert json.loads(run("schedule", "list", "--json"))[0]["NextExecutionTimestamp"] > 0
        assert "_SLIMJOBS_COMPLETE" in run("completion", "zsh")
        node.stop()
    assert "greet" in run_command("replay", "--at", "2094-01-01", "--directory", tmp_path / "node", build=lowest).stdout
    assert "not a valid" in run_command("replay", "--at", "yesterday", exit_code=2, build=lowest).stderr


@pytest.mark.slow
def test_lowest_croniter_finds_calendar_days(lowest_environment):
    """The tests of calendar days, with the lowest versions first on the path."""
    [packages] = lowest_environment.glob("lib/*/site-packages")
    script = (
        f"import sys; sys.path.insert(0, {str(packages)!r}); import croniter; del sys.path[0]; import pytest;"
        f"assert croniter.__file__.startswith({str(packages)!r});"
        "sys.exit(pytest.main(['-q', '-m', '', 'tests/core/configuration/cron/test_calendar_days.py']))"
    )
    result = subprocess.run([sys.executable, "-c", script], cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.slow
def test_lowest_anyio_runs_the_async_client(lowest_environment):
    [packages] = lowest_environment.glob("lib/*/site-packages")
    script = (
        f"import sys; sys.path.insert(0, {str(packages)!r}); import anyio; del sys.path[0]; import pytest;"
        f"assert anyio.__file__.startswith({str(packages)!r});"
        "sys.exit(pytest.main(['-q', '--assert=plain', '-p', 'no:anyio', '-m', 'not release_check',"
        "'tests/client/test_async_client.py']))"
    )
    result = subprocess.run([sys.executable, "-c", script], cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.slow
def test_lowest_versions_call_kubernetes(lowest, tmp_path):
    with forbidding_server() as (url, requests):
        kubeconfig = write_kubeconfig(tmp_path / "kubeconfig", url)
        settings = {"SlimFaas__Orchestrator": "Kubernetes", "SlimFaas__LogFormat": "console"}
        with single_node(tmp_path / "node", build=lowest, KUBECONFIG=kubeconfig, **settings) as node:
            until_healthy(node)
            node.until(lambda: "slimfaas_jobs_kubernetes_request_seconds" in metrics(node), "a request to Kubernetes")
    assert {headers["Authorization"] for _, headers in requests} == {"Bearer test"}


@pytest.mark.slow
@pytest.mark.parametrize("archive", ARCHIVES, ids=str)
def test_lowest_versions_open_released_data(lowest, archive, tmp_path):
    archive.unpack(tmp_path)
    for name, events in archive.expected["events"].items():
        assert run_json("log", "verify", "--directory", tmp_path / name, build=lowest)["Usable"]
        printed = run_command("log", "cat", "--json", "--directory", tmp_path / name, build=lowest).stdout
        assert differences(events, json_lines(printed)) == []
    with open_archive(archive, tmp_path, build=lowest) as cluster:
        for node in cluster:
            assert_responses(node, archive.expected["answers"])
