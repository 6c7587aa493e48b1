// The lanes of the overview: each job's runs, skipped times and coming times, on one time axis that all jobs share.
//
// A run is a bar as wide as it took. Anything but a success in time also has a sign, so that colour is not the only
// difference. A deadline is a small flag above the bars.
// The node merges dense marks into a band, which is drawn as a row of strokes and cannot be mistaken for one long run.

import { h, lazy, svg } from "../lib/dom.js";
import { count, duration, number, shortTime, timeRange } from "../lib/format.js";
import { percentage, positionIn, timeTicks } from "./axes.js";
import { SIGN_SIZE, sign } from "./due-times.js";

/**
 * @typedef {{from: number, now: number, to: number}} Axis
 * @typedef {"Succeeded" | "Failed" | "Cancelled" | "Running" | "Skipped" | "Coming" | "Deadline"} Kind
 * @typedef {object} Mark one entry of a `Lane` of `GET /jobs/overview`
 * @property {Kind} Kind
 * @property {number} From
 * @property {number} To
 * @property {number} Count how many runs or times it stands for
 * @property {string} [Id] the run, or the schedule of a skipped or coming time; a band has none
 * @property {number} [MadeUp] how many of its skipped times have since got a successful run
 * @property {number} [Late] how many of its runs have succeeded after their deadline
 * @property {boolean} [isDismissed] set by the page, for a job's last run if its failure is dismissed
 * @property {boolean} [isLong] set by the page, for a run that took unusually long
 * @property {boolean} [isUnstarted] set by the page, for active runs of a job none of which has started
 * @property {string} [remark] set by the page, if the mark leads to more than it stands for
 */

const MAX_TICKS = 10;
const BAR_HEIGHT = 12;
const MIN_BAR_WIDTH = 3;

/** Below this percentage of the axis, a mark may be thinner than `MIN_BAR_WIDTH`, and gets a bar of that width. */
const THIN = 1.5;

/** The area that takes a click for a mark, however thin the mark is. */
const REACH = { x: -4, y: -12, width: 11, height: 24 };

/** A deadline's flag. Its foot is at the origin, and its top at `FLAG_TOP`, above the bars and the signs. */
const FLAG = "M0 6V-13l5 2.2l-5 2.2";
const FLAG_TOP = -13;

/** The label "1 of 4 made up" stands below the signs. */
const SHARE_BASELINE = 18;

/** A tick has no label within this distance of the label "now", in percent of the axis. */
const NOW_LABEL_ROOM = 7;

/**
 * The kinds in the order in which they are drawn, so a failure is on top. `sign` is one of the signs of due times.
 *
 * @type {Record<Kind, {tone: string, noun: string, sign?: Parameters<typeof sign>[0]}>}
 */
const KINDS = {
  Deadline: { tone: "neutral", noun: "deadline" },
  Coming: { tone: "neutral", noun: "coming time" },
  Succeeded: { tone: "good", noun: "successful run" },
  Cancelled: { tone: "neutral", noun: "cancelled run", sign: "Cancelled" },
  Skipped: { tone: "neutral", noun: "due time", sign: "Skipped" },
  Running: { tone: "busy", noun: "active run", sign: "Unfinished" },
  Failed: { tone: "bad", noun: "failed run", sign: "Failed" },
};

/** @param {Mark} mark */
const layerOf = (mark) => Object.keys(KINDS).indexOf(mark.Kind);

/** @param {Mark} mark */
export const isScheduledTime = (mark) => mark.Kind === "Coming" || mark.Kind === "Skipped";

/** @param {Mark} mark */
const isMadeUp = (mark) => mark.MadeUp === mark.Count;

/** @param {Mark} mark */
const madeUpShare = (mark) => `${number(mark.MadeUp ?? 0)} of ${number(mark.Count)} made up`;

/** @param {Mark} mark */
function madeUpText(mark) {
  if (!mark.MadeUp) return "";
  return isMadeUp(mark) ? ", made up" : `, ${madeUpShare(mark)}`;
}

/** @param {Mark} mark */
function describe(mark) {
  const start = shortTime(mark.From);
  const period = mark.From === mark.To ? `at ${start}` : `from ${timeRange(mark.From, mark.To)}`;
  const lead = mark.Kind === "Skipped" ? "No run for " : "";
  const late = mark.Late ? `, ${number(mark.Late)} of them late` : "";
  if (mark.Kind === "Deadline") return mark.From === mark.To ? `Deadline at ${start}` : `Deadlines ${period}`;
  if (!mark.Id) return `${lead}${count(mark.Count, KINDS[mark.Kind].noun)} ${period}${madeUpText(mark)}${late}`;
  if (mark.Kind === "Coming") return `Coming at ${start}`;
  if (mark.Kind === "Skipped") return `No run at ${start}${madeUpText(mark)}`;
  if (mark.Kind === "Running") return `${mark.isUnstarted ? "Not started" : "Running"} since ${start}`;
  if (mark.Late) return `Succeeded late at ${shortTime(mark.To)}, started at ${start}`;
  return `${mark.Kind} after ${duration(mark.To - mark.From)}, started at ${start}${mark.isDismissed ? ", dismissed" : ""}`;
}

