"""`Webhooks` and `Notify`: their forms, and errors that never quote a credential."""

import json

import msgspec
import pytest

from slimjobs.core.configuration.jobs import read_configuration
from slimjobs.core.node.configuration_task import proposal
from slimjobs.core.orchestrators.kubernetes.cron_jobs import CronJob, found_definition
from slimjobs.eventlog.events.definitions import NotifyOutcome, Subscription
from slimjobs.eventlog.events.levels import blocking, encode

FAILED, SUCCEEDED, SKIPPED, FIRST_FAILURE, OVERDUE, RECOVERED = NotifyOutcome
HIDDEN = "S3CRET"
URL = f"https://localhost/{HIDDEN}"
KEY = HIDDEN * 6


def text(webhook=None, notify=("ops",)):
    webhooks = {"ops": {"Url": URL} if webhook is None else webhook}
    return json.dumps({"Webhooks": webhooks, "Configurations": {"job": {"Notify": notify}}})


def annotated(value):
    metadata = {"name": "job", "annotations": {"SlimFaas/Job": "true", "SlimFaas/Notify": value}}
    return found_definition(
        msgspec.json.decode(json.dumps({"metadata": metadata, "spec": {"suspend": True}}), type=CronJob)
    )


@pytest.mark.parametrize(
    ("entry", "on"),
    [
        ("ops", (FAILED,)),
        ({"webhook": "ops"}, (FAILED,)),
        ("ops:ScheduleSkipped+Succeeded", (SUCCEEDED, SKIPPED)),
        ({"Webhook": "ops", "On": ["Succeeded", "Failed", "Failed"]}, (FAILED, SUCCEEDED)),
    ],
)
def test_notify_forms(entry, on):
    assert read_configuration(text(notify=[entry])).configuration.definitions["job"].notify == (
        Subscription("ops", on),
    )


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
        (text({"Url": f"ftp://{HIDDEN}"}), "http or https URL"),
        (text({"Url": f"localhost/{HIDDEN}"}), "http or https URL"),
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
        (text({"Url": URL, KEY: 1}), "unknown key"),
        (text({URL: 1}), "unknown key"),
        (text(URL), "expected an object"),
        (text(KEY), "expected an object"),
        (json.dumps({"Webhooks": {URL: {}}}), "a webhook's name"),
        (json.dumps({"Webhooks": [URL]}), "expected an object"),
        (json.dumps({"Webhooks": {f"w{n}": {"Url": URL} for n in range(17)}}), "at most 16"),
        (f'{{"Webhooks": {{"ops": {{"Secret": {KEY}}}}}}}', "expected a value"),
        (f'{{"Webhooks": {{"ops": {{"Secret": "a" {KEY}}}}}}}', "expected ','"),
        (f'{{"Hooks": {{"ops": {{"{URL}", "Secret": whsec_{KEY}}}}}}}', "expected a value"),
        (text(notify=URL), "expected an array"),
        (text(notify=[URL]), "never a URL"),
        (text(notify=[{"Url": URL}]), "unknown key 'Url'"),
        (text(notify=[{"Webhook": "ops", "On": [URL]}]), "outcomes"),
        (text(notify=[{"Webhook": "ops", "On": []}]), "outcomes"),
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
