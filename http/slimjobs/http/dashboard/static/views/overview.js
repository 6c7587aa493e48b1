// `#/`: problems, outcomes over time, all jobs, and what fails, runs and waits.

import { outcomesChart, outcomesLegend } from "../charts/outcomes.js";
import { STRIP_LENGTH, outcomeStrip } from "../charts/strip.js";
import { retryRun } from "../dialogs/runs.js";
import { openTrigger } from "../dialogs/trigger.js";
import { getJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { SECOND, count, number, percent } from "../lib/format.js";
import { may, redraw } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { runsUrl } from "../lib/urls.js";
import { gapNotice } from "../parts/gaps.js";
import {
  DEFAULT_JOB,
  canTrigger,
  jobBadges,
  nextInstant,
  oldestWait,
  slotsMeter,
  sum,
  summary,
  withJob,
} from "../parts/jobs.js";
import { overviewStatsSource, periodChoice, periodOf, rangeOf, totals } from "../parts/period.js";
import { poolsCard } from "../parts/pools.js";
import { loadNextTries, problemList } from "../parts/problems.js";
import { ACTIVE, RUN_COLUMNS, dueAt, runsTable } from "../parts/runs.js";
import {
  ago,
  button,
  buttons,
  card,
  columns,
  jobLink,
  link,
  loaded,
  pageHeader,
  quiet,
  status,
  statusOf,
  table,
} from "../parts/widgets.js";

const MAX_RUNS = 8;
const MAX_UNFILTERED_JOBS = 10;

/** The page is drawn every second. With a thousand rows, that would leave the browser no time for anything else. */
const MAX_JOB_ROWS = 100;

/** The name that all runs of a definition have, if there is one. */
const ownName = (job) => (job.Name === DEFAULT_JOB ? null : job.Name);

const isInUse = (job) =>
  job.Source !== "BuiltIn" || job.Queued || job.Occupied || job.LastEnded || job.Pause || job.Schedules.length;

function failureRate(job, rows, from) {
  const { succeeded, failed } = totals(rows);
  if (!failed) return succeeded > 0 && quiet("0%");
  const href = runsUrl({ job: ownName(job), status: "Failed", from });
  return h(
    "a",
    { class: "bad", href, "data-tip": `${number(failed)} of ${count(failed + succeeded, "run")}` },
    percent(failed, failed + succeeded),
  );
}

const description = ({ Definition: { Description: text } }) => text && h("div", { class: "quiet job-summary" }, text);

const jobsTable = (jobs, recentOf, rateOf, period, emptyText) =>
  table(
    [
      { title: "Job", kind: "lead name", cell: (job) => [jobLink(job.Name), jobBadges(job), description(job)] },
      { title: "Recent runs", kind: "plain", cell: (job) => outcomeStrip(recentOf(job.Name)) },
      { title: `Failed (${period.name})`, kind: "number", cell: rateOf },
      { title: "Slots", cell: slotsMeter },
      {
        title: "Queued",
        kind: "number",
        cell: (job) => job.Queued > 0 && link(runsUrl({ job: ownName(job), status: "Queued" }), number(job.Queued)),
      },
      { title: "Oldest wait", kind: "number", cell: oldestWait },
      {
        title: "Last ended",
        kind: "number optional",
        cell: (job) => job.LastEnded && ago(job.LastEnded.FinishTimestamp),
      },
      { title: "Next", kind: "number", cell: (job) => ago(nextInstant(job)) },
      {
        title: "Actions",
        kind: "controls corner",
        cell: (job) =>
          canTrigger(job) &&
          button("Trigger", () => openTrigger(job.Name, job.Definition), {
            kind: "small",
            label: `Trigger ${job.Name}`,
          }),
      },
    ],
    jobs,
    (job) => job.Name,
    emptyText,
  );

function failuresTable(runs, period) {
  const { run, job, args, status: outcome } = RUN_COLUMNS;
  const retry = (each) =>
    !each.Retried && button("Retry", () => retryRun(each), { kind: "small", label: `Retry ${each.Id}` });
  const failed = runs
    .filter((each) => statusOf(each) === "Failed")
    .sort((one, other) => other.FinishTimestamp - one.FinishTimestamp);
  return runsTable(
    [
      job,
      args,
      outcome,
      { title: "Ended", kind: "number", cell: (each) => ago(each.FinishTimestamp) },
      run,
      may("operate") && { title: "Actions", kind: "controls corner", cell: retry },
    ],
    failed.slice(0, MAX_RUNS),
    runs.length
      ? "The latest runs that did not succeed were all cancelled."
      : `No run failed in the last ${period.text}.`,
  );
}

const RUNNING = {
  title: "Running",
  rows: "Active",
  total: "Occupied",
  since: (run) => run.StartTimestamp,
  statuses: ACTIVE,
  column: RUN_COLUMNS.ran,
  emptyText: "No active runs.",
};
const QUEUED = {
  title: "Queued",
  rows: "Queue",
  total: "Queued",
  since: dueAt,
  statuses: "Queued",
  column: { ...RUN_COLUMNS.waited, kind: "number" },
  emptyText: "No queued runs.",
};

/** The runs that have been active or queued for the longest time. */
const oldestRuns = (jobs, { rows, since }) =>
  jobs
    .flatMap((job) => job[rows].map((row) => withJob(row, job)))
    .sort((one, other) => since(one) - since(other))
    .slice(0, MAX_RUNS);

/** The status, with the `inputs` of its oldest runs. Only the history has those, and the runs are shown without it too. */
async function loadState(known = []) {
  const state = await getJson("jobs/status", { rows: MAX_RUNS });
  const ids = [RUNNING, QUEUED].flatMap((kind) => oldestRuns(state.Definitions, kind)).map((run) => run.Id);
  const isKnown = ids.every((id) => known.some((run) => run.Id === id));
  return { ...state, inputs: isKnown ? known : await getJson("runs", { id: ids.join() }).catch(() => known) };
}

/** The latest outcomes of each job, and the tries that follow failures. The outcomes are shown without those too. */
async function loadRecent(known) {
  const jobs = await getJson("jobs/recent", { limit: STRIP_LENGTH });
  return { jobs, nextTries: await loadNextTries(jobs).catch(() => known) };
}

function oldestCard({ Definitions: jobs, inputs }, kind) {
  const { job, args, status: state, run } = RUN_COLUMNS;
  const input = { ...args, cell: ({ Id: id }) => args.cell(inputs.find((each) => each.Id === id) ?? {}) };
  const [runs, total] = [oldestRuns(jobs, kind), sum(jobs, kind.total)];
  const all = total > runs.length && link(runsUrl({ status: kind.statuses }), `All ${number(total)}`);
  return card(kind.title, all, runsTable([job, input, state, kind.column, run], runs, kind.emptyText));
}

export function overview(query) {
  const period = periodOf(query);
  const state = new Source(() => loadState(state.value?.inputs));
  const recent = new Source(() => loadRecent(recent.value?.nextTries), 4 * SECOND);
  const attention = new Source(() => getJson("attention"));
  const stats = overviewStatsSource(period);
  const failures = new Source(
    () => getJson("runs", { status: "Failed", from: rangeOf(period).from, limit: 4 * MAX_RUNS }),
    4 * SECOND,
  );
  let nameFilter = "";
  const filterByName = (_, element) => {
    nameFilter = element.value.trim().toLowerCase();
    redraw();
  };
  let maxRows = MAX_JOB_ROWS;
  const showAllJobs = () => {
    maxRows = Infinity;
    redraw();
  };

  function draw() {
    const jobs = state.value.Definitions.filter(isInUse);
    const recentOf = (name) => recent.value?.jobs.find((each) => each.Job === name)?.Runs ?? [];
    const names = new Set(jobs.map((job) => job.Name));
    const rowsByJob = Map.groupBy(stats.value?.jobRows ?? [], (row) => (names.has(row.Job) ? row.Job : DEFAULT_JOB));
    const rateOf = (job) => failureRate(job, rowsByJob.get(job.Name) ?? [], stats.value?.from);
    const problems = problemList(attention, state.value, recentOf, recent.value?.nextTries);
    const search =
      jobs.length > MAX_UNFILTERED_JOBS &&
      h("input", {
        type: "search",
        placeholder: "Find a job",
        "aria-label": "Find a job",
        on: { input: filterByName },
      });
    const shown = jobs.filter((job) =>
      `${job.Name}\n${job.Definition.Description ?? ""}`.toLowerCase().includes(nameFilter),
    );
    const stepUrl = (from, to) => runsUrl({ from, to });
    return [
      pageHeader(
        "Overview",
        may("admin") && !problems && attention.value && status("Nothing needs attention", "good"),
        periodChoice(period),
      ),
      problems && card("Needs attention", null, problems),
      stats.value && gapNotice(stats.value.gaps, stats.value),
      columns(
        summary(jobs, stats.value, period),
        card(
          "Outcomes",
          outcomesLegend(),
          loaded(stats, (value) => outcomesChart(value, stepUrl), "for-chart"),
        ),
      ),
      oldestCard(state.value, RUNNING),
      card(
        "Jobs",
        search,
        jobsTable(
          shown.slice(0, maxRows),
          recentOf,
          rateOf,
          period,
          jobs.length ? "No job has such a name or description." : "There are no jobs that you may see.",
        ),
        shown.length > maxRows && buttons(button(`Show all ${number(shown.length)} jobs`, showAllJobs, { key: "all" })),
      ),
      poolsCard(state.value.Pools),
      card(
        "Latest failures",
        link(runsUrl({ status: "Failed" }), "All failed runs"),
        loaded(failures, (runs) => failuresTable(runs, period)),
      ),
      oldestCard(state.value, QUEUED),
    ];
  }

  return { section: "Overview", required: [state], optional: [attention, recent, stats, failures], draw };
}
