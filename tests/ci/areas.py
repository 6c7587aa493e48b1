"""The area of each test file, and the stage of `.ci/run` that runs its slow tests.

Patterns are below tests/, and their `*` also matches `/`. In each table, the first row that matches applies.
"""

from fnmatch import fnmatch

from tests.scheduling import TESTS

AREAS = {
    "memory": (
        "e2e/test_memory_* e2e/memory_search/* e2e/test_large_configuration.py e2e/test_cgroups.py "
        "deploy/cli/test_*_memory.py deploy/test_lean_*.py"
    ),
    "packaging": (
        "release/* e2e/test_chart.py e2e/test_image.py e2e/test_manifests.py e2e/test_alerts.py "
        "deploy/test_monitoring.py compatibility/test_dependency_bounds.py"
    ),
    "releases": "compatibility/*",
    "manual": (
        "website/* deploy/test_manual.py deploy/test_failing_night.py deploy/test_missing_runs.py test_documents.py"
    ),
    "dashboard": "e2e/dashboard/* e2e/test_other_origin.py e2e/openapi/test_typescript.py",
    "containers": "e2e/containers/*",
    "history": (
        "core/audit/* core/node/history/* deploy/cli/history/* transparency/* e2e/test_archive.py "
        "e2e/test_full_backup.py deploy/test_auditor_recipe*.py"
    ),
    "cluster": "eventlog/* deploy/cluster/* deploy/demo/* e2e/linearizability/* e2e/test_etcd.py",
    "commands": "deploy/cli/* e2e/test_crontab_import.py",
    "http": "http/* client/* e2e/test_proxy.py",
    "kubernetes": "core/orchestrators/kubernetes/* cluster/* e2e/*",
    "node": "core/node/* core/orchestrators/* deploy/*",
    "logic": "core/* projections/* simulation/* testing/*",
    "tools": "ci/* bench/* mutants/* test_*",
}

WHOLE_STAGES = {"packaging": ("lint-workflow", "test-newest"), "releases": ("test-future",)}
"""The stages that choose their own files, by the area that runs them."""

_STAGES = {
    None: "e2e/host/* e2e/kubelet/*",  # only `make release-check` runs these
    "e2e": "e2e/*",
    "dist": "release/*",
    "test-docs": "website/*",
    "test-slow": "*",
}


def area_of(path):
    """The area of a path below tests/. None for shared helpers, and for the tests that no stage runs."""
    return stage_of(path) and _first_match(path, AREAS)


def stage_of(path):
    return _first_match(path, _STAGES)


def files_of(area):
    files = sorted(each.relative_to(TESTS).as_posix() for each in TESTS.rglob("test_*.py"))
    return [each for each in files if area_of(each) == area]


def _first_match(path, table):
    rows = (name for name, patterns in table.items() if any(fnmatch(path, each) for each in patterns.split()))
    return next(rows, None)
