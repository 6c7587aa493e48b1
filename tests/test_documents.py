"""The documents match the code: everything that they name exists, and their lists are complete.

Run as a program, this file writes docs/reference/settings.md and docs/reference/metrics.md, and the tables of job
keys, routes and commands.
"""

from __future__ import annotations

import itertools
import json
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

import click
import pytest

from slimjobs.core import version
from slimjobs.core.configuration.document import schedules, services
from slimjobs.core.configuration.fields import job_fields
from slimjobs.core.configuration.settings.settings import SETTINGS
from slimjobs.core.orchestrators.process.states import STAGES
from slimjobs.deploy.cli.lazy_command import LazyCommand
from slimjobs.deploy.cli.main import slimjobs
from slimjobs.deploy.exits import ExitCode
from slimjobs.eventlog.events.runs import CANCELLED, INTERRUPTED
from slimjobs.eventlog.events.schedules import SkipReason
from slimjobs.http.metrics.table import LIMITS, METRICS, PREFIX, Origin
from slimjobs.http.routes.table import ROUTES
from slimjobs.projections.metrics.counters import REASONS
from slimjobs.projections.runs.desired import DesiredPhase
from slimjobs.projections.runs.states import RUN_STATES
from slimjobs.projections.views import WhyKind
from tests.support.documents import REPOSITORY, anchors_of_headings, blocks, read, table
from tests.support.reference_tables import TABLES_BY_PAGE, replace_tables

SETTINGS_PAGE: Final = REPOSITORY / "docs/reference/settings.md"
METRICS_PAGE: Final = REPOSITORY / "docs/reference/metrics.md"
PAGES: Final = sorted((*REPOSITORY.glob("*.md"), *REPOSITORY.glob("docs/**/*.md")))
GUIDES: Final = tuple(str(page.relative_to(REPOSITORY)) for page in PAGES if page.parent.name != "decisions")

LINK: Final = re.compile(r"\[(?P<text>[^\]]+)\]\((?P<target>[^)#\s]+)(?:#[^)]*)?\)")
SECTION: Final = re.compile(r"\]\((?P<page>[^)#\s]*)#(?P<heading>[^)]+)\)")
NAME: Final = re.compile(r"`(\w+)`")
# SlimFaas' versions, such as 0.85.0, are higher than ours and may appear anywhere.
OWN_MINORS: Final = "|".join(map(str, range(int(version.VERSION.split(".")[1]) + 1)))
VERSION: Final = re.compile(rf"\bevent\s+levels?\b|\blevel\s+\d+|(?<![\d.])0\.(?:{OWN_MINORS})\.\d+\b(?!\.\d)", re.I)

SHELL_OPERATORS: Final = frozenset({"&&", "||", "&", "|", ";"})
REDIRECTION: Final = re.compile(r" 2?>>? [\w.]+")
RESULT: Final = re.compile(r"^[\[{].*[\]}]$", re.M)

SETTINGS_HEAD: Final = """\
# Settings

<!-- Written by tests/test_documents.py from core/slimjobs/core/configuration/settings/settings.py. -->

Every setting is an environment variable, whose name is not case-sensitive, and a flag of `slimjobs serve`. The flag
wins. An empty value counts as absent. An unknown variable that begins with `SlimFaas__` or `SlimData__` gives a warning
with the most similar known one. An invalid value prevents the start, with a message that says what is allowed.
"""


METRICS_HEAD: Final = """\
# Metrics

<!-- Written by tests/test_documents.py from http/slimjobs/http/metrics/table.py. -->

`GET /metrics` returns Prometheus' text format. Scrape each node directly, not through a load balancer: each reports
its own values, even without a leader. On Kubernetes the pods carry the usual annotations
(`prometheus.io/scrape`, `prometheus.io/port`).

- [pod-monitor.yaml](../../deploy/monitoring/pod-monitor.yaml) is for the Prometheus Operator.
- [alerts.yaml](../../deploy/monitoring/alerts.yaml) has rules for alerts. If you write your own, alert when
  `slimfaas_jobs_problems`, `slimfaas_jobs_faults` or `slimfaas_jobs_missing_times` is above 0. The last counts
  [missing work](missing-work-rules.md), including failed runs.
- [dashboard.json](../../deploy/monitoring/dashboard.json) is a dashboard for Grafana.

An [external caller](../access.md), such as a Prometheus in another namespace, gets the sum of all private jobs under
one label, `definition="(hidden)"`. Alerts and most panels work without the jobs' names. To get the names, let
Prometheus send a [token](../access.md#named-tokens) with the role `read`. Do not restrict that token to some jobs, or
it loses the metrics of pools, webhooks and the node, which many alerts need. The roles `trigger` and `backup` get 403.

Only the first hundred jobs get a label of their own. Further jobs are summed up as `definition="(others)"`.

In both sums, the successes of many jobs can outnumber the failures of one. So `SlimjobsRunsFail` also fires for them if
they have five failures within half an hour, and one job has failed five times in a row.
"""

