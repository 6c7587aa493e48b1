"""Every setting of the last release still has its effect, as an environment variable and as a flag of `serve`."""

import json
import re
import secrets
import socket
import ssl
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.compatibility.intended_breaks import INTENDED_BREAKS, assert_only_intended
from tests.compatibility.next_level import build_above
from tests.compatibility.public_surface import (
    PRODUCT_DEFAULTS,
    forbidding_server,
    metrics,
    own_settings,
    run_command,
    run_json,
    run_to_success,
    single_node,
    webhook_receiver,
)
from tests.compatibility.releases import LAST_RELEASE, Archive
from tests.compatibility.runner_limits import RUNNER_JOBS, assert_runner_limits
from tests.support.api_server import write_kubeconfig
from tests.support.builds import CURRENT, LAST_CODE
from tests.support.clocks import shifted_clock
from tests.support.clusters import Cluster
from tests.support.http_requests import try_request
from tests.support.jobs import HeldJob
from tests.support.nodes import Node
from tests.support.ports import LOOPBACK, free_port
from tests.support.processes import paused

JOBS = json.dumps({"Configurations": {"blocked": {"Command": ["true"], "DependsOn": ["absent"]}}})
# The label of each limit in `slimfaas_jobs_limit`, and a value that is not its default.
LIMITS = {
    "SlimFaas__MaxQueuedJobs": ("queued_jobs", 101),
    "SlimFaas__MaxQueuedBytes": ("queued_bytes", 102_000),
    "SlimFaas__MaxBodyBytes": ("body_bytes", 103_000),
    "SlimFaas__MaxBatchBytes": ("batch_bytes", 104_000),
    "SlimFaas__MaxIdempotencyKeys": ("idempotency_keys", 105),
    "SlimFaas__MaxIdempotencyKeysPerJob": ("definition_idempotency_keys", 99),
    "SlimData__MaxBytes": ("disk", 112 << 20),
    "SlimFaas__MaxFinishedJobs": ("finished_jobs", 106),
    "SlimFaas__MaxSchedules": ("schedules", 108),
    "SlimFaas__MaxSchedulesPerJob": ("definition_schedules", 107),
    "SlimFaas__MaxConnections": ("connections", 110),
    "SlimFaas__MaxConnectionsPerAddress": ("connections_per_address", 109),
    "SlimFaas__ExternalRequestsPerSecond": ("external_requests", 111),
}
IRREGULAR_FLAGS = {"SlimData__Name": "--node-name", "SlimData__Port": "--raft-port"}
CLIENT_VARIABLES = ("SLIMJOBS_URL", "SLIMJOBS_TOKEN")
CA_VARIABLE = "SLIMJOBS_CA_FILE"
JOB_VARIABLES = ("SLIMFAAS_JOB_ID", "SLIMFAAS_JOB_PATH", "SLIMFAAS_SERVICE_OUTPUT")
CONTEXT_VARIABLES = ("SLIMFAAS_JOB_NAME", "SLIMFAAS_JOB_ATTEMPT", "SLIMFAAS_SCHEDULED_AT", "SLIMFAAS_SCHEDULED_DATE")
PARENT_VARIABLE = "SLIMFAAS_PARENT_JOB_ID"
FIRST_TRY_VARIABLE = "SLIMFAAS_JOB_FIRST_ID"
RESULT_VARIABLE = "SLIMFAAS_RESULT_FILE"
RECEIVER_VARIABLES = ("SLIMFAAS_NOTIFICATION_TEXT", "SLIMFAAS_NOTIFICATION")
EARLIER_VARIABLES = ("SLIMDATA_DIRECTORY", "SLIMFAAS_JOBS_CONFIGURATION")
SCENARIOS = []


def flag_of(setting):
    return IRREGULAR_FLAGS.get(setting) or "-" + re.sub("(?=[A-Z])", "-", setting.partition("__")[2]).lower()


def scenario(*settings):
    """Register a function that shows the effect of these settings. The test checks that it gave them all."""

    def register(function):
        SCENARIOS.append(pytest.param(function, set(settings), id=function.__name__))
        return function

    return register


