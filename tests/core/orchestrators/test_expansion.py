"""References to parameters without a value, in containers of both orchestrators."""

import json

import pytest
from msgspec.structs import replace

from slimjobs.core.orchestrators.containers import programs
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Parameter
from tests.core.orchestrators.support.contract import job_of

WRITTEN = "--prefix=$(UNSET) $$(UNSET) $(SET) $(date)"
SENT = "--prefix= $$(UNSET) $(SET) $(date)"
PARAMETERS = (Parameter("UNSET"), Parameter("SET"))


def for_docker(job):
    program = programs.program(job)
    spec = programs.spec_of(program)
    return [*spec.command, *spec.args], dict(program.environment)


def for_kubernetes(job):
    [container] = manifest(job)["spec"]["template"]["spec"]["containers"]
    words = [*container.get("command", ()), *container["args"]]
    return words, {each["name"]: each["value"] for each in container["env"]}


@pytest.mark.parametrize("sent", [for_docker, for_kubernetes])
def test_reference_to_an_unset_parameter_becomes_empty(sent):
    own = (EnvironmentVariable("SET", "1"), EnvironmentVariable("FLAGS", WRITTEN))
    words, variables = sent(job_of(command=(WRITTEN,), args=(WRITTEN,), environments=own, parameters=PARAMETERS))
    assert (words, variables["FLAGS"], "UNSET" in variables) == ([SENT, SENT], SENT, False)
    callers = replace(job_of(args=("$(UNSET)",), parameters=PARAMETERS), chosen=Overrides(args=("$(UNSET)",)))
    assert sent(callers)[0] == ["$$(UNSET)"]


@pytest.mark.parametrize(
    ("keys", "argument"),
    [
        ({}, ""),
        ({"env": [{"name": "UNSET", "value": "fallback"}]}, "$(UNSET)"),
        ({"envFrom": [{"configMapRef": {"name": "defaults"}}]}, "$(UNSET)"),
        ({"envFrom": [{"prefix": "DB_", "secretRef": {"name": "db"}}]}, ""),
    ],
)
def test_pod_template_may_still_give_the_value(keys, argument):
    template = json.dumps({"spec": {"containers": [{"args": ["$(UNSET)"], **keys}]}}).encode()
    assert for_kubernetes(job_of(pod_template=template, parameters=PARAMETERS))[0] == [argument]
