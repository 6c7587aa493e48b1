"""Which webhooks use a proxy, and requests through a real one."""

import json
import socket
import ssl
import subprocess
from base64 import b64encode
from types import SimpleNamespace

import pytest
import trio

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.node.notifications import connection, proxies
from slimjobs.core.node.notifications import sender as sender_module
from slimjobs.core.node.notifications.endpoints import Proxy, WebhookError, load_endpoint
from tests.core.node.notifications.support.proxy import HOST, OTHER_HOST, PASSWORD, USER, resolving_only, tinyproxy
from tests.core.node.notifications.support.receiver import SECRET, TOKEN, receiver, status
from tests.core.node.notifications.support.sender import Sender
from tests.eventlog.transport.support.certificates import Authority
from tests.support.builds import CURRENT
from tests.support.nodes import node
from tests.support.ports import LOOPBACK, free_port
from tests.support.processes import environment, until

BOTH = {"HTTPS_PROXY": "http://proxy.test:3128", "HTTP_PROXY": "http://proxy.test:3128"}


def proxy_for(url, **variables):
    webhook = read_configuration(json.dumps({"Webhooks": {"ops": {"Url": url}}})).configuration.webhooks["ops"]
    return proxies.proxy_for(load_endpoint(webhook), variables)


@pytest.mark.parametrize(
    "host",
    [
        *("localhost", "127.0.0.1", "[::1]", "10.1.2.3", "172.16.0.1", "192.168.1.1", "100.64.0.1", "[fd00::1]"),
        *("[::ffff:10.0.0.1]", "alerts", "alerts.ops.svc", "alerts.ops.svc.cluster.local.", "host.docker.internal"),
    ],
)
def test_internal_host_never_uses_a_proxy(host):
    assert proxy_for(f"https://{host}/", **BOTH) is None
    assert proxy_for(f"http://{host}/", **BOTH) is None


@pytest.mark.parametrize(
    ("host", "direct", "proxied"),
    [
        (HOST, ["*", HOST, "CHAT.test", ".chat.test", "*.chat.test", "a, chat.test:443"], ["hat.test", "chat.test:80"]),
        (f"{HOST}.", ["chat.test", "chat.test."], ["", ",", ".", "10.0.0.0/8"]),
        ("1.2.3.4", ["1.2.3.4", "1.2.3.4:443", "1.2.0.0/16"], ["1.2.3.40", "1.3.0.0/16", "::/0"]),
        ("[2a00::1]", ["2a00::1", "[2a00::1]:443", "2a00::/16"], ["2a00::2", "0.0.0.0/0"]),
    ],
)
def test_no_proxy(host, direct, proxied):
    for name in ("NO_PROXY", "no_proxy"):
        assert [each for each in direct + proxied if proxy_for(f"https://{host}", **BOTH, **{name: each})] == proxied


def test_each_scheme_has_its_variable_and_lower_case_comes_first():
    assert proxy_for(f"http://{HOST}", HTTPS_PROXY="a:1") is None
    assert proxy_for(f"https://{HOST}", HTTP_PROXY="a:1", ALL_PROXY="a:1") is None
    assert proxy_for(f"http://{HOST}", HTTP_PROXY="a") == Proxy("HTTP_PROXY", False, "a", 80, "")
    login = f"Basic {b64encode(b'ada:p@/ss').decode()}"
    chosen = proxy_for(f"https://{HOST}", HTTPS_PROXY="a:1", https_proxy="https://ada:p%40%2Fss@b/")
    assert chosen == Proxy("https_proxy", True, "b", 443, login)


@pytest.mark.parametrize(
    "url", ["socks5://a:hunter2@b:1", "http://a:hunter2@b:x", "http://a:12/hunter2@b", "a:hunter2 @b", "smtp://hunter2"]
)
def test_unusable_url_is_an_error_that_does_not_quote_it(url):
    with pytest.raises(WebhookError, match=r"^HTTPS_PROXY must have the form") as raised:
        proxy_for(f"https://{HOST}", HTTPS_PROXY=url)
    assert "hunter2" not in repr(raised.value)
    assert proxy_for("https://localhost", HTTPS_PROXY=url) is None