class SettingsForm:
    """Gives nodes all their settings as variables, or all as flags, and records which it gave."""

    def __init__(self, root, as_flags):
        self.root, self._as_flags = root, as_flags
        self.given = set()

    @contextmanager
    def serve(self, name="node", environment=None, build=CURRENT, **settings):
        """A `Node` that listens at the given address, and knows all these settings. Its `log` has its stdout."""
        settings = {
            key: value for key, value in (own_settings(self.root / name) | settings).items() if value is not None
        }
        self.given |= settings.keys()
        flags = [f"{flag_of(setting)}={value}" for setting, value in settings.items()] if self._as_flags else []
        variables = PRODUCT_DEFAULTS | (environment or {}) | ({} if self._as_flags else settings)
        host, port = settings["SlimFaas__HttpHost"], settings["SlimFaas__HttpPort"]
        with Node(variables, "serve", *flags, log=self.root / f"{name}.stdout", cwd=self.root, build=build) as node:
            if "SlimFaas__HttpTlsKey" not in settings:
                node.until(lambda: try_request(port, "GET", "/health", host=host).status == 200, "the node is healthy")
            yield node
            node.stop()
            assert "unknown setting" not in node.output

    def stat(self):
        return run_json("log", "stat", "--directory", self.root / "node")


@scenario(*LIMITS, "SlimFaas__JobsConfiguration")
def limits(form):
    values = {setting: value for setting, (_, value) in LIMITS.items()}
    with form.serve(SlimFaas__JobsConfiguration=JOBS, **values) as node:
        samples = metrics(node.ready())["slimfaas_jobs_limit"].samples
        assert {each.labels["limit"]: each.value for each in samples}.items() >= set(LIMITS.values())
        assert node.request("POST", "/jobs", [{"Name": "blocked"}] * 101).status == 202
        assert node.request("POST", "/job/blocked", {}).status == 429


