"""Three nodes on Kubernetes reload 1,000 jobs from 100 YAML files within their pods' memory, and keep their leader."""

from contextlib import ExitStack

import pytest

from tests.e2e.support.cgroups import processor_limit
from tests.e2e.support.limited_pods import LEADER, SETTLE_SECONDS, limited_pods, take_peaks_mib
from tests.support.nodes import slimjobs
from tests.support.processes import until

DEFAULTS = """\
x-defaults: &defaults
  Image: registry.example.com/jobs:{version}
  Resources: {{Requests: {{cpu: 100m, memory: 64Mi}}, Limits: {{memory: 128Mi}}}}
  ActiveDeadlineSeconds: 3600
"""
JOB = """\
  {name}:
    <<: *defaults
    Description: Exports the orders of {name} to the warehouse, and removes those that are older than a year.
    Command:
      - sh
      - -ec
      - |
        ./export --customer {name} --format parquet > /tmp/orders
        ./upload /tmp/orders
        ./prune --customer {name} --days 365
    Environments:
      - {{name: CUSTOMER, value: {name}}}
      - {{name: PASSWORD, valueFrom: {{secretKeyRef: {{name: database, key: password}}}}}}
"""
SCHEDULE = "  {name}: [{{Schedule: {minute} {hour} 29 2 *, TimeZone: Europe/Paris, Args: [{version}]}}]\n"

pytestmark = pytest.mark.real_start


def deploy(link, version, files=100):
    """Swap in a folder in which every job and every schedule has changed."""
    (folder := link.with_name(f"version-{version}")).mkdir()
    for file in range(files):
        numbers = range(10 * file, 10 * file + 10)
        jobs = "".join(JOB.format(name=f"job-{n}") for n in numbers)
        times = "".join(SCHEDULE.format(name=f"job-{n}", minute=n % 60, hour=n // 60, version=version) for n in numbers)
        text = f"{DEFAULTS.format(version=version)}Configurations:\n{jobs}Schedules:\n{times}"
        (folder / f"{file}.yaml").write_text(text)
    link.with_name("next").symlink_to(folder)
    link.with_name("next").rename(link)


def test_reload_fits_the_pods_and_causes_no_election(quiet_plane, tmp_path, record_property):
    deploy(link := tmp_path / "jobs", 0, files=1)
    settings = {"SlimFaas__JobsConfigurationFile": str(link), "SlimData__ElectionMilliseconds": ""}  # the default
    with limited_pods(quiet_plane, tmp_path, settings) as cluster, ExitStack() as stack:
        client = cluster[LEADER].client

        def settle_and_measure(version):
            def is_active():
                jobs = client.request("GET", "/jobs/status?job=job-0&consistency=stale").body["Definitions"]
                return any(each["Definition"]["Image"].endswith(f":{version}") for each in jobs)

            until(is_active, f"version {version} is active", pause=0.5)
            cluster.settle(SETTLE_SECONDS)
            record_property(f"MiB at version {version}", max(take_peaks_mib(cluster)))

        for node in cluster:
            stack.enter_context(processor_limit(node.pid, 400))
        cluster.settle()
        term = client.request("GET", "/cluster").body["Term"]
        for version in (1, 2):
            deploy(link, version)
            settle_and_measure(version)
        assert slimjobs("diff", str(link), "--url", client.url).returncode == 0
        client.trigger("job-0")
        cluster.check()
        assert client.request("GET", "/cluster").body["Term"] == term
