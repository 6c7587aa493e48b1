"""The image of a node, built and run. It works with only the rights and resources that the manifests give it.

Its base image is made from this machine's Debian packages, so that the test needs no registry.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from importlib.metadata import Distribution, distributions
from pathlib import Path
from typing import Any, Final

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.cluster.control_plane import ControlPlane
from tests.deploy.support.pods import PEER_PORT
from tests.e2e.containers.support.compose import ComposeProject
from tests.e2e.containers.support.engines import BUSYBOX, real_engine
from tests.e2e.support.image import Image, built_image
from tests.e2e.support.image_environment import image_environment
from tests.e2e.support.manifests import DEMO, NAMESPACE, Manifest, built, one
from tests.e2e.support.node_pods import container_environment, service_account
from tests.support.builds import Build
from tests.support.nodes import Node
from tests.support.processes import until
from tests.support.transcripts import Transcript

pytestmark = pytest.mark.real_start

ACCOUNT_FILES: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
MAX_SIZE_MIB: Final = 100
"""Of these, 25 are for the archiver: cryptography and boto3."""
GRACE_SECONDS: Final = 30.0
"""The default of Kubernetes, which the manifests do not change (terminationGracePeriodSeconds)."""

# Import everything that a node may need, including the parts of the Kubernetes client.
IMPORT_ALL: Final = """
import importlib, pkgutil
import slimjobs
for module in pkgutil.walk_packages(slimjobs.__path__, "slimjobs."):
    importlib.import_module(module.name)
from slimjobs.core.orchestrators.kubernetes.api_server.lean_client import kubeconfig_loader
kubeconfig_loader()
"""
PRINT_TEXTS: Final = """
import click
from slimjobs.deploy.cli.main import slimjobs
from slimjobs.http.openapi.document import document

def print_help(command, name, parent):
    context = command.make_context(name, [], parent, resilient_parsing=True, terminal_width=100)
    command = context.command  # a lazy command is loaded by now
    print(command.get_help(context))
    if isinstance(command, click.Group):
        for each in command.list_commands(context):
            print_help(command.get_command(context, each), each, context)

print_help(slimjobs, "slimjobs", None)
print(document().decode())
"""
WRITABLE: Final = """
import os
for folder, below, _ in os.walk("/"):
    if folder == "/":
        below[:] = set(below) - {"dev", "proc", "sys"}
    if os.access(folder, os.W_OK):
        print(folder)
"""


@pytest.fixture(scope="module")
def image() -> Iterator[Image]:
    with built_image(Path(tempfile.mkdtemp(prefix="slimjobs-image-"))) as ready:
        yield ready


def test_image_runs_job_as_pod_and_stops_on_sigterm(
    image: Image, plane: ControlPlane, demo: list[Manifest], tmp_path: Path
) -> None:
    [container] = pod_of(demo)["containers"]
    environment = {
        **container_environment(demo),
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        "KUBERNETES_SERVICE_PORT": str(plane.layout.api_port),
        "SlimFaas__HttpHost": "127.0.0.1",
        "SlimFaas__HttpPort": "0",
        "SlimData__Port": str(PEER_PORT),
    }
    mounted = volumes(demo, tmp_path) | {ACCOUNT_FILES: service_account(plane, NAMESPACE, tmp_path / "account")}
    options = [*as_started(demo, mounted), "--hostname=slimfaas-0", *(f"--env={name}" for name in environment)]
    with Node(environment, build=Build("image", tuple(image.command(*options)))) as node:
        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            assert node.client.request("GET", container[probe]["httpGet"]["path"]).status == 200
        run = node.trigger("fibonacci", "10")
        node.until_status("fibonacci", run, "Succeeded")
        node.stop(GRACE_SECONDS)


@pytest.fixture(scope="module")
def archive(image: Image, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The image as a file for Docker."""
    name, file = f"docker.io/library/{image.name}", tmp_path_factory.mktemp("archive") / "image.tar"
    subprocess.run([*image.podman, "tag", image.name, name], check=True)
    subprocess.run([*image.podman, "save", "--quiet", f"--output={file}", name], check=True)
    yield file
    file.unlink()