@pytest.fixture
def names(monkeypatch, tmp_path):
    """The names that this process resolves to loopback. It asks no name server."""
    known, resolve = {LOOPBACK, "localhost"}, socket.getaddrinfo

    def getaddrinfo(host, *arguments, **keywords):
        if (host.decode() if isinstance(host, bytes) else host) not in known:
            raise socket.gaierror(socket.EAI_NONAME, "unknown")
        return resolve(LOOPBACK, *arguments, **keywords)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.setattr(proxies, "RESOLVER_FILE", tmp_path / "resolv.conf")
    return known


@pytest.fixture
async def sender(names):
    made = Sender()
    yield made
    made.close_idle()


@pytest.fixture
def certificate(tmp_path, monkeypatch):
    files = Authority(tmp_path).files(HOST, "localhost")
    monkeypatch.setenv("SSL_CERT_FILE", str(files.authority))
    connection._tls_context.cache_clear()
    yield files
    connection._tls_context.cache_clear()


async def test_service_of_the_cluster_is_reached_directly(sender, names, monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", f"{LOOPBACK}:{free_port()}")
    proxies.RESOLVER_FILE.write_text("search jobs.svc.k8s.test svc.k8s.test k8s.test\noptions ndots:5\n")
    names |= {"alerts.ops", "alerts.ops.svc.k8s.test", "alerts.ops.svc.k8s.test.", HOST}
    refused = "the proxy in HTTP_PROXY cannot be used: the connection failed: Connection refused"
    with receiver() as server:
        for host, error in (("alerts.ops", ""), ("alerts.ops.svc.k8s.test", ""), (HOST, refused)):
            await sender.configure(Url=f"http://{host}:{server.server_port}")
            assert await sender.error() == error
        assert len(server.requests) == 2


async def test_silent_proxy_is_named(sender, monkeypatch):
    monkeypatch.setattr(sender_module, "TIMEOUT_SECONDS", 0.05)
    with socket.create_server((LOOPBACK, 0)) as silent:
        monkeypatch.setenv("HTTPS_PROXY", f"{LOOPBACK}:{silent.getsockname()[1]}")
        await sender.configure(Url=f"https://{HOST}")
        assert await sender.error() == "no response within 0.05 s through the proxy in HTTPS_PROXY"


@pytest.mark.slow
async def test_https_takes_one_tunnel_and_checks_the_certificate_of_the_webhook(
    sender, certificate, tmp_path, monkeypatch
):
    with tinyproxy(tmp_path) as proxy, receiver(certificate) as server:
        monkeypatch.setenv("HTTPS_PROXY", proxy.url)
        await sender.configure(Url=f"https://{HOST}:{server.server_port}/{TOKEN}", Secret=SECRET)
        assert await sender.error() == ""
        server.response = status(302, f"Location: {server.url}")
        assert await sender.error() == "it responded with status 302, and redirects are not followed"
        assert proxy.requests == [f"CONNECT {HOST}:{server.server_port} HTTP/1.1"]
        assert server.requests[0].verify()["type"] == "run.failed"
        assert "Proxy-Authorization" not in server.requests[0].headers

        await sender.configure(Url=f"https://{OTHER_HOST}:{server.server_port}/{TOKEN}")
        assert await sender.error() == "its certificate was rejected: Hostname mismatch"
        assert len(server.requests) == 2


@pytest.mark.slow
async def test_proxy_may_have_tls_of_its_own(sender, certificate, tmp_path, monkeypatch):
    async def relay(source, sink):
        async for content in source:
            await sink.send_all(content)

    async def pass_on(outer):
        async with await trio.open_tcp_stream(LOOPBACK, proxy.port) as inner, trio.open_nursery() as nursery:
            nursery.start_soon(relay, inner, outer)
            await relay(outer, inner)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate.certificate, certificate.key)
    [listener] = await trio.open_ssl_over_tcp_listeners(0, tls, host=LOOPBACK, https_compatible=True)
    port = listener.transport_listener.socket.getsockname()[1]
    with tinyproxy(tmp_path) as proxy, receiver(certificate) as server:
        monkeypatch.setenv("HTTPS_PROXY", f"https://{USER}:{PASSWORD}@localhost:{port}")
        await sender.configure(Url=f"https://{HOST}:{server.server_port}")
        async with trio.open_nursery() as nursery:
            await nursery.start(trio.serve_listeners, pass_on, [listener])
            assert await sender.error() == ""
            nursery.cancel_scope.cancel()
        assert len(server.requests) == len(proxy.requests) == 1


