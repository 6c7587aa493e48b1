"""The file of named tokens: its format, its errors, and its reload."""

import secrets

import pytest
import trio
import trio.testing
from structlog.testing import capture_logs

from slimjobs.core.node.access.tokens import MAX_FILE_BYTES, MAX_PROBLEMS, POLL_SECONDS, AccessTokens
from slimjobs.eventlog.events.roles import Grant, Rights, Role

FIRST, SECOND = "3f9a1c7e5b2d8046a1b2c3d4e5f60718", "Zm9v+YmFy/cXV4_c2Vj.cmV0~MTIz-NDU2Nzg="


@pytest.fixture
def file(tmp_path):
    return tmp_path / "tokens"


def name_of(tokens, token):
    return getattr(tokens.find(token.encode()), "name", None)


def test_file_may_have_comments_and_several_tokens_of_a_name(file):
    file.write_text(f"\ufeff# team\r\n\r\nalice@example.com:{FIRST}\r\n  alice@example.com : {SECOND}")
    tokens = AccessTokens(file)
    assert tokens.problems == ()
    assert [name_of(tokens, each) for each in (FIRST, SECOND)] == ["alice@example.com"] * 2
    assert [name_of(tokens, each) for each in (FIRST[:-1], f"{FIRST}0", FIRST.upper(), "")] == [None] * 4


@pytest.mark.parametrize(
    ("line", "error"),
    [
        (SECOND, "expected a name, a colon and a token"),
        (f":{SECOND}", "the name must have"),
        (f"bob smith:{SECOND}", "the name must have"),
        (f"{FIRST[::-1]}:bobby", "32 to 512 characters"),
        (f"bob:{SECOND[:31]}", "32 to 512 characters"),
        (f"bob:{secrets.token_hex(257)}", "32 to 512 characters"),
        (f"bob:{SECOND} # comment", "must be a role: read, trigger"),
        (f"bob:{SECOND} deploy-*", "must be a role"),
        (f"bob:{SECOND} admin deploy-*", "cannot be limited"),
        (f"bob:{SECOND} backup deploy-*", "cannot be limited"),
        (f"bob:{SECOND} read a,b", "job pattern 1 must be"),
        (f"bob:{SECOND} read a [b]", "job pattern 2 must be"),
        (f"bob:{SECOND} read{' a' * 101}", "at most 100"),
        (f'bob:"{SECOND}"', "may contain only"),
        ("bob:" + "x" * 40, "easy to guess"),
        ("bob:" + "0123456789abcdef" * 2, "easy to guess"),
        (f"bob:{FIRST}", "an earlier line has the same token"),
        (f"proxy {FIRST}", "an earlier line has the same token"),
        (f"PROXY {SECOND} admin", "only a token"),
        (f"proxy {SECOND[:31]}", "32 to 512 characters"),
        ("user bob", "must be a role"),
        ("group Domain Admins read", "double quotes"),
        ("group a,b read", "no comma"),
        ('group "" read', "1 to 256"),
    ],
    ids=range(24),
)
def test_wrong_line_is_named_but_not_quoted(file, line, error):
    file.write_text(f"# team\nalice:{FIRST}\n{line}\n")
    tokens = AccessTokens(file)
    [problem] = tokens.problems
    assert f"line 3 of {file}" in problem
    assert error in problem
    assert not any(part[:5] in problem.replace(str(file), "") for part in line.split(":") if part)
    assert name_of(tokens, FIRST) == "alice"
    assert name_of(tokens, SECOND) is None
    assert name_of(tokens, line.rpartition(":")[2].removeprefix("proxy ")) == ("alice" if FIRST in line else None)


@pytest.mark.parametrize(
    ("rights", "grant"),
    [
        ("", None),
        (" admin", None),
        (" read", Grant(Role.READ, "ci")),
        (" operate smoke *", Grant(Role.OPERATE, "ci")),
        ("\tTrigger  Deploy-* smoke ", Grant(Role.TRIGGER, "ci", ("deploy-*", "smoke"))),
    ],
)
def test_line_may_end_in_a_role_and_patterns(file, rights, grant):
    file.write_text(f"ci:{FIRST}{rights}\r\n")
    assert AccessTokens(file).find(FIRST.encode()).rights == Rights(grant is None, grant)


