"""From a definition to the request that creates a container."""

import json

import pytest
from msgspec.structs import replace

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.orchestrators.containers import programs, proxies
from slimjobs.core.orchestrators.containers.own_container import Placement, own_container_id
from slimjobs.core.orchestrators.expansion import expand
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Resources
from tests.core.orchestrators.support.contract import job_of
from tests.core.orchestrators.support.creation_requests import (
    ON_HOST,
    PROXIES,
    PROXY,
    RUNNER_VARIABLES,
    WITH_PROXIES,
    request_for,
    variables,
)

IN_COMPOSE = Placement("app", ("app_default",), "0123abcd", "app-slimfaas-1")


@pytest.mark.parametrize(
    ("text", "expanded"),
    [
        ("$(A)-$(A)", "1-1"),
        ("$$(A) $$$(A) $$", "$(A) $1 $"),
        ("$A ${A} $(date) $() $(A", "$A ${A} $(date) $() $(A"),
        ("$(B)", "$(A)"),
        ("$(x$(A))", "$(x$(A))"),
    ],
)
def test_expansion_follows_the_kubelet(text, expanded):
    assert expand(text, {"A": "1", "B": "$(A)"}) == expanded


def test_only_the_definition_expands_secrets():
    own = (EnvironmentVariable("KEY", file="/key"), EnvironmentVariable("URL", "db:$(KEY)$(LATER)"))
    chosen = Overrides(args=("$(KEY)$$",), environments=(EnvironmentVariable("LATER", "$(KEY)"),))
    job = job_of(command=("$(KEY)", "$(LATER)"), args=chosen.args, environments=own + chosen.environments)
    request = request_for(replace(job, chosen=chosen, path="$(KEY)"), KEY="a$$b")
    assert (request["Entrypoint"], request["Cmd"]) == (["a$$b", "$(KEY)"], ["$(KEY)$$"])
    expected = {"KEY": "a$$b", "URL": "db:a$$b$(LATER)", "LATER": "$(KEY)", "SLIMFAAS_JOB_PATH": "$(KEY)"}
    assert expected.items() <= variables(request).items()


def test_plain_job_keeps_the_images_defaults_and_gets_nothing_of_the_host():
    request = request_for(job_of())
    assert request.keys() == {"Image", "Env", "HostConfig", "Labels"}
    assert variables(request).keys() == {"SLIMFAAS_JOB_ID", "SLIMFAAS_JOB_PATH", "SLIMFAAS_JOB_ATTEMPT"}
    del request["HostConfig"]["LogConfig"]
    assert request["HostConfig"] == {
        "RestartPolicy": {"Name": "no"},
        "SecurityOpt": ["no-new-privileges"],
        "NetworkMode": "bridge",
        "Binds": (),
    }


@pytest.mark.parametrize(
    ("runners", "own", "expected"),
    [
        ({}, {}, PROXIES | dict.fromkeys(("no_proxy", "NO_PROXY"), "app-slimfaas-1,db")),
        ({"NO_PROXY": ".lan"}, {}, PROXIES | dict.fromkeys(("no_proxy", "NO_PROXY"), ".lan,app-slimfaas-1,db")),
        ({"no_proxy": "*"}, {}, PROXIES | {"no_proxy": "*"}),
        ({}, {"HTTP_PROXY": "", "NO_PROXY": "a"}, {"HTTP_PROXY": "", "NO_PROXY": "a"}),
    ],
)
def test_proxy_variables_spare_the_node_and_dependencies_and_yield_to_the_jobs(runners, own, expected):
    job = job_of(depends_on=("db",), environments=tuple(EnvironmentVariable(*each) for each in own.items()))
    job = replace(job, context=(("SLIMJOBS_URL", "http://0123abcd:5000"),))
    given = variables(request_for(job, IN_COMPOSE, WITH_PROXIES, RUNNER_VARIABLES | runners))
    assert {name: value for name, value in given.items() if not name.startswith("SLIM")} == expected


@pytest.mark.parametrize(
    ("url", "logins"), [(PROXY, set()), ("http://a@p:1", set()), ("http://a:b@c@p:1", {"a:b@c"}), ("a:b@p", {"a:b"})]
)
def test_login_of_a_proxy(url, logins):
    assert proxies.logins({"HTTP_PROXY": url}) == logins


def test_hosts_of_several_nodes():
    assert proxies.hosts_in("http://a,https://b:1/jobs,http://[fd00::1]:5000") == ["a", "b", "fd00::1"]


def test_program_has_no_command_for_a_host():
    assert programs.program(job_of(command=("rm",), args=("a",))).command == ()
    assert "has no Image" in next(programs.problems(job_of(image="", command=("rm",))))


@pytest.mark.parametrize(("cpu", "quota"), [("1m", 1000), ("400m", 40_000), ("64", 6_400_000)])
def test_cpu_limit_is_a_quota(cpu, quota):
    assert request_for(job_of(resources=Resources(limits={"cpu": cpu})))["HostConfig"]["CpuQuota"] == quota


@pytest.mark.parametrize(
    ("url", "placement", "options", "given"),
    [
        ("http://0123abcd:5000", IN_COMPOSE, None, "http://app-slimfaas-1:5000"),
        ("https://jobs.example", IN_COMPOSE, None, "https://jobs.example"),
        ("http://127.0.0.1:5000", ON_HOST, None, None),
        ("http://127.0.0.1:5000", ON_HOST, b'{"Network": "host"}', "http://127.0.0.1:5000"),
    ],
)
def test_url_is_one_that_the_container_reaches(url, placement, options, given):
    job = replace(job_of(container=options), context=(("SLIMJOBS_URL", url),))
    assert variables(request_for(job, placement)).get("SLIMJOBS_URL") == given


@pytest.mark.parametrize("source", ["/docker/containers/{}/hostname", "/overlay-containers/{}/userdata/hostname"])
def test_own_container_is_found_by_its_mounts(source):
    mount = f"146 128 254:0 {source.format('ab' * 32)} /etc/hostname rw - ext4 /dev/vda rw\n"
    assert own_container_id(mount) == "ab" * 32
    assert own_container_id(mount.replace(" /etc", " /other/etc")) == ""


@pytest.mark.parametrize(
    ("keys", "error"),
    [
        ({"Container": {"Mounts": ["./in:/in"]}}, "an absolute path"),
        ({"Container": {"Mounts": ["/in"]}}, "a colon"),
        ({"Container": {"Mounts": ["/a:/b:rshared"]}}, "/srv/in:/in:ro"),
        ({"Container": {"Network": "container:db"}}, "the name of a network"),
        ({"Container": {"Privileged": True}}, "unknown key 'Privileged'"),
        ({"Container": "busybox"}, "an object"),
        ({"WorkingDirectory": "work"}, "an absolute path"),
    ],
)
def test_invalid_key_is_explained(keys, error):
    [problem] = read_configuration(json.dumps({"Configurations": {"report": {"Image": "a", **keys}}})).problems
    assert error in str(problem)
