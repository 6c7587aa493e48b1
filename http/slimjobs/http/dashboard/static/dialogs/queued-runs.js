// Names the runs that a schedule's pause or removal leaves in the queue, and cancels them on request.
//
// All customers are due at 08:00, and one of them leaves at 08:01. That customer's run is queued already, and would
// start an hour later.

import { getPage, send } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { isExternal } from "../lib/service.js";
import { runsUrl } from "../lib/urls.js";
import { IDS_PER_REQUEST } from "../parts/run-ids.js";
import { perform, toast } from "../parts/toasts.js";
import { button, link } from "../parts/widgets.js";

/** @typedef {{Name: string, Id: string}} Schedule */

const PAGE_SIZE = 1000;

/** @param {Schedule} schedule */
const filterOf = ({ Name: job, Id: schedule }) => ({ job, schedule, status: "Queued" });

/**
 * The ids of the schedule's queued runs, or null if the history cannot be read. That must not prevent a removal.
 *
 * @param {Schedule} schedule
 */
export async function queuedRuns(schedule) {
  /** @type {string[]} */
  const ids = [];
  /** @type {string | undefined} */
  let cursor;
  do {
    const page = await getPage("runs", { ...filterOf(schedule), limit: PAGE_SIZE, continue: cursor }).catch(() => null);
    if (!page) return null;
    ids.push(...page.items.map((/** @type {{Id: string}} */ run) => run.Id));
    cursor = page.next;
  } while (cursor);
  return ids;
}

/**
 * @param {Schedule} schedule
 * @param {string[] | null} ids
 */
export function describeQueued(schedule, ids) {
  const url = runsUrl(filterOf(schedule));
  if (!ids) return ["Any ", link(url, "queued runs"), " of this schedule will still start. They cannot be listed now."];
  if (!ids.length) return "No run of this schedule is queued.";
  const verb = ids.length === 1 ? "is" : "are";
  return [link(url, count(ids.length, "run")), ` of this schedule ${verb} queued, and will still start.`];
}

/**
 * Cancels those of the runs that are still queued, and returns their number. External callers have no bulk actions.
 *
 * @param {string[]} ids
 * @returns {Promise<number>}
 */
async function cancelBatch(ids) {
  const query = { id: ids.join(), status: "Queued" };
  if (!isExternal()) return (await send("POST", "runs/cancel", { query })).Count;
  const { items } = await getPage("runs", query);
  for (const run of items) await send("POST", `runs/${run.Id}/cancel`);
  return items.length;
}

/**
 * Returns the message about the result. Throws ApiError.
 *
 * @param {string[]} ids
 */
export async function cancelQueued(ids) {
  let cancelled = 0;
  for (let first = 0; first < ids.length; first += IDS_PER_REQUEST)
    cancelled += await cancelBatch(ids.slice(first, first + IDS_PER_REQUEST));
  const rest = cancelled < ids.length ? ` ${count(ids.length - cancelled, "run")} had left the queue already.` : "";
  return `Cancelled ${count(cancelled, "queued run")}.${rest}`;
}

/**
 * Shows the message about a pause or a removal. If runs are still queued, it stays, and has a button to cancel them.
 *
 * @param {Schedule} schedule
 * @param {string} message
 */
export async function reportStop(schedule, message) {
  const ids = await queuedRuns(schedule);
  if (ids?.length === 0) return void toast(message);
  const cancel = () =>
    perform(`cancel queued ${schedule.Id}`, async () => {
      const result = await cancelQueued(ids ?? []);
      warning.remove();
      return result;
    });
  const options = { kind: "small", key: "cancel" };
  const offer = ids && button(ids.length === 1 ? "Cancel it" : "Cancel them", cancel, options);
  const warning = toast([message, " ", describeQueued(schedule, ids), " ", offer], "waiting", true);
}

/** The part of a form that asks whether to cancel the queued runs. Its value is `CancelQueued`. */
export const cancelBox = () =>
  h("label", { class: "check" }, h("input", { type: "checkbox", name: "CancelQueued" }), "Cancel its queued runs");
