"""`Webhooks` and `Notify`: their forms, and errors that never quote a credential."""

import json

import jsonschema_rs
import msgspec
import pytest
import yaml

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.configuration.schema.document import configuration_schema
from slimjobs.core.configuration.settings.setting_types import BASE_URL
from slimjobs.core.node.configuration.task import proposal
from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import CronJob, found_definition
from slimjobs.eventlog.events.definitions import JOB_OUTCOMES, Subscription
from slimjobs.eventlog.events.levels import blocking, encode

FAILED, SUCCEEDED, SKIPPED, FIRST_FAILURE, OVERDUE, RECOVERED, CANCELLED = JOB_OUTCOMES
HIDDEN = "S3CRET"
URL = f"https://localhost/{HIDDEN}"
KEY = HIDDEN * 6


def text(webhook=None, notify=("ops",)):
    webhooks = {"ops": {"Url": URL} if webhook is None else webhook}
    return json.dumps({"Webhooks": webhooks, "Configurations": {"job": {"Notify": notify}}})


def annotated(value, **others):
    metadata = {"name": "job", "annotations": {"SlimFaas/Job": "true", "SlimFaas/Notify": value}}
    metadata["annotations"] |= {f"SlimFaas/{key}": text for key, text in others.items()}
    return found_definition(
        msgspec.json.decode(json.dumps({"metadata": metadata, "spec": {"suspend": True}}), type=CronJob)
    )


@pytest.mark.parametrize(
    ("entry", "on"),
    [
        ("ops", (FAILED,)),
        ({"webhook": "ops"}, (FAILED,)),
        ("ops:Cancelled", (CANCELLED,)),
        ("ops:ScheduleSkipped+Succeeded", (SUCCEEDED, SKIPPED)),
        ({"Webhook": "ops", "On": ["Succeeded", "Failed", "Failed"]}, (FAILED, SUCCEEDED)),
    ],
)
def test_notify_forms(entry, on):
    assert read_configuration(text(notify=[entry])).configuration.definitions["job"].notify == (
        Subscription("ops", on),
    )


def test_on_survives_yaml_1_1():
    converted = text(notify=yaml.safe_load("[{Webhook: ops, On: [Succeeded]}]"))
    assert '"true"' in converted
    assert read_configuration(converted).configuration.definitions["job"].notify == (Subscription("ops", (SUCCEEDED,)),)
    jsonschema_rs.validate(configuration_schema(), json.loads(converted))


def test_cancelled_needs_level_7():
    job = read_configuration(text(notify=["ops:Cancelled"])).configuration.definitions["job"]
    assert [(each.name, each.level) for each in blocking(job, 6)] == [("On: Cancelled", 7)]


def test_proposal_has_only_names_and_needs_level_2():
    one = read_configuration(text({"Url": URL, "Secret": f"whsec_{KEY}"})).configuration
    other = read_configuration(text({"UrlFile": "url", "Format": "Slack"})).configuration
    assert encode(proposal(one)) == encode(proposal(other))
    assert HIDDEN not in repr(one)
    assert [each.name for each in blocking(proposal(one), 1)] == ["Notify"]


