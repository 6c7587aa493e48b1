// What `GET /runs/{id}/status` adds to a run's page: the progress of its attempt, and how its last try stands.

import { getJson } from "../lib/api.js";
import { causeText } from "../lib/causes.js";
import { h, svg } from "../lib/dom.js";
import { now, number } from "../lib/format.js";
import { Source } from "../lib/source.js";
import { card, notice, runLink, statusOf, toneOf } from "./widgets.js";

/**
 * @typedef {{
 *   Id: string, Status: string, Attempts: number, RequeuedAs?: string, Progress?: object, isFromState?: boolean
 * }} Run
 * @typedef {{
 *   CurrentId: string, Job: string, Status: string, HasEnded: boolean, Tries: number, Reason: string | null,
 *   ExitCode: number | null, Percent: number | null, ProgressText: string | null
 * }} WorkStatus
 */

const BAR_HEIGHT = 12;

/** @type {Record<string, string>} */
const STATUS_WORDS = {
  Queued: "is queued",
  Running: "is running",
  Succeeded: "succeeded",
  Failed: "failed",
  Cancelled: "was cancelled",
  Deleted: "was deleted",
  Unknown: "has an unknown outcome",
};

/** @param {Run | undefined} run */
const hasRunningAttempt = (run) => run?.Status === "Running" && !run.Progress && !run.isFromState;

/**
 * Reads the status of a run only while the page can use it.
 *
 * @extends {Source<WorkStatus>}
 */
export class WorkStatusSource extends Source {
  #run;
  /** @type {number | undefined} The attempt that was running at the last read. */
  #attempt;

  /**
   * @param {string} id
   * @param {{value?: Run}} run the source of the run itself
   */
  constructor(id, run) {
    super(() => this.#read(id));
    this.#run = run;
  }

  /**
   * An attempt keeps its bar when a read finds no percentage, so that the page does not jump.
   *
   * @param {string} id
   * @returns {Promise<WorkStatus>}
   */
  async #read(id) {
    const run = this.#run.value;
    const attempt = hasRunningAttempt(run) ? run?.Attempts : undefined;
    const work = await getJson(`runs/${id}/status`, { progress: attempt !== undefined });
    const earlier = attempt !== undefined && attempt === this.#attempt ? this.value : undefined;
    this.#attempt = attempt;
    return work.Percent === null && earlier ? earlier : work;
  }

  /** @param {number} index */
  async update(index) {
    const run = this.#run.value;
    // Progress changes while the log stays the same, so the time stands in for the log's index.
    if (hasRunningAttempt(run)) return super.update(now());
    if (run?.RequeuedAs) return super.update(index);
    this.value = this.error = undefined;
    this.invalidate();
    return false;
  }
}

/**
 * @param {Run} run
 * @param {WorkStatus | undefined} work
 */
export function attemptProgressCard(run, work) {
  if (!hasRunningAttempt(run) || work?.CurrentId !== run.Id || work.Percent === null) return null;
  const bar = svg(
    "svg",
    { width: "100%", height: BAR_HEIGHT, role: "progressbar", "aria-label": "Progress", "aria-valuenow": work.Percent },
    svg("rect", { class: "mark neutral medium", width: "100%", height: BAR_HEIGHT }),
    svg("rect", { class: "mark busy", width: `${work.Percent}%`, height: BAR_HEIGHT }),
  );
  return card(
    "Progress",
    h("strong", null, `${Math.floor(work.Percent * 10) / 10}%`),
    h("div", { class: "progress" }, bar, work.ProgressText && h("p", null, work.ProgressText)),
  );
}

/**
 * @param {Run} run
 * @param {WorkStatus | undefined} work
 */
export function lastTryNotice(run, work) {
  if (!work || work.CurrentId === run.Id) return null;
  const word = statusOf({ ...work, Attempts: 0 });
  const cause = word === "Failed" && work.Reason && causeText({ Reason: work.Reason, ExitCode: work.ExitCode });
  return notice(
    "last-try",
    toneOf(word),
    `This run was requeued. Try ${number(work.Tries)}${work.HasEnded ? ", the last one," : ""} `,
    STATUS_WORDS[word] ?? "is pending",
    cause && ` (${cause})`,
    ": ",
    runLink(work.Job, work.CurrentId),
  );
}
