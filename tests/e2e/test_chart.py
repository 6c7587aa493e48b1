"""The Helm chart: a release equals the base of the manifests, except for names, labels and what its values choose.

The chart is written by hand, since a generated one would need a build step before installing. This comparison keeps
the two from drifting apart. The renderer's go.mod should keep the control plane's versions, to share its build cache.
"""

from __future__ import annotations

import base64
import io
import json
import re
import shutil
import subprocess
import zipfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import pytest
import yaml

from slimjobs.client import Client
from slimjobs.core.configuration.document.jobs import read_configuration
from tests.cluster.api import AdminApi
from tests.cluster.binary import KUBERNETES
from tests.cluster.control_plane import ControlPlane
from tests.e2e.host.support.installed import manual_yaml
from tests.e2e.support.chart import CHART, helm, in_order, notes, release, rendered
from tests.e2e.support.manifests import KINDS, KUSTOMIZATIONS, Manifest, apply, identity, one, path_of, post, read
from tests.e2e.support.manifests import built as kustomized
from tests.e2e.support.namespaces import new_namespace, remove_namespace
from tests.e2e.support.node_pods import as_mounted, container_environment, pod_by_name
from tests.support import documents
from tests.support.builds import FIRST_CODE, RELEASED_CODE
from tests.support.nodes import slimjobs

MONITORING: Final = CHART.parent / "monitoring"
TOKENS: Final = KUSTOMIZATIONS / "components" / "tokens"

RECOMMENDED: Final = "app.kubernetes.io/"

# Where the names of a release are. Nothing else may differ from the base.
RENAMED: Final = {
    "metadata.name",
    "labels.app",
    "selector.app",
    "matchLabels.app",
    "spec.serviceName",
    "spec.serviceAccountName",
    "configMap.name",
    "roleRef.name",
    "subjects.name",
}
RELEASED_VALUES: Final = (
    "image",
    "replicas",
    "configuration",
    "settings",
    "storage",
    "resources",
    "service",
    "networkPolicy",
    "tokens",
    "peersTlsSecret",
    "podAnnotations",
    "nodeSelector",
    "tolerations",
    "affinity",
)
# Every value, each different from its default.
CHOSEN: Final[Mapping[str, Any]] = {
    "image": {"repository": "example.com/slimjobs", "tag": "1", "pullPolicy": "Always", "pullSecrets": ["example"]},
    "replicas": 5,
    "publicUrl": "https://jobs.example.com",
    "configuration": {"Configurations": {"greet": {"Image": "greet:1", "Command": ["sh", "-c", "true && true"]}}},
    "settings": {"SlimFaas__TrustedNetworks": "10.0.0.0/8"},
    "extraEnv": [{"name": "OPS_URL", "valueFrom": {"secretKeyRef": {"name": "webhooks", "key": "url"}}}],
    "extraEnvFrom": [{"secretRef": {"name": "settings"}}],
    "extraVolumes": [{"name": "webhooks", "secret": {"secretName": "webhooks"}}],
    "extraVolumeMounts": [{"name": "webhooks", "mountPath": "/webhooks", "readOnly": True}],
    "storage": {"className": "fast", "log": "20Gi", "backup": "10Gi"},
    "resources": {"limits": {"memory": "200Mi"}},
    "service": {"type": "NodePort", "nodePort": 30021, "annotations": {"example.com/service": "callers"}},
    "headlessService": {"annotations": {"example.com/service": "nodes"}},
    "serviceAccount": {"annotations": {"example.com/role": "jobs"}},
    "ingress": {
        "enabled": True,
        "className": "public",
        "annotations": {"example.com/timeout": "600"},
        "hosts": [{"host": "jobs.example.com"}, {"host": "*.example.org", "paths": [{"path": "/job"}]}],
        "tls": [{"secretName": "jobs-tls", "hosts": ["jobs.example.com"]}],
    },
    "extraEgress": [{"ports": [{"port": 5353, "protocol": "UDP"}]}],
    "networkPolicy": False,
    "tokens": True,
    "accessTokensSecret": "team",
    "internalRole": "read",
    "httpsSecret": "certificate",
    "peersTls": "disabled",
    "peersTlsSecret": "peers",
    "podAnnotations": {"example.com/team": "jobs"},
    "podLabels": {"team": "jobs"},
    "openshift": True,
    "podSecurityContext": {"runAsUser": 1_000_680_000},
    "securityContext": {"readOnlyRootFilesystem": False},
    "priorityClassName": "system-cluster-critical",
    "nodeSelector": {"disk": "fast"},
    "tolerations": [{"key": "jobs", "operator": "Exists"}],
    "affinity": {"podAntiAffinity": {}},
    "podMonitor": {"enabled": True, "labels": {"release": "prometheus"}, "tlsConfig": {"serverName": "example.com"}},
    "archive": {
        "destination": "/archive/jobs",
        "keySecret": "key",
        "claim": "evidence",
        "environmentSecret": "s3",
        "serviceAccount": "archiver",
        "caSecret": "ca",
        "args": ["--interval=10m"],
    },
    "backup": {"schedule": "0 * * * *", "claim": "backups", "caSecret": "ca", "environmentSecret": "token"},
    "prometheusRule": {"enabled": True, "labels": {"release": "prometheus"}, "job": "slimjobs"},
}


