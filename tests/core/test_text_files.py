"""Small text files as Windows saves them, through each of their users."""

from types import SimpleNamespace

import pytest

from slimjobs.core.audit.archive.keys import generate_key, read_keys
from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.configuration.fields.webhooks import Credential
from slimjobs.core.node.notifications.endpoints import WebhookError, load_credential, load_endpoint
from slimjobs.core.orchestrators.containers.images import read_credentials
from slimjobs.core.orchestrators.process.attempt_files import read_secrets
from slimjobs.core.text_files import TextFileError, read_text_file


@pytest.fixture(params=["utf-8", "utf-8-sig", "utf-16", "utf-32"])
def saved(request, tmp_path):
    def save(text):
        (tmp_path / "file").write_bytes(f"{text}\r\n".encode(request.param))
        return tmp_path / "file"

    return save


def test_secret_of_a_job(saved):
    assert read_secrets(SimpleNamespace(secret_files=[("PW", saved("plum-tree-é "))])) == {"PW": "plum-tree-é "}


def test_url_of_a_webhook(saved):
    text = f'{{"Webhooks": {{"ops": {{"UrlFile": "{saved("http://127.0.0.1/hook")}"}}}}}}'
    assert load_endpoint(read_configuration(text).configuration.webhooks["ops"]).target == "/hook"


def test_login_of_a_registry(saved):
    file = saved('{"auths": {"registry.example": {"username": "ci", "password": "pw"}}}')
    assert read_credentials(file, "registry.example")["password"] == "pw"


def test_key_of_an_archive(saved):
    public = generate_key().public
    assert read_keys(saved(public))[0] == (public,)


def test_other_bytes_stay_and_are_never_cut(tmp_path):
    (tmp_path / "file").write_bytes(b"caf\xe9")
    assert read_text_file(tmp_path / "file", 4) == b"caf\xe9"
    with pytest.raises(TextFileError, match="limit of 3 bytes"):
        read_text_file(tmp_path / "file", 3)


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
def test_wide_text_needs_its_mark(tmp_path, encoding):
    (tmp_path / "file").write_bytes("\ufeffé: 1\n".encode(encoding))
    assert read_text_file(tmp_path / "file", 100) == "é: 1\n".encode()
    (tmp_path / "file").write_bytes("é: 1\n".encode(encoding))
    with pytest.raises(TextFileError, match="without a byte order mark; save it as UTF-8"):
        read_text_file(tmp_path / "file", 100)


def test_secret_of_a_hook_in_another_encoding_is_refused(tmp_path):
    (tmp_path / "file").write_bytes("café".encode("cp1252"))
    with pytest.raises(WebhookError, match="SecretFile is not valid UTF-8"):
        load_credential(Credential("SecretFile", str(tmp_path / "file")), str)