/**
 * Shapes whose origin is at this position of the axis, and whose sizes are pixels.
 *
 * @param {number} position
 * @param {unknown[]} shapes
 */
const at = (position, ...shapes) => svg("svg", { x: percentage(position) }, shapes);

/**
 * The sign of a kind, centred on the origin. A success has none.
 *
 * @param {Kind | "Unstarted" | "MadeUp" | "Late"} kind
 */
function signOf(kind) {
  if (kind === "Coming") return svg("circle", { class: "coming", r: 3 });
  if (kind === "Deadline") return svg("path", { class: "deadline", d: FLAG });
  const shown = kind === "Unstarted" ? "Late" : kind; // a clock
  const name = shown === "Late" || shown === "MadeUp" ? shown : KINDS[shown].sign;
  return name && svg("g", { transform: `translate(0 ${-SIGN_SIZE / 2})` }, sign(name, -SIGN_SIZE / 2));
}

/**
 * @param {string | number} x
 * @param {string | number} width
 */
const bar = (x, width) => svg("rect", { class: "mark", x, y: -BAR_HEIGHT / 2, width, height: BAR_HEIGHT, rx: 1 });

/**
 * @param {string | number} x1
 * @param {string | number} x2
 */
const band = (x1, x2) => svg("line", { class: "band", x1, x2 });

/** @param {Mark} mark */
function toneOf(mark) {
  if (isMadeUp(mark)) return "good";
  if (mark.isDismissed) return "neutral";
  return mark.isLong || mark.isUnstarted || mark.Late ? "waiting" : KINDS[mark.Kind].tone;
}

/** @param {Mark} mark */
function signKindOf(mark) {
  if (isMadeUp(mark)) return "MadeUp";
  if (mark.isDismissed) return "Cancelled";
  if (mark.Late) return "Late";
  return mark.isUnstarted ? "Unstarted" : mark.Kind;
}

/**
 * A band has a sign at its first and its last time. A single run has it at its end.
 *
 * @param {Axis} axis
 * @param {Mark} mark
 */
function shapesOf(axis, mark) {
  const left = positionIn(axis, mark.From);
  const right = positionIn(axis, mark.To);
  const ends = { x1: percentage(left), x2: percentage(right) };
  const reach = [svg("line", { class: "reach", ...ends }), at(left, svg("rect", { class: "reach", ...REACH }))];
  const stub = !isScheduledTime(mark) && right - left < THIN && at(left, bar(0, MIN_BAR_WIDTH));
  const kind = signKindOf(mark);
  if (mark.Id) {
    const run = !isScheduledTime(mark) && bar(ends.x1, percentage(right - left));
    return [reach, run, stub, at(right, signOf(kind))];
  }
  const lastSign = mark.Kind !== "Coming" && at(right, signOf(kind));
  return [reach, band(ends.x1, ends.x2), stub, at(left, signOf(kind)), lastSign];
}

/**
 * Deadlines lead nowhere. A band of them is a dotted line between two flags, so that it covers no run.
 *
 * @param {Axis} axis
 * @param {Mark} mark
 */
function deadlineMark(axis, mark) {
  const left = positionIn(axis, mark.From);
  const right = positionIn(axis, mark.To);
  const text = describe(mark);
  const flag = () => [svg("rect", { class: "reach", ...REACH }), signOf("Deadline")];
  const line = { class: "deadline", x1: percentage(left), x2: percentage(right), y1: FLAG_TOP, y2: FLAG_TOP };
  return svg(
    "g",
    { key: `Deadline ${mark.From}`, role: "img", "aria-label": text, "data-tip": text, "data-kind": mark.Kind },
    at(left, flag()),
    right > left && [svg("line", line), at(right, flag())],
  );
}

/**
 * Stands under a mark of which only some times were made up. It points to the middle of the axis, where it has room.
 *
 * @param {Axis} axis
 * @param {Mark} mark
 */
function shareLabel(axis, mark) {
  const left = positionIn(axis, mark.From);
  const side = left < 50 ? { x: -SIGN_SIZE / 2 } : { x: SIGN_SIZE / 2, "text-anchor": "end" };
  return at(left, svg("text", { class: "share", y: SHARE_BASELINE, ...side }, madeUpShare(mark)));
}

/**
 * The keyboard passes over the marks. It reaches the same runs through the row's links.
 *
 * @param {Axis} axis
 * @param {Mark} mark
 * @param {string} href
 * @param {boolean} hasLabel
 */
function markLink(axis, mark, href, hasLabel) {
  const text = mark.remark ? `${describe(mark)}. ${mark.remark}` : describe(mark);
  const attributes = { href, tabindex: -1, "aria-label": text, "data-tip": text, "data-kind": mark.Kind };
  const shapes = [shapesOf(axis, mark), hasLabel && shareLabel(axis, mark)];
  return svg("a", { key: `${mark.Kind} ${mark.From}`, class: toneOf(mark), ...attributes }, shapes);
}

