"""The forms in which runtimes name an image, and the attempt of a pod to which that name belongs."""

import pytest

from slimjobs.core.orchestrators.image_digests import digest_in
from slimjobs.core.orchestrators.kubernetes.status.attempts import attempts_of
from tests.core.orchestrators.kubernetes.support.objects import container, ended, pod_object, running, waiting

DIGITS = "ab" * 32
DIGEST = f"sha256:{DIGITS}"
PULLED = {"imageID": f"registry.example:5000/report@{DIGEST}"}


@pytest.mark.parametrize(
    "name", [PULLED["imageID"], f"docker-pullable://report@{DIGEST}", f"docker://{DIGEST}", DIGEST, DIGITS]
)
def test_digest_is_found(name):
    assert digest_in(name) == DIGEST


@pytest.mark.parametrize("name", ["", "report:latest", f"team/{DIGEST}", f"{DIGEST}\n", DIGEST[:-1], f"{DIGEST}0"])
def test_other_names_have_no_digest(name):
    assert digest_in(name) == ""


@pytest.mark.parametrize(
    ("status", "digests"),
    [
        (container(running()), [DIGEST]),
        (container(ended()), [DIGEST]),
        (container(waiting("CrashLoopBackOff"), ended(1)), [DIGEST]),
        (container(running(20), ended(1), restarts=1), ["", DIGEST]),
    ],
)
def test_pod_names_only_the_image_of_its_latest_main_container(status, digests):
    proxy = container(running(), name="a-proxy") | {"imageID": "sha256:" + "0" * 64}
    pod = pod_object("Running", status | PULLED, proxy, restart_policy="OnFailure")
    assert [each.image_digest for each in attempts_of(pod).attempts] == digests


def test_pod_that_never_started_its_container_has_no_digest():
    pod = pod_object("Failed", container(waiting("PodInitializing")) | PULLED, reason="Evicted")
    assert [each.image_digest for each in attempts_of(pod).attempts] == [""]
