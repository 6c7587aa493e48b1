// Finds schedules among those of all jobs.

import { getJson } from "../lib/api.js";
import { describeSchedule } from "../lib/cron.js";
import { DEFAULT_JOB } from "./jobs.js";

/**
 * @typedef {import("./due-times.js").Schedule & {
 *   Args: string[] | null, Parameters?: Record<string, string | null>, Owner?: string, Alias?: string
 * }} Schedule
 * @typedef {{Name: string, Schedules: Schedule[]}} Job
 */

/** `GET /jobs/status` has at most so many schedules of each definition. */
const LISTED_PER_JOB = 100;

/** @param {Schedule} schedule */
const assignments = (schedule) =>
  Object.entries(schedule.Parameters ?? {}).map(([name, value]) => `${name}=${value ?? ""}`);

/**
 * A test of whether a schedule contains this text, in what its row shows or in its expression or id.
 *
 * @param {string} text
 * @returns {(schedule: Schedule) => boolean}
 */
function containing(text) {
  const wanted = text.trim().toLowerCase();
  /** @type {Map<string, string>} Putting an expression in words is slow, and many schedules share theirs. */
  const words = new Map();
  return (each) => {
    if (!wanted) return true;
    const times = `${each.Schedule} ${each.TimeZone}`;
    if (!words.has(times)) words.set(times, describeSchedule(each));
    const input = [...(each.Args ?? []), ...assignments(each)].join(" ");
    const texts = [each.Name, each.Alias, words.get(times), times, input, each.Owner, each.Id];
    if (each.Paused) texts.push("paused");
    if (each.Ended) texts.push("ended");
    return texts.join("\n").toLowerCase().includes(wanted);
  };
}

/**
 * Moves the schedules to the front whose whole alias or `NAME=value` is this text. Among 10,000 customers, a search for
 * `customer-17` also finds 110 others.
 *
 * @param {Schedule[]} schedules
 * @param {string} text
 */
function exactFirst(schedules, text) {
  const wanted = text.trim();
  if (!wanted) return schedules;
  const exact = new Set(schedules.filter((each) => each.Alias === wanted || assignments(each).includes(wanted)));
  return [...exact, ...schedules.filter((each) => !exact.has(each))];
}

/**
 * @param {string} job
 * @returns {Promise<Schedule[]>}
 */
const schedulesOf = async (job) => (/^\w[\w.-]*$/.test(job) ? getJson(`job-schedules/${job}`) : []);

/**
 * The schedules that match: exact matches first, then in the order of their jobs. Sorted by their next times, they would
 * move under the pointer.
 *
 * A job with more schedules than its status lists takes a request. `lacksUndefinedJobs` is true if the status may not
 * name all the jobs that have schedules but no definition.
 *
 * @param {Job[]} jobs as in `GET /jobs/status`
 * @param {{job?: string, q?: string}} filter
 */
export async function findSchedules(jobs, { job: only, q: text = "" }) {
  const isMatch = containing(text);
  const found = { matches: /** @type {Schedule[]} */ ([]), lacksUndefinedJobs: false };
  if (only) return { ...found, matches: exactFirst((await schedulesOf(only)).filter(isMatch), text) };
  for (const job of jobs) {
    let schedules = job.Schedules;
    if (schedules.length >= LISTED_PER_JOB) {
      // The default definition lists the schedules of several jobs, one job after the other.
      const { Name: cut } = schedules[schedules.length - 1];
      found.lacksUndefinedJobs ||= job.Name === DEFAULT_JOB;
      schedules = [...schedules.filter((each) => each.Name !== cut), ...(await schedulesOf(cut))];
    }
    found.matches.push(...schedules.filter(isMatch));
  }
  return { ...found, matches: exactFirst(found.matches, text) };
}