LOG_SECTION: Final = """\
## Counted in the log

These have the same values at every node, and survive restarts: take `max by (...)` over the nodes, never `sum`. A node
reports them once it has caught up.
"""

NODE_SECTION: Final = """\
## Measured by each node

These start from zero with the process: `sum` them, or look at each `instance`. Memory, processor time and open files of
the process are there too, as `slimfaas_jobs_process_...`.
"""

LIMITS_SECTION: Final = """\
## Limits

The values of `limit`:
"""


def commands(page: str) -> Iterator[list[str]]:
    """Every command at a prompt in a page, as words. Of `kubectl exec ... -- COMMAND`, only the part in the pod."""
    for text in blocks(page, "console"):
        for line in re.findall(r"^\$ (.*)$", text, re.M):
            split = shlex.shlex(REDIRECTION.sub("", line), posix=True, punctuation_chars=True)
            split.whitespace_split = True  # words end only at blanks and operators
            yield from _split_at_operators(split)


def _split_at_operators(words: Iterable[str]) -> Iterator[list[str]]:
    for is_operator, group in itertools.groupby(words, lambda word: word in SHELL_OPERATORS):
        if not is_operator:
            command = list(group)
            yield command[command.index("--") + 1 :] if command[0] == "kubectl" and "--" in command else command


def settings_page() -> str:
    lines = [SETTINGS_HEAD, "| variable | flag | type | default | meaning |", "|---|---|---|---|---|"]
    for each in SETTINGS:
        cells = (f"`{each.key}`", f"`{each.flag}`", each.kind.description, each.default_text, each.meaning)
        lines.append(f"| {' | '.join(cell.replace('|', '&#124;') for cell in cells)} |")
    return "\n".join([*lines, ""])


def metrics_page() -> str:
    lines = [METRICS_HEAD]
    for origin, head in ((Origin.LOG, LOG_SECTION), (Origin.NODE, NODE_SECTION)):
        lines += [head, "| metric | kind | labels | meaning |", "|---|---|---|---|"]
        for each in METRICS:
            if each.origin is origin:
                labels = ", ".join(f"`{label}`" for label in each.labels)
                lines.append(f"| `{PREFIX}{each.name}` | {each.kind.value} | {labels} | {each.help} |")
        lines.append("")
    lines += [LIMITS_SECTION, "| limit | meaning |", "|---|---|"]
    lines += [f"| `{name}` | {about} |" for name, about in LIMITS.items()]
    return "\n".join([*lines, ""])


# Links and names ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(REPOSITORY)))
def test_links_resolve(page: Path) -> None:
    broken = []
    for link in LINK.finditer(page.read_text(encoding="utf-8")):
        target = page.parent / link["target"]
        name = NAME.fullmatch(link["text"])
        if not target.exists() or (name is not None and not _defines(target, name[1])):
            broken.append(link[0])
    assert broken == []


def _defines(source: Path, name: str) -> bool:
    pattern = rf"^ *(?:async def|def|class) {name}\b|^{name}\b.*="
    return re.search(pattern, source.read_text(encoding="utf-8"), re.M) is not None


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(REPOSITORY)))
def test_section_links_resolve(page: Path) -> None:
    for link in SECTION.finditer(page.read_text(encoding="utf-8")):
        target = page.parent / link["page"] if link["page"] else page
        assert link["heading"] in anchors_of_headings(target.read_text(encoding="utf-8")), link[0]


def test_pages_that_the_source_names_exist() -> None:
    roots = ("eventlog", "projections", "core", "http", "deploy")
    suffixes = (".py", ".js", ".yaml", ".txt", ".service")
    files = (file for root in roots for file in (REPOSITORY / root).rglob("*") if file.suffix in suffixes)
    named = {page for file in files for page in re.findall(r"\bdocs/[\w/-]+\.md", file.read_text(encoding="utf-8"))}
    assert named
    assert [page for page in named if not (REPOSITORY / page).exists()] == []


def test_prose_of_the_manual_has_no_further_terms_for_missing_work() -> None:
    """Concepts maps these words to the seven terms. The list of routes repeats the texts of the API."""
    further = re.compile(r"\b(?:owe[sd]?|settle[sd]?|passed.over|backfills?|unresolved|catch(?:es)? up)\b", re.I)
    not_prose = re.compile(r"^```.*?^```$|`[^`]*`|\]\([^)]*\)|<[^>]*>", re.M | re.S)
    exempt = ("docs/concepts.md", "docs/reference/rest.md", "docs/development/")
    pages = ["README.md", *(page for page in GUIDES if page.startswith("docs/") and not page.startswith(exempt))]
    assert [(page, word) for page in pages for word in further.findall(not_prose.sub("", read(page)))] == []


