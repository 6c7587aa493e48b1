// Why a run failed, in the user's words: "exit 1", "timed out after 90 min", "out of memory".
//
// The node decides a run's cause and error (see `parts/errors.js`). These words are only for events, pasted filters, and
// rows whose cause has not been read. A test compares them with `core/failure_words.py`.

import { count, HOUR, MINUTE, number, SECOND } from "./format.js";

/**
 * @typedef {object} FailedRun as in `GET /runs`
 * @property {string} Reason
 * @property {number | null} [ExitCode]
 * @property {number} [StartTimestamp]
 * @property {number} [FinishTimestamp]
 * @property {{Total: number, Failed: number}} [Progress]
 */

/** The reasons of runs. An attempt can end with some of them too. */
const RUN_WORDS = new Map([
  ["BackgroundKilled", "background work killed"],
  ["BackoffLimitExceeded", "no attempts left"],
  ["Cancelled", "cancelled"],
  ["ClusterRecovered", "outcome lost in a recovery"],
  ["ContainerLost", "container lost"],
  ["CreateRejected", "could not be created"],
  ["DeadlineExceeded", "timed out"],
  ["Failed", "no reason given"],
  ["FailedIndexes", "some of its pods failed"],
  ["ImagePullBackOff", "image could not be pulled"],
  ["Interrupted", "stopped from outside"],
  ["ItemsFailed", "items failed"],
  ["JobVanished", "deleted from outside"],
  ["MaxFailedIndexesExceeded", "too many of its pods failed"],
  ["PodFailurePolicy", "ended by its failure policy"],
  ["StartDeadlineExceeded", "did not start in time"],
]);

/** The reasons of runs and of attempts. */
const WORDS = new Map([
  ...RUN_WORDS,
  ["ContainerCannotRun", "could not start"],
  ["ContainerStatusUnknown", "container lost"],
  ["DeletionByPodGC", "machine lost"],
  ["DeletionByTaintManager", "evicted"],
  ["Evicted", "evicted"],
  ["EvictionByEvictionAPI", "evicted"],
  ["KeeperLost", "its supervisor was killed"],
  ["Lost", "disappeared"],
  ["NodeLost", "node stopped or lost"],
  ["NodeShutdown", "machine shut down"],
  ["OOMKilled", "out of memory"],
  ["PodDeleted", "pod deleted"],
  ["PreemptionByScheduler", "preempted"],
  ["StartError", "could not start"],
  ["Terminated", "machine shut down"],
  ["TerminationByKubelet", "evicted"],
]);

const INIT_FAILED = "init container failed";

/** The reasons of a run whose cause is the end of its last attempt. */
const ENDED_BY_ATTEMPT = ["BackoffLimitExceeded", "PodFailurePolicy"];

/** The reasons of an attempt whose exit code says more. */
const PLAIN_EXITS = ["", "Error", "Completed"];

/** In the failure of a timeout. */
const NEVER_STARTED = /; it never started: (.+)/s;

/**
 * A run ends a little after its deadline. Rounding down gives the number that the user has set.
 *
 * @param {number} ms
 */
function roundedDown(ms) {
  if (ms < 2 * MINUTE) return `${Math.floor(ms / SECOND)} s`;
  if (ms < 2 * HOUR) return `${Math.floor(ms / MINUTE)} min`;
  const minutes = Math.floor((ms % HOUR) / MINUTE);
  return `${Math.floor(ms / HOUR)} h${minutes ? ` ${minutes} min` : ""}`;
}

/**
 * A reason that has no words here stays as it is.
 *
 * @param {FailedRun} run
 */
export function causeText(run) {
  const { Reason: reason, ExitCode: code, Progress: items } = run;
  const { StartTimestamp: start = -1, FinishTimestamp: end = -1 } = run;
  if (reason === "DeadlineExceeded" && start >= 0 && end - start >= SECOND)
    return `timed out after ${roundedDown(end - start)}`;
  if (reason === "ItemsFailed" && items?.Failed)
    return `${number(items.Failed)} of ${count(items.Total, "item")} failed`;
  if (ENDED_BY_ATTEMPT.includes(reason) && code) return `exit ${code}`;
  return WORDS.get(reason) ?? reason;
}

/**
 * The reason of the runs whose cause is shown in these words, or that has this name in any case. Null for other text.
 *
 * @param {string} text
 */
export function reasonFor(text) {
  const words = text.toLowerCase();
  if (words.startsWith("timed out")) return "DeadlineExceeded";
  if (/items? failed$|\d of .*\d items?$/.test(words)) return "ItemsFailed";
  const isNamed = (/** @type {string[]} */ [reason, shown]) => words === shown || words === reason.toLowerCase();
  const ofRun = [...RUN_WORDS].find(isNamed);
  if (ofRun) return ofRun[0];
  const isOfAttempt = [...WORDS].some(isNamed) || words === INIT_FAILED || /^exit -?\d+$/.test(words);
  return isOfAttempt ? "BackoffLimitExceeded" : null;
}

/**
 * A text of the service about failed attempts, as a sentence: "the last of 2 attempts failed with exit code 1".
 *
 * @param {string} detail
 */
export const attemptsInWords = (detail) =>
  detail
    .replace(/(\d+) attempts failed, the last:/, "the last of $1 attempts failed:")
    .replace(/^(attempt \d+):/, "$1 failed:")
    .replace(/ failed: (\w+)( with exit code -?\d+)/, (_, reason, exit) =>
      PLAIN_EXITS.includes(reason) ? ` failed${exit}` : ` failed${exit}: ${reason}`,
    );

/**
 * The words for the event that has failed a run by its deadline. Null for any other, and if the run never started.
 *
 * @param {{Reason?: string, Detail?: string}} event
 * @param {{StartTimestamp?: number, FinishTimestamp?: number}} [run] without it, the words have no duration
 */
export function timeoutText({ Reason: reason, Detail: detail = "" }, run) {
  if (reason !== "DeadlineExceeded" || NEVER_STARTED.test(detail)) return null;
  const [, thisTry, remark] = detail.match(/(try \d+ of \d+) failed([^:]*)/) ?? [];
  const cause = causeText({ ...run, Reason: reason });
  return thisTry ? `${cause}, in ${thisTry}${remark}` : cause;
}

/**
 * Why an attempt ended. The manual lists the other reasons under their names.
 *
 * @param {string} reason
 */
export const attemptReasonText = (reason) => (reason === "DeadlineExceeded" ? causeText({ Reason: reason }) : reason);
