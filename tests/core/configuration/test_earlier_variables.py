"""The variables of earlier versions of SlimFaas are read or named, and never move an existing log."""

import socket
from pathlib import Path

import pytest

from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.node.host import detect_environment
from slimjobs.deploy.local_token import local_token_headers, write_local_token

EARLIER = {"SLIMFAAS_JOBS_CONFIGURATION": "{}", "SLIMDATA_DIRECTORY": "/database"}


@pytest.fixture(autouse=True)
def empty_working_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def read(environment, flags=None):
    result = read_settings(environment, flags or {}, detect_environment(environment))
    return result.settings, tuple(each.text for each in result.warnings)


def test_both_are_read_with_a_warning():
    Path("data").mkdir()
    settings, warnings = read(EARLIER)
    assert (settings.jobs_configuration, settings.directory) == ("{}", Path("/database"))
    assert [each.split()[-1] for each in warnings] == ["SlimFaas__JobsConfiguration", "SlimData__Directory"]


def test_current_settings_win():
    settings, warnings = read({**EARLIER, "slimdata__directory": "/new"}, {"--jobs-configuration-file": "jobs.json"})
    assert (settings.jobs_configuration, settings.directory) == ("", Path("/new"))
    assert warnings == (
        "SLIMFAAS_JOBS_CONFIGURATION: ignored, since SlimFaas__JobsConfigurationFile is set; remove one of them",
        "SLIMDATA_DIRECTORY: ignored, since SlimData__Directory is set; remove one of them",
    )


def test_other_earlier_variables_are_only_named():
    settings, [warning] = read({"SLIMFAAS_CORS_ALLOW_ORIGIN": "*"})
    assert settings.cors_allow_origin == ()
    assert warning.endswith("ignored; see SlimFaas__CorsAllowOrigin")


def test_empty_variables_and_those_of_jobs_and_services_get_no_warning():
    environment = {**dict.fromkeys(EARLIER, ""), "SLIMFAAS_JOB_ID": "a", "SLIMFAAS_PORT": "tcp://10.0.0.1:5000"}
    assert read(environment)[1] == ()


def test_command_finds_the_local_token_where_the_node_has_its_data(monkeypatch):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    monkeypatch.setenv("SLIMDATA_DIRECTORY", "database")
    tokens = {}
    for name in ("database", "data"):
        Path(name).mkdir()
        tokens[name] = write_local_token(Path(name))
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as connection:
        assert list(local_token_headers(connection).values()) == [tokens["database"]]
        Path("data/identity").touch()
        assert list(local_token_headers(connection).values()) == [tokens["data"]]
