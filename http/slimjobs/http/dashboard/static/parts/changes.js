// A table of changes, as `GET /changes` has them.

import { h } from "../lib/dom.js";
import { count, fullTime } from "../lib/format.js";
import { joinWords } from "../lib/shell.js";
import { may } from "../lib/service.js";
import { absence } from "./absence.js";
import { callerName, jobLink, joined, quiet, table, time } from "./widgets.js";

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

export const changesTable = (changes, showsWhatChanged) =>
  table(
    [
      { title: "Time", kind: "plain", cell: (change) => time(change.At) },
      { title: "Change", kind: "plain", cell: summary },
      showsWhatChanged && {
        title: "Of",
        kind: "plain name",
        cell: (change) => (change.Job ? jobLink(change.Job) : change.Name),
      },
      { title: "Fields", kind: "text plain wide", cell: fieldChanges },
      may("admin") && { title: "By", kind: "name", cell: (change) => callerName(change.Caller) },
    ],
    changes,
    (change) => `${change.Index} ${change.Name}`,
    absence("No changes."),
  );
