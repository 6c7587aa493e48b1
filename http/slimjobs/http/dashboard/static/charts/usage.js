// The processor time and the peak memory of a job over time, with a dot for each run.

import { svg } from "../lib/dom.js";
import { MINUTE, SECOND, count, shortTime } from "../lib/format.js";
import { runUrl } from "../lib/urls.js";
import { USAGE } from "../parts/usage.js";
import { card, joined, quiet, statusOf, toneOf } from "../parts/widgets.js";
import { TIME_STEPS, chart, markLink, percentage, positionIn, roundUp, valueAxis } from "./axes.js";

/**
 * @typedef {import("../parts/usage.js").Measure} Measure
 * @typedef {import("../parts/usage.js").Usage & {
 *   Id: string, Job: string, Status: string, Reason: string, Attempts: number, FinishTimestamp: number
 * }} Run
 */

const HEIGHT = 104;

/**
 * The top of an axis that includes this value. Its half is a round number.
 *
 * @param {Measure["key"]} key
 * @param {number} highest
 */
function axisTop(key, highest) {
  if (key === "PeakMemoryBytes") return 2 ** Math.max(20, Math.ceil(Math.log2(highest)));
  const half = (highest * SECOND) / 2;
  return (2 * ((half < SECOND ? roundUp(half) : TIME_STEPS.find((step) => step >= half)) ?? half)) / SECOND;
}

/**
 * @param {Run[]} runs
 * @param {Measure} measure
 */
function usageCard(runs, { key, title, format, remark }) {
  const points = runs
    .flatMap((run) => (run[key] === undefined ? [] : [{ run, at: run.FinishTimestamp, value: run[key] }]))
    .filter(({ at }) => at >= 0)
    .sort((one, other) => one.at - other.at);
  const latest = points.at(-1);
  if (!latest || points.length < 2) return null;
  const range = { from: Math.min(latest.at - MINUTE, points[0].at), to: latest.at };
  const highest = Math.max(...points.map(({ value }) => value));
  const top = axisTop(key, highest);
  const dots = points.map(({ run, at, value }) => {
    const place = { cx: percentage(positionIn(range, at)), cy: HEIGHT * (1 - value / top) };
    const dot = svg("circle", { class: `mark run ${toneOf(statusOf(run))}`, r: 4, ...place });
    return markLink(run.Id, runUrl(run.Job, run.Id), `${format(value)}\n${statusOf(run)} at ${shortTime(at)}`, dot);
  });
  const summary = `Latest ${format(latest.value)}, highest ${format(highest)}.`;
  return card(
    title,
    quiet(joined([remark, `Last ${count(points.length, "measured run")}`], ". ")),
    chart(summary, range, HEIGHT, valueAxis(top, HEIGHT, format), dots),
  );
}

/**
 * A chart for each amount that several of these runs have recorded.
 *
 * @param {Run[]} runs
 */
export const usageCards = (runs) => USAGE.map((measure) => usageCard(runs, measure));
