// The median, the 90th percentile and the maximum of a duration in each step.

import { svg } from "../lib/dom.js";
import { SECOND, duration, timeRange } from "../lib/format.js";
import { TIME_STEPS, chart, legend, markLink, roundUp, span, valueAxis } from "./axes.js";

const HEIGHT = 104;
const LAYERS = [
  ["Max", "faint"],
  ["P90", "medium"],
  ["P50", ""],
];

export const durationsLegend = () =>
  legend([
    ["busy", "Median"],
    ["busy medium", "90%"],
    ["busy faint", "Longest"],
  ]);

/**
 * At least one run must have succeeded or failed.
 *
 * @param {"WaitMilliseconds" | "RunMilliseconds"} key
 */
export function durationsChart(stats, key, urlOf) {
  const rows = stats.rows.filter((row) => row[key]);
  const longest = Math.max(...rows.map((row) => row[key].Max));
  const half =
    longest <= SECOND
      ? roundUp(Math.max(50, longest / 2))
      : (TIME_STEPS.find((step) => 2 * step >= longest) ?? longest / 2);
  const bars = rows.map(({ From: from, To: to, [key]: values }) => {
    const layers = LAYERS.map(([name, strength]) => {
      const height = Math.max(2, (HEIGHT * values[name]) / (2 * half));
      return svg("rect", {
        class: `mark busy ${strength}`,
        ...span(stats, from, to, 0.14),
        y: HEIGHT - height,
        height,
      });
    });
    const tip = `median ${duration(values.P50)}, 90% ${duration(values.P90)}, longest ${duration(values.Max)}`;
    const area = svg("rect", { class: "area", ...span(stats, from, to), y: 0, height: HEIGHT });
    return markLink(from, urlOf(from, to), `${timeRange(from, to)}\n${tip}`, area, layers);
  });
  const summary = `Latest median ${duration(rows.at(-1)[key].P50)}, longest in the period ${duration(longest)}.`;
  return chart(summary, stats, HEIGHT, valueAxis(2 * half, HEIGHT, duration), bars);
}
