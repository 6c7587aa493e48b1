// The past due times of schedules, and the runs that did their work.

import { ApiError, getJson } from "../lib/api.js";
import { runsWithIds } from "./run-ids.js";

/**
 * @typedef {object} Run a run as `GET /runs` has it
 * @property {string} Id
 * @property {string} Job
 * @property {string} Status
 * @property {string} Reason
 * @property {number} Attempts
 * @property {number} InQueueTimestamp
 * @property {number} StartTimestamp
 * @property {number} FinishTimestamp
 * @property {number} [NotBeforeTimestamp]
 * @property {number} [DoneByTimestamp]
 * @property {boolean} [SucceededLate]
 * @property {boolean} [Retried]
 * @property {string[]} [Retries]
 * @property {string} [RequeuedAs]
 *
 * @typedef {object} Fire one due time, or `Count` skipped ones from `Instant` to `Until`
 * @property {number} Instant
 * @property {number} Until
 * @property {number} Count
 * @property {string} Outcome
 * @property {number} LateMilliseconds
 * @property {string} Reason
 * @property {string} Id the run that it started, or empty
 * @property {Run} [run] the last try or retry of that run, if the history has it
 * @property {number} [tries] the number of runs up to that one
 *
 * @typedef {{Id: string, Name: string, Schedule: string, TimeZone: string, Paused: boolean,
 *   NextExecutionTimestamp: number, NotBefore?: string, NotAfter?: string, Ended?: boolean,
 *   CannotRun?: string}} Schedule
 */

/** Each further try costs a request. After so many, a due time shows the last try that was read. */
const MAX_TRIES = 12;

/**
 * The rows of a schedule's list of outcomes, the latest first. A schedule that has just been removed has none.
 *
 * @param {Schedule} schedule
 * @returns {Promise<{Fires: Fire[], KeptFrom: number}>} `KeptFrom` is -1 unless earlier rows may have been dropped
 */
export const loadFires = ({ Name: job, Id: id }) =>
  getJson(`job-schedules/${job}/${id}/fires`).then(
    (response) => structuredClone(response),
    (error) => (error.status === 404 ? { Fires: [], KeptFrom: -1 } : Promise.reject(error)),
  );

/**
 * Due times are worth showing even while the history is unavailable.
 *
 * @param {string[]} ids at most 200
 * @param {{results?: boolean}} [query]
 * @returns {Promise<Map<string, Run>>}
 */
async function runsById(ids, query) {
  try {
    const runs = await runsWithIds(ids, query);
    return new Map(runs.map((run) => [run.Id, run]));
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return new Map();
  }
}

/**
 * For each of these runs that did not succeed, the id of the run that repeats it, if any does.
 *
 * @param {Run[]} runs
 */
async function successorsOf(runs) {
  const repeated = runs.filter((run) => run.Status !== "Succeeded" && (run.RequeuedAs || run.Retried));
  const retriedByHand = repeated.filter((run) => !run.RequeuedAs).map((run) => run.Id);
  const details = await runsById(retriedByHand, { results: true });
  return new Map(repeated.map((run) => [run.Id, run.RequeuedAs ?? details.get(run.Id)?.Retries?.at(-1)]));
}

/**
 * Sets `run` and `tries` in these fires. They share the requests for each try.
 *
 * @param {Fire[]} fires at most 200
 */
export async function addRuns(fires) {
  let wanted = fires.filter((fire) => fire.Id).map((fire) => ({ fire, id: fire.Id }));
  for (let tries = 1; wanted.length && tries <= MAX_TRIES; tries++) {
    const runs = await runsById(wanted.map(({ id }) => id));
    for (const { fire, id } of wanted) if (runs.has(id)) Object.assign(fire, { run: runs.get(id), tries });
    const successors = await successorsOf([...runs.values()]);
    wanted = wanted.map(({ fire, id }) => ({ fire, id: successors.get(id) ?? "" })).filter(({ id }) => id);
  }
}

/**
 * One fire for each of the latest due times, the latest first.
 *
 * The service lists skipped times in a row as one fire, and a make-up as a further fire. Here such a row is repeated
 * for each of its times, and a make-up takes the place of the time that it is for.
 *
 * @param {Fire[]} fires
 * @param {number} limit
 */
export function latestDueTimes(fires, limit) {
  const distinct = fires.filter(
    (fire, index) => !fire.Id || index === fires.findIndex((other) => other.Id && other.Instant === fire.Instant),
  );
  const started = distinct.filter((fire) => fire.Id);
  const skipped = distinct
    .filter((fire) => !fire.Id)
    .flatMap((fire) => {
      const { Instant: first, Until: last, Count: count } = fire;
      // Only the first and the last time of a row are known. The others are taken to be evenly spaced.
      const step = (last - first) / Math.max(1, count - 1);
      const places = Array.from({ length: Math.min(count, limit + started.length) }, (_, age) => last - age * step);
      for (const { Instant: at } of started.filter((each) => each.Instant >= first && each.Instant <= last)) {
        const distances = places.map((place) => Math.abs(place - at));
        places.splice(distances.indexOf(Math.min(...distances)), 1);
      }
      return places.map((at) => ({ fire, at }));
    });
  return [...started.map((fire) => ({ fire, at: fire.Instant })), ...skipped]
    .sort((one, other) => other.at - one.at)
    .slice(0, limit)
    .map(({ fire }) => fire);
}
