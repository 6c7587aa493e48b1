// Stacked bars of how many runs ended in each step, and how.

import { svg } from "../lib/dom.js";
import { number, timeRange } from "../lib/format.js";
import { totals } from "../parts/period.js";
import { chart, legend, markLink, percentage, positionIn, roundUp, span, valueAxis } from "./axes.js";

const HEIGHT = 104;
const MIN_BAR_HEIGHT = 2; // one failure among thousands of runs stays visible
const SERIES = [
  ["failed", "bad"],
  ["succeeded", "good"],
  ["stopped", "neutral"],
];

const compact = new Intl.NumberFormat("en", { notation: "compact" });

function describe({ succeeded, failed, stopped }) {
  const rest = stopped ? `, ${number(stopped)} cancelled or deleted` : "";
  return `${number(succeeded)} succeeded, ${number(failed)} failed${rest}`;
}

export const outcomesLegend = () =>
  legend([
    ["good", "Succeeded"],
    ["bad", "Failed"],
    ["neutral", "Cancelled or deleted"],
  ]);

/**
 * @param stats the value of a `statsSource`
 * @param {(from: number, to: number) => string} urlOf where a step leads
 * @param {number} [marked] a time to mark
 */
export function outcomesChart(stats, urlOf, marked) {
  const steps = [];
  for (let from = stats.from; from < stats.to; from += stats.step) {
    steps.push({ from, to: from + stats.step, ...totals(stats.rows.filter((row) => row.From === from)) });
  }
  const top = 2 * roundUp(Math.max(...steps.map((step) => step.succeeded + step.failed + step.stopped)) / 2);
  const bars = steps.map((step) => {
    let y = HEIGHT;
    const parts = SERIES.filter(([name]) => step[name]).map(([name, tone]) => {
      const height = Math.max(MIN_BAR_HEIGHT, (HEIGHT * step[name]) / top);
      y -= height;
      return svg("rect", { class: `mark ${tone}`, ...span(stats, step.from, step.to, 0.14), y, height });
    });
    const area = svg("rect", { class: "area", ...span(stats, step.from, step.to), y: 0, height: HEIGHT });
    return markLink(
      step.from,
      urlOf(step.from, step.to),
      `${timeRange(step.from, step.to)}\n${describe(step)}`,
      area,
      parts,
    );
  });
  const x = marked && percentage(positionIn(stats, marked));
  const marker = x && svg("line", { class: "marker", x1: x, x2: x, y1: -4, y2: HEIGHT + 4 });
  return chart(
    `Outcomes over time: ${describe(totals(stats.rows))}.`,
    stats,
    HEIGHT,
    valueAxis(top, HEIGHT, compact.format),
    bars,
    marker,
  );
}
