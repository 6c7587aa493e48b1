// Why a run failed: the cause and the error that the node has found.
//
// The errors of a list take requests of their own, and are then remembered. So a list that is read every few seconds
// does not read the output each time, which the node would log. The list also stays if only those requests fail.

import { ApiError, getPage } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { MINUTE, now, shorten } from "../lib/format.js";
import { service } from "../lib/service.js";
import { storedToken } from "../lib/token.js";
import { batchesOf, runsWithIds } from "./run-ids.js";
import { statusOf } from "./widgets.js";

/**
 * @typedef {object} RunError
 * @property {string} cause such as "exit 1"
 * @property {string} line the error in its output; empty if none is kept, or if the run was killed
 * @property {string} detail what the service has recorded beyond the cause, or empty
 * @property {string} job the name under which the run was triggered
 * @property {string} whose see `whoseOf`
 * @property {string} [nextTry] the id of the run that it was requeued as
 */

/**
 * @typedef {{Id: string, Status: string, Reason: string, Attempts: number}} Run
 * @typedef {Run & {Job: string, FinishTimestamp: number, RequeuedAs?: string, Output?: string} & Cause & Input} FailedRun
 * @typedef {{Args: string[], Parameters?: Record<string, string | null>, ConcurrencyKey?: string}} Input
 * @typedef {{Cause: string, CauseDetail?: string, ErrorLine?: string, ErrorRun?: string}} Cause
 */

/** With 0, the node would not look for the error in the output. */
const TAIL_LINES = 1;
const MAX_CHARACTERS = 300;
const MAX_WHOSE_CHARACTERS = 60;
const MAX_REMEMBERED = 5000;

/** @type {Map<string, {error?: RunError, validUntil: number}>} By viewer and id, oldest first. */
const remembered = new Map();

/**
 * What tells a run from the job's others, as far as the viewer sees it: its input, or else its concurrency key.
 *
 * @param {Input} run
 */
function whoseOf({ Args: args, Parameters: values = {}, ConcurrencyKey: key = "" }) {
  const shown = Object.entries(values).filter(([, value]) => value !== null);
  const words = [...args, ...shown.map(([name, value]) => `${name}=${value}`)];
  return shorten(words.join(" ") || key, MAX_WHOSE_CHARACTERS);
}

/** @param {FailedRun} run */
const errorOf = (run) => ({
  cause: run.Cause,
  line: run.ErrorLine ?? "",
  detail: shorten(run.CauseDetail ?? "", MAX_CHARACTERS),
  job: run.Job,
  whose: whoseOf(run),
  nextTry: run.RequeuedAs,
});

/**
 * The output may be kept only after the run's end. So a run without one is read again whenever its age has doubled.
 *
 * @param {FailedRun} run
 */
const validUntil = (run) => ((run.ErrorLine ?? run.Output) === undefined ? now() + (now() - run.FinishTimestamp) : Infinity);

/**
 * @param {string[]} ids
 * @param {(id: string) => string} keyOf
 * @returns {Promise<boolean>} false if the request failed, and is to be repeated with the next update
 */
async function readErrors(ids, keyOf) {
  /** @type {{items: FailedRun[], next?: string | null}} */
  let page = { items: [] };
  try {
    page = await getPage("runs", { id: ids.join(), tail: TAIL_LINES });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    // A refusal counts as an empty page.
    if (!error.isRefusal) return false;
  }
  // A run that the last page lacks is not in the history, or not yet.
  const settled = page.next ? [] : ids.map(keyOf);
  for (const key of settled) remembered.set(key, { ...remembered.get(key), validUntil: now() + MINUTE });
  for (const run of page.items) remembered.set(keyOf(run.Id), { error: errorOf(run), validUntil: validUntil(run) });
  for (const key of remembered.keys()) if (remembered.size > MAX_REMEMBERED) remembered.delete(key);
  return true;
}

/**
 * The errors of these failed runs, as far as they can be read now. The others follow with the next calls.
 *
 * @param {string[]} ids
 * @returns {Promise<Map<string, RunError | undefined>>}
 */
export async function loadErrors(ids) {
  const viewer = JSON.stringify([storedToken(), service.caller]);
  /** @param {string} id */
  const keyOf = (id) => `${viewer} ${id}`;
  const missing = ids.filter((id) => (remembered.get(keyOf(id))?.validUntil ?? 0) <= now());
  for (const batch of batchesOf(missing)) if (!(await readErrors(batch, keyOf))) break;
  return new Map(ids.map((id) => [id, remembered.get(keyOf(id))?.error]));
}

/**
 * What has followed these failures, by their ids. Unlike an error, that changes.
 *
 * @param {string[]} ids
 */
async function loadSequels(ids) {
  try {
    return new Map((await runsWithIds(ids, { results: true })).map((run) => [run.Id, run]));
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return new Map();
  }
}

/**
 * Copies of these runs, in which the failed ones have `error`, and the fields that say what has followed, such as
 * `Dismissal`. A cancelled run has none.
 *
 * @template {Run} T
 * @param {T[]} runs
 */
export async function withErrors(runs) {
  const failed = runs.filter((run) => statusOf(run) === "Failed").map((run) => run.Id);
  const errors = await loadErrors(failed);
  const sequels = await loadSequels(failed);
  return runs.map((run) => ({ ...sequels.get(run.Id), ...run, error: errors.get(run.Id) }));
}

/**
 * What there is to say beside the cause, if anything.
 *
 * @param {RunError} [error]
 */
export const errorDetail = (error) =>
  error?.line || error?.detail
    ? h("span", { class: "run-error" }, error.detail, error.detail && error.line && ": ", error.line && h("code", null, error.line))
    : null;

/**
 * The same for a place that does not show the cause, which is then the last resort.
 *
 * @param {RunError} [error]
 */
export const errorText = (error) => error && (errorDetail(error) ?? h("span", { class: "run-error" }, error.cause));
