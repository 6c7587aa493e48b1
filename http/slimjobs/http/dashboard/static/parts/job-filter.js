// The filter "Job" of Runs and Changes. It reads one page of names, since all of 1,000 jobs would be over a megabyte.
//
// If that page has every job, the filter is a list. Otherwise it is a text field that suggests names as the viewer types.

import { getNewJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { MINUTE } from "../lib/format.js";
import { redraw, service } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { MAX_SEARCH_LENGTH } from "./job-rows.js";
import { choiceFilter, filterField } from "./lists.js";

/** The largest page of `GET /jobs/overview`. */
const MAX_NAMES = 50;

/** Nothing has happened in this period, so the jobs have empty lanes. */
const EMPTY_AXIS = { from: 0, to: 1 };

/**
 * @param {string} text
 * @returns {Promise<{text: string, names: string[], hasMany: boolean}>}
 */
async function loadNames(text) {
  /** @type {{Jobs: {Name: string}[], Totals: {Jobs: number}}} */
  const found = await getNewJson("jobs/overview", { q: text, sort: "name", limit: MAX_NAMES, ...EMPTY_AXIS });
  return { text, names: found.Jobs.map((job) => job.Name), hasMany: found.Totals.Jobs > MAX_NAMES };
}

/**
 * The view updates `source` with its others, and calls `field` whenever it is drawn.
 *
 * @param {Record<string, string>} query
 */
export function jobFilter(query) {
  let typed = "";
  const source = new Source(() => loadNames(typed), MINUTE);

  /** A source has one read under way. What is typed meanwhile is read once that has ended. */
  async function suggest() {
    source.invalidate();
    if (!(await source.update(service.index))) return;
    redraw();
    if (!source.error && source.value?.text !== typed) await suggest();
  }

  /** @type {(event: Event, control: HTMLInputElement) => void} */
  const input = (_, control) => {
    typed = control.value.trim().slice(0, MAX_SEARCH_LENGTH);
    suggest();
  };

  function field() {
    const { names = [], hasMany = false } = source.value ?? {};
    const choices = names.map((name) => [name, name]);
    if (!hasMany) return choiceFilter("Job", "job", query, choices);
    const attributes = { type: "search", name: "job", list: "job-names", placeholder: "All", autocomplete: "off" };
    const options = names.map((value) => h("option", { key: value, value }));
    return filterField("Job", [
      h("input", { ...attributes, value: query.job ?? "", on: { input } }),
      h("datalist", { id: "job-names" }, options),
    ]);
  }

  return { source, field };
}
