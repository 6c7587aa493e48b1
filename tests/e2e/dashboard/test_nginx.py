"""The recipe for signing in works as printed, with nginx and a browser. Only its ports are replaced.

It runs with Debian's nginx and a stand-in for oauth2-proxy. Before a release, it also runs with a recent nginx and the
real oauth2-proxy.
"""

import grp
import json
import os
import pwd
import re
import shlex
from contextlib import closing
from types import SimpleNamespace

import pytest
from playwright.sync_api import expect

from slimjobs.client import Client, Connector
from slimjobs.http.middleware.proxies import HIDDEN_PROXY
from slimjobs.http.middleware.trust import UNKNOWN_USER
from slimjobs.http.routes.triggers.hooks import HOOK_REFUSED
from tests.e2e.dashboard.support.browser import confirm, press, visit
from tests.e2e.dashboard.support.oauth2_proxy import PROGRAMS, oauth2_proxy
from tests.e2e.dashboard.support.sign_in_service import sign_in_service
from tests.e2e.support.nginx import NGINX, shell
from tests.support.documents import read
from tests.support.nodes import node
from tests.support.ports import free_port, free_ports
from tests.support.processes import until
from tests.support.transcripts import Transcript, saved_files

PAGE = "docs/recipes/sign-in.md"
# The default log folder and group of this build do not exist on Debian.
RECENT_NGINX = f"""{PROGRAMS}/sbin/nginx -e stderr -p "$PWD" -c nginx.conf -g 'daemon off; user nobody nogroup;'"""

pytestmark = pytest.mark.usefixtures("failing_requests")  # the page for signing in has the status 403


@pytest.fixture(scope="module", params=["stand-in", pytest.param("real", marks=pytest.mark.release_check)])
def site(request):
    is_real = request.param == "real"
    flags = shlex.split(" ".join(re.findall(r"`(--[^`]+)`", read(PAGE).partition("```")[0])))
    transcript, (node_port, port) = Transcript(PAGE), free_ports(2)
    with oauth2_proxy(flags) if is_real else sign_in_service() as sign_in_port:
        ports = {"5000": node_port, "8080": port, "4180": sign_in_port}

        def localise(text):
            return re.sub("|".join(ports), lambda found: str(ports[found[0]]), text)

        script = localise(transcript.script).replace("\nkill ", "\ntouch ready; read\nkill ")
        if is_real:
            assert NGINX in script
            script = script.replace(NGINX, RECENT_NGINX)
        files = {name: localise(text) for name, text in saved_files(PAGE).items()}
        with shell(script, files, port, SlimFaas__Orchestrator="Process", SlimFaas__HttpPort=str(node_port)) as started:
            until((started.directory / "ready").exists, "the recipe has started both servers")
            yield SimpleNamespace(
                url=f"http://127.0.0.1:{port}/slimjobs/",
                other_origin=f"http://127.0.0.1:{sign_in_port}/",
                is_real=is_real,
                log=started.directory / "node.log",
            )
    transcript.check(started.output)


def reads_up_to(site, **fields):
    """Wait until the recipe's node has logged a read with these fields. Returns all reads that it has logged."""

    def logged():
        messages = map(json.loads, site.log.read_text().split("\n")[:-1])
        reads = [each for each in messages if each["event"] == "read"]
        return any(fields.items() <= each.items() for each in reads) and reads

    return until(logged, f"a read with {fields} is logged")


def sign_in(page, site, user):
    page.goto("about:blank")
    page.context.clear_cookies()
    page.goto(site.url)
    choose_user(page, site, user)


def choose_user(page, site, user):
    if site.is_real:
        press(page, "Sign in with OpenID Connect")
    page.get_by_role("link", name=user).click()
    expect(page.get_by_role("banner")).to_contain_text(f"{user}@example.com")


def test_operator_triggers_follows_and_cancels_under_their_name(page, site):
    sign_in(page, site, "bob")
    expect(page.get_by_role("main")).to_contain_text("report-daily")
    assert "payroll" not in page.content()
    visit(page, f"{site.url}#/report-daily")
    press(page, "Trigger")
    confirm(page, "Trigger")
    [run] = page.request.get(f"{site.url}job/report-daily").json()
    visit(page, f"{site.url}#/report-daily/{run['Id']}")
    expect(page.get_by_role("log")).to_contain_text("collecting")  # while the job still runs
    press(page, "Cancel")
    confirm(page, "Cancel run")
    schedule = page.request.post(f"{site.url}job-schedules/report-daily", data={"Schedule": "0 0 29 2 *"}).json()

    sign_in(page, site, "alice")
    caller = page.request.get(f"{site.url}runs/{run['Id']}").json()["Caller"]
    assert (caller["User"], caller["Role"]) == ("bob@example.com", "operate")
    visit(page, f"{site.url}#/report-daily/schedules/{schedule['Id']}")
    expect(page.get_by_role("main")).to_contain_text("(user bob@example.com)")
    # Messages keep their order. Once this last read is in the log, so are all earlier ones.
    last = f"job/payroll/{page.request.post(f'{site.url}job/payroll?wait=60').json()['Id']}/logs"
    assert page.request.get(site.url + last).status == 200
    reads = reads_up_to(site, path=f"/{last}")
    assert {each["user"] for each in reads if run["Id"] in each["path"]} == {"bob@example.com"}


