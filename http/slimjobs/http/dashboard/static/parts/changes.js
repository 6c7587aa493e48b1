// A table of changes, as `GET /changes` has them.

import { getNewJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { SECOND, count, fullTime, number } from "../lib/format.js";
import { joinWords } from "../lib/shell.js";
import { may } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { changesUrl } from "../lib/urls.js";
import { absence } from "./absence.js";
import {
  callerName,
  card,
  jobLink,
  joined,
  link,
  loaded,
  quiet,
  runLink,
  scheduleLink,
  table,
  time,
} from "./widgets.js";

const MAX_IN_CARD = 8;
const MAX_OPEN_FIELDS = 3;
const MAX_OPEN_CHARACTERS = 400;
const VARIABLE_VALUE = /(^Environments|\.env)\..*\.value$/s;
const TIME_FIELDS = ["Until", "Due", "NoSuccessSince", "OverdueSince"];
const MAX_NAMED_HIDDEN = 3;
const SUMMARIES = {
  Overdue: "Job late",
  Recovered: "Job recovered",
  Dismissed: "Faults dismissed",
  NoticesDismissed: "Notices dismissed",
  ScheduleDismissed: "Schedule dismissed",
  RunDismissed: "Run dismissed",
};

function valueText(field, value) {
  if (TIME_FIELDS.includes(field) && value > 0) return fullTime(value);
  if ((field === "Command" || field === "Args") && value.length) return joinWords(value);
  return typeof value === "string" && value ? value : JSON.stringify(value);
}

export function fieldChange({ Field: field, From: before, To: after }) {
  const shown = (name, value) => value != null && h(name, null, valueText(field, value));
  const values = joined([shown("del", before), shown("ins", after)], " → ");
  // A long value is folded, not cut: the difference may be at its end.
  const isLong = (value) => value != null && valueText(field, value).length > MAX_OPEN_CHARACTERS;
  const isFolded = VARIABLE_VALUE.test(field) || isLong(before) || isLong(after);
  if (isFolded) return h("li", null, h("details", null, h("summary", null, field), values));
  return h("li", null, quiet(field), " ", values);
}

const namesSchedule = ({ Action: action }) => action === "ScheduleDismissed" || action === "RunDismissed";
const valueOf = (change, field) => change.Fields.find((each) => each.Field === field)?.To;

/** The column "Of" links to the schedule and the run of a dismissal, so their ids are left out here. */
const fieldsOfDismissal = ({ Fields: fields }) =>
  fields
    .filter((each) => each.Field !== "Schedule" && each.Field !== "RunId")
    .map((each) => (each.Field === "Instant" ? { ...each, Field: "Due" } : each));

function hiddenNote({ Action: action, Hidden: hidden }) {
  if (!hidden) return null;
  const lead = action === "Changed" ? "Hidden, and may have changed" : "Hidden";
  const further = hidden.length > MAX_NAMED_HIDDEN ? ` and ${number(hidden.length - MAX_NAMED_HIDDEN)} more` : "";
  return h("div", { class: "quiet" }, `${lead}: ${hidden.slice(0, MAX_NAMED_HIDDEN).join(", ")}${further}`);
}

function fieldChanges(change) {
  const fields = namesSchedule(change) ? fieldsOfDismissal(change) : change.Fields;
  if (!fields.length) return null;
  const list = h("ul", { class: "differences" }, fields.map(fieldChange));
  return fields.length > MAX_OPEN_FIELDS
    ? h("details", null, h("summary", null, count(fields.length, "field")), list)
    : list;
}

function summary(change) {
  const { Kind: kind, Action: action } = change;
  if (action === "ScheduleDismissed" && valueOf(change, "Instant")) return "Scheduled time dismissed";
  return SUMMARIES[action] ?? `${kind} ${action.replaceAll(/(?<=.)[A-Z]/g, " $&").toLowerCase()}`;
}

function subject(change, within) {
  const { Kind: kind, Job: job, Name: name, Alias: alias } = change;
  const id = kind === "Schedule" ? name : namesSchedule(change) && valueOf(change, "Schedule");
  const isOwn = within.schedule && [id, alias].includes(within.schedule); // an edit may have given it another id
  const schedule = id && !isOwn && scheduleLink(job, id, alias);
  const run = change.Action === "RunDismissed" && runLink(job, valueOf(change, "RunId"));
  return joined([!within.job && (job ? jobLink(job) : name), schedule, run], " / ");
}

/** `within` has the `job` and the `schedule` that the page is about, which the table does not repeat. */
export const changesTable = (changes, within = {}) =>
  table(
    [
      { title: "Time", kind: "plain", cell: (change) => time(change.At) },
      { title: "Change", kind: "plain", cell: summary },
      { title: "Of", kind: "text plain", cell: (change) => subject(change, within) },
      { title: "Fields", kind: "text plain wide", cell: (change) => joined([fieldChanges(change), hiddenNote(change)]) },
      may("admin") && { title: "By", kind: "name", cell: (change) => callerName(change.Caller) },
    ],
    changes,
    (change) => `${change.Index} ${change.Name}`,
    absence("No changes."),
  );

/** The latest changes of a job, or of one of its schedules, and their card. */
export const changesSource = (within) =>
  new Source(() => getNewJson("changes", { ...within, limit: MAX_IN_CARD }), 4 * SECOND);

export const changesCard = (source, within) =>
  card(
    "Changes",
    link(changesUrl(within), "All changes"),
    loaded(source, (changes) => changesTable(changes, within)),
  );
