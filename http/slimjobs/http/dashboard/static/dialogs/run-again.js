// Asks before it runs missing work again: one item, that of a schedule, or that of a job.
//
// The node chooses between a retry, a make-up and a new follow-up, and never repeats what is under way. Each request
// does a part of the list, so the form goes on until the list ends, the queue is full, or the viewer closes it.
// Each has the version of the list that the question was about, so work that has failed since is left alone.

import { getWithVersion, send } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, number } from "../lib/format.js";
import { rememberUrl } from "../lib/urls.js";
import { perform, toast } from "../parts/toasts.js";
import { notice } from "../parts/widgets.js";
import { fieldError, openDialog } from "./dialog.js";

/**
 * @typedef {import("../parts/missing-work.js").Counts} Counts
 * @typedef {{job: string, schedule?: string, item?: string}} Selection
 * @typedef {{
 *   Started: number, Unknown: number, Refused: {Detail: string}[], IsQueueFull?: boolean, Next?: string | null
 * }} Result
 */

const NOTHING_NEEDED = "Nothing was triggered: no item needs a run now.";

/**
 * @param {object} query
 * @param {(started: number) => boolean} goesOn
 */
async function startAll(query, goesOn) {
  /** @type {Result} */
  let result = { Started: 0, Unknown: 0, Refused: [] };
  do {
    /** @type {Result} */
    const part = await send("POST", "missing/retry", { query: { ...query, after: result.Next } });
    const sums = { Started: result.Started + part.Started, Unknown: result.Unknown + part.Unknown };
    result = { ...part, ...sums, Refused: [...result.Refused, ...part.Refused] };
  } while (result.Next && !result.IsQueueFull && goesOn(result.Started));
  return result;
}

/**
 * @param {Result} result
 * @param {import("./dialog.js").Shown} shown
 */
function report(result, { mayHaveActed }) {
  const { Started: started, Unknown: unknown, Refused: refused, IsQueueFull: isQueueFull, Next: next } = result;
  const remarks = [
    mayHaveActed && " What your earlier try has triggered was not repeated.",
    refused.length > 0 && ` ${count(refused.length, "item")} cannot run: ${refused[0].Detail}`,
    unknown > 0 && ` Left out: ${count(unknown, "item")} that may have run already.`,
    isQueueFull && " The queue has no room for the rest. Run it again later.",
    !isQueueFull && next && " The rest was not started, because you have closed the form.",
  ].filter(Boolean);
  if (remarks.length) toast([`Triggered ${count(started, "run")}.`, remarks], "waiting", true);
  else toast(started ? `Triggered ${count(started, "run")}.` : NOTHING_NEEDED);
}

/** @type {(total: number, why: string) => unknown} */
const leftOut = (total, why) => total > 0 && h("p", null, `Left out: ${count(total, "item")} ${why}.`);

/**
 * @param {Selection} selection
 * @param {Counts} counts those of the selection
 * @param {string} subject the selection in words
 * @param {import("./dialog.js").Shown} shown
 */
function ask(selection, counts, subject, shown) {
  const wanted = counts.Total - counts.UnderWay - counts.Counted - (counts.Absent ?? 0);
  const progress = h("p", { role: "status" });
  /** @param {number} started */
  const goesOn = (started) => {
    progress.textContent = `Triggered ${number(started)} so far…`;
    return progress.isConnected;
  };
  /**
   * @param {Record<string, string>} values
   * @param {import("./dialog.js").Condition} condition
   */
  const submit = async (values, condition) => {
    const isConfirmed = Boolean(values.IncludeUnknown);
    if (!isConfirmed && counts.Unknown > 0 && counts.Unknown >= wanted)
      throw fieldError("", "Check first whether the work was done. If it was not, tick the box.");
    report(await startAll({ ...selection, ...condition, includeUnknown: isConfirmed }, goesOn), shown);
  };
  const rollback =
    "A newer run has succeeded, so old input would run after newer. For a deployment, that is a rollback. " +
    "If only the newest run counts, dismiss the old ones.";
  const unknown = `Include ${count(counts.Unknown, "item")} that may have run already, and could run twice`;
  const box = h("input", { type: "checkbox", name: "IncludeUnknown" });
  const isRisky = counts.HasNewerSuccess || counts.Unknown > 0;
  openDialog(
    { title: `Run ${count(wanted, "item")} again?`, action: "Run again", submit, isDestructive: isRisky, shown },
    h("p", null, `This runs ${subject}.`),
    counts.HasNewerSuccess && notice("newer", "waiting", rollback),
    leftOut(counts.UnderWay, "under way"),
    leftOut(counts.Paused, "of paused schedules"),
    leftOut(counts.Counted, "that the list only counts"),
    leftOut(counts.Absent ?? 0, "whose job or schedule the configuration lacks"),
    counts.Unknown > 0 && h("label", { class: "check" }, box, unknown),
    progress,
  );
}

/**
 * @param {Selection} selection
 * @param {import("../parts/missing-work.js").List} list
 * @returns {Counts} those of the selection
 */
function countsOf({ schedule, item: id }, list) {
  // A request for one schedule covers it also while it is paused.
  if (!id) return schedule ? { ...list, Total: list.Total + list.Paused, Paused: 0 } : list;
  const [item] = list.Items;
  const risks = { Unknown: Number(item?.MayHaveRun), HasNewerSuccess: list.HasNewerSuccess && !item?.Schedule };
  return { Total: list.Items.length, UnderWay: Number(item?.State === "UnderWay"), Paused: 0, Counted: 0, ...risks };
}

/**
 * Reads the counts anew, since the question must be about the present list.
 *
 * @param {Selection} selection
 * @param {string} subject the selection in words
 * @param {unknown} [news]
 * @returns {Promise<unknown>}
 */
export const runAgain = (selection, subject, news) =>
  perform(`run again ${JSON.stringify(selection)}`, async () => {
    const isStillHere = rememberUrl();
    const list = await getWithVersion("missing", { ...selection, limit: 1 });
    const counts = countsOf(selection, list);
    if (counts.Total === counts.UnderWay) return NOTHING_NEEDED;
    /** @param {unknown} later */
    const reopen = (later) => runAgain(selection, subject, later);
    if (isStillHere()) ask(selection, counts, subject, { version: list.Version, news, reopen });
    return null;
  });

/**
 * @param {string} job
 * @param {string} [schedule]
 */
export const runAllAgain = (job, schedule) =>
  runAgain({ job, schedule }, `the missing work of ${schedule ? "this schedule" : job}`);