/**
 * @param {number} position
 * @param {string} name
 */
function verticalLine(position, name) {
  const x = percentage(position);
  return svg("line", { class: name, x1: x, x2: x, y1: 0, y2: "100%" });
}

/**
 * @param {Axis} axis
 * @param {Mark[]} marks
 * @param {(mark: Mark) => string} urlOf where a mark leads
 */
export function laneChart(axis, marks, urlOf) {
  const present = positionIn(axis, axis.now);
  const layered = marks.toSorted((one, other) => layerOf(one) - layerOf(other));
  const labelled = marks.findLast((mark) => mark.MadeUp && !isMadeUp(mark)); // several labels could overlap
  return svg(
    "svg",
    { class: "job-lane" },
    svg("rect", { class: "future", x: percentage(present), width: percentage(100 - present), height: "100%" }),
    timeTicks(axis, MAX_TICKS).map((tick) => verticalLine(tick.position, "grid")),
    verticalLine(present, "now"),
    svg(
      "svg",
      { y: "50%" },
      layered.map((mark) =>
        mark.Kind === "Deadline" ? deadlineMark(axis, mark) : markLink(axis, mark, urlOf(mark), mark === labelled),
      ),
    ),
  );
}

/**
 * The labels above the lanes. A narrow screen leaves out the minor ones.
 *
 * @param {Axis} axis
 */
export function laneAxis(axis) {
  const present = positionIn(axis, axis.now);
  /** @type {(position: number, text: string, name: string | false) => SVGElement} */
  const label = (position, text, name) => svg("text", { class: name, x: percentage(position), y: 13 }, text);
  const labels = timeTicks(axis, MAX_TICKS).map((tick, index) => {
    const distance = Math.abs(tick.position - present);
    const isMinor = index % 2 === 1 || distance < 2 * NOW_LABEL_ROOM;
    return distance >= NOW_LABEL_ROOM && label(tick.position, tick.label, isMinor && "minor");
  });
  return svg("svg", { class: "lane-axis", "aria-hidden": "true" }, labels, label(present, "now", "now"));
}

/** @typedef {Kind | "Long" | "Band" | "Unstarted" | "MadeUp" | "Late"} Sample */

/**
 * The entries of the legend, each with a test for the marks that it explains.
 *
 * @type {[string, Sample, (mark: Mark) => unknown][]}
 */
const LEGEND = [
  ["Succeeded", "Succeeded", (mark) => mark.Kind === "Succeeded"],
  ["Succeeded late", "Late", (mark) => mark.Late],
  ["Many runs", "Band", (mark) => !mark.Id && mark.Kind === "Succeeded"],
  ["Unusually long", "Long", (mark) => mark.isLong],
  ["Failed", "Failed", (mark) => mark.Kind === "Failed" && !mark.isDismissed],
  ["Dismissed", "Cancelled", (mark) => mark.isDismissed],
  ["Cancelled", "Cancelled", (mark) => mark.Kind === "Cancelled"],
  ["No run", "Skipped", (mark) => mark.Kind === "Skipped" && !isMadeUp(mark)],
  ["Made up", "MadeUp", isMadeUp],
  ["Running", "Running", (mark) => mark.Kind === "Running" && !mark.isUnstarted],
  ["Not started", "Unstarted", (mark) => mark.isUnstarted],
  ["Coming up", "Coming", (mark) => mark.Kind === "Coming"],
  ["Deadline", "Deadline", (mark) => mark.Kind === "Deadline"],
];

/** @param {Sample} name */
function sample(name) {
  if (name === "Succeeded") return svg("g", { class: "good" }, bar(0, 4));
  if (name === "Band") return svg("g", { class: "good" }, band(-7, 7));
  if (name === "Unstarted") return svg("g", { class: "waiting" }, signOf(name));
  if (name === "MadeUp" || name === "Late") return signOf(name);
  if (name === "Deadline") return svg("g", { transform: "translate(-2 7)" }, signOf(name));
  if (name === "Long") return svg("g", { class: "waiting" }, bar(-7, 14));
  return svg("g", { class: KINDS[name].tone }, signOf(name));
}

/**
 * Explains the shapes that occur among these marks.
 *
 * @param {Mark[]} marks
 */
export function laneLegend(marks) {
  const half = SIGN_SIZE / 2;
  const box = { width: SIGN_SIZE, height: SIGN_SIZE, viewBox: `${-half} ${-half} ${SIGN_SIZE} ${SIGN_SIZE}` };
  const entries = LEGEND.filter(([, , explains]) => marks.some(explains));
  const items = () =>
    entries.map(([text, name]) => h("li", null, svg("svg", { ...box, "aria-hidden": "true" }, sample(name)), text));
  return entries.length > 0 && lazy(h("ul", { class: "legend signs" }), entries, items);
}