def test_member_of_200_groups_gets_the_role_of_the_last(page, site):
    if not site.is_real:  # oauth2-proxy keeps the groups and tokens in cookies of this size
        page.context.add_cookies([{"name": f"part{each}", "value": "x" * 4000, "url": site.url} for each in range(7)])
    page.goto(site.url)
    choose_user(page, site, "dave")
    assert sum(len(each["value"]) for each in page.context.cookies()) > 20_000
    assert page.request.get(f"{site.url}whoami").json()["Role"] == "operate"


def test_ended_session_is_named_and_a_reload_signs_in_again(page, site):
    sign_in(page, site, "bob")
    visit(page, f"{site.url}#/report-daily")
    page.context.clear_cookies()
    expect(page.locator("#warning")).to_be_visible()
    assert "Your session has probably ended" in page.locator("#warning").inner_text()
    expect(page.get_by_role("banner")).to_contain_text("Signed out")
    page.reload()
    choose_user(page, site, "bob")
    expect(page.get_by_role("banner")).to_contain_text("Live")


def test_link_to_a_view_outlasts_the_sign_in(page, site):
    page.goto(f"{site.url}#/report-daily")
    choose_user(page, site, "bob")
    expect(page.get_by_role("heading", level=1)).to_contain_text("report-daily")


def test_reader_gets_no_actions_and_no_word_of_an_address(page, site):
    sign_in(page, site, "carol")
    visit(page, f"{site.url}#/report-daily")
    expect(page.get_by_role("heading", level=1)).to_contain_text("report-daily")
    expect(page.get_by_role("button", name="Trigger")).to_have_count(0)
    press(page.get_by_role("banner"), "Sign in")
    expect(page.get_by_role("dialog").locator("p").first).to_contain_text("carol@example.com has the role read.")


def test_visitor_without_a_role_is_told_why(page, site):
    sign_in(page, site, "guest")
    expect(page.get_by_role("banner")).to_contain_text("Public jobs only")
    expect(page.get_by_role("main")).not_to_contain_text("report-daily")
    press(page.get_by_role("banner"), "Sign in")
    page.get_by_text("Why do I need one?").click()
    expect(page.get_by_role("dialog")).to_contain_text(UNKNOWN_USER)


def test_action_after_the_session_has_ended_says_so_and_works_after_a_sign_in_elsewhere(context, page, site):
    sign_in(page, site, "alice")
    visit(page, f"{site.url}#/payroll")
    before = len(page.request.get(f"{site.url}job/payroll").json())
    press(page, "Trigger")
    expect(page.get_by_role("dialog")).to_be_visible()
    context.clear_cookies()
    press(page.get_by_role("dialog"), "Trigger")
    expect(page.get_by_role("dialog")).to_contain_text("Your session has probably ended")
    with closing(context.new_page()) as other:
        sign_in(other, site, "alice")
    confirm(page, "Trigger")
    assert len(page.request.get(f"{site.url}job/payroll").json()) == before + 1


def test_open_page_forgets_what_the_previous_visitor_saw(context, page, site):
    sign_in(page, site, "alice")
    expect(page.get_by_role("main")).to_contain_text("payroll")
    context.clear_cookies()
    expect(page.locator("#session")).to_contain_text("Signed out")
    with closing(context.new_page()) as other:
        sign_in(other, site, "carol")
    expect(page.get_by_role("banner")).to_contain_text("carol@example.com")
    expect(page.get_by_role("main")).to_contain_text("report-daily")
    assert "payroll" not in page.content()


def test_responses_of_other_proxies_tell_an_ended_session_from_an_outage(page, tmp_path):
    with node(tmp_path) as served:
        visit(page, served.url)
        for response, state in [
            ({"status": 302, "headers": {"Location": "/"}}, "Signed out"),
            ({"status": 502, "body": "Bad Gateway"}, "Offline"),
            ({"status": 401, "json": {}}, "Signed out"),
        ]:
            page.route("**/log/index*", lambda route, _, response=response: route.fulfill(**response))
            expect(page.get_by_role("banner")).to_contain_text(state)
        page.unroute("**/log/index*")
        expect(page.get_by_role("banner")).to_contain_text("Live")