def test_unsuitable_file_has_few_problems(file):
    assert "No such file" in AccessTokens(file).problems[0]
    assert "Is a directory" in AccessTokens(file.parent).problems[0]
    file.write_bytes(b"\xff\1\n" * 100)
    assert len(AccessTokens(file).problems) == MAX_PROBLEMS + 1
    file.write_bytes(b"#" * (MAX_FILE_BYTES + 1))
    assert "larger than" in AccessTokens(file).problems[0]


async def test_broken_reload_still_revokes(file, mock_clock, nursery):
    file.write_text(f"alice:{FIRST}\nbob:{SECOND}")
    tokens, (send, reports) = AccessTokens(file), trio.open_memory_channel(9)
    nursery.start_soon(tokens.reload_forever, send.send_nowait)

    async def reloaded():
        await trio.testing.wait_all_tasks_blocked()
        mock_clock.jump(POLL_SECONDS)
        return len(await reports.receive()), name_of(tokens, FIRST), name_of(tokens, SECOND)

    file.write_text(f"bob:{SECOND}\ncarol")
    assert await reloaded() == (1, None, "bob")
    file.unlink()
    assert await reloaded() == (1, None, None)
    file.write_text(f"alice:{FIRST}")
    assert await reloaded() == (0, "alice", None)


@pytest.mark.parametrize(
    "end",
    [
        "\nread",
        "\r\n\n# note\n  Trigger a # why: b",
        " operate\ndeploy-*",
        "\nread,trigger",
        '\n"read"',
        "\n\u00a0read",
        f"\nread bob:{FIRST[::-1]}",
        " operate\na-*, b",
    ],
)
def test_slipped_role_or_jobs_disable_the_token(file, end):
    file.write_text(f"alice:{FIRST}\nci:{SECOND}{end}\n", "utf-8")
    tokens = AccessTokens(file)
    assert (name_of(tokens, FIRST), name_of(tokens, SECOND)) == ("alice", None)
    assert "line 2" in tokens.problems[0]
    assert "slipped" in tokens.problems[0]


@pytest.mark.parametrize("name", ["user", "group", "proxy", "read"])
def test_token_may_be_named_like_a_keyword(file, name):
    file.write_text(f"{name}:{FIRST}\n{name}  : {SECOND} read")
    tokens = AccessTokens(file)
    assert (tokens.problems, name_of(tokens, FIRST), name_of(tokens, SECOND)) == ((), name, name)


def test_second_role_is_a_job_and_gets_a_warning(file):
    file.write_text(f"ci:{FIRST} read trigger")
    with capture_logs() as messages:
        tokens = AccessTokens(file)
    assert (tokens.problems, tokens.find(FIRST.encode()).rights.grant.jobs) == ((), ("trigger",))
    assert [(each["line"], "'trigger'" in each["reason"]) for each in messages] == [(1, True)]


@pytest.mark.parametrize(
    ("user", "groups", "role"),
    [
        ("zoë", "org:ops", "read"),
        ("Zoë", "", None),
        ("carol", "Domain Admins, org:ops", "operate"),
        ("carol", "x,Domain Admins", "admin"),
        ("org:ops", "zoë", None),
        ("mistyped", "Domain Admins", None),
        ("carol", "slipped,Domain Admins", None),
        ("", "Domain Admins", None),
        ("carol, zoë", "Domain Admins", None),
    ],
)
def test_first_matching_line_decides_even_if_invalid(file, user, groups, role):
    lines = "user zoë read", "user mistyped raed", "group slipped read\na-*", "group org:ops operate"
    file.write_text("\n".join((*lines, 'group "Domain Admins" admin', f"proxy {FIRST}")), "utf-8")
    assert AccessTokens(file).find_user(FIRST.encode(), user.encode(), groups.encode()).rights.role == role


