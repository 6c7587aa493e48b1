"""`POST /hooks/{job}` on a node: who gets in, what starts a run, and what counts as a repetition."""

import json
import tracemalloc

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.eventlog.events.definitions import Definition, Hook, HookCondition, Source
from slimjobs.http.hooks.payloads import read_values
from slimjobs.http.server.budgets import scanning_bytes
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import SignedInClient, TrustRecorder, signed_in
from tests.http.support.runs import in_status
from tests.support.hook_senders import SECRET, form, github, standard, stripe

SENDERS = {"github": github, "stripe": stripe, "standard": standard}
OTHER_SECRET = "whsec_" + "b3RoZXJz" * 4
PARAMETERS = {"Parameters": {"COMMIT": {"Required": True}, "SIZE": {"Type": "integer", "Default": 1}}}
MAPPING = {"When": {"/ref": "main", "/deleted": "False"}, "Parameters": {"COMMIT": "/after", "SIZE": "/commits/0/size"}}

each_scheme = pytest.mark.parametrize("job", SENDERS)


def push(**changes):
    return json.dumps({"id": "evt_1", "ref": "main", "deleted": False, "after": "abc", **changes}).encode()


@pytest.fixture
async def site(tmp_path):
    """The clients of `signed_in`, an `external` one, and `deliver`, with which that sends a signed request."""
    (file := tmp_path / "secret").write_text(SECRET + "\n")
    plain = {"Image": "a:1", **PARAMETERS}
    jobs = {name: plain | {"Hook": {"Signature": name, "SecretFile": str(file), **MAPPING}} for name in SENDERS}
    jobs["group"] = {"GroupOf": ["plain"], "Hook": jobs["github"]["Hook"], **PARAMETERS}
    jobs |= {"plain": plain, "smoke": plain | {"Hook": MAPPING}}
    jobs["tag"] = plain | {"Hook": jobs["github"]["Hook"] | {"When": {"X-GitHub-Event": "create", "/ref": "main"}}}
    definitions = read_configuration(json.dumps({"Configurations": jobs})).configuration.definitions
    async with (
        node_with_history(tmp_path / "data", definitions.items(), orchestrator := TrustRecorder()) as node,
        signed_in(node, tmp_path) as site,
    ):
        site.external = SignedInClient(site.address, {"x-forwarded-for": "192.0.2.1"})

        async def deliver(job, body, client=site.external, headers=(), age=0, **options):
            signature = SENDERS.get(job, github)(body, at=node.wall_ms // 1000 - age, **options)
            return await client.post(f"/hooks/{job}", body, headers=signature | dict(headers))

        site.deliver, site.secret_file, site.untrusted, site.node = deliver, file, orchestrator.untrusted, node
        yield site


async def runs(site):
    return (await site.admin.get("/runs")).json


async def detail(site, response):
    assert response.status == 202, response.json
    return (await site.admin.get(f"/runs/{response.json['Id']}")).json


async def test_delivery_that_asks_for_a_dry_run_starts_no_run(site):
    assert (await site.admin.post("/hooks/smoke?dryRun=true", push())).status == 400
    assert await runs(site) == []
    assert (await site.admin.post("/hooks/smoke?dryRun=false", push())).status == 202


@each_scheme
async def test_signature_starts_one_untrusted_run_of_a_private_job(site, job):
    body = push(commits=[{"size": 7}], Args=["ignored"])
    run = await detail(site, await site.deliver(job, body, site.address))
    assert run["Parameters"] == {"COMMIT": "abc", "SIZE": "7"}
    assert (run["Caller"]["User"], run["Caller"]["Role"]) == ("(hook)", "trigger")
    await in_status(site.admin, run["Id"], "Running")
    assert site.untrusted == {run["Id"]}

    repeated = body if job == "github" else push(after="changed")
    again = await site.deliver(job, repeated, headers={"idempotency-key": "new", "x-github-delivery": "new"}, age=9)
    assert (again.status, again.json["Id"], again.headers["idempotent-replayed"]) == (202, run["Id"], "true")
    await site.deliver(job, push(id="evt_2"), message="msg_2")
    assert len(await runs(site)) == 2


@each_scheme
async def test_wrong_or_missing_signature_is_refused_from_any_address(site, job):
    for client in (site.external, site.address, site.admin, site.operate_all):
        for body in (push(), b"not JSON"):
            assert (await client.post(f"/hooks/{job}", body)).status == 403
            assert (await site.deliver(job, body, client, secret=OTHER_SECRET)).status == 403
    assert "is missing" in (await site.admin.post(f"/hooks/{job}")).json["detail"]
    if job != "github":
        late = await site.deliver(job, push(), age=3600)
        assert (late.status, "off the node's clock" in late.json["detail"]) == (403, True)
    assert await runs(site) == []


async def test_external_caller_cannot_tell_which_jobs_exist(site):
    responses = [await site.external.post(f"/hooks/{job}", push()) for job in (*SENDERS, "smoke", "plain", "unknown")]
    assert {(each.status, each.json["detail"]) for each in responses} == {(403, responses[0].json["detail"])}
    assert {(await site.admin.post(f"/hooks/{job}")).status for job in ("plain", "unknown")} == {404}


async def test_changed_hook_applies_at_once_and_only_administrators_see_it(site):
    changed = Definition(image="a:1", hook=Hook(when=(HookCondition("/ref", "next"),)))
    declared = {"default": Definition(), "smoke": changed, "plain": Definition(image="a:1", hook=Hook())}
    await site.node.command(
        Configure({name: DeclaredDefinition(job, Source.CONFIGURATION) for name, job in declared.items()})
    )
    assert ((await site.deliver("github", push())).status, (await site.admin.post("/hooks/smoke", push())).status) == (
        403,
        200,
    )
    for target in ("/events", "/changes", "/jobs/status"):
        shown, hidden = await site.admin.get(target), await site.operate_all.get(target)
        assert (shown.status, hidden.status) == (200, 200), target
        assert (b'"next"' in shown.body, b"/ref" in hidden.body) == (True, False), target
    changes = (await site.admin.get("/changes?job=plain")).json
    assert any({"Field": "Hook", "From": None, "To": {}} in each["Fields"] for each in changes)


async def test_secret_is_rotated_and_a_missing_one_lets_nobody_in(site):
    site.secret_file.write_bytes(f"{OTHER_SECRET}\r\n\r\n{SECRET}\r\n".encode("utf-16"))
    for job in SENDERS:
        assert {(await site.deliver(job, push(), secret=each)).status for each in (SECRET, OTHER_SECRET)} == {202}
    assert (await site.deliver("github", push(), secret="")).status == 403
    for lose in (lambda: site.secret_file.write_text("\n"), site.secret_file.unlink):
        lose()
        for secret in (SECRET, ""):
            refused = await site.deliver("github", push(), site.admin, secret=secret)
            assert (refused.status, "SecretFile" in refused.json["detail"]) == (403, True)


async def test_excluded_requests_and_pings_get_a_reason(site):
    for body, headers, reason in [
        (push(ref="other"), {}, "value at /ref does not match"),
        (push(ref=["main"]), {}, "value at /ref does not match"),
        (push(deleted=True), {}, "value at /deleted does not match"),
        (b"[1]", {}, "The body has no value at"),
        (push(), {"x-github-event": "ping"}, "ping"),
        (push(zen="Design for failure.", hook_id=1), {"x-github-event": "push"}, "ping"),
    ]:
        response = await site.deliver("github", body, headers=headers)
        assert (response.status, reason in response.json["Reason"]) == (200, True), response.json
    assert await runs(site) == []


async def test_event_header_tells_equal_bodies_apart(site):
    for body, headers, reason in [
        (push(), {"x-github-event": "delete"}, "header X-GitHub-Event does not match"),
        (push(), {"x-gitea-event": "create"}, "no header X-GitHub-Event"),
        (push(ref="other"), {"x-github-event": "create"}, "value at /ref does not match"),
    ]:
        response = await site.deliver("tag", body, headers=headers)
        assert (response.status, reason in response.json["Reason"]) == (200, True), response.json
    assert await runs(site) == []
    assert (await site.deliver("tag", push(), headers={"x-github-event": "create"})).status == 202


async def test_svix_headers_are_standard_and_only_the_signed_id_counts(site):
    signed = standard(push(), at=site.node.wall_ms // 1000)
    svix = {name.replace("webhook", "svix"): value for name, value in signed.items()}
    assert (await site.external.post("/hooks/standard", push(after="other"), headers=svix)).status == 403
    for headers in (svix, svix | {"webhook-id": "new"}, signed | {"svix-id": "new", "svix-signature": "v1,a"}):
        assert (await site.external.post("/hooks/standard", push(), headers=headers)).status == 202
    assert len(await runs(site)) == 1


async def test_sender_with_a_signature_learns_what_is_invalid(site):
    for body, error in [
        (b"{", "must be JSON"),
        (b"payload=%", "must be JSON"),
        (push(id=None), "string as its 'id'"),
        (push(after=None), "no value at /after"),
        (push(after={"a": 1}), "a string"),
        (push(after="a\0"), "NUL"),
        (push().replace(b"abc", b"\xff"), "UTF-8"),
        (push(after="a" * 20_000), "the limit is 16384"),
        (push(after="a" * 500_000), "the limit is 16384"),
        (push(commits=[{"size": 1.5}]), "whole number"),
    ]:
        response = await site.deliver("stripe", body)
        assert (response.status, error in response.json["detail"]) == (400, True), response.json
    assert await runs(site) == []


async def test_body_may_be_as_large_as_a_batch(site):
    body = push().ljust(1 << 20)
    assert (await site.deliver("github", body)).status == 202
    assert (await site.deliver("github", body + b" ")).status == 413


async def test_form_is_decoded_across_chunks(site):
    for padding in range(3):
        text = "a" * padding + "&" * 6000 + " +%41é"
        run = await detail(site, await site.deliver("github", form(push(after=text))))
        assert run["Parameters"]["COMMIT"] == text


async def test_sender_may_come_through_a_tunnel_or_a_proxy_without_a_user(site):
    tunnel = await site.deliver("github", push(), site.address, {"origin": "https://jobs.example.com"})
    assert (tunnel.status, (await site.deliver("github", push(), site.proxy)).status) == (202, 202)


async def test_items_of_a_group_inherit_the_parameters_and_are_untrusted(site):
    await detail(site, await site.deliver("group", push()))
    [item] = (await site.admin.get("/job/plain")).json
    await in_status(site.admin, item["Id"], "Running")
    assert (await site.admin.get(f"/runs/{item['Id']}")).json["Parameters"]["COMMIT"] == "abc"
    assert site.untrusted == {item["Id"]}


async def test_retry_stays_untrusted(site):
    run = (await site.deliver("github", push())).json["Id"]
    await site.admin.post(f"/runs/{run}/cancel")
    await in_status(site.admin, run, "Failed")
    retry = await detail(site, await site.admin.post(f"/runs/{run}/retry"))
    await in_status(site.admin, retry["Id"], "Running")
    assert retry["Id"] in site.untrusted


async def test_unsigned_hook_repeats_only_by_idempotency_key(site):
    keyed = {"idempotency-key": "a"}
    for headers in ({}, {}, keyed, keyed):
        assert (await site.trigger.post("/hooks/Smoke/", push(), headers=headers)).status == 202
    assert len(await runs(site)) == 3
    assert (await site.trigger.post("/hooks/smoke", push(after="other"), headers=keyed)).status == 422
    assert (await site.trigger.post("/hooks/smoke", push(), headers={"idempotency-key": "a b"})).status == 400


@pytest.mark.parametrize("encode", [bytes, form])
async def test_reading_takes_no_more_than_is_reserved(encode):
    body = encode(push(commits=[{"": []}] * 20_000))
    tracemalloc.start()
    try:
        assert (await read_values(body, ["/after", "/commits/0/size"])).keys() == {"/after"}
        assert tracemalloc.get_traced_memory()[1] < scanning_bytes(body)
    finally:
        tracemalloc.stop()