def test_cache_gives_nobody_the_responses_of_an_administrator(page, site):
    sign_in(page, site, "alice")
    run = page.request.post(f"{site.url}job/payroll?wait=60").json()["Id"]
    paths = [f"job/payroll/{run}/logs", f"job/payroll/{run}?wait=0.01", "job/payroll", "runs?format=csv&job=payroll"]
    urls = [site.url + path for path in (*paths, "cluster", "cluster/backup")]
    assert {page.request.get(url).status for url in urls} == {200}
    assert "payroll" in page.request.get(f"{site.url}metrics").text()
    assert reads_up_to(site, what="backup")
    for user in ("carol", "guest"):
        sign_in(page, site, user)
        assert {page.request.get(url).status for url in urls} == {403}
        assert "payroll" not in page.request.get(f"{site.url}metrics").text()


def test_visitors_cannot_choose_their_name_or_groups(page, site):
    claims = {"X-Auth-Request-Email": "alice@example.com", "X-Auth-Request-Groups": "ops"}
    assert page.request.get(f"{site.url}whoami", headers=claims).status == 403
    for user, role in [("guest", None), ("carol", "read")]:
        sign_in(page, site, user)
        shown = page.request.get(f"{site.url}whoami", headers=claims).json()
        assert (shown["Name"], shown["Role"]) == (f"{user}@example.com", role)


def test_hooks_reach_the_node_without_a_sign_in_and_without_a_role(page, site):
    response = page.request.post(f"{site.url}hooks/payroll", headers={"X-Auth-Request-Email": "alice@example.com"})
    assert (response.status, response.json()["detail"]) == (403, HOOK_REFUSED.detail)


def test_page_of_another_origin_cannot_use_the_cookie(page, site):
    sign_in(page, site, "alice")
    page.goto(site.other_origin)
    page.set_content(f'<form method="post" action="{site.url}job/payroll"><button>Send</button></form>')
    with page.expect_response(f"{site.url}job/payroll") as sent:
        press(page, "Send")
    assert (sent.value.status, sent.value.headers["content-type"]) == (403, "application/problem+json")


def test_links_lead_through_the_proxy(page, site):
    class WithCookie(Connector):
        def credentials(self, connection):
            return {"Cookie": "; ".join(f"{each['name']}={each['value']}" for each in page.context.cookies())}

    sign_in(page, site, "alice")
    origin = site.url.removesuffix("/slimjobs/")
    created = [page.request.post(f"{site.url}job/payroll") for _ in range(2)]
    ids = [page.request.get(origin + each.headers["location"]).json()["Id"] for each in reversed(created)]
    [link] = re.findall(r'<([^>]+)>; rel="next"', page.request.get(f"{site.url}runs?limit=1").headers["link"])
    assert page.request.get(origin + link).json()[0]["Id"] == ids[1]
    pages = Client(site.url, connector=WithCookie(None, None)).transport.pages("/runs?limit=1")
    assert [each["Id"] for each in pages][:2] == ids


def role_through_bare_proxy(served, nginx, directives=""):
    port = free_port()
    head = saved_files(PAGE)["nginx.conf"].partition("listen")[0]
    server = f"listen 127.0.0.1:{port}; {directives} location / {{ proxy_pass {served.url}; }}"
    script = f"{nginx} & read; kill $!; wait"
    with shell(script, {"nginx.conf": f"{head} {server} }} }}"}, port):
        return Client(f"http://127.0.0.1:{port}").request("GET", "/whoami").body["Role"]


@pytest.mark.parametrize(
    "nginx",
    [pytest.param(NGINX, id="debian"), pytest.param(RECENT_NGINX, marks=pytest.mark.release_check, id="recent")],
)
def test_bare_proxy_is_external_without_trusted_networks(tmp_path, nginx):
    with node(tmp_path, SlimFaas__TrustedNetworks="none") as served:
        assert role_through_bare_proxy(served, nginx) is None


def as_own_user(nginx):
    """The command with workers of the node's own user. Under root, they would be another one, and so be external."""
    user, group = pwd.getpwuid(os.geteuid()).pw_name, grp.getgrgid(os.getegid()).gr_name
    return re.sub("daemon off;[^']*", f"daemon off; user {user} {group};", nginx)


def test_bare_proxy_of_the_nodes_user_with_http_1_0_is_reported(tmp_path):
    older_defaults = "proxy_http_version 1.0; proxy_set_header Connection close;"  # before nginx 1.29.7
    with node(tmp_path) as served:
        assert role_through_bare_proxy(served, as_own_user(NGINX), older_defaults) == "admin"
        served.expect_log("new problem", problem=HIDDEN_PROXY)
        assert HIDDEN_PROXY in served.client.request("GET", "/jobs/status").body["Problems"]


@pytest.mark.release_check
def test_recent_bare_nginx_of_the_nodes_user_passes_on_its_role_unnoticed(tmp_path):
    with node(tmp_path) as served:
        assert role_through_bare_proxy(served, as_own_user(RECENT_NGINX)) == "admin"
        assert HIDDEN_PROXY not in served.client.request("GET", "/jobs/status").body["Problems"]
