// A table of changes, as `GET /changes` has them.

import { getNewJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { SECOND, count, fullTime } from "../lib/format.js";
import { joinWords } from "../lib/shell.js";
import { may } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { changesUrl } from "../lib/urls.js";
import { absence } from "./absence.js";
import { callerName, card, jobLink, joined, link, loaded, quiet, scheduleLink, table, time } from "./widgets.js";

const MAX_IN_CARD = 8;
const MAX_OPEN_FIELDS = 3;
const MAX_OPEN_CHARACTERS = 400;
const VARIABLE_VALUE = /(^Environments|\.env)\..*\.value$/s;
const TIME_FIELDS = ["Until", "NoSuccessSince", "OverdueSince"];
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

function fieldChanges({ Fields: fields }) {
  if (!fields.length) return null;
  const list = h("ul", { class: "differences" }, fields.map(fieldChange));
  return fields.length > MAX_OPEN_FIELDS
    ? h("details", null, h("summary", null, count(fields.length, "field")), list)
    : list;
}

const summary = ({ Kind: kind, Action: action }) =>
  SUMMARIES[action] ?? `${kind} ${action.replaceAll(/(?<=.)[A-Z]/g, " $&").toLowerCase()}`;

function subject({ Kind: kind, Job: job, Name: name, Alias: alias }, within) {
  const isOwn = within.schedule && [name, alias].includes(within.schedule); // an edit may have given it another id
  const schedule = kind === "Schedule" && !isOwn && scheduleLink(job, name, alias);
  return joined([!within.job && (job ? jobLink(job) : name), schedule], " / ");
}

/** `within` has the `job` and the `schedule` that the page is about, which the table does not repeat. */
export const changesTable = (changes, within = {}) =>
  table(
    [
      { title: "Time", kind: "plain", cell: (change) => time(change.At) },
      { title: "Change", kind: "plain", cell: summary },
      { title: "Of", kind: "text plain", cell: (change) => subject(change, within) },
      { title: "Fields", kind: "text plain wide", cell: fieldChanges },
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
