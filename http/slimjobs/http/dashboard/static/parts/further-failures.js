// The failures that no fault shows and that nobody has dealt with. A job's next success ends its fault, even if that
// run had another input. So one customer's failed invoice would otherwise vanish behind the next customer's.
//
// The node decides which failures are unresolved. `slimjobs status` chooses among them as this file does.

import { openRunDismissal } from "../dialogs/dismissals.js";
import { retryRun } from "../dialogs/retry.js";
import { getNewPage } from "../lib/api.js";
import { causeText } from "../lib/causes.js";
import { h } from "../lib/dom.js";
import { DAY, intervalNumber, MINUTE } from "../lib/format.js";
import { may } from "../lib/service.js";
import { runsUrl, runUrl } from "../lib/urls.js";
import { errorDetail, withErrors } from "./errors.js";
import { inputOf } from "./parameters.js";
import { ago, button, icon, jobLink, link, quiet } from "./widgets.js";

/**
 * @typedef {import("./due-times.js").Run & {Args: string[], Parameters?: object}} Run
 * @typedef {Run & {error?: import("./errors.js").RunError}} Failure
 * @typedef {{runs: Failure[], hasMore: boolean, hasGap: boolean, from: number}} FurtherFailures
 */

const MAX_LINES = 3;
const MAX_READ = 30;
const MAX_INPUT_CHARACTERS = 60;
const WHY_LISTED = "It failed in the last 24 hours, and nobody has retried or dismissed it. It sends no alert.";

/** @param {Run} run */
const workOf = (run) => JSON.stringify([run.Job, run.Args, run.Parameters]);

/**
 * The first of these runs that differ from each other and from the faults' runs in their job or input.
 *
 * @param {Run[]} runs
 * @param {Set<string>} ofFaults
 */
function choose(runs, ofFaults) {
  const shown = new Set(runs.filter((run) => ofFaults.has(run.Id)).map(workOf));
  const chosen = [];
  for (const run of runs) {
    if (!shown.has(workOf(run))) chosen.push(run);
    shown.add(workOf(run));
  }
  return chosen.slice(0, MAX_LINES);
}

/**
 * Each job's latest failure has priority, so that a job which fails every minute hides no other.
 *
 * @param {Set<string>} ofFaults the ids of the runs that faults show
 * @param {boolean} areAllKnown false if there are more such faults. Then any failure may be theirs, and none is chosen
 * @returns {Promise<FurtherFailures>}
 */
export async function loadFurtherFailures(ofFaults, areAllKnown) {
  const from = intervalNumber(MINUTE) * MINUTE - DAY; // tabs that ask in the same minute share a response
  /** @type {(unresolved: string, limit: number) => Promise<{items: Run[], gaps: {to: number}[]}>} */
  const read = (unresolved, limit) => getNewPage("runs", { unresolved, from, limit });
  /** @param {Run} run */
  const isFurther = (run) => !ofFaults.has(run.Id);
  const { items: latest, gaps } = await read("latest", Math.min(MAX_READ, ofFaults.size + MAX_LINES + 1));
  const isEnough = latest.length === 0 || latest.filter(isFurther).length > MAX_LINES;
  const found = isEnough ? latest : [...latest, ...(await read("all", MAX_READ)).items];
  const chosen = areAllKnown ? choose(found, ofFaults) : [];
  chosen.sort((one, other) => other.FinishTimestamp - one.FinishTimestamp);
  const hasMore = found.some((run) => isFurther(run) && !chosen.some(({ Id }) => Id === run.Id));
  return { runs: await withErrors(chosen), hasMore, hasGap: gaps.some((gap) => gap.to > from), from };
}

/** @param {FurtherFailures} failures */
export const allFailuresLink = ({ hasMore, from }) =>
  hasMore && link(runsUrl({ unresolved: "all", from }), "All failures that are not retried");

/** @type {(text: string, label: string, click: () => unknown) => HTMLElement} */
const smallButton = (text, label, click) => button(text, click, /** @type {object} */ ({ kind: "small", label }));

/** @param {Failure} run */
export function failureLine(run) {
  const input = inputOf(/** @type {any} */ (run), MAX_INPUT_CHARACTERS);
  const failed = link(runUrl(run.Job, run.Id), "failed ", ago(run.FinishTimestamp));
  const cause = quiet(`(${run.error?.cause ?? causeText(run)})`);
  return h(
    "li",
    { key: `further ${run.Id}`, class: "further" },
    h("span", { class: "bad" }, icon("bad")),
    h("p", null, jobLink(run.Job), " ", input && [input, " "], failed, " ", cause, " ", errorDetail(run.error)),
    h("span", { class: "quiet", "data-tip": WHY_LISTED }, "Not retried"),
    may("operate") && [
      smallButton("Retry", `Retry ${run.Id}`, () => retryRun(run, false)),
      smallButton("Dismiss", `Dismiss ${run.Id}`, () => openRunDismissal(run)),
    ],
  );
}
