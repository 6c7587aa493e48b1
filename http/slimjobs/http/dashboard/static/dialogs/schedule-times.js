// The fields that say when a schedule is due, with a preview of its next times. Adding and editing share them.

import { ApiError, bodyOf, request } from "../lib/api.js";
import { describeSchedule } from "../lib/cron.js";
import { h, render } from "../lib/dom.js";
import { fullTime, relative } from "../lib/format.js";
import { quiet, withLocalTimes } from "../parts/widgets.js";
import { field, fieldRow, input, markField, ownError } from "./dialog.js";

/** @typedef {{Schedule: string, TimeZone?: string, NotBefore?: string, NotAfter?: string}} Times */

const TYPING_PAUSE_MS = 250;

/**
 * The keys of a schedule that these fields have. An empty one is undefined, so that JSON leaves it out.
 *
 * @param {Partial<Times>} values
 * @returns {Times}
 */
export const timesOf = (values) => ({
  Schedule: values.Schedule?.trim() ?? "",
  TimeZone: values.TimeZone?.trim() || undefined,
  NotBefore: values.NotBefore?.trim() || undefined,
  NotAfter: values.NotAfter?.trim() || undefined,
});

/**
 * The keys in which the form's times differ from those of the schedule that it was opened for.
 *
 * @param {Times} schedule
 * @param {Times} times
 */
export function changedKeys(schedule, times) {
  const former = timesOf(schedule);
  return /** @type {(keyof Times)[]} */ (Object.keys(times)).filter((key) => times[key] !== former[key]);
}

/** @param {Times} times */
const queryOf = ({ Schedule: schedule, TimeZone: timeZone, NotBefore: notBefore, NotAfter: notAfter }) => ({
  schedule,
  timeZone,
  notBefore,
  notAfter,
});

/** @type {(path: string, query: object) => Promise<{Instants: number[], Warnings?: string[]}>} */
const askService = async (path, query) => bodyOf(await request("GET", path, /** @type {any} */ ({ query })));

/**
 * The next instants of a schedule, as the service computes them.
 *
 * @param {Times} times
 * @param {number} count
 * @param {number} [after] by default now
 * @returns {Promise<number[]>}
 */
export async function nextInstants(times, count, after) {
  return (await askService("schedule-preview", { ...queryOf(times), count, from: after })).Instants;
}

/** @param {number[]} instants */
export const instantList = (instants) =>
  h(
    "ol",
    { class: "instants" },
    instants.map((at) => h("li", { key: at }, h("span", null, fullTime(at)), quiet(relative(at)))),
  );

/**
 * A bound with a time of day gets a text field. A field for dates would drop it.
 *
 * @param {string | undefined} bound
 */
const boundType = (bound) => (!bound || /^\d{4}-\d\d-\d\d$/.test(bound) ? "date" : "text");

/**
 * @param {HTMLInputElement} control
 * @param {string} dayLabel
 * @param {string} timeLabel
 */
const boundField = (control, dayLabel, timeLabel) =>
  control.type === "date"
    ? field(dayLabel, control, "Optional. It is included.")
    : field(timeLabel, control, "Optional. A day, or a time with an offset.");

const zoneList = () =>
  h(
    "datalist",
    { id: "zones" },
    [...new Set(["UTC", ...Intl.supportedValuesOf("timeZone")])].map((value) => h("option", { value })),
  );

/**
 * What the preview shows for these times, and the service's errors in them by pointer.
 *
 * @param {Times} times
 * @param {string} path of the route that previews them
 * @returns {Promise<{content: unknown, errors: Record<string, string>, isValid?: boolean}>}
 */
async function previewOf(times, path) {
  const hint = quiet("Its next runs appear here, in your time.");
  if (!times.Schedule) return { content: hint, errors: {} };
  try {
    const { Instants: instants, Warnings: warnings = [] } = await askService(path, queryOf(times));
    const remarks = warnings.map((text) => h("p", null, "If this is saved now, ", withLocalTimes(text), "."));
    const list = [h("strong", null, describeSchedule(/** @type {any} */ (times))), instantList(instants)];
    return { content: [instants.length ? list : "It would never fire.", remarks], errors: {}, isValid: true };
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    const errors = Object.fromEntries(error.errors.map((each) => [each.pointer, each.detail]));
    const isAtField = Object.keys(times).some((key) => errors[`/${key}`]);
    return { content: isAtField ? hint : quiet(error.message), errors };
  }
}

/**
 * @param {Times & {Name?: string, Id?: string}} initial a schedule to edit, or the times that a new one begins with
 * @param {(times: Times | null) => void} [onPreview] gets the previewed times, or null if they are not valid
 */
export function timesFields(initial, onPreview) {
  const path = initial.Id ? `job-schedules/${initial.Name}/${initial.Id}/preview` : "schedule-preview";
  const preview = h("div", { class: "preview", role: "status" });
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  const showPreview = async () => {
    const ownTimer = timer;
    const values = Object.fromEntries(controls.map((control) => [control.name, control.value]));
    const times = timesOf(values);
    const { content, errors, isValid } = await previewOf(times, path);
    if (ownTimer !== timer) return; // the viewer has typed again
    render(preview, content);
    for (const control of controls) {
      const isWrongDay = control.validity.customError;
      markField(control, isWrongDay ? ownError(control) : (errors[`/${control.name}`] ?? ""));
    }
    onPreview?.(isValid && !controls.some(ownError) ? times : null);
  };
  const on = {
    input() {
      clearTimeout(timer);
      timer = setTimeout(showPreview, TYPING_PAUSE_MS);
    },
  };
  /** @type {(name: keyof Times, attributes: object) => HTMLInputElement} */
  const controlFor = (name, attributes) => input(name, { value: initial[name], on, ...attributes });
  const expression = controlFor("Schedule", { class: "mono", placeholder: "30 6 * * MON-FRI" });
  const zone = controlFor("TimeZone", { list: "zones", placeholder: "The service's default" });
  const start = controlFor("NotBefore", { type: boundType(initial.NotBefore), "data-ahead": !initial.Id });
  const end = controlFor("NotAfter", { type: boundType(initial.NotAfter), "data-ahead": !initial.Id });
  const controls = [expression, zone, start, end];
  showPreview();
  return [
    fieldRow(field("Schedule", expression, "Minute, hour, day, month, weekday; or @daily."), field("Time zone", zone)),
    fieldRow(boundField(start, "First day", "Start"), boundField(end, "Last day", "End")),
    zoneList(),
    preview,
  ];
}
