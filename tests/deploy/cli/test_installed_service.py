"""Commands without a URL or token, beside an installation below a temporary root. tests/e2e/host has a real one."""

import http.server
import os
import pwd
import secrets
import socket
import threading
from contextlib import contextmanager

import pytest

from slimjobs.deploy.cli.installed import installation
from slimjobs.deploy.cli.installed.endpoint import read_endpoint
from slimjobs.eventlog.transport.socket_owners import server_uid
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.eventlog.transport.support.certificates import Authority
from tests.support.nodes import node
from tests.support.ports import free_port
from tests.timing import HANG_SECONDS

TOKEN, OTHER_TOKEN = secrets.token_hex(32), secrets.token_hex(32)
ME = pwd.getpwuid(os.geteuid()).pw_name
JOBS = {"dump": {"Command": ["false"], "BackoffLimit": 0, "Visibility": "Private"}}


@pytest.fixture
def install(tmp_path, monkeypatch):
    """A function that writes the units and the settings, and returns the folder of the units."""
    monkeypatch.setattr(installation, "ROOT", tmp_path)
    (tmp_path / "tokens").write_text(f"other:{OTHER_TOKEN}\n admin : {TOKEN} admin\n")
    (units := tmp_path / "etc/systemd/system").mkdir(parents=True)

    def write(port, *settings, user=ME):
        lines = ["export IGNORED=1", f"slimfaas__httpport='{port}'", "SlimFaas__AccessTokenFile=tokens", *settings]
        (tmp_path / "settings").write_text("\n".join(lines))
        service = f"[Service]\nUser={user}\nWorkingDirectory={tmp_path}\nEnvironmentFile={tmp_path}/settings\n"
        for name in ("slimjobs.service", "slimjobs-runner.service"):
            (units / name).write_text(f"# Written by `slimjobs install`\n{service}")
        return units

    return write


def in_new_shell(*arguments, **variables):
    return slimjobs_in_process(*arguments, **{"SLIMJOBS_TOKEN": None, **variables})


def node_with_tokens(folder, **settings):
    access = {"SlimFaas__TrustedNetworks": "none", "SlimFaas__AccessTokenFile": folder / "tokens"}
    return node(folder / "data", JOBS, **access, **settings)


