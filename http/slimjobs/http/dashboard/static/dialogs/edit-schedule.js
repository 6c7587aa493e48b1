// Changes when a schedule is due, and nothing else of it.
//
// It sends only the keys that the viewer has changed. So if Ada saves a new end just after Bob has moved the schedule
// to 05:00, she is shown his time and asked again. The schedule then has both her end and his time.

import { ApiError, getJson, getNewJson, isOutcomeUnknown, send } from "../lib/api.js";
import { describeBounds, describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { fullTime } from "../lib/format.js";
import { rememberUrl } from "../lib/urls.js";
import { inputOf } from "../parts/parameters.js";
import { perform, toast } from "../parts/toasts.js";
import { button, joined, withLocalTimes } from "../parts/widgets.js";
import { openDeclaredSchedule } from "./declared-schedule.js";
import { openDialog } from "./dialog.js";
import { changedKeys, timesFields, timesOf } from "./schedule-times.js";

/**
 * @typedef {import("../parts/due-times.js").Schedule & {
 *   Source: string, Alias?: string, PassedOver?: number, Warnings?: string[], Version?: string
 * }} Schedule
 */

const MAX_INPUT_CHARACTERS = 300;

/** The end of the warning about a time that was passed over. A button takes its place. */
const MAKE_UP_COMMAND = / To make it up: slimjobs .*$/;

/** @param {Schedule} schedule */
const pathOf = ({ Name: job, Id: id }) => `job-schedules/${job}/${id}`;

/** @param {Schedule} schedule */
export const subjectOf = ({ Name: job, Alias: alias }) => (alias ? `${job}/${alias}` : job);

/**
 * " with CUSTOMER=17", or null. Without an alias, only the input tells one customer's schedule from another's.
 *
 * @param {object} schedule
 */
export function withInput(schedule) {
  const input = inputOf(/** @type {any} */ (schedule), MAX_INPUT_CHARACTERS);
  return input && [" with ", input];
}

/** @param {Schedule} schedule */
const titleOf = (schedule) => `Edit the schedule of ${subjectOf(schedule)}`;

/** @param {Schedule} schedule */
const inWords = (schedule) =>
  joined([describeSchedule(schedule), describeBounds(/** @type {any} */ (schedule))], ", ").join("");

const removed = () => new ApiError(404, "Somebody has removed this schedule. Nothing was saved.");

/** @type {(error: ApiError) => never} */
const explainRefusal = (error) => {
  throw error.status === 404 ? removed() : error;
};

/**
 * What a form has shown of a schedule.
 *
 * @param {Schedule} schedule
 * @param {(present: Schedule) => boolean} [isOwn] whether an earlier try of the form explains the present schedule
 * @returns {import("./dialog.js").Shown}
 */
export function shownSchedule(schedule, isOwn) {
  const reread = async () => {
    /** @type {Schedule} */
    const present = await getJson(pathOf(schedule));
    const text = [`It is now: ${inWords(present)}`, withInput(present), present.Paused ? ", paused." : "."];
    return { version: present.Version, text, isOwn: isOwn?.(present) };
  };
  return { version: schedule.Version, reread };
}

/**
 * The warnings stay until they are dismissed, as does the button for a time that the edit has passed over.
 *
 * @param {Schedule} saved the response of `PATCH`
 * @param {(instant: number) => void} makeUp
 */
function showWarnings({ Warnings: warnings, PassedOver: instant }, makeUp) {
  if (!warnings?.length) return;
  const click = () => {
    message.remove();
    makeUp(/** @type {number} */ (instant));
  };
  const control = instant && h("span", { class: "buttons" }, button(`Make up ${fullTime(instant)}`, click));
  const texts = warnings.map((text) => withLocalTimes(instant ? text.replace(MAKE_UP_COMMAND, "") : text));
  const message = toast(["Warning: ", joined(texts, "; "), control], "waiting", true);
}

/**
 * @param {Schedule} schedule
 * @param {(instant: number) => void} makeUp
 */
function openForm(schedule, makeUp) {
  /** @type {Record<string, string | null>[]} The patches whose outcome is unknown. Any of them may be in force. */
  const unconfirmed = [];
  /** @param {Schedule} present */
  const isOwn = (present) =>
    unconfirmed.some((patch) => !changedKeys(present, timesOf({ ...schedule, ...patch })).length);
  /** @type {Set<keyof ReturnType<typeof timesOf>>} Also those of earlier tries: their former values may be gone. */
  const keys = new Set();
  /**
   * @param {Record<string, string>} values
   * @param {import("./dialog.js").Condition} query
   */
  const submit = async (values, query) => {
    const times = timesOf(values);
    for (const key of changedKeys(schedule, times)) keys.add(key);
    if (!keys.size) return "You have changed nothing.";
    const body = Object.fromEntries([...keys].map((key) => [key, times[key] ?? null]));
    const headers = { "Content-Type": "application/merge-patch+json" };
    const saved = await send("PATCH", pathOf(schedule), { query, body, headers }).catch((error) => {
      if (isOutcomeUnknown(error)) unconfirmed.push(body);
      return explainRefusal(error);
    });
    showWarnings(saved, makeUp);
    return `The schedule is now: ${inWords(saved)}.`;
  };
  openDialog(
    { title: titleOf(schedule), action: "Save", submit, shown: shownSchedule(schedule, isOwn) },
    withInput(schedule) && h("p", null, "It runs", withInput(schedule), "."),
    timesFields(schedule),
    schedule.Paused && h("p", null, "It is paused, and stays so."),
  );
}

/**
 * Reads the schedule again, and opens its form.
 *
 * @param {Schedule} listed
 * @param {(instant: number) => void} makeUp triggers a run for a past time of the schedule
 */
export const openEditSchedule = ({ Name: job, Id: id }, makeUp) =>
  perform(`edit ${id}`, async () => {
    const isSameUrl = rememberUrl();
    /** @type {{Schedules: Schedule[]}} */
    const found = await getNewJson("jobs/schedules", { job, q: id, limit: 1 });
    const [schedule] = found.Schedules;
    if (schedule?.Id !== id) throw removed();
    if (!isSameUrl()) return;
    if (schedule.Source === "Api") openForm(schedule, makeUp);
    else openDeclaredSchedule(schedule, titleOf(schedule));
  });