def test_default_release_equals_base(tmp_path: Path) -> None:
    base = in_order(overlay(tmp_path, "jobs", KUSTOMIZATIONS / "base"))
    objects = without_recommended_labels(release("slimfaas", "jobs"))
    # In the base, this would keep the node from using a limit that an overlay raises.
    [container] = one(objects, "StatefulSet", "slimfaas")["spec"]["template"]["spec"]["containers"]
    container["env"].remove({"name": "SlimFaas__MaxMemoryBytes", "value": "76Mi"})
    assert objects == base


@pytest.mark.parametrize(
    ("values", "budgets"),
    [
        ({}, ["76Mi"]),
        ({"resources": {"limits": {"cpu": "1"}}}, ["76Mi"]),
        ({"resources": {"limits": {"memory": "512Mi"}}}, []),
        ({"resources": {"limits": {"memory": "76Mi"}}}, []),
        ({"resources": {"limits": {"memory": 500_000_000}}}, []),
        ({"resources": {"limits": {"memory": None}}}, []),
        ({"resources": None}, []),
        ({"settings": {"SlimFaas__MaxMemoryBytes": "100Mi"}}, ["100Mi"]),
        ({"extraEnv": [{"name": "SLIMFAAS__MAXMEMORYBYTES", "value": "100Mi"}]}, ["100Mi"]),
    ],
)
def test_only_the_default_limit_keeps_room_for_commands(values: Mapping[str, Any], budgets: list[str]) -> None:
    nodes = one(release("jobs", "jobs", **values), "StatefulSet", "jobs-slimfaas")
    [container] = nodes["spec"]["template"]["spec"]["containers"]
    assert [each["value"] for each in container["env"] if each["name"].lower().endswith("maxmemorybytes")] == budgets


def test_notes_say_how_to_raise_a_reused_memory_limit() -> None:
    assert "--set resources" not in notes("jobs", "jobs")
    [advised] = re.findall(
        r"--set resources.limits.memory=(\w+)", notes("jobs", "jobs", resources={"limits": {"memory": "76Mi"}})
    )
    assert release("jobs", "jobs", resources={"limits": {"memory": advised}}) == release("jobs", "jobs")


def test_tokens_add_component_with_namespaced_names(tmp_path: Path) -> None:
    without = [identity(each) for each in release("slimfaas", "jobs")]
    added = [each for each in release("slimfaas", "jobs", tokens=True) if identity(each) not in without]
    changes = [*differences(in_order(overlay(tmp_path, "jobs", TOKENS)), without_recommended_labels(added))]
    assert {where for where, _, _ in changes} == {"metadata.name", "roleRef.name"}
    assert {(was, now) for _, was, now in changes} == {("slimfaas-tokens", "slimfaas-tokens-jobs")}


def test_other_release_differs_only_in_names() -> None:
    first, second = (without_recommended_labels(release(name, "jobs", tokens=True)) for name in ("slimfaas", "reports"))
    changes = [*differences(first, second)]
    assert {where for where, _, _ in changes} == RENAMED
    assert [now for _, _, now in changes] == [was.replace("slimfaas", "reports-slimfaas", 1) for _, was, _ in changes]


def test_releases_coexist(admin: AdminApi) -> None:
    releases = [("jobs", "first"), ("reports", "first"), ("jobs", "second")]
    for namespace in ("first", "second"):
        new_namespace(admin, namespace)
    objects = [each for name, namespace in releases for each in release(name, namespace, replicas=0, tokens=True)]
    apply(admin, objects)
    for each in objects:
        if KINDS[each["kind"]].is_global:
            assert admin.request("DELETE", f"{path_of(each)}/{each['metadata']['name']}").status == 200
    for namespace in ("first", "second"):
        remove_namespace(admin, namespace)


@pytest.mark.parametrize("value", CHOSEN)
def test_every_value_changes_something(value: str) -> None:
    others = {"peersTlsSecret": "peers"} if value == "peersTls" else {}
    assert release("jobs", "jobs", **others, **{value: CHOSEN[value]}) != release("jobs", "jobs", **others)


