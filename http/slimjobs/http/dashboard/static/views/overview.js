// `#/`: problems and failures first, then outcomes over time, the jobs, and what runs and waits.

import { outcomesChart, outcomesLegend } from "../charts/outcomes.js";
import { STRIP_LENGTH } from "../charts/strip.js";
import { getJson } from "../lib/api.js";
import { lazy } from "../lib/dom.js";
import { SECOND, number } from "../lib/format.js";
import { Source } from "../lib/source.js";
import { runsUrl } from "../lib/urls.js";
import { gapNotice } from "../parts/gaps.js";
import { jobsCard } from "../parts/job-list.js";
import { sum, summary, withJob } from "../parts/jobs.js";
import { overviewStatsSource, periodChoice, periodOf } from "../parts/period.js";
import { poolsCard } from "../parts/pools.js";
import { attentionCard, attentionHeading, attentionSources } from "../parts/problems.js";
import { ACTIVE, RUN_COLUMNS, dueAt, runsTable } from "../parts/runs.js";
import { card, columns, link, loaded, pageHeader } from "../parts/widgets.js";

const MAX_RUNS = 8;

const isInUse = (job) =>
  job.Source !== "BuiltIn" || job.Queued || job.Occupied || job.LastEnded || job.Pause || job.Schedules.length;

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

/** The latest outcomes of each job. */
async function loadRecent() {
  const jobs = await getJson("jobs/recent", { limit: STRIP_LENGTH });
  return { byJob: new Map(jobs.map((each) => [each.Job, each.Runs])) };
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
  const recent = new Source(loadRecent, 4 * SECOND);
  const attention = attentionSources();
  const stats = overviewStatsSource(period);

  function draw() {
    const { Definitions: definitions, Pools: pools } = state.value;
    const jobs = definitions.filter(isInUse);
    const chart = (value) => outcomesChart(value, (from, to) => runsUrl({ from, to }));
    return [
      pageHeader("Overview", attentionHeading(attention), periodChoice(period)),
      attentionCard(attention),
      stats.value && gapNotice(stats.value.gaps, stats.value),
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

  return { section: "Overview", required: [state], optional: [...Object.values(attention), recent, stats], draw };
}
