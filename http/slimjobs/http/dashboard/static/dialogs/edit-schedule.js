// Changes when a schedule is due, and nothing else of it.
//
// `PUT` replaces the whole schedule, so the dialog sends back all that it has read. It names the schedule by its id,
// because an alias would add it again if somebody had removed it meanwhile.

import { ApiError, getJson, getNewJson, send } from "../lib/api.js";
import { describeBounds, describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { fullTime } from "../lib/format.js";
import { may, service } from "../lib/service.js";
import { rememberUrl } from "../lib/urls.js";
import { perform, toast } from "../parts/toasts.js";
import { button, joined, notice, withLocalTimes } from "../parts/widgets.js";
import { openDeclaredSchedule } from "./declared-schedule.js";
import { openDialog } from "./dialog.js";
import { timesFields, timesOf } from "./schedule-times.js";

/**
 * @typedef {import("../parts/due-times.js").Schedule & {
 *   Source: string, Alias?: string, Owner?: string, EditObstacle?: string, PassedOver?: number, Warnings?: string[]
 * }} Schedule
 * @typedef {import("./schedule-times.js").Times} Times
 */

/** The keys that change without an edit. A pause is among them, since a body without `Paused` keeps it. */
const PROGRESS_KEYS = [
  "NextExecutionTimestamp",
  "LastExecutionTimestamp",
  "LastOutcome",
  "OwedSince",
  "CatchUpOf",
  "UnlistedTimes",
  "PassedOver",
  "Ended",
  "Paused",
];

/** The end of the warning about a time that was passed over. A button takes its place. */
const MAKE_UP_COMMAND = / To make it up: slimjobs .*$/;

/** @param {Schedule} schedule */
const settingsOf = (schedule) =>
  Object.fromEntries(Object.entries(schedule).filter(([key]) => !PROGRESS_KEYS.includes(key)));

/** @type {(one: object, other: object) => boolean} */
const isSame = (one, other) => JSON.stringify(one) === JSON.stringify(other);

/** @param {Schedule} schedule */
const pathOf = ({ Name: job, Id: id }) => `job-schedules/${job}/${id}`;

/** @param {Schedule} schedule */
export const subjectOf = ({ Name: job, Alias: alias }) => (alias ? `${job}/${alias}` : job);

/** @param {Schedule} schedule */
const titleOf = (schedule) => `Edit the schedule of ${subjectOf(schedule)}`;

/** @param {Schedule} schedule */
const inWords = (schedule) =>
  joined([describeSchedule(schedule), describeBounds(/** @type {any} */ (schedule))], ", ").join("");

const removed = () => new ApiError(404, "Somebody has removed this schedule. Nothing was saved.");

/** @type {(error: ApiError) => never} */
const explainRemoval = (error) => {
  throw error.status === 404 ? removed() : error;
};

/**
 * Why the schedule cannot be edited here, and where it can.
 *
 * @param {Schedule} schedule
 */
function obstacleText({ EditObstacle: obstacle }) {
  if (obstacle === "HiddenValues")
    return [
      "It has values that are hidden from you, such as variables or parameters. Saving it would erase them. ",
      "An administrator can edit it here, or the program that added it can set it again.",
    ];
  return [
    "An external caller has added it. Saving it would run that caller's input with your rights. ",
    "That caller can remove it and add another, and so can you.",
  ];
}

/**
 * The warning that saving changes the owner, unless it is known not to. Only administrators see the present owner.
 *
 * @param {Schedule} schedule
 */
function ownerWarning({ Owner: owner }) {
  const { Name: name } = /** @type {any} */ (service.caller);
  if (!may("admin")) return "When you save, you become its owner, if you are not already.";
  const ownNames = name ? [name, `(user ${name})`, `(account ${name})`] : [undefined];
  if (ownNames.includes(owner)) return null;
  if (!owner) return "When you save, you become its owner.";
  return `When you save, you become its owner instead of ${owner}. Its runs then have an administrator's rights.`;
}

/**
 * The warnings stay until they are dismissed, as does the button for a time that the edit has passed over.
 *
 * @param {Schedule} saved the response of `PUT`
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
  let known = schedule;
  const warning = h("div", { class: "contents" });
  const showOwnerWarning = () => {
    const text = ownerWarning(known);
    warning.replaceChildren(...(text ? [notice("owner", "waiting", text)] : []));
  };
  /** @param {Record<string, string>} values */
  const submit = async (values) => {
    const times = timesOf(values);
    /** @type {Schedule} */
    const present = await getJson(pathOf(known)).catch(explainRemoval);
    if (isSame(timesOf(present), times)) return "The schedule has these times already.";
    if (!isSame(settingsOf(present), settingsOf(known))) {
      known = present;
      showOwnerWarning();
      const news = `Somebody has changed this schedule meanwhile. It is now: ${inWords(present)}.`;
      throw new ApiError(409, `${news} Save again to give it your times. Its other changes are kept.`);
    }
    const body = { ...settingsOf(present), ...times };
    const saved = await send("PUT", pathOf(known), { body }).catch(explainRemoval);
    showWarnings(saved, makeUp);
    return `The schedule is now: ${inWords(saved)}.`;
  };
  showOwnerWarning();
  openDialog(
    { title: titleOf(schedule), action: "Save", submit },
    timesFields(timesOf(schedule)),
    schedule.Paused && h("p", null, "It is paused, and stays so."),
    warning,
  );
}

/**
 * Reads the schedule again, and opens the form, or says why there is none.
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
    if (!schedule.EditObstacle) openForm(schedule, makeUp);
    else if (schedule.EditObstacle === "Declared") openDeclaredSchedule(schedule, titleOf(schedule));
    else openDialog({ title: "This schedule cannot be edited here" }, h("p", null, obstacleText(schedule)));
  });
