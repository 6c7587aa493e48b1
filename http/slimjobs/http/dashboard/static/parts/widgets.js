// The elements that all views are made of.

import { h, lazy, svg } from "../lib/dom.js";
import { fullTime, mostDated, relative, shortTime, shorten } from "../lib/format.js";
import { joinWords } from "../lib/shell.js";
import { jobUrl, navigate, runUrl, scheduleUrl } from "../lib/urls.js";

const ICONS = {
  good: "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M5.3 8.2l1.9 1.9 3.5-4",
  bad: "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M5.9 5.9l4.2 4.2m0-4.2-4.2 4.2",
  busy: "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M6.7 5.7v4.6L10.3 8z",
  waiting: "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M8 4.8V8l2.2 1.4",
  neutral: "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5M5.3 8h5.4",
  warning: "M8 2.2l6.3 11.3H1.7zM8 6.5v3.2m0 1.8v.1",
  theme: "M6.4 2.2a6 6 0 1 0 7.4 7.4 5.6 5.6 0 0 1-7.4-7.4",
};

const TONES = {
  Succeeded: "good",
  "Succeeded late": "waiting",
  Failed: "bad",
  ImagePullBackOff: "bad",
  Running: "busy",
  Pending: "waiting",
  Finishing: "busy",
  Queued: "waiting",
  Restarting: "waiting",
  Stopping: "waiting",
};

export const icon = (name) =>
  svg("svg", { class: "icon", viewBox: "0 0 16 16", "aria-hidden": "true" }, svg("path", { d: ICONS[name] }));

/** The word for the state of a run. It is the `Status`, unless that alone would mislead. */
export function statusOf({
  Status: word,
  Reason: reason,
  Attempts: attempts,
  Stopping: isStopping = false,
  SucceededLate: isLate = false,
}) {
  if (isStopping) return "Stopping";
  if (isLate) return "Succeeded late";
  if (word === "Failed" && reason === "Cancelled") return "Cancelled";
  if (word === "Deleted" && reason === "OutcomeUnknown") return "Unknown";
  if (word === "Pending" && attempts > 0) return reason === "Completed" ? "Finishing" : "Restarting";
  return word;
}

/** Whether a run holds a slot, but still waits for its first attempt. A group makes none. */
export const isUnstarted = (run) =>
  ["Pending", "ImagePullBackOff"].includes(run.Status) && !run.Attempts && !run.Progress;

export const toneOf = (word) => TONES[word] ?? "neutral";
export const hasEnded = (run) => ["Succeeded", "Failed", "Deleted"].includes(run.Status);

export const status = (word, tone = toneOf(word)) => h("span", { class: `status ${tone}` }, icon(tone), word);
export const badge = (text, tone = "neutral") => h("span", { class: `badge ${tone}` }, text);
export const quiet = (...children) => h("span", { class: "quiet" }, children);
export const hiddenText = (text) => h("span", { class: "visually-hidden" }, text);
export const note = (...children) => h("p", { class: "note" }, children);

export const link = (href, ...children) => h("a", { href }, children);
export const jobLink = (job) => h("a", { class: "job", href: jobUrl(job) }, job);
export const runLink = (job, id) => h("a", { class: "id", href: runUrl(job, id) }, id);
export const scheduleLink = (job, id, text) => h("a", { class: !text && "id", href: scheduleUrl(job, id) }, text ?? id);

/** The items with a separator between them. */
export const joined = (items, separator = " ") =>
  items.filter(Boolean).flatMap((item, index) => (index ? [separator, item] : [item]));

/** A text whose lines break between words, and not at the hyphens of `--to` or `2026-03-01`. */
export const wholeWords = (text) =>
  text.split(/(?<!\S)([^\s-]*-\S+)/).map((part, index) => (index % 2 ? h("span", { class: "word" }, part) : part));

