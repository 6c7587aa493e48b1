"""The Python values that the client takes, and its errors for the others."""

import pickle
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import pytest

from slimjobs.client import Client, InvalidArgument, RequestInvalid, RetryCount, WaitTimeout
from tests.support.nodes import node

ORDER = UUID("12345678-1234-5678-1234-567812345678")
MINUTE = timedelta(minutes=1)
RUN = f"echo/{'a' * 16}"


@pytest.fixture(scope="module")
def client(connect, tmp_path_factory):
    jobs = {"echo": {"Command": ["sh", "-c", 'echo "$@" $ORDER $FILE $SLIMFAAS_JOB_PATH', "sh"]}}
    with node(tmp_path_factory.mktemp("values") / "data", jobs) as running:
        yield connect(running.url, timeout=MINUTE, connect_timeout=MINUTE, retry_seconds=MINUTE)


def test_paths_and_uuids_are_sent_as_text(client):
    run = client.trigger("echo", [Path("in.csv"), ORDER], env={"ORDER": ORDER, "FILE": Path("/a")}, path=Path("b/c"))
    assert client.wait(run, MINUTE).args == ("in.csv", str(ORDER))
    assert client.logs(run) == f"in.csv {ORDER} {ORDER} /a b/c\n"
    assert [each.ref for each in client.runs(search=ORDER)] == [run]
    [created] = client.request("POST", "/jobs", [{"Name": "echo", "Args": [Path("x")]}], {"Idempotency-Key": 5}).body
    assert client.get(created["Id"]).args == ("x",)


@pytest.mark.parametrize("key", [ORDER, 17, 0, Path("in.csv")], ids=repr)
def test_key_equals_its_text(client, key):
    assert client.dry_run("echo", key=key).job == "echo"
    run = client.trigger("echo", key=key)
    assert client.trigger("echo", key=str(key)) == run


def test_timedelta_is_taken_for_seconds(client):
    run = client.trigger("echo", not_before=60 * MINUTE, overrides={"TtlSecondsAfterFinished": MINUTE / 2})
    assert client.get(run).definition["TtlSecondsAfterFinished"] == 30
    with pytest.raises(WaitTimeout):
        client.wait(run, timedelta(milliseconds=10))
    assert b"".join(client.stream("/ready", timeout=MINUTE))


def test_set_is_sent_in_one_order_with_a_warning(connect, client):
    warnings = []
    sent = connect(client.url, on_warning=warnings.append).dry_run("echo", set("hgfedcba")).definition["Args"]
    assert sent == list("abcdefgh")
    assert ["args is a set" in each for each in warnings] == [True]


def test_values_of_the_release_stay_valid(client):
    def sent(args, **options):
        return client.dry_run("echo", args, **options).definition["Args"]

    assert sent([42, 1.5, True]) == ["42", "1.5", "true"]
    assert sent(iter("ab")) == sent(("a", "b")) == sent({"a": 1, "b": 2}.keys()) == ["a", "b"]
    assert sent({"a"}, path=b"in", not_before="2001-01-01T00:00Z", overrides=[], env={}) == ["a"]
    assert sent({}, path=False) == sent([])
    assert list(client.runs(until=date(2001, 1, 1))) == list(client.runs(search=Decimal("7.25"))) == []
    with pytest.raises(RequestInvalid):
        sent([None])


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda client: client.trigger("echo", {"customer": 42}), r"args must be a list.*json\.dumps"),
        (lambda client: client.dry_run("echo", {"customer": 42}), "args must be a list"),
        (lambda client: client.trigger("echo", bytearray(b"ab")), "args must be a list"),
        (lambda client: client.trigger("echo", Path("in.csv")), "args must be a list of strings, not PosixPath"),
        (lambda client: client.trigger("echo", 42), "args must be a list of strings, not int"),
        (lambda client: client.trigger("echo", ["a", date(2027, 3, 1)]), r"args\[1\] must be .*, not date"),
        (lambda client: client.trigger("echo", env=["A=b"]), "env must be a mapping, not list"),
        (lambda client: client.trigger("echo", env={"A": b"b"}), r"env\['A'\] must be .*, not bytes"),
        (lambda client: client.trigger("echo", overrides="A"), "overrides must be a mapping, not str"),
        (lambda client: client.trigger("echo", overrides={(1, 2): 3}), "a key of overrides must be a string"),
        (lambda client: client.trigger("echo", priority=MINUTE), "priority must be .*, not timedelta"),
        (lambda client: client.trigger("echo", path=["a"]), "path must be a string, not list"),
        (lambda client: client.trigger("echo", key=("a", 1)), "key must be a string, not tuple"),
        (lambda client: client.trigger("echo", key=True), "key must be a string, not bool"),
        (lambda client: client.trigger("echo", not_before=date(2027, 3, 1)), "not_before needs a time of day"),
        (lambda client: client.trigger(None), "job must be a string, not None"),
        (lambda client: client.get(None), "run must be .*, not None"),
        (lambda client: client.cancel(ORDER), "run must be .*, not UUID"),
        (lambda client: client.wait(RUN, "5"), "timeout must be a number of seconds or a timedelta, not str"),
        (lambda client: client.wait(RUN, float("nan")), "timeout must be a number"),
        (lambda client: client.runs(limit="5"), "limit must be a whole number, not str"),
        (lambda client: client.runs(limit=-1), "limit must be 0 or more"),
        (lambda client: client.runs(search=["a", "b"]), "search must be one value, not list"),
        (lambda client: client.runs(status=1), "status must be a string or a list of strings, not int"),
        (lambda client: client.runs(status=[None]), "status must be a string, not None"),
        (lambda client: client.delete_runs(ids=17), "ids must be a run or a list of runs, not int"),
        (lambda client: client.pause_queue("echo", until=date(2027, 3, 1)), "until needs a time of day"),
        (lambda client: client.pause_queue("echo", reason=OSError()), "reason must be .*, not OSError"),
        (lambda client: client.limit_queue("echo", Decimal(1)), "slots must be .*, not Decimal"),
        (lambda client: client.events(after=1.5), "after must be a string, not float"),
        (lambda client: client.request("POST", "/jobs", [{1, 2}]), r"body\[0\] must be .*, not set"),
        (lambda client: client.request("GET", "/runs?q=a b"), "path must be escaped"),
        (lambda client: client.stream("/runs?q=é"), "path must be escaped"),
        (lambda client: client.request("GET", "/ready", None, {"A": None}), "the header A must be a string, not None"),
        (lambda _: Client(5000), "url must be a string or a list of strings, not int"),
        (lambda _: Client([5000]), "url must be http://HOST:PORT"),
        (lambda client: Client(client.url, token=Path("token")), "token must be a string or a function"),
        (lambda client: Client(client.url, token=lambda: None).dry_run("echo"), "token must be .*, not None"),
        (lambda client: Client(client.url, ca_file=True), "ca_file must be a path, not bool"),
        (lambda client: Client(client.url, retry_seconds=None), "retry_seconds must be a number of seconds"),
    ],
)
def test_other_type_is_refused_by_name(client, call, message):
    with pytest.raises(InvalidArgument, match=f"^{message}"):
        call(client)


def test_retry_count_is_a_number_that_pickles():
    count = pickle.loads(pickle.dumps(RetryCount(1, 2, 3)))
    assert (count + 1, f"{count}", count.skipped_retried, count.skipped_cancelled) == (2, "1", 2, 3)
