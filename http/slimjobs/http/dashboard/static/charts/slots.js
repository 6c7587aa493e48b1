// A timeline of runs with one row (a lane) per slot. Slots have no identity, so each run takes the first free lane.

import { svg } from "../lib/dom.js";
import { SECOND, count, duration, now, shortTime, shorten } from "../lib/format.js";
import { joinWords } from "../lib/shell.js";
import { runUrl } from "../lib/urls.js";
import { statusOf, toneOf } from "../parts/widgets.js";
import { chart, markLink, span } from "./axes.js";

const MAX_IDLE_LANES = 8;
const MAX_HEIGHT = 320;
const LANE_HEIGHT = 24;
const LABELLED_HEIGHT = 14;

/** Shows the time from the first of these runs until now, but nothing before `earliest`. One must have started. */
export function slotsChart(runs, slots, earliest) {
  const started = runs
    .filter((run) => run.StartTimestamp >= 0)
    .sort((one, other) => one.StartTimestamp - other.StartTimestamp);
  const to = Math.max(now(), ...started.map((run) => run.FinishTimestamp));
  const range = { from: Math.min(to - 10 * SECOND, Math.max(earliest, started[0].StartTimestamp)), to };
  const endOf = (run) => (run.FinishTimestamp < 0 ? Infinity : run.FinishTimestamp);
  const lanes = Array.from({ length: Math.min(slots, MAX_IDLE_LANES) }, () => []);
  for (const run of started) {
    const free = lanes.find((lane) => !lane.length || endOf(lane.at(-1)) <= run.StartTimestamp);
    if (free) free.push(run);
    else lanes.push([run]);
  }
  const pitch = Math.min(LANE_HEIGHT, MAX_HEIGHT / lanes.length);
  const marks = lanes.map((lane, index) => {
    const row = { y: index * pitch, height: pitch * 0.8, rx: 2 };
    // Short runs are drawn wider than they were and may overlap, so failures come last.
    const isFailed = (run) => statusOf(run) === "Failed";
    const bars = lane
      .toSorted((one, other) => isFailed(one) - isFailed(other))
      .map((run) => {
        const took = duration(Math.min(to, endOf(run)) - run.StartTimestamp);
        const name = shorten(joinWords(run.Args), 80) || run.Id;
        const tip = `${statusOf(run)}, ${took} from ${shortTime(run.StartTimestamp)}\n${name}`;
        const bar = svg("rect", {
          class: `mark run ${toneOf(statusOf(run))}`,
          ...span(range, run.StartTimestamp, endOf(run)),
          ...row,
        });
        return markLink(run.Id, runUrl(run.Job, run.Id), tip, bar);
      });
    const label =
      pitch >= LABELLED_HEIGHT &&
      svg("text", { x: -8, y: row.y + row.height / 2 + 4, "text-anchor": "end" }, `Slot ${index + 1}`);
    return svg("g", { class: "lane" }, label, svg("rect", { class: "track", x: 0, width: "100%", ...row }), bars);
  });
  return chart(
    `${count(started.length, "run")} in ${count(lanes.length, "slot")}.`,
    range,
    pitch * lanes.length,
    marks,
  );
}
