// A run beside the last success of its job, as `GET /runs/{id}/comparison` has it.

import { h } from "../lib/dom.js";
import { duration } from "../lib/format.js";
import { runUrl } from "../lib/urls.js";
import { fieldChange } from "./changes.js";
import { USAGE } from "./usage.js";
import { card, link, note, table, time } from "./widgets.js";

/**
 * @typedef {Record<"Run" | "LastSuccess" | "Usual", number | null>} Amount
 * @typedef {"RunMilliseconds" | "WaitMilliseconds" | "CpuSeconds" | "PeakMemoryBytes"} AmountKey
 * @typedef {{key: AmountKey, title: string, format: (value: number) => string}} Measure
 * @typedef {{Field: string, From: unknown, To: unknown, ChangedTimestamp: number | null}} Difference
 * @typedef {Record<AmountKey, Amount> & {
 *   LastSuccess: {Id: string, Job: string, FinishTimestamp: number} | null,
 *   Differences: Difference[], NotCompared: string[], Successes: number
 * }} Comparison
 */

const TITLE = "Since the last success";

/** @type {Measure[]} */
const MEASURES = [
  { key: "RunMilliseconds", title: "Run time", format: duration },
  { key: "WaitMilliseconds", title: "Wait time", format: duration },
  ...USAGE,
];

/** @param {Comparison} comparison */
function differences({ Differences: rows, NotCompared: notes }) {
  /** @param {Difference} row */
  const values = (row) => h("ul", { class: "differences" }, fieldChange(row));
  /** @param {Difference} row */
  const changed = (row) => time(row.ChangedTimestamp ?? -1);
  return table(
    [
      { title: "Difference", kind: "text plain wide", cell: values },
      rows.some((row) => row.ChangedTimestamp !== null) && { title: "Definition changed", cell: changed },
    ],
    rows,
    (/** @type {Difference} */ row) => row.Field,
    `Nothing differs in ${notes.length ? "what could be compared" : "the definition or the input"}.`,
  );
}

/** @param {Comparison} comparison */
function amounts(comparison) {
  /** @type {(title: string, side: keyof Amount) => object} */
  const column = (title, side) => ({
    title,
    kind: "number",
    cell: (/** @type {Measure} */ { key, format }) => {
      const value = comparison[key][side];
      return value === null ? null : format(value);
    },
  });
  /** @param {Measure} measure */
  const titleOf = (measure) => measure.title;
  return table(
    [
      { title: "Measure", kind: "lead plain wide", cell: titleOf },
      column("This run", "Run"),
      column("Last success", "LastSuccess"),
      comparison.Successes > 1 && column(`Median of last ${comparison.Successes}`, "Usual"),
    ],
    MEASURES.filter(({ key }) => Object.values(comparison[key]).some((value) => value !== null)),
    titleOf,
    "No durations are known.",
  );
}

/**
 * There is no card without an earlier success, or if the history lacks the run.
 *
 * @param {{value?: Comparison, error?: {status: number, message: string}}} source
 */
export function comparisonCard({ value, error }) {
  if (!value) return error && error.status !== 404 && card(TITLE, null, note(error.message));
  const success = value.LastSuccess;
  if (!success) return null;
  return card(
    TITLE,
    link(runUrl(success.Job, success.Id), "Success of ", time(success.FinishTimestamp)),
    differences(value),
    amounts(value),
    value.NotCompared.length > 0 && note(value.NotCompared.join(" ")),
  );
}