def test_api_server_accepts_all_values(admin: AdminApi) -> None:
    assert {*CHOSEN, "valuesVersion"} == set(yaml.safe_load((CHART / "values.yaml").read_text()))
    objects = release("jobs", "default", **{**CHOSEN, "peersTls": "enabled", "networkPolicy": True})
    for each in objects:
        if each["apiVersion"].startswith("monitoring.coreos.com/"):  # the Prometheus Operator defines these
            continue
        result = post(admin, each, "&dryRun=All")
        assert result.status == 201, (identity(each), result)
    written = one(objects, "ConfigMap", "jobs-slimfaas-config")["data"]["SlimFaas__JobsConfiguration"]
    assert json.loads(written) == CHOSEN["configuration"]


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"replica": 5}, "'replica' not allowed"),
        ({"peersTls": "enabled"}, "name a Secret of your own in peersTlsSecret"),
        ({"image": {"tga": "1"}}, "'/image': additional properties 'tga' not allowed"),
        ({"settings": {"SlimFaas__MaxQueuedJobs": 9}}, "'/settings/SlimFaas__MaxQueuedJobs': got number, want string"),
        ({"settings": {"SlimData__Directory": "/data"}}, "'/settings/SlimData__Directory'"),
        ({"extraEnv": [{"name": "SlimData__Directory", "value": "/data"}]}, "'/extraEnv/0/name'"),
        ({"extraEnv": [{"name": "LIMIT", "value": 9}]}, "'/extraEnv/0/value': got number, want string"),
        ({"extraEnv": [{"name": "SlimData__BackupIntervalSeconds"}]}, "is in both extraEnv and settings"),
        ({"archive": {"destination": "s3://evidence"}}, "archive.keySecret must name"),
        ({"archive": {"destination": "/archive", "keySecret": "key"}}, "together with archive.claim"),
        ({"archive": {**CHOSEN["archive"], "destination": "/archives/jobs"}}, "a directory in /archive"),
        ({"archive": {**CHOSEN["archive"], "destination": "/archive/../jobs"}}, "a directory in /archive"),
        ({"archive": {**CHOSEN["archive"], "destination": "s3://evidence"}}, "remove archive.claim"),
        ({"podLabels": {"app": "other"}}, "'/podLabels/app'"),
        ({"ingress": {"enabled": True}}, "ingress.hosts is empty"),
        ({"ingress": {"hosts": ["jobs.example.com"]}}, "'/ingress/hosts/0': got string, want object"),
        ({"podMonitor": {"enabled": True}, "httpsSecret": "certificate"}, "podMonitor.tlsConfig is needed"),
        ({"prometheusRule": {"enabled": True}}, "enable podMonitor too, or set prometheusRule.job"),
    ],
)
def test_invalid_value_is_rejected_by_name(values: Mapping[str, Any], expected: str) -> None:
    result = helm("jobs", "jobs", values)
    assert result.returncode == 1
    assert expected in result.stderr


def test_secrets_are_mounted_where_the_settings_point() -> None:
    objects = release("jobs", "jobs", accessTokensSecret="team", httpsSecret="certificate")
    pod = one(objects, "StatefulSet", "jobs-slimfaas")["spec"]["template"]["spec"]
    [container], environment = pod["containers"], container_environment(objects, "jobs-slimfaas")
    secrets = {each["name"]: each["secret"]["secretName"] for each in pod["volumes"] if "secret" in each}
    mounted = {each["mountPath"]: secrets.get(each["name"]) for each in container["volumeMounts"]}
    files = [Path(environment[f"SlimFaas__{name}"]) for name in ("AccessTokenFile", "HttpTlsCertificate", "HttpTlsKey")]
    keys = [f"{mounted[str(file.parent)]}/{file.name}" for file in files]
    assert keys == ["team/tokens", "certificate/tls.crt", "certificate/tls.key"]
    assert {container[f"{kind}Probe"]["httpGet"]["scheme"] for kind in ("startup", "liveness", "readiness")} == {
        "HTTPS"
    }


def test_values_reach_their_objects() -> None:
    objects = without_recommended_labels(release("slimfaas", "jobs", **{**CHOSEN, "networkPolicy": True}))
    template = one(objects, "StatefulSet", "slimfaas")["spec"]["template"]
    [container] = template["spec"]["containers"]
    assert template["metadata"]["labels"] == {"app": "slimfaas", "team": "jobs"}
    assert template["spec"]["priorityClassName"] == CHOSEN["priorityClassName"]
    assert template["spec"]["volumes"][-1:] == CHOSEN["extraVolumes"]
    assert container["volumeMounts"][-1:] == CHOSEN["extraVolumeMounts"]
    assert container["envFrom"] == CHOSEN["extraEnvFrom"]
    assert container["env"][-3:-2] == CHOSEN["extraEnv"], "before the settings, which may refer to it"
    assert one(objects, "NetworkPolicy", "slimfaas")["spec"]["egress"][2:] == CHOSEN["extraEgress"]
    annotated = {
        identity(each): each["metadata"]["annotations"] for each in objects if "annotations" in each["metadata"]
    }
    assert annotated == {
        ("Ingress", "slimfaas"): CHOSEN["ingress"]["annotations"],
        ("Service", "slimfaas"): CHOSEN["service"]["annotations"],
        ("Service", "slimfaas-nodes"): CHOSEN["headlessService"]["annotations"],
        ("ServiceAccount", "slimfaas"): CHOSEN["serviceAccount"]["annotations"],
    }


