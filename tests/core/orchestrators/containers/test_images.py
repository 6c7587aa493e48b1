"""Names of images, the pull policy, and credentials."""

import json

import pytest

from slimjobs.core.orchestrators.containers import images

DIGEST = "sha256:" + "a" * 64


@pytest.mark.parametrize(
    ("image", "registry", "version", "always"),
    [
        ("busybox", "docker.io", "latest", True),
        ("team/report:latest", "docker.io", "latest", True),
        ("busybox:1", "docker.io", "1", False),
        ("localhost:5000/report", "localhost:5000", "latest", True),
        (f"registry.example/a/b:2@{DIGEST}", "registry.example", DIGEST, False),
    ],
)
def test_reference(image, registry, version, always):
    reference = images.parse_reference(image)
    assert (reference.registry, reference.version, reference.is_always_pulled) == (registry, version, always)


@pytest.mark.parametrize("image", ["Report", "a:", "a/../b", "a?tag=b", "docker-archive:/a.tar", "caf\u00e9"])
def test_invalid_reference(image):
    with pytest.raises(images.PullFailed, match="not a valid name"):
        images.parse_reference(image)


def test_credentials_go_only_to_their_registry(tmp_path):
    path = images.credentials_path({"DOCKER_CONFIG": str(tmp_path)})
    assert images.read_credentials(path, "docker.io") == {}
    path.write_text(json.dumps({"auths": {"https://index.docker.io/v1/": {"auth": "YTpiOmM="}, "helper.example": {}}}))
    assert {"username": "a", "password": "b:c"}.items() <= images.read_credentials(path, "docker.io").items()
    assert [images.read_credentials(path, each) for each in ("docker.io.example", "helper.example")] == [{}, {}]


def test_damaged_credentials_are_named_but_not_quoted(tmp_path):
    (path := tmp_path / "config.json").write_text('{"auths": {"a": {"auth": "not-base64!"}}}')
    with pytest.raises(images.PullFailed, match=r"config\.json cannot be read") as raised:
        images.read_credentials(path, "a")
    assert "not-base64" not in str(raised.value)
