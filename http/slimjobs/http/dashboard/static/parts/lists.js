// What the lists from the history share: a form of filters, pages, and the download.

import { download } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { inputTime, parseTime } from "../lib/format.js";
import { currentUrl, navigate, urlWith } from "../lib/urls.js";
import { PASTED_FORMS } from "./pasted-filters.js";
import { perform, toast } from "./toasts.js";
import { button, buttons, select } from "./widgets.js";

export const PAGE_SIZE = 50;

/** The filters with these names from a URL's query. Times that cannot be read go on, for the service to refuse. */
export function filterOf(query, names) {
  const valueOf = (name) =>
    (["from", "to", "activeAt", "queuedAt"].includes(name) && parseTime(query[name])) ||
    (PASTED_FORMS[name]?.(query[name]) ?? query[name]);
  return Object.fromEntries(names.filter((name) => query[name]).map((name) => [name, valueOf(name)]));
}

export const filterField = (label, control, kind) =>
  h("label", { key: label, class: kind }, h("span", null, label), control);

export const textFilter = (label, name, query, placeholder, kind) =>
  filterField(
    label,
    h("input", {
      type: "search",
      name,
      value: query[name] ?? "",
      placeholder,
      autocomplete: "off",
      spellcheck: "false",
    }),
    kind,
  );

export const timeInput = (name, at, required) =>
  h("input", { type: "datetime-local", step: 1, name, value: inputTime(at), "data-at": at, required });

/** Its time. Unless the viewer has changed it, that is the given one: its text is ambiguous when clocks go back. */
export function timeOf({ value, defaultValue, dataset }) {
  const typed = new Date(value).getTime();
  return typed === new Date(defaultValue).getTime() ? Number(dataset.at) : typed;
}

export const timeFilter = (label, name, query) => filterField(label, timeInput(name, parseTime(query[name])), "time");

/** A day as schedules name it, so the viewer's zone does not matter. */
export const dayFilter = (label, name, query) =>
  filterField(label, h("input", { type: "date", name, value: query[name] ?? "" }), "day");

export const choiceFilter = (label, name, query, choices) =>
  filterField(
    label,
    select(
      { name, on: { change: (_, element) => element.form.requestSubmit() } },
      [["", "All"], ...choices],
      query[name],
    ),
  );

/** A form that puts its values into the URL. */
export function filterForm(fields) {
  const submit = (_, form) => {
    const valueOf = (control) =>
      control.type === "datetime-local" && control.value ? timeOf(control) : control.value.trim();
    const values = Object.fromEntries(
      [...form.elements].filter(({ name }) => name).map((control) => [control.name, valueOf(control)]),
    );
    navigate(urlWith({ ...values, continue: null, page: null }));
  };
  const { path, query } = currentUrl();
  const clear = Object.keys(query).length > 0 && h("a", { class: "button", href: `#${path}` }, "Clear");
  return h(
    "form",
    { class: "filters", role: "search", on: { submit } },
    fields,
    buttons(h("button", null, "Search"), clear),
  );
}

/** The cursor of the page before each page that was seen. The service has only cursors that lead on. */
const previousCursors = new Map();

export function pager(cursor, next) {
  if (next) previousCursors.set(next, cursor);
  const step = (text, to) => h("a", { key: text, class: "button", href: urlWith({ continue: to }) }, text);
  const previous = cursor && previousCursors.get(cursor);
  return (
    (cursor || next) &&
    h(
      "nav",
      { class: "pager", "aria-label": "Pages" },
      cursor && step("Newest", null),
      previous && step("Newer", previous),
      next && step("Older", next),
    )
  );
}

/** Saves all rows that match what the form shows, and submits the form if that was only typed. */
export const csvButton = (path, filter, asRequest = (query) => query) =>
  button("Download CSV", () => {
    const form = document.querySelector("form.filters");
    if (!form.reportValidity()) return;
    const inputs = [...form.querySelectorAll("input[name]")];
    if (inputs.some((input) => input.value !== input.defaultValue)) form.requestSubmit();
    const names = inputs.map((input) => input.name);
    const others = Object.entries(filter).filter(([name]) => !names.includes(name));
    const query = { ...Object.fromEntries(others), ...filterOf(currentUrl().query, names), format: "csv" };
    perform(`download ${path}`, async () => {
      const progress = toast("Downloading…", "waiting");
      await download(path, asRequest(query), `${path}.csv`).finally(() => progress.remove());
    });
  });