async def test_changed_roles_are_logged(file, mock_clock, nursery):
    same = f"proxy {FIRST}\ngroup staff read\n"
    file.write_text(f"{same}ci:{SECOND}\ngroup ops read")
    tokens, (send, reports) = AccessTokens(file), trio.open_memory_channel(9)
    nursery.start_soon(tokens.reload_forever, send.send_nowait)
    await trio.testing.wait_all_tasks_blocked()
    file.write_text(f"{same}group ops operate a-*\nuser {SECOND}")
    with capture_logs() as messages:
        mock_clock.jump(POLL_SECONDS)
        await reports.receive()
        for groups in (b"staff", b"staff", b"ops"):
            tokens.find_user(FIRST.encode(), b"bob", groups)
    assert [(each["kind"], each["name"], each["before"], each["after"]) for each in messages[1:]] == [
        ("token", "ci", "admin", "none"),
        ("group", "ops", "read", "operate a-*"),
        ("user", "bob", "read", "operate a-*"),
    ]


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (f"ci:{FIRST}", f"# note\nci:{FIRST}", []),
        ("", f"ci:{FIRST}", [("role changed", "token", "ci", "none", "admin", 1)]),
        (f"ci:{FIRST}", f"ci:{SECOND}", [("tokens changed", "token", "ci", 1, 1, 1)]),
        (f"ci:{FIRST}", f"ci:{FIRST}\nci:{SECOND}", [("tokens changed", "token", "ci", 1, 0, 2)]),
        (f"proxy {FIRST}", "", [("tokens changed", "proxy", "", 0, 1, 0)]),
        ("user a read\nuser a admin", "user a admin\nuser a read", [("role changed", "user", "a", "read", "admin")]),
        ("user a admin", "user a raed\nuser a admin", [("role changed", "user", "a", "admin", "none")]),
        ("user a read", "user a read\ngroup b admin", [("role changed", "group", "b", "none", "admin")]),
        (
            "user a read\ngroup b admin",
            "group b admin\nuser a read",
            [("order changed", "group", "b", None), ("order changed", "user", "a", "group b")],
        ),
    ],
)
async def test_reload_logs_each_change_of_access(file, mock_clock, nursery, before, after, expected):
    file.write_text(before)
    send, reports = trio.open_memory_channel(9)
    nursery.start_soon(AccessTokens(file).reload_forever, send.send_nowait)
    await trio.testing.wait_all_tasks_blocked()
    file.write_text(after)
    with capture_logs() as messages:
        mock_clock.jump(POLL_SECONDS)
        await reports.receive()
    keys = ("event", "kind", "name", "before", "after", "added", "removed", "tokens", "follows")
    assert [tuple(each[key] for key in keys if key in each) for each in messages[1:]] == expected
    assert messages[0]["changes"] == len(expected)


@pytest.mark.parametrize(
    ("words", "jobs", "readable"),
    [
        ("operate billing-* read *", ("billing-*",), ()),
        ("operate billing-* READ data-* billing-*", ("billing-*",), ("billing-*", "data-*")),
        ("operate * read data-*", (), ()),
        ("trigger deploy read report", ("deploy",), ("report",)),
        ("read a read b", ("a",), ("a", "b")),
        ("operate a read b read c", ("a",), ("a", "b", "read", "c")),
        ("operate a read b operate c", ("a",), ("a", "b", "operate", "c")),
        ("operate read a read b", ("read", "a"), ("read", "a", "b")),
        ("operate read billing-*", ("read", "billing-*"), None),
        ("operate a read", ("a", "read"), None),
        ("operate a backup b", ("a", "backup", "b"), None),
        ("read a operate b", ("a", "operate", "b"), None),
    ],
)
def test_only_read_between_two_patterns_begins_a_second_clause(file, words, jobs, readable):
    file.write_text(f"bob:{FIRST} {words}")
    tokens = AccessTokens(file)
    rights = tokens.find(FIRST.encode()).rights
    assert tokens.problems == ()
    assert rights.grant == Grant(Role(words.split()[0]), "bob", jobs)
    assert rights.other == (None if readable is None else Grant(Role.READ, "bob", readable))


async def test_change_of_the_second_clause_is_logged_and_ends_streams(file, mock_clock):
    file.write_text(f"bob:{FIRST} operate a read *")
    with capture_logs() as messages:
        tokens = AccessTokens(file)
        credential = tokens.find(FIRST.encode())
        file.write_text(f"bob:{FIRST} operate a read b")
        mock_clock.rate = 100
        async with trio.open_nursery() as nursery:
            await tokens.reload_forever(lambda _: nursery.cancel_scope.cancel())
    [change] = [each for each in messages if each["event"] == "role changed"]
    assert (change["before"], change["after"]) == ("operate a read *", "operate a read b")
    assert tokens.is_revoked(credential)
    assert not [each for each in messages if each["log_level"] == "warning"]
