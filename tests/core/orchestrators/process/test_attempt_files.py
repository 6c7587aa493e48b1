"""Secrets from files, their masking, and results, with real processes behind a shared runner."""

import io
import os
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import render
from slimjobs.core.orchestrators.process import open_runner
from slimjobs.core.orchestrators.process.attempt_files import MAX_SECRET_BYTES, result_of
from slimjobs.core.orchestrators.process.guard.output import Masker
from slimjobs.core.orchestrators.process.uids import new_uid
from slimjobs.core.orchestrators.shared import open_remote
from slimjobs.core.ports import ObservedResult
from slimjobs.eventlog.events.definitions import EnvironmentVariable, NotifyOutcome
from slimjobs.projections.notifications.tables import Notification, RunEnding
from tests.core.orchestrators.process.support.world import QUICK, open_world, script_job
from tests.core.orchestrators.shared.support.shared_world import free_address, open_shared_world, served

RESULT = '"$SLIMFAAS_RESULT_FILE"'


def job_with(script, secret=None, **fields):
    job = script_job(script)
    variables = (EnvironmentVariable("DB", file=str(secret)),) if secret else ()
    return replace(job, definition=replace(job.definition, environments=variables, **fields))


def masked(secrets, *chunks):
    masker = Masker(secrets)
    return b"".join(map(masker.feed, chunks)) + masker.feed(b"", is_last=True)


@pytest.mark.parametrize(
    ("secrets", "text", "expected"),
    [
        ([b"abc"], b"abcabc ab", b"****** ab"),
        ([b"abc", b"bcd"], b"-abcd-", b"-***-"),
        ([b"ab", b"abcd"], b"abcd abc", b"*** ***c"),
        ([b"", b" \n"], b"a \n", b"a \n"),
        ([b'{\r\n  "key": 1234\r\n}'], b'{ "key": 1234 }', b"{ *** }"),
        ([b"abc"], b"\x1b[1ma\x1b[mb \x1b[1ma\x1b[mbc\x1b[", b"\x1b[1ma\x1b[mb \x1b[1m***\x1b["),
        ([b"a\x01b", b"mop"], b"a\x01b \x1b[mop", b"*** \x1b[***"),
    ],
)
def test_masking(secrets, text, expected):
    assert masked(secrets, text) == expected


WORDS = st.text("abc", min_size=1, max_size=5).map(str.encode)


@given(st.lists(WORDS, min_size=1, max_size=3), st.lists(WORDS, max_size=8))
def test_masking_hides_exactly_the_secrets_in_any_chunks(secrets, chunks):
    text = b"".join(chunks)
    hidden = {
        at + n for each in secrets for at in range(len(text)) if text.startswith(each, at) for n in range(len(each))
    }
    assert masked(secrets, *chunks) == masked(secrets, text)
    assert masked(secrets, text).replace(b"*", b"") == bytes(byte for at, byte in enumerate(text) if at not in hidden)


CODES = st.lists(st.sampled_from([b"\x1b[01;31m", b"\x1b[K", b"\x1b(B", b"\x1b", b"\0", b"\b", b"\x7f"]), max_size=2)


@given(st.lists(CODES.map(b"".join), min_size=13, max_size=13), st.integers(1, 40))
def test_notification_does_not_join_a_secret_that_terminal_codes_have_split(codes, size):
    text = b"".join(code + bytes([byte]) for code, byte in zip(codes, b"is hunter2 hu", strict=True))
    output = masked([b"hunter2"], *(text[at : at + size] for at in range(0, len(text), size)))
    ending = RunEnding(bytes(10), 0, 0, 1, "Error", 1)
    notification = Notification("job", NotifyOutcome.FAILED, "", 0, ending, output_lines=1)
    assert render(notification, NotificationLinks(), {notification.run: output}).text.endswith("\nis *** hu")


def test_endless_codes_after_the_start_of_a_secret_are_not_held_back():
    assert Masker([b"hunter2"]).feed(b"hun" + b"\x1b[K" * 30_000).startswith(b"hun")


async def test_secret_is_masked_across_writes(tmp_path):
    (tmp_path / "db").write_text("hunter2\r\n")
    os.mkfifo(tmp_path / "gate")
    script = f'[ "$DB" = hunter2 ] && printf "is h\\033[Kun" && read _ < {tmp_path}/gate && printf "ter2, hunt" >&2'
    async with open_shared_world(tmp_path / "runner") as world:
        job = await world.start(job_with(script, tmp_path / "db"))
        await world.reached(job, ports.Phase.RUNNING)
        await world.has_written(job, b"is ")
        (tmp_path / "gate").write_text("\n")
        await world.ended(job)
        assert await world.output(job) == b"is ***, hunt"
        assert await world.output(await world.run(script_job('echo "hunter2$DB"'))) == b"hunter2\n"