@contextmanager
def recorder(redirect_to="/"):
    """A server that redirects. Its `seen` has the `Authorization` of each request."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            server.seen.append(self.headers["Authorization"])
            self.send_response_only(307)
            self.send_header("Location", redirect_to)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", free_port()), Handler) as server:
        server.seen, server.url = [], f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.shutdown()


@pytest.mark.slow
def test_commands_see_private_jobs_until_the_token_is_gone(tmp_path, install):
    with node_with_tokens(tmp_path) as served:
        install(served.port)
        assert "did you mean 'dump'" in in_new_shell("show", "dumb").stderr
        assert in_new_shell("run", "--wait", "dump").returncode == 1
        status = in_new_shell("status")
        assert (status.returncode, "dump: last run failed" in status.stdout) == (1, True)
        assert "admin" in in_new_shell("history", "--json").stdout

        (tmp_path / "tokens").write_text(f"other:{OTHER_TOKEN}\n")
        status = in_new_shell("status")
        assert status.returncode == 1
        assert status.stdout.startswith("Failed runs cannot be listed: an external caller sees only public jobs")
        assert ("use sudo" if os.geteuid() else "no valid token named admin") in status.stderr
        assert in_new_shell("status", "--url", served.url).returncode == 1


@pytest.mark.slow
def test_suggested_command_keeps_its_sudo(tmp_path, install):
    with node_with_tokens(tmp_path) as served:
        install(served.port)
        run = in_new_shell("run", "--wait", "dump").stdout.split()[0]
        error = in_new_shell("retry", "dump", SUDO_USER=ME).stderr
        assert error.endswith(f": sudo slimjobs retry {run}\n")
        assert TOKEN not in error
        assert "sudo" not in in_new_shell("retry", "dump", SUDO_USER=None).stderr


@pytest.mark.slow
def test_only_the_installed_certificate_is_trusted(tmp_path, install):
    authority = Authority(tmp_path)
    own, other = authority.files("jobs.example.com"), authority.files("localhost")
    tls = {"SlimFaas__HttpTlsCertificate": own.certificate, "SlimFaas__HttpTlsKey": own.key}
    with node_with_tokens(tmp_path, **tls) as served:
        install(served.port, f"SlimFaas__HttpTlsCertificate={own.certificate.relative_to(tmp_path)}")
        assert "dump" in in_new_shell("list", SLIMJOBS_CA_FILE=own.authority).stdout
        install(served.port, f"SlimFaas__HttpTlsCertificate={other.certificate}")
        assert "no trusted service" in in_new_shell("list", SLIMJOBS_CA_FILE=own.authority).stderr


def test_token_follows_no_redirect_and_no_proxy(install):
    with recorder() as elsewhere, recorder(elsewhere.url) as installed:
        install(installed.server_port)
        in_new_shell("status", no_proxy="", **dict.fromkeys(("http_proxy", "HTTP_PROXY", "ALL_PROXY"), elsewhere.url))
    assert (installed.seen, elsewhere.seen) == ([f"Bearer {TOKEN}"], [])


def test_given_url_gets_no_token_even_if_it_is_the_installed_one(install):
    """Jobs have that URL, and must not become administrators."""
    with recorder() as installed:
        install(installed.server_port)
        in_new_shell("status", "--url", installed.url)
        in_new_shell("status", SLIMJOBS_URL=installed.url)
    assert installed.seen == [None, None]


@pytest.mark.parametrize("variables", [{"SLIMJOBS_TOKEN": OTHER_TOKEN}, {"SLIMJOBS_TOKEN": ""}, {}])
def test_given_token_and_the_tests_own_environment_leave_the_installation_alone(install, monkeypatch, variables):
    addresses = []

    def refuse(address, *_):
        addresses.append(address)
        raise ConnectionRefusedError

    monkeypatch.setattr(socket, "create_connection", refuse)  # the default port may be that of a real service
    install(free_port())
    slimjobs_in_process("status", **variables)
    assert addresses == [("127.0.0.1", 5000)]


def test_program_of_another_user_on_the_port_gets_no_token(install):
    with recorder() as stranger:
        install(stranger.server_port, user="daemon")
        status = in_new_shell("status")
    assert (stranger.seen, status.returncode, "gets no token" in status.stderr) == ([None], 1, True)


def test_stopped_service_is_named(install):
    install(free_port())
    assert "systemctl status slimjobs" in in_new_shell("status").stderr


@pytest.mark.parametrize(("host", "expected"), [("*", "127.0.0.1"), ("::", "[::1]"), ("127.0.0.2", "127.0.0.2")])
def test_drop_in_counts_but_the_settings_win(install, host, expected):
    (folder := install(5050) / "slimjobs.service.d").mkdir()
    (folder / "override.conf").write_text(f'Environment=SlimFaas__HttpPort=1 \\\n "SlimFaas__HttpHost={host}"\n')
    assert read_endpoint(installation.find_installation().node).url == f"http://{expected}:5050"


def test_units_that_were_installed_by_hand_do_not_count(install):
    (install(5050) / "slimjobs.service").write_text("[Service]\nUser=root\n")
    assert installation.find_installation() is None


@pytest.mark.parametrize("has_ipv6", [False, True] if socket.has_dualstack_ipv6() else [False])
def test_peer_is_known_only_while_it_holds_the_connection(has_ipv6):
    host, family = ("::ffff:127.0.0.1", socket.AF_INET6) if has_ipv6 else ("127.0.0.1", socket.AF_INET)
    with (
        socket.create_server((host, port := free_port()), family=family, dualstack_ipv6=has_ipv6) as server,
        socket.create_connection(("127.0.0.1", port)) as connection,
    ):
        with pytest.raises(TimeoutError):
            server_uid(connection, 0)
        with server.accept()[0]:
            assert server_uid(connection, HANG_SECONDS) == os.geteuid()
        with pytest.raises(ConnectionError):
            server_uid(connection, HANG_SECONDS)
