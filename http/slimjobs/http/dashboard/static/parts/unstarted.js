// Runs that hold a slot but still wait for their first attempt, such as for a machine or a Secret.

import { ApiError, getJson } from "../lib/api.js";
import { MINUTE, count, elapsed, now, number, shorten } from "../lib/format.js";
import { runsUrl } from "../lib/urls.js";
import { RUN_COLUMNS, WITHOUT_ATTEMPT, runsTable } from "./runs.js";
import { card, isUnstarted, link, notice, quiet, runLink } from "./widgets.js";

/**
 * @typedef {{Id: string, Job: string, StartTimestamp: number, cause?: string}} Run
 * @typedef {{total: number, oldest?: Run}} Unstarted those of one job
 */

const MAX_CAUSE_CHARACTERS = 300;

/** `GET /jobs/status` has at most so many active runs of a job. */
const ACTIVE_IN_STATUS = 100;

/** Nearly every run waits briefly. Until it has waited this long, it is only counted. */
const SHOWN_AFTER_MS = 5000;

/** @param {Run} run */
const waitedMs = (run) => now() - run.StartTimestamp;

/** @param {Run} run */
export const hasWaitedLong = (run) => waitedMs(run) >= MINUTE;

/**
 * @param {Run} run
 * @returns {Promise<Run>}
 */
async function withCause(run) {
  try {
    const { Job: job } = run.Job ? run : await getJson(`runs/${run.Id}`);
    /** @type {{Why: {Detail: string}[]}} */
    const { Why: reasons } = await getJson(`job/${job}/${run.Id}`);
    return { ...run, Job: job, cause: reasons.map((why) => why.Detail).join(" ") };
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return { ...run, cause: `Its cause cannot be read: ${error.message}` };
  }
}

/**
 * Those of the runs that are worth showing, each with its `cause`.
 *
 * @param {Run[]} runs
 */
export const explainWaits = (runs) => Promise.all(runs.filter((run) => waitedMs(run) >= SHOWN_AFTER_MS).map(withCause));

/**
 * @param {{Name: string, Occupied: number}} job as in `GET /jobs/status`
 * @returns {Promise<Unstarted>}
 */
export async function loadUnstarted({ Name: name, Occupied: occupied }) {
  if (!occupied) return { total: 0 };
  const lists =
    occupied > ACTIVE_IN_STATUS
      ? await Promise.all(WITHOUT_ATTEMPT.split(",").map((status) => getJson(`job/${name}`, { status })))
      : [(await getJson("jobs/status", { job: name, rows: occupied })).Definitions[0]?.Active ?? []];
  /** @type {Run[]} */
  const runs = lists.flat().filter(isUnstarted);
  runs.sort((one, other) => one.StartTimestamp - other.StartTimestamp);
  const [oldest] = await explainWaits(runs.slice(0, 1));
  return { total: runs.length, oldest: oldest && { ...oldest, Job: oldest.Job ?? name } };
}

/** @param {Run} run */
const causeOf = (run) =>
  run.cause ? shorten(run.cause, MAX_CAUSE_CHARACTERS) : quiet("No cause is reported, as while an image is pulled.");

/**
 * The overview's card.
 *
 * @param {Run[]} runs from `explainWaits`
 * @param {number} total
 */
export function unstartedCard(runs, total) {
  if (!runs.length) return null;
  const cause = { title: "Cause", kind: "text plain wide", cell: causeOf };
  const waited = { title: "Waiting for", kind: "number", cell: (/** @type {Run} */ run) => elapsed(waitedMs(run)) };
  const all = total > runs.length && link(runsUrl({ status: WITHOUT_ATTEMPT }), `All ${number(total)}`);
  const { job, day, run } = RUN_COLUMNS;
  return card("Not started", all, runsTable([job, day, cause, waited, run], runs, ""));
}

/**
 * The line at the top of a job's page.
 *
 * @param {Unstarted} unstarted
 */
export function unstartedNotice({ total, oldest }) {
  if (!oldest) return null;
  const lead = `${count(total, "run")} ${total === 1 ? "has" : "have"} not started. `;
  const waited = ` has waited for ${elapsed(waitedMs(oldest))}: `;
  return notice("unstarted", "waiting", lead, runLink(oldest.Job, oldest.Id), waited, causeOf(oldest));
}
