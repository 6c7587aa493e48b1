// The overview's filter, as in `#/?jobs=billing-*`. The node applies it to every part of the page.

import { h } from "../lib/dom.js";
import { navigate, urlWith } from "../lib/urls.js";
import { link, notice } from "./widgets.js";

const LABEL = "Only jobs that match";

/** @param {string} patterns */
const urlFor = (patterns) => urlWith({ jobs: patterns, page: null, attentionPage: null, poolPage: null });

/** @param {string} [patterns] those in the URL */
export function patternField(patterns = "") {
  /** @type {(event: Event, form: HTMLFormElement) => void} */
  const submit = (_, form) => {
    const typed = String(new FormData(form).get("jobs"));
    navigate(urlFor((typed.match(/[^\s,]+/g) ?? []).join()));
  };
  const attributes = { type: "search", name: "jobs", autocomplete: "off", spellcheck: "false", "aria-label": LABEL };
  return h(
    "form",
    { class: "job-patterns", key: "job-patterns", on: { submit } },
    h("input", { ...attributes, value: patterns, placeholder: "Only jobs like team-*" }),
    h("button", null, "Filter"),
  );
}

/** @param {string} [patterns] those in the URL */
export const patternNotice = (patterns) =>
  patterns &&
  notice(
    "job-patterns",
    "neutral",
    "This page shows only the jobs that match ",
    h("strong", null, patterns.replaceAll(",", ", ")),
    ". ",
    link(urlFor(""), "Show all jobs"),
  );