def test_only_the_archiver_has_the_key() -> None:
    objects = release("jobs", "ops", archive=CHOSEN["archive"])
    archiver = one(objects, "Deployment", "jobs-slimfaas-archiver")
    assert [each for each in objects if each is not archiver] == release("jobs", "ops")
    [container] = archiver["spec"]["template"]["spec"]["containers"]
    assert container["args"] == ["archive", "/archive/jobs", "--key=/key/key", "--follow", "--interval=10m"]
    assert container["env"][0] == {"name": "SLIMJOBS_URL", "value": "http://jobs-slimfaas.ops.svc:5000"}


def test_archiver_runs_on_the_machines_of_the_nodes() -> None:
    placement = {key: CHOSEN[key] for key in ("nodeSelector", "tolerations", "priorityClassName")}
    own = {"podLabels": {"azure.workload.identity/use": "true"}, "podAnnotations": {"linkerd.io/inject": "disabled"}}
    objects = release("jobs", "ops", archive=CHOSEN["archive"] | own, podLabels=CHOSEN["podLabels"], **placement)
    template = one(without_recommended_labels(objects), "Deployment", "jobs-slimfaas-archiver")["spec"]["template"]
    assert {key: template["spec"].get(key) for key in placement} == placement
    assert template["metadata"] == {
        "labels": {"app": "jobs-slimfaas-archiver", **own["podLabels"]},
        "annotations": {"SlimFaas/Role": "backup", **own["podAnnotations"]},
    }