def test_versions_appear_only_in_upgrading_and_for_contributors() -> None:
    assert {"event level", "level 11", "0.5.0", "0.11.0"} <= set(VERSION.findall(read("docs/upgrading.md")))
    exempt = ("CHANGELOG.md", "docs/upgrading", "docs/development/", "ARCHITECTURE.md")
    pages = [page for page in GUIDES if not page.startswith(exempt)]
    assert [(page, found) for page in pages for found in VERSION.findall(read(page))] == []


def test_every_decision_is_in_the_index() -> None:
    pages = {path.name for path in (REPOSITORY / "docs/development/decisions").glob("*.md")} - {"README.md"}
    assert {link["target"] for link in LINK.finditer(read("docs/development/decisions/README.md"))} == pages


# Commands and configurations ----------------------------------------------------------------------------------------


def test_documented_commands_parse() -> None:
    typed = [words for page in GUIDES for words in commands(page) if words[0] in ("slimjobs", "make")]
    assert {words[0] for words in typed} == {"slimjobs", "make"}
    targets = set(re.findall(r"^([\w-]+):", read("Makefile") + read("tools.mk"), re.M))
    for program, *arguments in typed:
        if program == "slimjobs":
            _parse(slimjobs, arguments)
        else:
            assert {each for each in arguments if "=" not in each} <= targets, arguments


def _parse(group: click.Group, arguments: list[str]) -> None:
    """Let click parse the arguments without running anything. Raises the error that the user would see."""
    with click.Context(group) as context:
        name, command, rest = group.resolve_command(context, arguments)
    assert name is not None
    assert command is not None
    if isinstance(command, LazyCommand):
        command = command.load()
    if isinstance(command, click.Group):
        _parse(command, rest)
    else:
        command.make_context(name, rest)


def test_options_of_run_stand_before_the_job() -> None:
    run = slimjobs.commands["run"]
    assert isinstance(run, LazyCommand)
    options = {name: each for each in run.load().params if isinstance(each, click.Option) for name in each.opts}
    examples = [words[2:] for page in GUIDES for words in commands(page) if words[:2] == ["slimjobs", "run"]]
    assert examples
    for example in examples:
        words = itertools.takewhile(lambda word: word != "--", example)
        while (word := next(words)) in options:
            if not options[word].is_flag:
                next(words)
        assert options.keys().isdisjoint(words), example


def test_documented_json_parses() -> None:
    results = [found for page in GUIDES for text in blocks(page, "console") for found in RESULT.findall(text)]
    assert results
    for result in results:
        json.loads(result)


# Lists --------------------------------------------------------------------------------------------------------------


def test_settings_page_is_current() -> None:
    assert SETTINGS_PAGE.read_text(encoding="utf-8") == settings_page(), "write it: python -m tests.test_documents"


def test_metrics_page_is_current() -> None:
    assert METRICS_PAGE.read_text(encoding="utf-8") == metrics_page(), "write it: python -m tests.test_documents"


@pytest.mark.parametrize("page", TABLES_BY_PAGE)
def test_generated_tables_are_current(page: str) -> None:
    assert read(page) == replace_tables(read(page), TABLES_BY_PAGE[page]()), "write it: python -m tests.test_documents"


def test_generating_a_table_keeps_its_links_and_the_rest_of_the_page() -> None:
    page = "## Keys\n\nText.\n\n| key | meaning | see |\n|---|---|---|\n{}\n| other |\n|---|\n"
    old = page.format("| `Gone` | old | [Gone](gone.md) |\n| `Kept` | old | [Kept](kept.md) |\n")
    new = replace_tables(old, {"Keys": [("key", "meaning"), ("`Kept`", "new"), ("`Added`", "a|b")]})
    assert new == page.format("| `Kept` | new | [Kept](kept.md) |\n| `Added` | a\\|b |  |\n")


def test_every_setting_is_used() -> None:
    table_itself = REPOSITORY / "core/slimjobs/core/configuration/settings/settings.py"
    sources = {path for root in ("core", "http", "deploy") for path in (REPOSITORY / root).rglob("*.py")}
    text = "".join(path.read_text(encoding="utf-8") for path in sources - {table_itself})
    used = set(re.findall(r"(?<!configuration\.)\bsettings\.(?=(\w+))", text))
    assert [setting.key for setting in SETTINGS if setting.field not in used] == []


def test_schedules_page_lists_every_key() -> None:
    of_schedules = {*schedules.KEYS.values(), schedules.ALIAS.key}
    keys = [key for key, *_ in table("docs/reference/schedules.md", "key", "default", "meaning")]
    assert sorted(keys) == sorted(of_schedules - set(job_fields.DEFINITION_KEYS.values()))