def test_compose_file_runs_jobs_and_dependencies(archive: Path) -> None:
    script = "trap 'wget -qO- $SLIMJOBS_URL/whoami; exit $?' USR1; echo ready; sleep 600 & wait"
    with real_engine("docker") as engine:
        engine.load(archive)
        scripts = {"call": script, "show": "grep NoNewPrivs /proc/1/status; echo $http_proxy $no_proxy"}
        jobs = {name: {"Image": BUSYBOX, "Command": ["sh", "-c", text]} for name, text in scripts.items()}
        project = ComposeProject(engine, jobs)
        project.set_proxy("http://ada:secret@127.0.0.1:3128")  # nothing here may use it
        recipe = Transcript("docs/recipes/compose.md")
        recipe.check(project.shell(recipe.script))
        token = project.in_node("cat", "/database/tokens").strip().removeprefix("admin:")
        assert [project.get("/whoami", each)["Internal"] for each in ("", token)] == [False, True]
        assert len(project.get("/job-schedules/greet", token)) == 1
        until(lambda: not engine.inspect("slimjobs-site-1")["State"]["Running"], "the idle site stops", pause=0.2)

        project.in_node("slimjobs", "run", "call")
        # Docker lists a container during its creation, when requests for it still get 404.
        until(lambda: project.get("/job/call", token)[0]["Status"] == "Running", "the job runs", pause=0.2)
        [container] = engine.names("call")
        until(lambda: engine.call("GET", f"/containers/{container}/logs?stdout=1"), "the job is ready", pause=0.2)
        assert "NoNewPrivs:\t1" in project.in_node("cat", "/proc/1/status")
        assert engine.inspect(container)["HostConfig"]["SecurityOpt"] == ["no-new-privileges"]
        project.write_env_file(SlimFaas__NoNewPrivileges="false", SlimFaas__PassProxyVariables="true")
        project.compose("up", "--detach", "--wait", "--no-build", "--force-recreate", "slimfaas")
        engine.call("POST", f"/containers/{container}/kill?signal=USR1")
        until(lambda: project.get("/job/call", token)[0]["Status"] == "Succeeded", "the job is adopted", pause=0.2)
        run = project.get("/job/call", token)[0]["Id"]
        assert '"Internal":false' in project.in_node("slimjobs", "logs", f"call/{run}")
        assert project.get("/jobs/status", token)["Problems"] == []

        assert "NoNewPrivs:\t0" in project.in_node("cat", "/proc/1/status")
        shown = project.in_node("slimjobs", "run", "--logs", "show")
        assert "NoNewPrivs:\t0\nhttp://***@127.0.0.1:3128 slimjobs-slimfaas-1\n" in shown


def test_compose_node_that_sees_the_hosts_processes_kills_a_forgotten_program(archive: Path) -> None:
    job = {"Image": BUSYBOX, "Command": ["sleep", "777"], "Container": {"User": "1234"}, "BackoffLimit": 3}
    with real_engine("docker") as engine:
        engine.load(archive)
        project = ComposeProject(engine, {"stay": job}, node={"pid": "host", "cap_add": ["SYS_PTRACE"]})
        project.compose("up", "--detach", "--wait", "--no-build", "slimfaas")
        token = project.in_node("cat", "/database/tokens").strip().removeprefix("admin:")
        project.in_node("slimjobs", "run", "stay")
        until(lambda: "sleep 777" in engine.run("ps", "axww"), "the program runs", pause=0.2)
        project.compose("stop", "slimfaas")
        engine.forget_start(engine.inspect(*engine.names("stay"))["Id"])
        assert "sleep 777" in engine.run("ps", "axww")

        project.compose("up", "--detach", "--wait", "--no-build", "slimfaas")
        until(lambda: project.get("/job/stay", token)[0]["Status"] == "Failed", "the run has failed", pause=0.2)
        assert "sleep 777" not in engine.run("ps", "axww")
        until(lambda: engine.has_none("stay"), "the container is removed", pause=0.2)

        engine.kill()
        engine.start()  # with a new socket, which the node's container has not mounted
        until(lambda: "container engine" in str(project.get("/jobs/status", token)), "the outage is listed", pause=0.2)
        project.compose("restart", "slimfaas")
        project.compose("up", "--detach", "--wait", "--no-build", "slimfaas")
        assert "hello Ada" in project.in_node("slimjobs", "run", "--logs", "greet", "Ada")


def test_only_volumes_are_writable(image: Image, tmp_path: Path) -> None:
    objects = built(DEMO)
    options = as_started(objects, volumes(objects, tmp_path))
    written = image.run("-c", WRITABLE, options=options, program="python").stdout.split()
    assert set(written) == {"/backup", "/database"}


def test_startup_compiles_nothing(image: Image) -> None:
    loading = image.run("-v", "-c", IMPORT_ALL, program="python").stderr
    assert "/slimjobs/deploy/__pycache__/entry." in loading
    assert re.findall(r"^# code object from (\S+\.py)$", loading, re.M) == []


def test_help_and_openapi_document_equal_those_of_the_source(image: Image) -> None:
    ordinary = subprocess.run([sys.executable, "-c", PRINT_TEXTS], capture_output=True, text=True, check=True).stdout
    assert "Usage: slimjobs schedule set" in ordinary
    assert image.run("-c", PRINT_TEXTS, program="python").stdout == ordinary