def test_backups_add_only_a_cron_job() -> None:
    objects = release("jobs", "ops", backup=CHOSEN["backup"], httpsSecret="certificate")
    cron_job = one(objects, "CronJob", "jobs-slimfaas-backup")
    assert [each for each in objects if each is not cron_job] == release("jobs", "ops", httpsSecret="certificate")
    pod = cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    [container] = pod["containers"]
    assert (cron_job["spec"]["schedule"], cron_job["spec"]["concurrencyPolicy"]) == ("0 * * * *", "Forbid")
    assert container["args"] == ["cluster", "backup", "/backups/jobs-slimfaas.backup"]
    assert container["env"][0] == {"name": "SLIMJOBS_URL", "value": "https://jobs-slimfaas.ops.svc:5000"}
    assert container["volumeMounts"][0] == {"name": "backups", "mountPath": "/backups"}
    assert pod["volumes"][0] == {"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}


def test_backups_need_a_claim_and_a_short_name() -> None:
    assert "backup.claim must name" in helm("jobs", "ops", {"backup": {"schedule": "@daily"}}).stderr
    assert "too long for backups" in helm("x" * 40, "ops", {"backup": CHOSEN["backup"]}).stderr


def test_names_that_look_like_numbers_stay_text() -> None:
    def named(name: str) -> str:
        archive = dict.fromkeys(("keySecret", "claim", "environmentSecret", "serviceAccount", "caSecret"), name)
        values: dict[str, Any] = {
            **dict.fromkeys(("accessTokensSecret", "httpsSecret", "peersTlsSecret"), name),
            "archive": {"destination": "/archive", **archive},
            "backup": {"schedule": "@daily", **dict.fromkeys(("claim", "environmentSecret", "caSecret"), name)},
            "image": {"pullSecrets": [name]},
            "storage": {"className": name},
            "settings": {name: "value"},
        }
        return json.dumps(release("jobs", name, tokens=True, **values))

    assert named("2026") == named("2-words").replace("2-words", "2026")


def test_security_contexts_can_be_unset() -> None:
    def contexts(**values):
        pod = one(release("slimfaas", "jobs", **values), "StatefulSet", "slimfaas")["spec"]["template"]["spec"]
        return pod.get("securityContext"), pod["containers"][0].get("securityContext")

    (pod, container), ids = contexts(), dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup"))
    assert contexts(podSecurityContext=ids) == ({key: pod[key] for key in pod.keys() - ids.keys()}, container)
    assert contexts(podSecurityContext=None, securityContext=None) == (None, None)


def test_openshift_assigns_the_ids_of_all_pods_and_has_its_own_dns_port() -> None:
    helpers = {key: CHOSEN[key] for key in ("archive", "backup")}
    ids = dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup"))
    expected = release("slimfaas", "jobs", podSecurityContext=ids, **helpers)
    ports = one(expected, "NetworkPolicy", "slimfaas")["spec"]["egress"][1]["ports"]
    ports += [{"port": 5353, "protocol": protocol} for protocol in ("UDP", "TCP")]
    assert release("slimfaas", "jobs", openshift=True, **helpers) == expected


def test_istio_has_its_ports_and_learns_of_https() -> None:
    objects = release("slimfaas", "jobs", httpsSecret="certificate")
    policy = one(objects, "NetworkPolicy", "slimfaas")["spec"]
    inbound, outbound = (
        {each["port"] for rule in policy[direction] if rule.keys() == {"ports"} for each in rule["ports"]}
        for direction in ("ingress", "egress")
    )
    assert (inbound, outbound) == ({"slimfaas", 15008, 15020}, {53, 443, 6443, 15008, 15012})
    [port] = one(objects, "Service", "slimfaas")["spec"]["ports"]
    assert (port["name"], port["appProtocol"]) == ("http", "https"), "users' Ingresses refer to the name"


@pytest.mark.parametrize(("requested", "limit"), [("50m", "400m"), (0.1, "400m"), ("500m", "500m"), (1, 1)])
def test_default_cpu_limit_of_archiver_is_not_below_its_request(requested, limit) -> None:
    objects = release("slimfaas", "jobs", archive=CHOSEN["archive"] | {"resources": {"requests": {"cpu": requested}}})
    [container] = one(objects, "Deployment", "slimfaas-archiver")["spec"]["template"]["spec"]["containers"]
    assert container["resources"]["limits"] == {"memory": "256Mi", "cpu": limit}


def test_upgrade_with_reused_values_changes_nothing(tmp_path: Path) -> None:
    # `helm upgrade --reuse-values` replaces the chart's defaults with those of the installed one.
    chart = shutil.copytree(CHART, tmp_path / "chart")
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    del defaults["service"]["annotations"]
    (chart / "values.yaml").write_text(yaml.safe_dump({key: defaults[key] for key in RELEASED_VALUES}))
    result = helm("jobs", "jobs", {}, chart=chart)
    assert result.returncode == 0, result.stderr
    assert json.loads(result.stdout) == rendered("jobs", "jobs", {})


def test_ingress_routes_to_service_and_trusts_nobody() -> None:
    objects = release("jobs", "jobs", ingress=CHOSEN["ingress"])
    ingress = one(objects, "Ingress", "jobs-slimfaas")
    assert [each for each in objects if each is not ingress] == release("jobs", "jobs")
    [port] = one(objects, "Service", "jobs-slimfaas")["spec"]["ports"]
    backend = {"service": {"name": "jobs-slimfaas", "port": {"name": port["name"]}}}
    assert {rule["host"]: rule["http"]["paths"] for rule in ingress["spec"]["rules"]} == {
        "jobs.example.com": [{"path": "/", "pathType": "Prefix", "backend": backend}],
        "*.example.org": [{"path": "/job", "pathType": "Prefix", "backend": backend}],
    }


def test_public_url_becomes_the_setting() -> None:
    nodes = one(release("jobs", "jobs", publicUrl=CHOSEN["publicUrl"]), "StatefulSet", "jobs-slimfaas")
    [container] = nodes["spec"]["template"]["spec"]["containers"]
    assert {"name": "SlimFaas__PublicUrl", "value": CHOSEN["publicUrl"]} in container["env"]


def test_pod_monitor_equals_manifest() -> None:
    [expected] = read(MONITORING / "pod-monitor.yaml")
    expected["metadata"]["namespace"] = "jobs"
    objects = without_recommended_labels(release("slimfaas", "jobs", podMonitor={"enabled": True}))
    assert one(objects, "PodMonitor", "slimfaas") == expected
    secured = release("slimfaas", "jobs", podMonitor=CHOSEN["podMonitor"], httpsSecret="certificate")
    [endpoint] = one(secured, "PodMonitor", "slimfaas")["spec"]["podMetricsEndpoints"]
    assert (endpoint["scheme"], endpoint["tlsConfig"]) == ("https", CHOSEN["podMonitor"]["tlsConfig"])


def test_rule_has_all_alerts_for_its_release_only(tmp_path: Path) -> None:
    objects = release("reports", "jobs", podMonitor={"enabled": True}, prometheusRule={"enabled": True})
    alerts, selector = one(objects, "PrometheusRule", "reports-slimfaas")["spec"], 'job="jobs/reports-slimfaas"'
    (tmp_path / "rules.yaml").write_text(json.dumps(alerts))
    subprocess.run(["promtool", "check", "rules", tmp_path / "rules.yaml"], check=True)
    for rule in (rule for group in alerts["groups"] for rule in group["rules"]):
        assert rule["expr"].count(selector) == rule["expr"].count("slimfaas_") > 0
        rule["expr"] = rule["expr"].replace(f"{{{selector}}}", "").replace(f"{selector},", "")
    assert [alerts] == read(MONITORING / "alerts.yaml")


def test_unquoted_on_of_notify_survives_the_values(tmp_path: Path) -> None:
    chart = shutil.copytree(CHART, tmp_path / "chart")
    values = yaml.safe_load((chart / "values.yaml").read_text()) | {"configuration": "JOBS"}
    job = "{Image: busybox, Notify: [{Webhook: app, On: [Cancelled]}]}"
    jobs = f"{{Webhooks: {{app: {{UrlVariable: URL}}}}, Configurations: {{convert: {job}}}}}"
    (chart / "values.yaml").write_text(yaml.safe_dump(values).replace("JOBS", jobs))  # for Helm's own parser
    [config_map] = [each for each in release("jobs", "jobs", chart=chart) if each["kind"] == "ConfigMap"]
    [text] = config_map["data"].values()
    assert '"true"' in text
    configuration = read_configuration(text).configuration
    assert configuration is not None
    assert [each.on for each in configuration.definitions["convert"].notify] == [("Cancelled",)]


def test_kube_version_allows_tested_releases_of_any_vendor(tmp_path: Path) -> None:
    [oldest] = re.findall(r"^OLDEST := 1\.(\d+)\.", (CHART.parents[1] / "Makefile").read_text(), re.M)
    allowed = [f"v1.{oldest}.0", f"v1.{oldest}.0-eks-036c24b", f"v1.{oldest}.5-gke.1014001", f"v{KUBERNETES}+k3s1"]
    chart = shutil.copytree(CHART, tmp_path / "chart")
    # `helm install` checks with the same library as this function.
    template = (
        "{{ range .Values.global.versions }}{{ if semverCompare $.Chart.KubeVersion . }}{{ . }} {{ end }}{{ end }}"
    )
    (chart / "templates" / "NOTES.txt").write_text(template)
    result = helm("jobs", "jobs", {"global": {"versions": [f"v1.{int(oldest) - 1}.15", *allowed]}}, chart=chart)
    assert json.loads(result.stdout)["slimjobs/templates/NOTES.txt"].split() == allowed


def test_chart_can_be_a_conditional_subchart(tmp_path: Path) -> None:
    shutil.copytree(CHART, tmp_path / "charts" / "slimjobs")
    dependency = {"name": "slimjobs", "version": "*", "condition": "slimjobs.enabled"}
    parent = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(yaml.safe_dump(parent))
    values: dict[str, Any] = {"global": {"team": "jobs"}, "slimjobs": {"enabled": True, "replicas": 5}}
    assert release("jobs", "jobs", chart=tmp_path, **values) == release("jobs", "jobs", replicas=5)


def test_objects_and_pods_have_the_recommended_labels(plane: ControlPlane) -> None:
    values = {**CHOSEN, "peersTls": "enabled", "peersTlsSecret": "", "networkPolicy": True}
    expected = {"name": "slimjobs", "instance": "2026", "version": "1", "managed-by": "Helm"}
    for each in release("2026", "jobs", connected(plane, "install"), **values):
        for metadata in all_metadata(each):
            labels = {key.removeprefix(RECOMMENDED): text for key, text in metadata["labels"].items()}
            assert expected.items() <= labels.items(), identity(each)
            assert labels["component"] == "node" or each["metadata"]["name"].endswith(f"-{labels['component']}")


@pytest.mark.parametrize(("tag", "version"), [("1.2@sha256:" + "a" * 64, "1.2"), ("v" * 62 + "-long", "v" * 62)])
def test_version_label_is_valid_for_any_tag(tag: str, version: str) -> None:
    nodes = one(release("jobs", "jobs", image={"tag": tag}), "StatefulSet", "jobs-slimfaas")
    assert nodes["metadata"]["labels"][f"{RECOMMENDED}version"] == version


def test_own_labels_replace_recommended_ones() -> None:
    texts = rendered("jobs", "jobs", {"podLabels": {f"{RECOMMENDED}name": "billing"}})
    assert re.findall(rf"{RECOMMENDED}name: (\w+)", texts["slimjobs/templates/nodes.yaml"]) == ["slimjobs", "billing"]


@pytest.mark.parametrize(
    ("commit", "values"),
    [
        (FIRST_CODE.commit[:7], {}),
        *((each.commit[:7], {"archive": CHOSEN["archive"]}) for each in RELEASED_CODE[1:]),
    ],
)
def test_released_installation_can_be_upgraded(
    admin: AdminApi, tmp_path: Path, commit: str, values: Mapping[str, Any]
) -> None:
    archive = subprocess.check_output(["git", "archive", "--format=zip", commit, "deploy/chart"], cwd=CHART.parents[1])
    zipfile.ZipFile(io.BytesIO(archive)).extractall(tmp_path)
    namespace = f"from-{commit}"
    new_namespace(admin, namespace)
    apply(admin, release("jobs", namespace, chart=tmp_path / "deploy" / "chart", replicas=0, **values))
    for each in release("jobs", namespace, replicas=0, **values):
        result = admin.request("PATCH", f"{path_of(each)}/{each['metadata']['name']}", each)
        assert result.status == 200, (identity(each), result)
    remove_namespace(admin, namespace)


def test_values_for_production_give_a_node_128_mib_and_one_processor() -> None:
    values = manual_yaml("Production on Kubernetes", "docs/operations/kubernetes-production.md")
    objects = release("jobs", "jobs", **yaml.safe_load(values))
    [node] = one(objects, "StatefulSet", "jobs-slimfaas")["spec"]["template"]["spec"]["containers"]
    assert node["resources"] == {"requests": {"cpu": "1", "memory": "128Mi"}, "limits": {"cpu": "1", "memory": "228Mi"}}
    assert {"name": "SlimFaas__MaxMemoryBytes", "value": "128Mi"} in node["env"]


def checked(objects: list[Manifest], folder: Path, *options: str, **variables: str) -> subprocess.CompletedProcess[str]:
    (file := folder / "release.yaml").write_text(yaml.safe_dump_all(objects))
    return slimjobs("check", *options, str(file), **variables)


def test_values_of_the_web_recipe_connect_the_nodes_and_the_application(tmp_path: Path) -> None:
    page = "docs/recipes/web-application.md"
    jobs, values = (yaml.safe_load(manual_yaml(heading, page)) for heading in ("The job", "On Kubernetes"))
    for section, entries in values["configuration"].items():
        for name, keys in entries.items():
            jobs[section][name] |= keys
    objects = release("jobs", "jobs", **values | {"configuration": jobs})
    secrets = {each["name"]: "whsec_" + "test" * 8 for each in values["extraEnv"]}
    result = checked(objects, tmp_path, "--strict", **secrets)
    assert result.returncode == 0, result.stdout + result.stderr
    callback = urlsplit(jobs["Webhooks"]["web"]["Url"])
    assert {"ports": [{"port": callback.port}]} in one(objects, "NetworkPolicy", "jobs-slimfaas")["spec"]["egress"]
    [(service, port)] = re.findall(r"SLIMJOBS_URL=http://([\w-]+)\.jobs\.svc:(\d+)", documents.read(page))
    assert int(port) in [each["port"] for each in one(objects, "Service", service)["spec"]["ports"]]


def test_values_of_the_web_recipe_let_pods_only_read() -> None:
    values = yaml.safe_load(manual_yaml("On Kubernetes", "docs/recipes/web-application.md"))
    nodes = one(release("jobs", "jobs", **values), "StatefulSet", "jobs-slimfaas")
    [node] = nodes["spec"]["template"]["spec"]["containers"]
    assert {"name": "SlimFaas__InternalRole", "value": "read"} in node["env"]


def test_documented_http_route_leads_to_the_service() -> None:
    route = yaml.safe_load(manual_yaml("Gateway or Ingress", "docs/operations/helm.md"))
    [rule] = route["spec"]["rules"]
    [backend] = rule["backendRefs"]
    service = one(release("jobs", route["metadata"]["namespace"]), "Service", backend["name"])
    assert backend["port"] in [port["port"] for port in service["spec"]["ports"]]


def test_check_finds_the_misspelt_key_that_helm_accepts(tmp_path: Path) -> None:
    jobs = {"Configurations": {"greet": {"Image": "busybox:1", "Comand": ["echo"]}}}
    result = checked(release("jobs", "jobs", configuration=jobs), tmp_path)
    assert result.returncode == 2
    assert "unknown key 'Comand'" in result.stderr


def test_long_release_name_is_rejected() -> None:
    assert release("j" * 43, "jobs")
    assert "the release's name is too long" in helm("j" * 44, "jobs", {}).stderr


def test_notes_name_existing_objects() -> None:
    text, objects = notes("jobs", "jobs"), release("jobs", "jobs")
    [name] = re.findall(r"\bstatefulset/(\S+)", text)
    [container] = one(objects, "StatefulSet", name)["spec"]["template"]["spec"]["containers"]
    assert re.findall(r"port-forward pod/(\S+)", text) == [f"{name}-0"]
    assert set(re.findall(r"exec (\S+) -c (\S+)", text)) == {(f"{name}-0", container["name"])}
    assert f"cat {container_environment(objects, name)['SlimData__Directory']}/local-token" in text


@pytest.mark.parametrize(
    ("jobs", "command"),
    [
        ((), "status"),
        (("Default",), "status"),
        (("a; b",), "status"),
        (("Default", "greet", "sum"), "run --wait greet"),
    ],
)
def test_notes_run_a_job_of_the_release(jobs: Sequence[str], command: str) -> None:
    text = notes("jobs", "jobs", configuration={"Configurations": {job: {"Image": "busybox:1"} for job in jobs}})
    assert re.findall(r"(?m)^  .*\bslimjobs (.*)", text) == [command] * 2


def test_release_forms_tls_cluster_and_runs_job(plane: ControlPlane, admin: AdminApi, tmp_path: Path) -> None:
    definition = {"Image": "axaguildev/fibonacci-batch:latest", "Args": ["10"], "Visibility": "Public"}
    configuration = {"Configurations": {"fibonacci": definition}}
    objects = release("reports", "jobs", connected(plane, "install"), configuration=configuration)
    new_namespace(admin, "jobs")
    apply(admin, objects)
    mount_secret(tmp_path / "tls", one(objects, "Secret", "reports-slimfaas-peers-tls"))
    environment = environment_with_mounts(objects, "reports-slimfaas", tmp_path)
    with ExitStack() as running:
        names = [f"reports-slimfaas-{ordinal}" for ordinal in range(3)]
        pods = [pod_by_name(plane, "jobs", name, environment, tmp_path / name) for name in names]
        nodes = [running.enter_context(pod) for pod in pods]
        runs = [Client(node.url).trigger("fibonacci").id for node in nodes]  # it retries during an election
        for run in runs:
            nodes[0].until_status("fibonacci", run, "Succeeded")
    remove_namespace(admin, "jobs")


def test_upgrade_keeps_the_generated_certificate(plane, admin):
    upgrade, name = connected(plane, "upgrade"), "jobs-slimfaas-peers-tls"
    installed = release("jobs", "tls", connected(plane, "install"), replicas=0)
    assert tls_of(installed) == ([name], [name])
    new_namespace(admin, "tls")
    apply(admin, installed)
    for mode in ("auto", "enabled", None):  # None: `--reuse-values` of a chart without this value
        assert release("jobs", "tls", upgrade, replicas=0, peersTls=mode) == installed
    assert tls_of(release("jobs", "tls", upgrade, peersTls="disabled")) == ([], [])
    assert tls_of(release("jobs", "tls", upgrade, peersTlsSecret="own")) == (["own"], [])

    secret = one(installed, "Secret", name)
    assert admin.request("DELETE", f"{path_of(secret)}/{name}").status == 200
    assert f"the Secret {name}, which is missing" in helm("jobs", "tls", {}, upgrade).stderr

    apply(admin, [secret])
    stateful_set = one(installed, "StatefulSet", "jobs-slimfaas")
    assert admin.request("DELETE", f"{path_of(stateful_set)}/jobs-slimfaas").status == 200
    assert release("jobs", "tls", upgrade, replicas=0) == installed
    remove_namespace(admin, "tls")


def test_upgrade_enables_tls_only_on_request(plane, admin):
    upgrade, name = connected(plane, "upgrade"), "jobs-slimfaas-peers-tls"
    assert tls_of(release("jobs", "plaintext", upgrade)) == ([], [])
    installed = release("jobs", "plaintext", replicas=0)
    assert tls_of(installed) == ([], [])
    new_namespace(admin, "plaintext")
    apply(admin, installed)
    assert release("jobs", "plaintext", upgrade, replicas=0) == installed
    assert release("jobs", "plaintext", connected(plane, "install"), replicas=0) == installed  # adopts the objects
    assert tls_of(release("jobs", "plaintext", upgrade, peersTls="enabled")) == ([name], [name])
    remove_namespace(admin, "plaintext")


# ----------------------------------------------------------------------------------------------------------------------


def connected(plane: ControlPlane, action: str) -> Sequence[str]:
    """The arguments with which `helm` renders for `install` or `upgrade` on this control plane."""
    return action, f"https://127.0.0.1:{plane.layout.api_port}", str(plane.layout.certificate), "admin"


def overlay(directory: Path, namespace: str, *resources: Path) -> list[Manifest]:
    """The objects of these kustomizations, combined for this namespace."""
    written = {"namespace": namespace, "resources": [str(each) for each in resources]}
    (directory / "kustomization.yaml").write_text(yaml.safe_dump(written))
    return kustomized(directory)


def all_metadata(manifest: Manifest) -> Iterator[dict[str, Any]]:
    """The metadata of an object, and of the templates of its Jobs and pods."""
    yield manifest["metadata"]
    for key in manifest.get("spec", {}).keys() & {"jobTemplate", "template"}:
        yield from all_metadata(manifest["spec"][key])


def without_recommended_labels(objects: list[Manifest]) -> list[Manifest]:
    """Remove the labels that only the chart sets."""
    for metadata in (metadata for each in objects for metadata in all_metadata(each)):
        if others := {key: text for key, text in metadata.pop("labels").items() if not key.startswith(RECOMMENDED)}:
            metadata["labels"] = others
    return objects


def differences(one: Any, other: Any, where: tuple[str, ...] = ()) -> Iterator[tuple[str, Any, Any]]:
    """All differences: the last two keys of the path, and both values."""
    if isinstance(one, dict) and isinstance(other, dict) and set(one) == set(other):
        for key, value in one.items():
            yield from differences(value, other[key], (*where, key))
    elif isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        for each, counterpart in zip(one, other, strict=True):
            yield from differences(each, counterpart, where)
    elif one != other:
        yield ".".join(where[-2:]), one, other


def environment_with_mounts(objects: list[Manifest], name: str, directory: Path) -> Mapping[str, str]:
    """The environment of the nodes, if this directory contains what is mounted in their pods."""
    [container] = one(objects, "StatefulSet", name)["spec"]["template"]["spec"]["containers"]
    [tls] = [each["mountPath"] for each in container["volumeMounts"] if each["name"] == "tls"]
    environment = {
        key: text.replace(f"{tls}/", f"{directory}/tls/") for key, text in container_environment(objects, name).items()
    }
    return environment | as_mounted(objects, directory, name)


def mount_secret(directory: Path, secret: Manifest) -> None:
    """The files of a Secret, as a pod sees them."""
    directory.mkdir()
    for file, content in secret["data"].items():
        (directory / file).write_bytes(base64.b64decode(content))


def tls_of(objects: list[Manifest]) -> tuple[list[str], list[str]]:
    """The names of the Secrets that the release `jobs` mounts, and of those that it contains."""
    volumes = one(objects, "StatefulSet", "jobs-slimfaas")["spec"]["template"]["spec"]["volumes"]
    mounted = [each["secret"]["secretName"] for each in volumes if "secret" in each]
    return mounted, [name for kind, name in map(identity, objects) if kind == "Secret"]