@pytest.mark.slow
async def test_plain_http_is_forwarded(sender, tmp_path, monkeypatch):
    with tinyproxy(tmp_path, "ConnectPort 443") as proxy, receiver() as server:
        monkeypatch.setenv("http_proxy", proxy.url)
        await sender.configure(Url=f"http://bob:secret@{HOST}:{server.server_port}/{TOKEN}?a=b", Secret=SECRET)
        assert await sender.error() == await sender.error() == ""
        request = server.requests[1]
        assert (request.path, request.verify()["type"]) == (f"/{TOKEN}?a=b", "run.failed")
        assert request.headers["Authorization"] == f"Basic {b64encode(b'bob:secret').decode()}"
        server.response = status(403)
        assert await sender.error() == "it or the proxy in http_proxy responded with status 403"


@pytest.mark.slow
async def test_refusal_names_the_proxy(sender, tmp_path, monkeypatch):
    closed = free_port()
    with tinyproxy(tmp_path, f"ConnectPort {closed}") as proxy:
        address = f"{LOOPBACK}:{proxy.port}"
        for login, url, reason in (
            ("", f"https://{HOST}:{closed}", "407; it needs a user and password"),
            ("", f"http://{HOST}:{closed}", "407; it needs a user and password"),
            (f"{USER}:wrong@", f"https://{HOST}:{closed}", "; it does not accept the user and password"),
            (f"{USER}:{PASSWORD}@", f"https://{HOST}:{free_port()}", "403; let it allow the webhook's host and port"),
            (f"{USER}:{PASSWORD}@", f"https://{HOST}:{closed}", "; it cannot reach the webhook's host"),
        ):
            variable = f"{url.partition(':')[0].upper()}_PROXY"
            monkeypatch.setenv(variable, login + address)
            await sender.configure(Url=url)
            error = await sender.error()
            assert error.startswith(f"the proxy in {variable} refused the request with status ")
            assert error.endswith(reason)


@pytest.mark.slow
@pytest.mark.real_start
def test_node_and_test_message_reach_a_host_that_only_the_proxy_knows(certificate, tmp_path):
    launcher = resolving_only(tmp_path / "of-the-node")
    with tinyproxy(tmp_path) as proxy, receiver(certificate) as server:
        file = tmp_path / "jobs.json"
        webhooks = {
            "chat": {"Url": f"https://{HOST}:{server.server_port}/{TOKEN}", "Secret": SECRET},
            "lost": {"Url": f"https://unknown.chat.test/{TOKEN}", "Secret": SECRET},
        }
        jobs = {"export": {"Command": ["false"], "BackoffLimit": 0, "Notify": list(webhooks)}}
        file.write_text(json.dumps({"Webhooks": webhooks, "Configurations": jobs}))
        check = [*launcher, *CURRENT.program, "check", "--send-test", str(file)]
        checked = subprocess.run(check, env=environment({"HTTPS_PROXY": proxy.url}), capture_output=True, text=True)
        assert [each.json["type"] for each in server.requests] == ["webhook.test"]
        refused = "the proxy in HTTPS_PROXY refused"
        assert refused in checked.stdout + checked.stderr

        settings = {"SlimFaas__JobsConfiguration": "", "SlimFaas__JobsConfigurationFile": file}
        running = node(tmp_path / "data", HTTPS_PROXY=proxy.url, SlimFaas__LogLevel="debug", **settings)
        running.cgroup = SimpleNamespace(launcher=launcher, oom_kills=0)
        with running:
            running.request("POST", "/job/export")
            until(lambda: len(server.requests) == 2, "the notification arrives")
            until(lambda: refused in str(running.get("/attention")), "the refusal is shown")
            running.stop()
        assert server.requests[1].verify()["type"] == "run.failed"
        login = b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        for secret in (PASSWORD, login):
            assert secret not in running.output + checked.stdout + checked.stderr
