// The latest due times of a schedule, the newest on the right. Each outcome has its own sign as well as its colour.

import { h, svg } from "../lib/dom.js";
import { count, duration, shortTime, timeRange } from "../lib/format.js";
import { runUrl, scheduleUrl } from "../lib/urls.js";
import { reasonText } from "../parts/sentences.js";
import { hasEnded, hiddenText, joined, quiet, statusOf } from "../parts/widgets.js";
import { markLink } from "./axes.js";

/** @typedef {import("../parts/due-times.js").Fire} Fire */

export const DUE_TIMES_SHOWN = 20;

export const SIGN_SIZE = 14;
const PITCH = 16;

const SIGNS = {
  Succeeded: { tone: "good", path: "M4 7.3l2.1 2.1L10 4.8" },
  Failed: { tone: "bad", path: "M4.3 4.3l5.4 5.4m0-5.4L4.3 9.7" },
  Skipped: { tone: "neutral", path: "M4.3 7h5.4" },
  MadeUp: { tone: "good", path: "M4.3 7h5.4M7 4.3v5.4" },
  Late: { tone: "waiting", path: "M6.2 3.6v4.2h4" },
  Unfinished: { tone: "busy", path: "M5.2 4.2v5.6L9.8 7z" },
  Cancelled: { tone: "neutral", path: "M4.3 9.7l5.4-5.4" },
  Unknown: { tone: "neutral", path: "M5 5.2a2 2 0 1 1 2 2.2v.4m0 2.6v.1" },
};

/** @typedef {keyof typeof SIGNS} Kind */

/** @type {Partial<Record<Kind, string>>} */
const LABELS = { Skipped: "No run", Late: "Done late" };

/** @param {Kind} kind */
const labelOf = (kind) => LABELS[kind] ?? kind;

/**
 * A due time counts as late only if its run has succeeded, so that lateness never hides a failure. If the run has a
 * deadline, only that counts.
 *
 * @param {Fire} fire
 * @returns {Kind}
 */
function kindOf({ Id: id, Outcome: outcome, run }) {
  if (!id) return "Skipped";
  if (!run) return "Unknown";
  if (!hasEnded(run)) return "Unfinished";
  const word = statusOf(run);
  if (run.SucceededLate) return "Late";
  if (word === "Succeeded") return !run.DoneByTimestamp && (outcome === "Late" || outcome === "MadeUp") ? "Late" : word;
  return word === "Failed" || word === "Unknown" ? word : "Cancelled";
}

/** @param {Fire} fire */
function tipOf({ Instant: first, Until: last, Count: times, Outcome: outcome, run, tries = 1, ...fire }) {
  const due = times > 1 ? `One of ${count(times, "time")} from ${timeRange(first, last)}` : "";
  const parts = [
    fire.Id ? (run ? statusOf(run) : "Outcome unknown") : `No run because ${reasonText(fire.Reason)}`,
    tries > 1 && `try ${tries}`,
    run?.Retried && "repeated by a later run",
    outcome === "Late" && `triggered ${duration(fire.LateMilliseconds)} late`,
    outcome === "MadeUp" && "made up",
    outcome === "Replaced" && "replaced by the next run",
  ];
  return `${due || `Due ${shortTime(first)}`}\n${joined(parts, ", ").join("")}`;
}

/**
 * @param {Kind} kind
 * @param {number} x
 */
export const sign = (kind, x) =>
  svg(
    "g",
    { class: `sign ${SIGNS[kind].tone}`, "data-kind": kind, transform: `translate(${x})` },
    svg("rect", { x: 0.5, y: 0.5, width: SIGN_SIZE - 1, height: SIGN_SIZE - 1, rx: 3 }),
    svg("path", { d: SIGNS[kind].path }),
  );

/**
 * The kinds among these fires, in the order of the legend.
 *
 * @param {Fire[]} fires
 */
const kindsIn = (fires) =>
  /** @type {Kind[]} */ (Object.keys(SIGNS)).filter((kind) => fires.some((fire) => kindOf(fire) === kind));

/**
 * A mark leads to its run. A skipped time has none, and leads to the schedule, where it can be made up for.
 *
 * @param {import("../parts/due-times.js").Schedule} schedule
 * @param {Fire[]} fires one for each due time, the latest first
 */
export function dueTimesStrip({ Name: job, Id: id }, fires) {
  if (!fires.length) return quiet("None yet");
  const cells = Array.from({ length: DUE_TIMES_SHOWN }, (_, place) => {
    const [fire, x] = [fires[DUE_TIMES_SHOWN - 1 - place], place * PITCH];
    if (!fire) return svg("rect", { class: "track", x, width: SIGN_SIZE, height: SIGN_SIZE, rx: 3 });
    const href = fire.Id ? runUrl(job, fire.run?.Id ?? fire.Id) : scheduleUrl(job, id);
    return markLink(fire.Instant, href, tipOf(fire), sign(kindOf(fire), x));
  });
  const counts = kindsIn(fires).map((kind) => {
    const words = kind === "Skipped" ? "with no run" : labelOf(kind).toLowerCase();
    return `${fires.filter((fire) => kindOf(fire) === kind).length} ${words}`;
  });
  const width = (DUE_TIMES_SHOWN - 1) * PITCH + SIGN_SIZE;
  return h(
    "span",
    { class: "strip due-times" },
    hiddenText(`Last ${count(fires.length, "due time")}: ${counts.join(", ")}`),
    svg("svg", { width, height: SIGN_SIZE, viewBox: `0 0 ${width} ${SIGN_SIZE}`, "aria-hidden": "true" }, cells),
  );
}

/**
 * Explains the signs that occur among these fires.
 *
 * @param {Fire[]} fires
 */
export const dueTimesLegend = (fires) =>
  fires.length > 0 &&
  h(
    "ul",
    { class: "legend signs" },
    kindsIn(fires).map((kind) => {
      const sample = svg("svg", { width: SIGN_SIZE, height: SIGN_SIZE, "aria-hidden": "true" }, sign(kind, 0));
      return h("li", null, sample, labelOf(kind));
    }),
  );
