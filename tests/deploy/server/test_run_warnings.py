"""What a real node says about runs that it accepts, but that will not do what was meant."""

import pytest

from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow

EMPTY = "the secret file of PW is empty"


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    root = tmp_path_factory.mktemp("warnings")
    (root / "USER").write_text("shop\n")
    (root / "PW").touch()
    plain = {"Command": ["sh", "-c", 'echo done; printf %s "$0" > "$SLIMFAAS_RESULT_FILE"'], "KeepResult": True}
    variables = [{"name": name, "valueFrom": {"file": str(root / name)}} for name in ("USER", "PW")]
    dump = {**plain, "Environments": variables, "Visibility": "Public", "TtlSecondsAfterFinished": 3600}
    jobs = {"plain": plain, "dump": dump, "sized": {**plain, "Resources": {"Limits": {"memory": "1Gi"}}}}
    with node(root / "data", jobs | {"all": {"GroupOf": ["plain", "sized"]}}) as running:
        yield running.ready()


def post(served, path, **body):
    return served.request("POST", path, body).json()


def test_masked_result_is_marked(served):
    ended = post(served, "/job/dump?wait=60", Args=["s3://shop-dumps"])
    assert (ended["Result"], ended["ResultMasked"]) == ("s3://***-dumps", True)
    assert served.client.get(ended["Id"]).result_masked
    assert served.request("GET", f"/runs/{ended['Id']}").json()["ResultMasked"]
    for job, result in (("dump", "42"), ("plain", "***")):
        ended = post(served, f"/job/{job}?wait=60", Args=[result])
        assert (ended["Result"], "ResultMasked" in ended) == (result, False)


def test_command_prints_the_warnings_beside_the_output(served):
    printed = slimjobs("run", "--url", served.url, "--logs", "dump", "shop")
    assert (printed.returncode, printed.stdout) == (0, "done\n")
    assert (printed.stderr.count(EMPTY), printed.stderr.count("masked")) == (1, 1)


def test_only_administrators_see_the_warnings_of_attempts(served):
    run = post(served, "/job/dump?wait=60")["Id"]
    for path in (f"/job/dump/{run}", f"/runs/{run}"):
        assert served.request("GET", path).json()["Warnings"] == [EMPTY]
        external = served.request("GET", path, headers={"X-Forwarded-For": "192.0.2.1"})
        assert (external.status, EMPTY.encode() in external.content) == (200, False)


@pytest.mark.parametrize("route", ["job", "dry-run"])
def test_group_warns_of_null_items_and_of_a_key_without_a_cap(served, route):
    for body, text in (({"items": None}, "Items is null"), ({"ConcurrencyKey": "acme"}, "limits nothing")):
        [warning] = post(served, f"/{route}/all", **body)["Warnings"]
        assert text in warning
        assert "Warnings" not in post(served, f"/{route}/plain", **body)
    assert "Warnings" not in post(served, f"/{route}/all")


@pytest.mark.parametrize("route", ["job", "dry-run"])
def test_memory_of_items_gets_one_warning_that_names_only_the_group(served, route):
    items = [{"Name": "plain"}, *[{"Name": "sized", "Resources": {"Limits": {"memory": "512m"}}}] * 2]
    [warning] = post(served, f"/{route}/all", Items=items)["Warnings"]
    assert ("512Mi" in warning, "sized" in warning) == (True, False)