async def test_each_attempt_has_its_own_secret_and_result(tmp_path):
    (tmp_path / "db").write_text("old")
    script = f'echo $DB >> {RESULT}; echo new > {tmp_path}/db; [ "$DB" = new ]'
    async with open_shared_world(tmp_path / "runner") as world:
        ended = await world.run(job_with(script, tmp_path / "db", backoff_limit=1, keep_result=True))
    assert (ended.phase, ended.result) == (ports.Phase.SUCCEEDED, ObservedResult(b"***\n"))


async def test_doubtful_secret_gets_a_warning_outside_the_output(tmp_path):
    async with open_shared_world(tmp_path / "runner") as world:
        for content, warning in (("\ufeff\r\n", "DB is empty"), ("pw \n", "DB has white space"), ("pw\n", "")):
            (tmp_path / "db").write_text(content)
            ended = await world.run(job_with("true", tmp_path / "db"))
            assert (ended.phase, await world.output(ended)) == (ports.Phase.SUCCEEDED, b"")
            assert warning in ended.attempts[0].warning if warning else not ended.attempts[0].warning


async def test_unusable_secret_fails_the_attempt_with_its_name(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "binary").write_bytes(b"a\0b")
    (tmp_path / "large").write_bytes(b"a" * (MAX_SECRET_BYTES + 1))
    causes = {
        "absent": "No such file",
        "pipe": "regular file",
        "runner": "regular file",
        "binary": "NUL",
        "large": "65536 bytes",
    }
    async with open_world(tmp_path / "runner") as world:
        for name, cause in causes.items():
            ended = await world.run(job_with("true", tmp_path / name))
            assert (ended.phase, ended.attempts[0].reason) == (ports.Phase.FAILED, "StartError")
            for text in (ended.detail, (await world.output(ended, follow=True)).decode()):
                assert ("variable DB" in text, cause in text, str(tmp_path) in text) == (True, True, False)


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (b"", None),
        (b"\xff" * 4096, ObservedResult(b"\xff" * 4096)),
        (b"a" * 4097, ObservedResult(b"a" * 4096, True)),
        (b"a" * 4095 + "é".encode(), ObservedResult(b"a" * 4095, True)),
        (b"a" * 4092 + b"hunter2" * 9, ObservedResult(b"a" * 4092 + b"***", True)),
        (b"hunter2" * 1000, ObservedResult(b"***" * 586, True)),
    ],
    ids=["empty", "full", "long", "cut-character", "cut-secret", "only-secrets"],
)
def test_result_is_masked_before_it_is_cut(content, expected):
    assert result_of(io.BytesIO(content), [b"hunter2"]) == expected


async def test_job_may_do_anything_to_its_result_file(tmp_path):
    scripts = {
        f"printf why > {RESULT}; exit 1": ObservedResult(b"why"),
        f"printf moved > {RESULT}.new; mv {RESULT}.new {RESULT}": ObservedResult(b"moved"),
        **{f"rm {RESULT}; {make} {RESULT}": None for make in ("true", "touch", "mkfifo", "mkdir")},
    }
    async with open_world(tmp_path) as world:
        for script, expected in scripts.items():
            assert (await world.run(job_with(script, keep_result=True))).result == expected
        assert await world.output(await world.run(script_job(f"echo {RESULT}"))) == b"\n"
    assert not os.listdir(tmp_path / "results")


async def test_result_survives_a_restart_until_the_ttl_is_set(tmp_path):
    async with open_world(tmp_path) as world:
        job = await world.run(job_with(f"printf 42 > {RESULT}", keep_result=True))
    left_by_a_crash = tmp_path / "results" / f"{new_uid(job.run)}.1"
    left_by_a_crash.mkdir()
    (left_by_a_crash / "result").touch()
    async with open_world(tmp_path) as world:
        assert not left_by_a_crash.exists()
        assert (await world.ended(job)).result == ObservedResult(b"42")
        await world.expire(job, 3600)
        await world.wait_for(lambda: world.jobs[job.name].ttl_seconds is not None)
        assert world.jobs[job.name].result is None


async def test_runner_gets_no_job_that_needs_a_missing_ability(tmp_path):
    needy = {"SecretFiles": job_with("true", tmp_path / "db"), "KeepResult": job_with("true", keep_result=True)}
    with free_address() as address:
        async with (
            open_runner(tmp_path, QUICK) as runner,
            served(SimpleNamespace(carry_out=runner.carry_out, abilities=()), address),
            open_remote(address) as remote,
        ):
            for ability, job in needy.items():
                outcome = await remote.carry_out(ports.Create(job))
                assert isinstance(outcome, ports.Rejected)
                assert f"does not support {ability};" in outcome.detail
            assert not os.listdir(tmp_path / "objects")
            assert isinstance(await remote.carry_out(ports.Create(job_with("true"))), ports.Created)
