// `#/`: problems and failures first, then outcomes over time, the jobs, and what runs and waits.

import { outcomesChart, outcomesLegend } from "../charts/outcomes.js";
import { STRIP_LENGTH } from "../charts/strip.js";
import { retryRun } from "../dialogs/runs.js";
import { getJson } from "../lib/api.js";
import { lazy } from "../lib/dom.js";
import { SECOND, number } from "../lib/format.js";
import { may } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { runsUrl } from "../lib/urls.js";
import { withErrors } from "../parts/errors.js";
import { gapNotice } from "../parts/gaps.js";
import { jobsCard } from "../parts/job-list.js";
import { sum, summary, withJob } from "../parts/jobs.js";
import { overviewStatsSource, periodChoice, periodOf, rangeOf } from "../parts/period.js";
import { poolsCard } from "../parts/pools.js";
import { loadAttention, loadNextTries, problemsCard } from "../parts/problems.js";
import { ACTIVE, RUN_COLUMNS, dueAt, runsTable } from "../parts/runs.js";
import { ago, button, card, columns, link, loaded, pageHeader, status, statusOf } from "../parts/widgets.js";

const MAX_RUNS = 8;

const isInUse = (job) =>
  job.Source !== "BuiltIn" || job.Queued || job.Occupied || job.LastEnded || job.Pause || job.Schedules.length;

/** The runs that failed last, with their errors. The status `Failed` includes cancelled runs, which are left out. */
async function loadFailures(period) {
  const found = await getJson("runs", { status: "Failed", from: rangeOf(period).from, limit: 4 * MAX_RUNS });
  const failed = found
    .filter((each) => statusOf(each) === "Failed")
    .sort((one, other) => other.FinishTimestamp - one.FinishTimestamp);
  const emptyText = found.length
    ? "The latest runs that did not succeed were all cancelled."
    : `No run failed in the last ${period.text}.`;
  return { runs: await withErrors(failed.slice(0, MAX_RUNS)), emptyText };
}

function failuresTable({ runs, emptyText }) {
  const { run, job, args, error, status: outcome } = RUN_COLUMNS;
  const retry = (each) =>
    !each.Retried && button("Retry", () => retryRun(each), { kind: "small", label: `Retry ${each.Id}` });
  return runsTable(
    [
      job,
      args,
      outcome,
      error,
      { title: "Ended", kind: "number", cell: (each) => ago(each.FinishTimestamp) },
      run,
      may("operate") && { title: "Actions", kind: "controls corner", cell: retry },
    ],
    runs,
    emptyText,
  );
}

/** A card with what `show` makes of a source's value. */
const sourceCard = (title, aside, source, show, kind) =>
  lazy(card(title, aside), source.value ?? [source.error?.message], () => loaded(source, show, kind));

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
  const byJob = new Map(jobs.map((each) => [each.Job, each.Runs]));
  return { byJob, nextTries: await loadNextTries(jobs).catch(() => known) };
}

function oldestCard({ Definitions: jobs, inputs }, kind) {
  const { job, args, status: state, run } = RUN_COLUMNS;
  const input = { ...args, cell: ({ Id: id }) => args.cell(inputs.find((each) => each.Id === id) ?? {}) };
  const [runs, total] = [oldestRuns(jobs, kind), sum(jobs, kind.total)];
  const all = total > runs.length && link(runsUrl({ status: kind.statuses }), `All ${number(total)}`);
  return lazy(card(kind.title, all), [runs, total, inputs, runs.map(kind.column.cell)], () =>
    runsTable([job, input, state, kind.column, run], runs, kind.emptyText),
  );
}

export function overview(query) {
  const period = periodOf(query);
  const state = new Source(() => loadState(state.value?.inputs));
  const recent = new Source(() => loadRecent(recent.value?.nextTries), 4 * SECOND);
  const attention = new Source(loadAttention);
  const stats = overviewStatsSource(period);
  const failures = new Source(() => loadFailures(period), 4 * SECOND);

  function draw() {
    const { Definitions: definitions, Pools: pools } = state.value;
    const jobs = definitions.filter(isInUse);
    const problems = problemsCard(attention, state.value, recent.value?.byJob, recent.value?.nextTries);
    const allIsWell = may("admin") && !problems && status("Nothing needs attention", "good");
    const chart = (value) => outcomesChart(value, (from, to) => runsUrl({ from, to }));
    return [
      pageHeader("Overview", attention.isSettled ? allIsWell : "Loading…", periodChoice(period)),
      problems,
      stats.value && gapNotice(stats.value.gaps, stats.value),
      sourceCard("Latest failures", link(runsUrl({ status: "Failed" }), "All failed runs"), failures, failuresTable),
      columns(
        summary(jobs, stats.value, period, null, pools),
        sourceCard("Outcomes", outcomesLegend(), stats, chart, "for-chart"),
      ),
      oldestCard(state.value, RUNNING),
      jobsCard(jobs, { pools, stats: stats.value, recent: recent.value?.byJob, period: period.name }),
      poolsCard(pools),
      oldestCard(state.value, QUEUED),
    ];
  }

  return { section: "Overview", required: [state], optional: [attention, recent, stats, failures], draw };
}
