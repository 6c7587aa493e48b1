"""What a job learns from its environment, on real nodes."""

import json

import pytest

from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.configuration.settings.stateful_set import StatefulSet
from slimjobs.core.node.host import detect_environment
from slimjobs.deploy.server.job_url import service_variables
from tests.eventlog.transport.support.certificates import Authority
from tests.support.clocks import seconds_to_midday, shifted_clock
from tests.support.clusters import cluster
from tests.support.nodes import SLIMJOBS, node, slimjobs

SHOW = {"Command": ["sh", "-c", 'env; test "$SLIMFAAS_JOB_ATTEMPT" != 1']}
OWN = ("SLIMJOBS_URL", "SLIMFAAS_JOB_ATTEMPT", "SLIMFAAS_JOB_FIRST_ID")
JOBS = {
    "default": SHOW,
    "own": {
        **SHOW,
        "Environments": [{"name": name, "value": "own"} for name in OWN],
    },
    "caller": {"Command": [*SLIMJOBS, "run", "own", "--wait"], "Visibility": "Private", "BackoffLimit": 0},
}
QUICK = {"SlimFaas__BackoffSeconds": "0.01"}


def environment_of(served, job, run):
    served.until_status(job, run, "Succeeded")
    lines = slimjobs("logs", f"{job}/{run}", "--url", served.url).stdout.splitlines()
    return dict(line.split("=", 1) for line in lines if line.startswith("SLIM"))


@pytest.mark.dated
@pytest.mark.slow
def test_made_up_run_on_a_shared_runner_knows_its_context(tmp_path):
    clock = shifted_clock(seconds_to_midday())  # the schedule must not fire
    with cluster(tmp_path, JOBS, QUICK | clock, names=["node"], shared_runner=True) as [served]:
        plan = {"Schedule": "0 0 L * *", "TimeZone": "Europe/Paris"}
        schedule = served.client.request("POST", "/job-schedules/monthly", plan).body["Id"]
        target = f"/job-schedules/monthly/{schedule}/run?for=2024-02-29T00:00%2B01:00"
        run = served.client.request("POST", target).body["Id"]
        assert served.client.request("POST", target).body["Id"] == run
        assert environment_of(served, "monthly", run) == {
            "SLIMFAAS_JOB_ID": run,
            "SLIMFAAS_JOB_FIRST_ID": run,
            "SLIMFAAS_JOB_PATH": "",
            "SLIMFAAS_JOB_NAME": "monthly",
            "SLIMFAAS_JOB_ATTEMPT": "2",
            "SLIMFAAS_SCHEDULED_AT": "2024-02-28T23:00:00Z",
            "SLIMFAAS_SCHEDULED_DATE": "2024-02-29",
            "SLIMJOBS_URL": served.url,
        }
        shown = served.client.request("GET", f"/runs/{run}").body
        assert (shown["Schedule"], shown["ScheduledTimestamp"]) == (schedule, 1_709_161_200_000)
        audited = slimjobs("schedule", "audit", "--json", "--directory", str(served.directory), **clock)
        [line] = audited.stdout.splitlines()
        assert json.loads(line).items() >= {"Verdict": "MadeUp", "Id": run, "Instant": 1_709_161_200_000}.items()
        retried = served.client.request("POST", f"/runs/{run}/retry").body["Id"]
        again = environment_of(served, "monthly", retried)
        assert again["SLIMFAAS_JOB_FIRST_ID"] == retried
        assert again["SLIMFAAS_SCHEDULED_AT"] == "2024-02-28T23:00:00Z"
        assert again["SLIMFAAS_SCHEDULED_DATE"] == "2024-02-29"
        own = environment_of(served, "own", served.trigger("own"))
        assert {own[name] for name in OWN} == {"own"}
        assert not own.keys() & {"SLIMFAAS_SCHEDULED_AT", "SLIMFAAS_SCHEDULED_DATE"}


@pytest.mark.slow
def test_command_in_a_job_reaches_a_node_with_https(tmp_path):
    files = Authority(tmp_path).files("jobs.example.com")
    tls = {"SlimFaas__HttpTlsCertificate": str(files.certificate), "SlimFaas__HttpTlsKey": str(files.key)}
    with node(tmp_path / "data", JOBS, **tls) as served:
        result = slimjobs("run", "caller", "--logs", "--url", served.url, **tls)
        assert result.returncode == 0, result.stdout + result.stderr
        assert "Succeeded" in slimjobs("list", "own", "--url", served.url, **tls).stdout


KUBERNETES = {"SlimFaas__Orchestrator": "Kubernetes"}


@pytest.mark.parametrize(
    ("settings", "name", "service", "url"),
    [
        ({"SlimFaas__HttpHost": "*"}, "", "", "http://127.0.0.1:81"),
        ({"SlimFaas__HttpHost": "::"}, "", "", "http://[::1]:81"),
        ({"SlimFaas__UrlForJobs": "https://a,http://b:1"}, "", "", "https://a,http://b:1"),
        (KUBERNETES, "slimfaas", "slimfaas-nodes", "http://slimfaas.jobs.svc:81"),
        (KUBERNETES, "slimfaas-b", "slimfaas-nodes-b", "http://slimfaas-b.jobs.svc:81"),
        (KUBERNETES, "own", "headless", "http://headless.jobs.svc:81"),
        (KUBERNETES, "", "", None),
    ],
)
def test_url_follows_the_installation(settings, name, service, url, tmp_path):
    loaded = read_settings(
        {"SlimFaas__Orchestrator": "Process", **settings}, {}, detect_environment({}, tmp_path)
    ).settings
    stateful_set = StatefulSet(name, "jobs", service, 3) if name else None
    assert dict(service_variables(loaded, 81, stateful_set)).get("SLIMJOBS_URL") == url
