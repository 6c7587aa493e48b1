// The figures and charts of one job. A chart is left out unless it has something to compare.

import { durationsChart, durationsLegend } from "../charts/durations.js";
import { outcomesChart, outcomesLegend } from "../charts/outcomes.js";
import { slotsChart } from "../charts/slots.js";
import { usageCards } from "../charts/usage.js";
import { getJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { SECOND } from "../lib/format.js";
import { Source } from "../lib/source.js";
import { runsUrl } from "../lib/urls.js";
import { gapNotice } from "./gaps.js";
import { loadOf, summary } from "./jobs.js";
import {
  RUNS_WANTED,
  STATS_INTERVAL,
  loadStats,
  periodChoice,
  periodFor,
  periodNamed,
  rangeOf,
  totals,
} from "./period.js";
import { dueAt } from "./runs.js";
import { card, columns, note, quiet } from "./widgets.js";

/**
 * @typedef {import("./due-times.js").Run} Run
 * @typedef {{name: string, text: string, step: number, steps: number}} Period
 * @typedef {{from: number, to: number, gaps: any, rows: {WaitMilliseconds: {Max: number} | null}[]}} Stats
 */

const MAX_TIMELINE_RUNS = 300;
const NOTICEABLE_WAIT_MS = SECOND;

/**
 * Whether a run was due before another had ended. Otherwise, the slots have neither been shared nor waited for.
 *
 * @param {Run[]} runs
 */
function competeForSlots(runs) {
  const inOrder = runs.toSorted((one, other) => dueAt(one) - dueAt(other));
  return inOrder
    .slice(0, -1)
    .some(({ FinishTimestamp: end }, index) => end < 0 || end > dueAt(inOrder[index + 1]));
}

/**
 * @param {string} job
 * @param {Stats} stats
 */
function statsCards(job, stats) {
  const { succeeded, failed, stopped } = totals(stats.rows);
  const hasSeveral = succeeded + failed > 1;
  // With one run in each step, the bars would only repeat the list of runs.
  const hasVolume = stats.rows.length > 1 && succeeded + failed + stopped > stats.rows.length;
  const hasWaits = stats.rows.some((row) => (row.WaitMilliseconds?.Max ?? 0) >= NOTICEABLE_WAIT_MS);
  /** @type {(from: number, to: number) => string} */
  const urlOf = (from, to) => runsUrl({ job, from, to });
  return [
    hasVolume && card("Outcomes", outcomesLegend(), outcomesChart(stats, urlOf)),
    hasSeveral && card("Run time", durationsLegend(), durationsChart(stats, "RunMilliseconds", urlOf)),
    hasSeveral && hasWaits && card("Wait time", durationsLegend(), durationsChart(stats, "WaitMilliseconds", urlOf)),
  ];
}

/**
 * The sources of this section, and a function that draws it.
 *
 * @param {string} name
 * @param {Record<string, string>} query without a `period`, one is chosen once, so that the charts do not jump
 */
export function jobStatistics(name, query) {
  /** @type {Period | undefined} */
  let period = periodNamed(query.period);
  const range = async () => {
    /** @type {Run[]} */
    const ended = period ? [] : await getJson("runs", { job: name, status: "Succeeded,Failed", limit: RUNS_WANTED });
    period ??= periodFor(ended.map((run) => run.FinishTimestamp));
    return rangeOf(/** @type {Period} */ (period));
  };
  /** @type {Source<Stats>} */
  const stats = new Source(async () => loadStats(await range(), { job: name }), STATS_INTERVAL);
  /** @type {Source<any[]>} */
  const timeline = new Source(
    async () => getJson("runs", { job: name, started: true, from: (await range()).from, limit: MAX_TIMELINE_RUNS }),
    4 * SECOND,
  );

  /**
   * @param {{NumberParallelJob: number}} job as in `GET /jobs/status`
   * @param {object[]} [pools]
   */
  function draw(job, pools) {
    const header = h(
      "div",
      { class: "section-header", key: "statistics" },
      h("h2", null, "Statistics"),
      periodChoice(period),
    );
    if (!period || !stats.value) return [header, note(stats.error?.message ?? "Loading…")];
    const runs = timeline.value ?? [];
    const figures = summary(loadOf(job, pools), stats.value, period, name);
    const shown = [figures, ...statsCards(name, stats.value), ...usageCards(runs)].filter(Boolean);
    return [
      header,
      gapNotice(stats.value.gaps, /** @type {any} */ (stats.value)),
      shown.map((_, index) => index % 2 === 0 && columns(...shown.slice(index, index + 2))),
      !timeline.value && note(timeline.error?.message ?? "Loading…"),
      competeForSlots(runs) &&
        card(
          "Slots",
          runs.length === MAX_TIMELINE_RUNS && quiet(`The last ${MAX_TIMELINE_RUNS} runs`),
          slotsChart(runs, job.NumberParallelJob, rangeOf(period).from),
        ),
    ];
  }

  return { sources: [stats, timeline], draw };
}