@scenario("SlimFaas__MaxMemoryBytes", "SlimFaas__HttpKeepAliveSeconds")
def memory_and_idle_connections(form):
    with form.serve(SlimFaas__MaxMemoryBytes="1007Mi", SlimFaas__HttpKeepAliveSeconds=1) as node:
        samples = metrics(node.ready())["slimfaas_jobs_limit"].samples
        assert {each.labels["limit"]: each.value for each in samples}["memory_bytes"] == 1000 << 20  # less the reserve
        with socket.create_connection((LOOPBACK, node.port), timeout=60) as connection:  # the default is 75 s
            connection.sendall(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert connection.makefile("rb").read().startswith(b"HTTP/1.1 200")


@scenario("SlimFaas__IdempotencyKeySeconds", "SlimFaas__NotificationDeadlineSeconds", "SlimFaas__UrlForJobs")
def lifetimes_and_url_for_jobs(form):
    job = {"Command": ["printenv", "SLIMJOBS_URL"], "Notify": [{"Webhook": "down", "On": ["Succeeded"]}]}
    jobs = {"Configurations": {"url": job}, "Webhooks": {"down": {"UrlVariable": "DOWN_URL"}}}
    settings = {
        "SlimFaas__JobsConfiguration": json.dumps(jobs),
        "SlimFaas__IdempotencyKeySeconds": 600,
        "SlimFaas__NotificationDeadlineSeconds": 1,
        "SlimFaas__UrlForJobs": "https://jobs.example.com",
    }
    with webhook_receiver(status=503) as (url, _):
        with form.serve(environment={"DOWN_URL": url}, **settings) as node:
            first = node.ready().request("POST", "/job/url", {}, headers={"Idempotency-Key": "key"}).body["Id"]
            node.until_status("url", first, "Succeeded")
            assert node.get(f"/job/url/{first}/logs") == "https://jobs.example.com\n"
            node.until(lambda: node.get("/events?type=NotificationGivenUp"), "the notification to be given up")
        with form.serve(environment={"DOWN_URL": url, **shifted_clock(660)}, **settings) as node:
            second = node.ready().request("POST", "/job/url", {}, headers={"Idempotency-Key": "key"}).body["Id"]
            assert second != first


@scenario("SlimFaas__InternalRole", "SlimFaas__PublicUrl")
def internal_role_and_links(form):
    job = {"Command": ["false"], "BackoffLimit": 0, "Notify": ["ops"]}
    jobs = {"Configurations": {"fail": job}, "Webhooks": {"ops": {"UrlVariable": "OPS_URL"}}}
    settings = {
        "SlimFaas__JobsConfiguration": json.dumps(jobs),
        "SlimFaas__InternalRole": "trigger",
        "SlimFaas__PublicUrl": "https://jobs.example.com",
    }
    with webhook_receiver() as (url, received), form.serve(environment={"OPS_URL": url}, **settings) as node:
        run_id = node.ready().trigger("fail")
        assert node.request("POST", "/queues/fail/pause", {}).status == 403
        node.until(lambda: received, "the notification")
        assert f"https://jobs.example.com/#/fail/{run_id}" in json.dumps(received)


@scenario("SlimFaas__AccessTokenFile", "SlimFaas__TrustedProxyUserHeader", "SlimFaas__CorsAllowOrigin")
def callers(form):
    token, origin = secrets.token_hex(32), "https://app.example.com"
    (form.root / "tokens").write_text(f"deployer:{token}\n")
    with form.serve(
        SlimFaas__JobsConfiguration=JOBS,
        SlimFaas__AccessTokenFile=form.root / "tokens",
        SlimFaas__TrustedProxies="127.0.0.1/32",
        SlimFaas__TrustedNetworks="198.51.100.0/24",
        SlimFaas__TrustedProxyUserHeader="X-User",
        SlimFaas__CorsAllowOrigin=origin,
    ) as node:
        outside = {"X-Forwarded-For": "192.0.2.1"}
        assert node.ready().request("GET", "/cluster", headers=outside).status == 403
        with_token = {**outside, "Authorization": f"Bearer {token}"}
        with_user = {"X-Forwarded-For": "198.51.100.1", "X-User": "alice"}
        for user, headers in [("deployer", with_token), ("alice", with_user)]:
            run_id = node.request("POST", "/job/blocked", {}, headers=headers).body["Id"]
            assert node.request("GET", f"/runs/{run_id}", headers=headers).body["Caller"]["User"] == user
        response = node.request("GET", "/jobs/status", headers={"Origin": origin})
        assert response.headers["Access-Control-Allow-Origin"] == origin


@scenario("SlimFaas__TrustedProxyGroupsHeader")
def groups_from_a_proxy(form):
    token = secrets.token_hex(32)
    (form.root / "tokens").write_text(f"proxy {token}\ngroup staff read\n")
    with form.serve(
        SlimFaas__AccessTokenFile=form.root / "tokens",
        SlimFaas__TrustedProxies="127.0.0.1/32",
        SlimFaas__TrustedProxyUserHeader="X-User",
        SlimFaas__TrustedProxyGroupsHeader="X-Groups",
    ) as node:
        headers = {"X-Forwarded-For": "192.0.2.1", "X-User": "a", "X-Groups": "staff", "X-SlimFaas-Proxy-Token": token}
        assert node.ready().request("GET", "/whoami", headers=headers).body["Role"] == "read"


@scenario(
    "SlimFaas__LogsUrl",
    "SlimFaas__ForwardOutput",
    "SlimFaas__MaxStoredOutputBytes",
    "SlimFaas__NoNewPrivileges",
    "SlimFaas__PassProxyVariables",
)
def output(form):
    """The last two are only shown to be accepted: their effect needs a container engine."""
    job = {"Command": ["echo", "hello"], "TtlSecondsAfterFinished": 1}
    with form.serve(
        SlimFaas__JobsConfiguration=json.dumps({"Configurations": {"greet": job}}),
        SlimFaas__LogsUrl="https://logs.example.com/{run}",
        SlimFaas__ForwardOutput="true",
        SlimFaas__MaxStoredOutputBytes=0,
        SlimFaas__NoNewPrivileges="false",
        SlimFaas__PassProxyVariables="true",
    ) as node:
        run_id = node.ready().trigger("greet")
        node.until(lambda: '"line":"hello"' in node.log.read_text(), "the output to be forwarded")
        node.until(lambda: node.request("GET", f"/job/greet/{run_id}").status != 200, "the run to expire")
        node.until(lambda: node.request("GET", f"/runs/{run_id}/logs").status != 200, "its output to be dropped")
        assert node.get(f"/runs/{run_id}")["LogsUrl"] == f"https://logs.example.com/{run_id}"


@scenario("SlimData__HoldEventLevel")
def held_level(form):
    build, _ = build_above(LAST_CODE.event_level, form.root / "next-level")
    archive = Archive(LAST_RELEASE, "stopped.tar.gz")
    jobs = {"SlimFaas__JobsConfigurationFile": archive.unpack(form.root) / "jobs.json", **LAST_RELEASE.token_settings}
    jobs["SlimFaas__Orchestrator"] = "Process"  # the upgrade step for its job with an `Image`
    with form.serve(archive.nodes[0], jobs, build, SlimData__HoldEventLevel="true") as node:
        run_to_success(node.ready(), archive.expected["new_run_of"])
        assert node.get("/cluster")["EventLevel"] == LAST_CODE.event_level


@scenario("SlimFaas__HttpHost", "SlimFaas__HttpPort", "SlimData__Directory", "SlimData__Name")
def address_and_identity(form):
    with form.serve(SlimFaas__HttpHost="127.0.0.2") as node:
        cluster = node.ready().get("/cluster", host="127.0.0.2")
        assert (cluster["Leader"], cluster["ClusterId"]) == ("node", form.stat()["Cluster"])


@scenario("SlimFaas__LogLevel", "SlimFaas__LogFormat")
def logging(form):
    with form.serve(SlimFaas__LogLevel="debug", SlimFaas__LogFormat="console") as node:
        node.expect_log("[debug")


@scenario("SlimFaas__TrustedNetworks", "SlimFaas__TrustedProxies", "SlimFaas__HostNames")
def access(form):
    with form.serve(
        SlimFaas__TrustedNetworks="127.0.0.0/8,198.51.100.0/24",
        SlimFaas__TrustedProxies="127.0.0.1/32",
        SlimFaas__HostNames="jobs.example.com",
    ) as node:
        node.ready()
        for headers, status in [
            ({"X-Forwarded-For": "198.51.100.1"}, 200),
            ({"X-Forwarded-For": "192.0.2.1"}, 403),
            ({"Host": "jobs.example.com", "X-Forwarded-For": "198.51.100.1"}, 200),
            ({"Host": "other.example.com", "X-Forwarded-For": "198.51.100.1"}, 403),
        ]:
            assert node.request("GET", "/cluster", headers=headers).status == status, headers


@scenario(
    "SlimFaas__JobsConfigurationFile",
    "SlimFaas__JobDefaultTimeZone",
    "SlimData__BackupDirectory",
    "SlimData__BackupIntervalSeconds",
)
def schedules(form):
    (form.root / "jobs.json").write_text(JOBS)
    backup = form.root / "backups" / "schedule-jobs-backup.json"
    with form.serve(
        SlimFaas__JobsConfigurationFile=form.root / "jobs.json",
        SlimFaas__JobDefaultTimeZone="Asia/Tokyo",
        SlimData__BackupDirectory=backup.parent,
        SlimData__BackupIntervalSeconds=0.1,
    ) as node:
        node.ready()
        for _ in range(3):  # at the default interval, the last of these would be written too late
            added = node.request("POST", "/job-schedules/blocked", {"Schedule": "@yearly"}).body["Id"]
            node.until(lambda added=added: backup.exists() and added in backup.read_text(), "a backup", seconds=30)
    assert {each["TimeZone"] for each in json.loads(backup.read_text())["Schedules"]} == {"Asia/Tokyo"}


@scenario("SlimFaas__MaxOutputBytes", "SlimFaas__BackoffSeconds", "SlimFaas__GraceSeconds")
def own_runner(form):
    with form.serve(
        SlimFaas__JobsConfiguration=RUNNER_JOBS,
        SlimFaas__MaxOutputBytes="1Ki",
        SlimFaas__BackoffSeconds=0.05,
        SlimFaas__GraceSeconds=0.05,
    ) as node:
        assert_runner_limits(node.ready(), HeldJob(form.root))


@scenario("SlimFaas__LingerSeconds", "SlimFaas__EnforceResources")
def background_processes(form):
    """Enforcement is only shown to be accepted: its effect needs a delegated cgroup."""
    job = {"Command": ["sh", "-c", "(sleep 6; echo late) &"]}  # by default, it would be killed after 5 s
    with form.serve(
        SlimFaas__JobsConfiguration=json.dumps({"Configurations": {"detach": job}}),
        SlimFaas__LingerSeconds=600,
        SlimFaas__EnforceResources="false",
    ) as node:
        run_id = run_to_success(node.ready(), "detach")
        assert node.get(f"/job/detach/{run_id}/logs") == "late\n"


def assert_snapshots_and_removes_old_events(form, settings):
    """Retention removes whole segments of 8 MiB, once a snapshot covers them."""
    with form.serve(SlimFaas__JobsConfiguration=JOBS, **settings) as node:
        node.ready()
        for _ in range(60):  # 14 MB, which is below both default snapshot intervals
            run_id = node.trigger("blocked", Args=["x" * 120_000] * 2)
            assert node.request("DELETE", f"/job/blocked/{run_id}").status == 200
        node.until(lambda: node.request("GET", "/events?from=1&limit=1").status == 410, "old events to be removed")
    assert form.stat()["Snapshots"]


@scenario("SlimData__SnapshotIntervalEntries", "SlimData__RetentionDays")
def retention_by_age(form):
    settings = {"SlimData__SnapshotIntervalEntries": 10, "SlimData__RetentionDays": 0}
    assert_snapshots_and_removes_old_events(form, settings)


@scenario("SlimData__SnapshotIntervalBytes", "SlimData__RetentionBytes")
def retention_by_size(form):
    settings = {"SlimData__SnapshotIntervalBytes": "1Mi", "SlimData__RetentionBytes": 0}
    assert_snapshots_and_removes_old_events(form, settings)


@scenario("SlimFaas__Orchestrator", "SlimFaas__Namespace", "SlimFaas__Installation", "SlimFaas__GatePods")
def kubernetes(form):
    """The installation and the gates are only shown to be accepted: they change Jobs, which this server refuses."""
    with forbidding_server() as (url, requests):
        environment = {"KUBECONFIG": write_kubeconfig(form.root / "kubeconfig", url)}
        with form.serve("process", environment, SlimFaas__Orchestrator="Process") as node:
            node.ready()
        assert requests == []
        settings = {"SlimFaas__Namespace": "mine", "SlimFaas__Installation": "ours", "SlimFaas__GatePods": "true"}
        with form.serve("kubernetes", environment, SlimFaas__Orchestrator="Kubernetes", **settings) as node:
            node.until(lambda: any("/namespaces/mine/jobs" in path for path, _ in requests), "a list of Jobs")


def write_certificate(directory, names):
    """A self-signed certificate for all the nodes, which is also their authority."""
    certificate, key = directory / "nodes.pem", directory / "nodes.key"
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    command += ["-subj", "/CN=nodes", "-keyout", key, "-out", certificate]
    command += ["-addext", "subjectAltName=" + ",".join(f"DNS:{name}" for name in names)]
    command += ["-addext", "keyUsage=critical,digitalSignature,keyCertSign"]
    subprocess.run(command, check=True, capture_output=True)
    return certificate, key


@scenario("SlimFaas__HttpTlsCertificate", "SlimFaas__HttpTlsKey")
def https(form):
    certificate, key = write_certificate(form.root, ["localhost"])
    with form.serve(SlimFaas__HttpTlsCertificate=certificate, SlimFaas__HttpTlsKey=key) as node:
        node.ready().expect_log("leader elected")
        status = ("cluster", "status", "--url", f"https://localhost:{node.port}")
        assert run_json(*status, **{CA_VARIABLE: certificate})["Leader"] == "node"
        run_command(*status, exit_code=1)


@scenario("SlimData__AllowPlaintextPeers", "SlimData__CheckPeerAddresses")
def plaintext_peer(form):
    """Node b has no certificate. The check of addresses is only shown to be accepted: it needs a peer behind NAT."""
    certificate, key = write_certificate(form.root, "a")
    tls = {"SlimData__TlsCertificate": certificate, "SlimData__TlsKey": key, "SlimData__TlsAuthority": certificate}
    with (
        Cluster(form.root, PRODUCT_DEFAULTS | {"SlimData__CheckPeerAddresses": "false"}, names="ab") as planned,
        form.serve("a", SlimData__AllowPlaintextPeers="true", **tls, **planned["a"].settings),
        form.serve("b", **planned["b"].settings) as node,
    ):
        node.ready()


@scenario(
    "SlimData__Peers",
    "SlimData__Port",
    "SlimData__ElectionMilliseconds",
    "SlimData__TlsCertificate",
    "SlimData__TlsKey",
    "SlimData__TlsAuthority",
    "SlimFaas__Runner",
    "SlimFaas__MaxClockSkewSeconds",
)
def cluster(form):
    """The clocks are a minute apart: with the default skew of 5 s, these nodes would found no cluster.

    The election timeout is only shown to be accepted: its effect is a duration, which depends on the machine's load.
    """
    certificate, key = write_certificate(form.root, "ab")
    with Cluster(form.root, PRODUCT_DEFAULTS, names="ab") as planned, ExitStack() as stack:
        runner, ports = planned.runner.start().ready(), planned.raft_ports
        settings = {
            "SlimData__ElectionMilliseconds": 2000,
            "SlimData__TlsCertificate": certificate,
            "SlimData__TlsKey": key,
            "SlimData__TlsAuthority": certificate,
            "SlimFaas__MaxClockSkewSeconds": 120,
            "SlimFaas__JobsConfiguration": RUNNER_JOBS,
        }
        nodes = [
            stack.enter_context(
                form.serve(name, clock, SlimData__Port=ports[name], **planned[name].settings, **settings)
            )
            for name, clock in [("a", {}), ("b", shifted_clock(-60))]
        ]
        for node in nodes:
            node.until_status("verbose", planned.trigger("verbose", via=node.ready()), "Succeeded")
        with paused(runner.pid):
            files = (form.root / "runner").rglob("*")
            assert any(file.is_file() and b"10000" in file.read_bytes() for file in files)

        context = ssl.create_default_context(cafile=certificate)
        context.load_cert_chain(certificate, key)
        with (
            socket.create_connection(("127.0.0.1", ports["a"]), timeout=10) as plain,
            context.wrap_socket(plain, server_hostname="a") as secured,
        ):
            assert ("DNS", "a") in secured.getpeercert()["subjectAltName"]


@pytest.mark.slow
@pytest.mark.parametrize("as_flags", [False, True], ids=["variables", "flags"])
@pytest.mark.parametrize(("function", "settings"), SCENARIOS)
def test_settings_have_their_effect(function, settings, as_flags, tmp_path):
    form = SettingsForm(tmp_path, as_flags)
    function(form)
    assert settings <= form.given


def test_every_setting_and_flag_has_a_scenario():
    """A setting that no test here shows to work counts as broken."""
    covered = {setting for each in SCENARIOS for setting in each.values[1]}
    listed = LAST_RELEASE.load("settings.json")
    of_clients_and_jobs = {*CLIENT_VARIABLES, CA_VARIABLE, *JOB_VARIABLES, *CONTEXT_VARIABLES, PARENT_VARIABLE}
    without_flags = {*of_clients_and_jobs, FIRST_TRY_VARIABLE, RESULT_VARIABLE, *RECEIVER_VARIABLES, *EARLIER_VARIABLES}
    assert_only_intended("settings", {*listed["in_help"], *listed["in_documents"]} - covered - without_flags)
    flags = {flag.rstrip("=") for flag in LAST_RELEASE.load("commands.json")["slimjobs serve"]["flags"]}
    kept = {flag for flag in flags if f"slimjobs serve {flag}" not in INTENDED_BREAKS["commands"]}
    assert kept - set(map(flag_of, covered)) == {"--help", "-h"}


@pytest.mark.slow
def test_client_reads_url_and_token_variables():
    with forbidding_server() as (url, requests):
        run_command("list", **dict(zip(CLIENT_VARIABLES, [url, "a-token"], strict=True)), exit_code=1)
    assert [(path, headers["Authorization"]) for path, headers in requests] == [("/jobs/status", "Bearer a-token")]


@pytest.mark.slow
def test_jobs_get_their_context_variables(tmp_path):
    first = {"Command": ["printenv", *CONTEXT_VARIABLES], "OnSuccess": ["second"]}
    jobs = {"Configurations": {"first": first, "second": {"Command": ["printenv", PARENT_VARIABLE]}}}
    with single_node(tmp_path / "node", SlimFaas__JobsConfiguration=json.dumps(jobs)) as node:
        schedule = node.ready().request("POST", "/job-schedules/first", {"Schedule": "@yearly"}).body["Id"]
        parent = node.request("POST", f"/job-schedules/first/{schedule}/run?for=2024-01-01").body["Id"]
        [child] = node.until(lambda: node.get("/job/second?status=Succeeded"), "the follow-up")
        assert node.get(f"/job/first/{parent}/logs") == "first\n1\n2024-01-01T00:00:00Z\n2024-01-01\n"
        assert node.get(f"/job/second/{child['Id']}/logs") == f"{parent}\n"


@pytest.mark.slow
def test_every_try_gets_the_id_of_the_first(tmp_path):
    command = ["sh", "-c", f"printenv {FIRST_TRY_VARIABLE}; exit 1"]
    jobs = {"Configurations": {"pay": {"Command": command, "Requeue": {"Times": 1, "DelaySeconds": 3600}}}}
    with single_node(tmp_path / "node", SlimFaas__JobsConfiguration=json.dumps(jobs)) as node:
        first = node.ready().trigger("pay")
        [second] = node.until(lambda: [run for run in node.get("/job/pay") if run["Id"] != first], "the second try")
        assert node.request("POST", f"/runs/{second['Id']}/start").status == 200
        node.until_status("pay", second["Id"], "Failed")
        for run_id in (first, second["Id"]):
            assert node.get(f"/job/pay/{run_id}/logs") == f"{first}\n"


@pytest.mark.slow
def test_receivers_get_their_variables(tmp_path):
    failing = {"Command": ["false"], "BackoffLimit": 0, "Notify": ["ops"]}
    receiver = {"Command": ["printenv", *RECEIVER_VARIABLES]}
    jobs = {"Configurations": {"fail": failing, "mail": receiver}, "Webhooks": {"ops": {"Job": "mail"}}}
    with single_node(tmp_path / "node", SlimFaas__JobsConfiguration=json.dumps(jobs)) as node:
        failed = node.ready().trigger("fail")
        [run] = node.until(lambda: node.get("/job/mail?status=Succeeded"), "the receiver's run")
        text, _, document = node.get(f"/job/mail/{run['Id']}/logs").strip().rpartition("\n")
        assert failed in text
        assert failed in str(json.loads(document))


@pytest.mark.slow
def test_jobs_and_services_get_their_variables(tmp_path):
    port = free_port()
    run_id, path, service_output = JOB_VARIABLES
    service = f"""
import os, pathlib, signal, socket
print("from the service", flush=True)
pathlib.Path({str(tmp_path / "variable")!r}).write_text(os.environ[{service_output!r}])
with socket.create_server(("127.0.0.1", {port})):
    signal.pause()
"""
    jobs = {
        "Configurations": {"env": {"Command": ["printenv", run_id, path], "DependsOn": ["site"]}},
        "Dependencies": {"site": {"Command": [sys.executable, "-c", service], "ReadyPort": port}},
    }
    (tmp_path / "jobs.json").write_text(json.dumps(jobs))
    with single_node(tmp_path / "node", tmp_path / "jobs.json") as node:
        accepted = node.ready().request("POST", "/job/env/some/path", {}).body["Id"]
        node.until_status("env", accepted, "Succeeded")
        assert node.get(f"/job/env/{accepted}/logs") == f"{accepted}\nsome/path\n"
        output = Path((tmp_path / "variable").read_text())
        node.until(lambda: b"from the service" in output.read_bytes(), "the service's output")


@pytest.mark.slow
def test_earlier_variables_configure_a_job_with_a_result(tmp_path):
    job = {"Command": ["sh", "-c", f'printf 42 > "${RESULT_VARIABLE}"'], "KeepResult": True}
    settings = dict(zip(EARLIER_VARIABLES, [tmp_path, json.dumps({"Configurations": {"sum": job}})], strict=True))
    with Node(PRODUCT_DEFAULTS | settings, "serve", "--http-host", LOOPBACK, "--http-port", str(free_port())) as node:
        assert node.ready().request("POST", "/job/sum?wait=60", {}).body["Result"] == "42"
    assert run_json("log", "verify", "--directory", tmp_path)["Usable"]