/** Words as a shell would take them. */
export const command = (words, length = Infinity) =>
  words?.length ? h("code", null, wholeWords(shorten(joinWords(words), length))) : null;

/** A time, with all of it in a tooltip. */
export const time = (ms, format = shortTime) =>
  ms >= 0 ? h("time", { datetime: new Date(ms).toISOString(), "data-tip": fullTime(ms) }, format(ms)) : null;

export function ago(ms) {
  const element = time(ms, relative);
  element?.toggleAttribute("data-ago");
  return element;
}

/** Updates the text of each `ago`, also in lazy parts that were not drawn again. */
export function updateTimes(root) {
  for (const { dateTime, firstChild: text } of root.querySelectorAll("time[data-ago]")) {
    const wanted = relative(Date.parse(dateTime));
    if (text.data !== wanted) text.data = wanted;
  }
}

/** A message of the service, with its times in the viewer's zone. The value of a command's option stays as it is. */
export const withLocalTimes = (message) => message && withOneFormOfDate(splitAtTimes(message));

const splitAtTimes = (message) =>
  message
    .split(/(?<= )(?<!--[\w-]+ )(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?\+00:00)/)
    .map((part, index) => (index % 2 && time(Date.parse(part))) || (part.includes(" --") ? wholeWords(part) : part));

export function callerName(caller) {
  if (!caller) return "";
  const isRequest = caller.Kind === "Internal" || caller.Kind === "External";
  if (!isRequest) return joined([caller.Kind, caller.Kind === "CronJob" ? caller.Name : caller.User]).join("");
  const name = caller.User ?? caller.Name ?? caller.Pod ?? caller.ServiceAccount ?? caller.Address;
  const remark = caller.Kind === "External" ? "external" : caller.Role !== "admin" && caller.Role;
  return name ? `${name}${remark ? ` (${remark})` : ""}` : caller.Kind;
}

/** @param {{kind?: string, label?: string, key?: string}} options `label` is the name for screen readers */
export const button = (text, click, { kind, label, key = text } = {}) =>
  h("button", { type: "button", key, class: kind, "aria-label": label, on: { click } }, text);

export const buttons = (...children) => h("div", { class: "buttons" }, children);

/** Links of which one is current. `choices` are `[text, href, isCurrent]`. */
export const segments = (label, choices) =>
  h(
    "div",
    { class: "segments", role: "group", "aria-label": label },
    choices.map(([text, href, isCurrent]) => h("a", { href, "aria-current": isCurrent && "true" }, text)),
  );

/** A `<select>`. `choices` are `[value, text]`; a value that is not among them is added. */
export function select(attributes, choices, value = "") {
  const all = choices.some(([each]) => each === value) ? choices : [...choices, [value, value]];
  const options = all.map(([each, text]) => h("option", { key: each, value: each, selected: each === value }, text));
  return h("select", { ...attributes, "data-value": value }, options);
}

export const pageHeader = (title, details, ...controls) =>
  h(
    "div",
    { class: "page-header", key: "page-header" },
    h("div", null, h("h1", { tabindex: -1 }, title), details && h("div", { class: "details" }, details)),
    buttons(controls),
  );

/** A titled section. `aside` stands opposite the title. */
export const card = (title, aside, ...children) =>
  h(
    "section",
    { class: "card", key: title, "aria-label": title },
    h("header", null, h("h2", { tabindex: -1 }, title), aside),
    children,
  );

export const columns = (...cards) => h("div", { class: "columns", key: cards.find(Boolean)?.dataset.key }, cards);

/** A wide column and a narrow one, each with one card or several. */
export const withAside = (...both) =>
  h(
    "div",
    { class: "columns with-aside", key: "with-aside" },
    both.map((cards) => h("div", { class: "stack" }, cards)),
  );

