// A job's state on the overview while a scheduled time is missing. An earlier or later success must not look healthy.

import { count, shortTime } from "../lib/format.js";
import { scheduleUrl } from "../lib/urls.js";
import { ago, link, quiet, status } from "./widgets.js";

/**
 * @typedef {object} Missing as a job of `GET /jobs/overview` has it
 * @property {string} Job
 * @property {string} Schedule
 * @property {number} ScheduledTimestamp the latest missing time
 * @property {boolean} Skipped
 * @property {number} Schedules
 * @property {number | null} Times
 * @property {boolean} InProgress
 */

/**
 * "Missing 6 h ago", which leads to the schedule. Its tooltip has the reason.
 *
 * @param {Missing} missing
 */
export function missingOutcome(missing) {
  const word = status("Missing", missing.InProgress ? "waiting" : "bad");
  const reason = missing.Skipped ? "No run at" : "No success for";
  word.setAttribute("data-tip", `${reason} ${shortTime(missing.ScheduledTimestamp)}`);
  return [link(scheduleUrl(missing.Job, missing.Schedule), word), " ", quiet(ago(missing.ScheduledTimestamp))];
}

/**
 * "4 times are missing", or "the run for 02:15:00 is missing".
 *
 * @param {Missing} missing
 */
export function missingText({ ScheduledTimestamp: at, Schedules: schedules, Times: times, InProgress: isInProgress }) {
  const state = isInProgress ? "being made up" : "missing";
  if (times !== null && times > 1) return `${count(times, "time")} are ${state}`;
  if (schedules > 1) return `runs of ${count(schedules, "schedule")} are ${state}`;
  return `the run for ${shortTime(at)} is ${state}`;
}