def test_jobs_page_lists_every_key() -> None:
    keys = [key for key, *_ in table("docs/reference/jobs.md", "key", "default", "meaning", "see")]
    assert sorted(keys) == sorted(job_fields.DEFINITION_KEYS.values())


def test_cronjobs_page_lists_every_annotation() -> None:
    rows = table("docs/reference/cronjobs.md", "after `SlimFaas/`", "value")
    listed = {f"SlimFaas/{name}" for names, _ in rows for name in re.findall(r"\w+", names)}
    keys = {field.cron_job for field in job_fields.JOB_FIELDS if field.cron_job.startswith("SlimFaas/")}
    assert listed == keys | {"SlimFaas/Schedules"}


def test_dependencies_page_lists_every_key() -> None:
    keys = [key for key, *_ in table("docs/reference/dependencies.md", "key", "if absent", "meaning")]
    assert sorted(keys) == sorted(services.KEYS.values())


def test_every_manifest_begins_with_a_comment_on_its_purpose() -> None:
    manifests = [file for file in REPOSITORY.glob("deploy/kubernetes/**/*.yaml") if file.name != "kustomization.yaml"]
    assert manifests
    assert [file for file in manifests if not file.read_text(encoding="utf-8").startswith("# ")] == []


def test_rest_page_lists_every_route() -> None:
    listed = {cell for cell, *_ in table("docs/reference/rest.md", "route", "what it does", "status", "see")}
    assert listed == {f"{route.method} {route.path}" for route in ROUTES}


def test_cli_page_lists_commands_and_exit_codes() -> None:
    assert sorted(
        name for name, *_ in table("docs/reference/command-line.md", "command", "what it does", "see")
    ) == sorted(slimjobs.commands)
    assert [int(code) for code, _ in table("docs/reference/command-line.md", "exit code", "meaning")] == sorted(
        ExitCode
    )


@pytest.mark.parametrize(
    ("header", "reasons"),
    [
        (("run failed with", "shown as", "cause", "what to do"), REASONS | {CANCELLED}),
        (("`Kind` in `Why`", "cause"), WhyKind),
        (("no run because of", "cause"), {*SkipReason, "Moved"}),
    ],
    ids=["failed", "waiting", "skipped"],
)
def test_failures_page_lists_every_reason(header: tuple[str, ...], reasons: Iterable[str]) -> None:
    assert sorted(reason for reason, *_ in table("docs/reference/failures.md", *header)) == sorted(reasons)


def test_failures_page_matches_reasons_in_source() -> None:
    # That file words every reason, also one that nothing causes any more.
    paths = (path for path in (REPOSITORY / "core").rglob("*.py") if path.name != "failure_words.py")
    source = "".join(path.read_text(encoding="utf-8") for path in paths)
    failures = set(re.findall(r'RunFailed\([^"\n]*"(\w+)"', source))
    assert failures
    assert failures <= REASONS
    attempts = {reason for reason, *_ in table("docs/reference/failures.md", "attempt ended with", "shown as", "cause")}
    assert set(re.findall(r'\b(?:Exit|AttemptEnded)\([^"\n]*"(\w+)"', source)) <= attempts
    assert [reason for reason in attempts if f'"{reason}"' not in source] == [INTERRUPTED]


def test_index_lists_every_page() -> None:
    rows = table("docs/README.md", "page", "what it covers")
    listed = {(REPOSITORY / "docs" / link["target"]).resolve() for cell, _ in rows for link in LINK.finditer(cell)}
    pages = {"docs/development/decisions/README.md", *GUIDES} - {"README.md", "docs/README.md"}
    assert listed == {(REPOSITORY / page).resolve() for page in pages}


def test_state_tables_match_the_code() -> None:
    runs = table("docs/development/invariants.md", "state", "what may follow", "holds a slot")
    assert _table_of(runs) == {str(state): {event.__name__ for event in events} for state, events in RUN_STATES.items()}
    objects = table("docs/development/invariants.md", "stage", "what may follow")
    assert _table_of(objects) == {str(stage): set(map(str, nexts)) for stage, nexts in STAGES.items()}
    wanted = [word for word, *_ in table("docs/development/invariants.md", "desired", "since", "observed", "effect")]
    assert wanted == [*map(str, DesiredPhase), "nothing"]


def _table_of(rows: list[list[str]]) -> Mapping[str, set[str]]:
    return {state: set() if follow == "nothing" else set(follow.split(", ")) for state, follow, *_ in rows}


if __name__ == "__main__":
    SETTINGS_PAGE.write_text(settings_page(), encoding="utf-8")
    METRICS_PAGE.write_text(metrics_page(), encoding="utf-8")
    for path, tables in TABLES_BY_PAGE.items():
        (REPOSITORY / path).write_text(replace_tables(read(path), tables()), encoding="utf-8")