/** Figures in a row. Each is `{label, value, detail, href, tone}`. */
export const figures = (items) =>
  h(
    "div",
    { class: "figures" },
    items.map(({ label, value, detail, href, tone }) =>
      h(
        href ? "a" : "div",
        { href },
        h("span", null, label),
        h("strong", { class: tone }, value),
        h("small", null, detail),
      ),
    ),
  );

/** Names and values, without the pairs that have no value. */
export const facts = (pairs) =>
  h(
    "dl",
    { class: "facts" },
    pairs
      .filter(([, value]) => value || value === 0)
      .map(([name, value]) => h("div", { key: name }, h("dt", null, name), h("dd", null, value))),
  );

function opening(url) {
  const click = ({ target }) => !target.closest("a, .select, .controls") && getSelection().isCollapsed && navigate(url);
  return { class: "linked", on: { click } };
}

const cellOf = ({ title, kind, cell }, row) => h("td", { key: title, class: kind, "data-label": title }, cell(row));

/** Gives the times in a sentence or a column one form: if one of them needs its date or year, all get it. */
export function withOneFormOfDate(parts) {
  const instant = (element) => Date.parse(element.dateTime);
  const times = parts
    .flat(Infinity)
    .filter((part) => part instanceof Element)
    .flatMap((part) => (part.matches("time") ? part : [...part.querySelectorAll("time")]))
    .filter((element) => element.textContent === shortTime(instant(element)));
  const formOf = mostDated(times.map(instant));
  for (const element of times) element.textContent = shortTime(instant(element), formOf);
  return parts;
}

function tableOf(shownColumns, rowElements) {
  const heads = shownColumns.map(({ title, kind, head }) =>
    h(
      "th",
      { key: title, class: kind, scope: "col" },
      head ?? (kind?.includes("controls") ? hiddenText(title) : title),
    ),
  );
  return h("table", null, h("thead", null, h("tr", null, heads)), h("tbody", null, rowElements));
}

/**
 * A table. On a narrow screen each row becomes a block, in which the cells have their titles as labels.
 *
 * A column is `{title, cell, kind, head}`, or false to leave it out. `cell` makes the content for a row, and `head`
 * replaces the title. `kind` has the classes of its cells:
 *
 * - "number", "name" (may be cut), "text" (wraps), "wide", "select", "controls"
 * - on a narrow screen: "lead" (comes first), "plain" (no label), "corner" (top right), "optional" (left out)
 *
 * A column whose cells are all empty is left out too.
 *
 * With `urlOf`, a click on a row opens that URL. One of its cells must link there too, for the keyboard.
 */
export function table(allColumns, rows, keyOf, emptyText, urlOf) {
  if (!rows.length) return note(emptyText);
  const shown = allColumns
    .filter(Boolean)
    .map((column) => ({ ...column, cells: withOneFormOfDate(rows.map((row) => cellOf(column, row))) }))
    .filter(({ cells }) => cells.some((cell) => cell.hasChildNodes()));
  const cellsAt = (index) => shown.map(({ cells }) => cells[index]);
  return tableOf(
    shown,
    rows.map((row, index) => h("tr", { key: keyOf(row), ...(urlOf && opening(urlOf(row))) }, cellsAt(index))),
  );
}

/** A table that builds only the rows whose data has changed; see `lazy`. The caller leaves out empty columns. */
export function lazyTable(allColumns, rows, keyOf) {
  const shown = allColumns.filter(Boolean);
  const cells = (row) => () => shown.map((column) => cellOf(column, row));
  return tableOf(
    shown,
    rows.map((row) => lazy(h("tr", { key: keyOf(row) }), [shown, row], cells(row))),
  );
}

/** What `show` makes of a source's value, or why there is none yet. */
export const loaded = (source, show, kind = "") =>
  source.value === undefined
    ? h("p", { class: `note ${kind}` }, source.error?.message ?? "Loading…")
    : show(source.value);

/** A message across the page. */
export const notice = (key, tone, ...children) =>
  h("div", { class: `notice ${tone}`, key }, icon(tone), h("div", null, children));