def test_memory_tests_have_the_variables_and_the_bytecode_of_the_image(image: Image) -> None:
    program = (
        "import json, os, trio, slimjobs.projections.fold as fold;"
        "print([json.__doc__, trio.run.__doc__, fold.apply.__doc__, fold.apply.__annotations__]);"
        "print([os.environ[each] for each in ('MALLOC_ARENA_MAX', 'GLIBC_TUNABLES', 'PYTHONNODEBUGRANGES')])"
    )
    outside = subprocess.check_output([sys.executable, "-c", program], env=image_environment(), text=True)
    assert outside.startswith("['', '', '', {}]")
    assert image.run("-c", program, program="python").stdout == outside


def test_archiver_has_its_libraries(image: Image) -> None:
    program = (
        "import boto3, slimjobs.core.audit.archive.keys as keys, slimjobs.core.audit.archive.s3;"
        "client = boto3.client('s3', 'us-east-1', endpoint_url='http://127.0.0.1:1', aws_access_key_id='a',"
        " aws_secret_access_key='b');"
        "print(client.can_paginate('list_objects_v2'), keys.generate_key().public.name)"
    )
    options = ["--env=AWS_EC2_METADATA_DISABLED=true"]
    assert image.run("-c", program, options=options, program="python").stdout == "True slimjobs\n"


def test_image_has_only_needed_packages_with_licences(image: Image) -> None:
    with image.files() as root:
        [packages] = root.glob("slimjobs/lib/python*/site-packages")
        installed = {str(canonicalize_name(each.name)): each for each in distributions(path=[str(packages)])}
        size = sum(file.lstat().st_size for file in root.glob("slimjobs/**/*"))
        assert [name for name, each in installed.items() if not has_licence(each)] == []
        assert set(installed) == needed(installed, "slimjobs", packages.parent.name.removeprefix("python"))
    assert size < MAX_SIZE_MIB << 20


# ----------------------------------------------------------------------------------------------------------------------


def pod_of(objects: list[Manifest]) -> dict[str, Any]:
    """The pod of a node in the manifests."""
    spec: dict[str, Any] = one(objects, "StatefulSet", "slimfaas")["spec"]["template"]["spec"]
    return spec


def volumes(objects: list[Manifest], directory: Path) -> dict[str, Path]:
    """What the manifests mount into a pod, by path, prepared as a kubelet does."""
    group = pod_of(objects)["securityContext"]["fsGroup"]
    [container] = pod_of(objects)["containers"]
    mounted = {each["mountPath"]: directory / each["name"] for each in container["volumeMounts"]}
    for folder in mounted.values():
        folder.mkdir()
        os.chown(folder, 0, group)
        folder.chmod(0o2775)
    for name, text in one(objects, "ConfigMap", "slimfaas-config")["data"].items():
        (mounted["/configuration"] / name).write_text(text)
    return mounted


def as_started(objects: list[Manifest], mounted: Mapping[str, Path]) -> list[str]:
    """podman's options for the container in the manifests. A test of the manifests checks what it may do."""
    security, [container] = pod_of(objects)["securityContext"], pod_of(objects)["containers"]
    read_only = {each["mountPath"] for each in container["volumeMounts"] if each.get("readOnly")} | {ACCOUNT_FILES}
    memory = container["resources"]["limits"]["memory"].removesuffix("i").lower()
    return [
        f"--user={security['runAsUser']}:{security['runAsGroup']}",
        *("--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges"),
        *(f"--memory={memory}", f"--memory-swap={memory}"),
        *(f"--volume={source}:{target}{':ro' if target in read_only else ''}" for target, source in mounted.items()),
    ]


def has_licence(package: Distribution) -> bool:
    """Whether the package contains the text of its licence."""
    named = [file for file in package.files or () if re.search(r"licen[cs]e|copying", str(file), re.I)]
    return any(Path(str(file.locate())).is_file() for file in named)


def needed(installed: Mapping[str, Distribution], name: str, python: str) -> set[str]:
    """The package with all its dependencies, also those for S3, for this version of Python."""
    found = {(name, ""), (name, "s3")}
    ahead = [*found]
    while ahead:
        package, extra = ahead.pop()
        for requirement in map(Requirement, installed[package].requires or ()):
            if requirement.marker is None or requirement.marker.evaluate({"extra": extra, "python_version": python}):
                new = {(canonicalize_name(requirement.name), each) for each in ("", *requirement.extras)} - found
                found |= new
                ahead += new
    return {package for package, _ in found}
