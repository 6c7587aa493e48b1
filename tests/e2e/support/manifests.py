"""Manifests as users apply them: YAML files, and the output of kustomize for a folder of ours.

It supports only the parts of kustomize that those folders use: `resources`, `components` that contain nothing else,
`namespace`, and `patches` of maps by kind and name.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

import yaml

from tests.cluster.api import AdminApi, AdminResponse

Manifest = dict[str, Any]

KUSTOMIZATIONS: Final = Path(__file__).parents[3] / "deploy" / "kubernetes"
DEMO: Final = KUSTOMIZATIONS / "overlays" / "demo"
NAMESPACE: Final = "slimfaas-demo"
"""The namespace of the demonstration."""
PRINTED: Final = Path(__file__).parents[1] / "specification.yaml"

_ALL_VERBS: Final = ["get", "list", "watch", "create", "update", "patch", "delete"]
SLIMFAAS_RULES: Final = [
    {"apiGroups": [""], "resources": ["pods", "endpoints"], "verbs": ["get", "list", "watch"]},
    {"apiGroups": ["apps"], "resources": ["deployments", "statefulsets"], "verbs": _ALL_VERBS},
    {
        "apiGroups": ["apps"],
        "resources": ["deployments/scale", "statefulsets/scale"],
        "verbs": ["get", "update", "patch"],
    },
    {"apiGroups": ["batch"], "resources": ["jobs", "cronjobs"], "verbs": _ALL_VERBS},
]
"""The rights that SlimFaas' demonstration gives its service account."""


class ManifestKind(NamedTuple):
    """The name of a kind in the API's paths. `is_global`: its objects are in no namespace."""

    plural: str
    is_global: bool = False


KINDS: Final[Mapping[str, ManifestKind]] = {
    "ClusterRole": ManifestKind("clusterroles", is_global=True),
    "ClusterRoleBinding": ManifestKind("clusterrolebindings", is_global=True),
    "ConfigMap": ManifestKind("configmaps"),
    "CronJob": ManifestKind("cronjobs"),
    "Deployment": ManifestKind("deployments"),
    "Ingress": ManifestKind("ingresses"),
    "Namespace": ManifestKind("namespaces", is_global=True),
    "NetworkPolicy": ManifestKind("networkpolicies"),
    "PersistentVolumeClaim": ManifestKind("persistentvolumeclaims"),
    "Pod": ManifestKind("pods"),
    "PodDisruptionBudget": ManifestKind("poddisruptionbudgets"),
    "PodMonitor": ManifestKind("podmonitors"),
    "PrometheusRule": ManifestKind("prometheusrules"),
    "Role": ManifestKind("roles"),
    "RoleBinding": ManifestKind("rolebindings"),
    "Secret": ManifestKind("secrets"),
    "Service": ManifestKind("services"),
    "ServiceAccount": ManifestKind("serviceaccounts"),
    "StatefulSet": ManifestKind("statefulsets"),
}


def read(file: Path) -> list[Manifest]:
    return [each for each in yaml.safe_load_all(file.read_text()) if each is not None]


def built(folder: Path) -> list[Manifest]:
    """The objects of a kustomization."""
    [kustomization] = read(folder / "kustomization.yaml")
    unknown = set(kustomization) - {"apiVersion", "kind", "resources", "components", "namespace", "patches"}
    assert not unknown, f"this is not kustomize: {unknown}"
    paths = [folder / name for name in (*kustomization["resources"], *kustomization.get("components", ()))]
    objects = [each for path in paths for each in _resource(path)]
    for patch in kustomization.get("patches", ()):
        [change] = read(folder / patch["path"])
        [changed] = [each for each in objects if identity(each) == identity(change)]
        _merge(changed, change)
    if "namespace" in kustomization:
        for each in objects:
            _move(each, kustomization["namespace"])
    return objects


def identity(manifest: Manifest) -> tuple[str, str]:
    return manifest["kind"], manifest["metadata"]["name"]


def one(objects: list[Manifest], kind: str, name: str) -> Manifest:
    [found] = [each for each in objects if identity(each) == (kind, name)]
    return found


def path_of(manifest: Manifest) -> str:
    """The path at which the API server creates objects of this kind."""
    version, kind = manifest["apiVersion"], KINDS[manifest["kind"]]
    root = f"/apis/{version}" if "/" in version else f"/api/{version}"
    return f"{root}/{kind.plural}" if kind.is_global else f"{root}/namespaces/{_namespace(manifest)}/{kind.plural}"


def post(api: AdminApi, manifest: Manifest, query: str = "") -> AdminResponse:
    """Create an object. Returns the response. Unknown fields are refused."""
    return api.post(f"{path_of(manifest)}?fieldValidation=Strict{query}", manifest)


def apply(api: AdminApi, objects: list[Manifest]) -> None:
    """Create these objects."""
    for each in objects:
        response = post(api, each)
        assert response.status == 201, (identity(each), response)


def _resource(path: Path) -> Iterator[Manifest]:
    yield from built(path) if path.is_dir() else read(path)


def _namespace(manifest: Manifest) -> str:
    return str(manifest["metadata"].get("namespace", "default"))


def _move(manifest: Manifest, namespace: str) -> None:
    if not KINDS[manifest["kind"]].is_global:
        manifest["metadata"]["namespace"] = namespace
    for subject in manifest.get("subjects", ()):
        subject["namespace"] = namespace


def _merge(into: Manifest, change: Manifest) -> None:
    """A strategic merge of maps. Lists are not supported, since that needs to know how their items are identified."""
    for key, value in change.items():
        assert not isinstance(value, list), f"a list in a patch: {key}"
        if isinstance(value, dict) and isinstance(into.get(key), dict):
            _merge(into[key], value)
        else:
            into[key] = value