@pytest.mark.parametrize(
    ("source", "message"),
    [
        (text({}), 'exactly one of "Url", "UrlFile" or "UrlVariable"'),
        (text({"Url": URL, "UrlFile": "a"}), "exactly one of"),
        (text({"Url": URL, "Secret": KEY, "SecretFile": "a"}), "at most one of"),
        (text({"Url": f"ftp://{HIDDEN}"}), "http, https, smtp or smtps URL"),
        (text({"Url": f"localhost/{HIDDEN}"}), "http, https, smtp or smtps URL"),
        (text({"Url": f"http://localhost:{HIDDEN}"}), "valid host and port"),
        (text({"Url": f"http://[{HIDDEN}]/"}), "valid host and port"),
        (text({"Url": f"{URL}\r\nA: b"}), "no spaces"),
        (text({"Url": URL, "Secret": HIDDEN}), "24 to 64 bytes in base64"),
        (text({"Url": URL, "Secret": f"{KEY}é"}), "24 to 64 bytes in base64"),
        (text({"Url": URL, "Secret": ""}), "24 to 64 bytes in base64"),
        (text({"UrlFile": URL}), "the name of a file"),
        (text({"UrlVariable": URL}), "the name of a variable"),
        (text({"Url": URL, "Format": KEY}), '"Standard" or "Slack"'),
        (text({"Url": URL, "Secrets": KEY}), "unknown key 'Secrets'"),
        (text({"Url": URL, f"{HIDDEN}@example.com": None}), "put text that contains ',' in quotes"),
        (text({"Url": URL, "OutputLines": 5}), "needs 'Faults'"),
        (text({"Url": URL, "Faults": "billing-*"}), "a list of job patterns such as [billing-*]"),
        (text({"Url": URL, "Faults": URL}), "a list of job patterns"),
        (text({"Url": URL, "Faults": []}), "1 to 100 job patterns"),
        (text({"Url": URL, "Faults": ["job"] * 101}), "1 to 100 job patterns"),
        *((text({"Url": URL, "Faults": [each]}), "with '*' for any") for each in (URL, "a b", "job?", "[ab]", "")),
        (text({"Url": URL, "Faults": "always"}), "true or false"),
        (text({"Job": "send", "Faults": "billing-*"}), "a list of job patterns"),
        (text({"Job": "send", "OutputLines": 5}), "needs 'Faults'"),
        (text({"Url": URL, KEY: 1}), "unknown key"),
        (text({URL: 1}), "unknown key"),
        (text(URL), "expected an object"),
        (text(KEY), "expected an object"),
        (json.dumps({"Webhooks": {URL: {}}}), "a webhook's name"),
        (json.dumps({"Webhooks": [URL]}), "expected an object"),
        (json.dumps({"Webhooks": {f"w{n}": {"Url": URL} for n in range(17)}}), "at most 16"),
        (f'{{"Webhooks": {{"ops": {{"Secret": {KEY}}}}}}}', "Expecting value"),
        (f'{{"Webhooks": {{"ops": {{"Secret": "a" {KEY}}}}}}}', "Expecting ','"),
        (f'{{"Hooks": {{"ops": {{"{URL}", "Secret": whsec_{KEY}}}}}}}', "Expecting ':'"),
        (f'{{"Hooks": {{"ops": {{"{URL}": whsec_{KEY}}}}}}}', "Expecting value"),
        (text(notify=URL), "expected an array"),
        (text(notify=[URL]), "never a URL"),
        (text(notify=[{"Url": URL}]), "unknown key 'Url'"),
        (text(notify=[{"Webhook": "ops", "On": [URL]}]), "outcomes"),
        (text(notify=[{"Webhook": "ops", "On": []}]), "outcomes"),
        *(
            (text(notify=[{"Webhook": "ops", "OutputLines": lines}]), "0 to 100 for 'OutputLines'")
            for lines in (101, -1, 1.5, True, [], URL)
        ),
        (text(notify=["ops:Failed+OutputLines"]), "0 to 100 for 'OutputLines'"),
        (text(notify=["ops", "ops:Succeeded"]), "given twice"),
        (text(notify=["opss"]), "'opss' is not one of the configuration's 'Webhooks'"),
    ],
    ids=lambda value: value[-24:],
)
def test_error_names_its_cause_and_no_credential(source, message):
    result = read_configuration(source)
    problems = "\n".join(map(str, result.problems))
    assert result.configuration is None
    assert message in problems
    assert HIDDEN.lower() not in problems.lower()


def test_annotation_names_webhooks():
    expected = Subscription("ops", (FAILED,)), Subscription("chat", (FAILED, SUCCEEDED))
    assert annotated("ops, chat:Failed+Succeeded").definition.notify == expected


@pytest.mark.parametrize("value", [URL, f"localhost/{HIDDEN}", f"ops:{URL}", json.dumps([{"Url": URL}])])
def test_annotation_with_url_is_refused(value):
    found = annotated(value)
    assert found.definition is None
    assert found.problems[0].startswith("the annotation SlimFaas/Notify")
    assert HIDDEN not in str(found)


@pytest.mark.parametrize(
    ("entry", "expected", "additions"),
    [
        ({"Webhook": "ops", "OutputLines": 0}, Subscription("ops", (FAILED,)), []),
        ({"Webhook": "ops", "OutputLines": 100}, Subscription("ops", (FAILED,), 100), ["OutputLines"]),
        ("ops:OutputLines=5", Subscription("ops", (FAILED,), 5), ["OutputLines"]),
        ("ops:Recovered+FirstFailure", Subscription("ops", (FIRST_FAILURE, RECOVERED)), ["FirstFailure", "Recovered"]),
    ],
)
def test_entries_that_need_level_3(entry, expected, additions):
    configuration = read_configuration(text(notify=[entry])).configuration
    assert configuration.definitions["job"].notify == (expected,)
    assert [each.name for each in blocking(proposal(configuration), 2)] == additions


def test_name_alone_includes_overdue_if_success_is_expected():
    found = annotated("ops, chat:Failed+OutputLines=3", ExpectSuccessSeconds="60").definition
    assert found.expect_success_seconds == 60
    assert found.notify == (Subscription("ops", (FAILED, OVERDUE)), Subscription("chat", (FAILED,), 3))


@pytest.mark.parametrize(
    "url", ["jobs.example.com", "https://", "https://a/#/", "https://a?b", "https://u:p@a", "http://a b"]
)
def test_public_url_must_be_a_plain_base(url):
    with pytest.raises(ValueError, match=r"^$"):
        BASE_URL.read(url)


@pytest.mark.parametrize(
    ("written", "read"), [(True, True), (False, False), (["Billing-*", "billing-*", "job"], ("billing-*", "job"))]
)
def test_faults_is_a_boolean_or_patterns(written, read):
    source = text({"Url": URL, "Faults": written})
    assert read_configuration(source).configuration.webhooks["ops"].faults == read
    jsonschema_rs.validate(configuration_schema(), json.loads(source))
