// People paste what a row shows into a filter, but rows quote values and put reasons in words.
//
// `CUSTOMER='Acme, Inc'` as a parameter can only mean one thing, so it is translated. `exit 3` is only a part of the runs
// with one reason. A bulk action must not reach the others unnoticed, so the empty list offers that filter as a link.

import { reasonFor } from "../lib/causes.js";
import { h } from "../lib/dom.js";
import { joinWords, splitWords } from "../lib/shell.js";
import { urlWith } from "../lib/urls.js";

const ASSIGNMENT = /^[A-Za-z_]\w*=/;
const SCHEDULE = /^([\w.-]+)\/([\w.-]+)$/;
const STATUS = /^(queued|running|succeeded|failed|deleted)$/i;

/** @param {string} text */
export const isAssignment = (text) => ASSIGNMENT.test(text);

/**
 * The words of a text with a row's quotes. The row may have cut it within a quote. Empty for any other text.
 *
 * @param {string} text
 * @returns {string[]}
 */
function wordsOf(text) {
  try {
    return splitWords(text);
  } catch {
    return text.endsWith("…") ? wordsOf(`${text}'`) : [];
  }
}

/** @type {Record<string, (text: string) => string | string[]>} By the name of a filter: its value in a request. */
export const PASTED_FORMS = {
  param(text) {
    const words = wordsOf(text);
    return words.length && words.every(isAssignment) ? words : text;
  },
  reason(text) {
    const reason = reasonFor(text);
    return reason?.toLowerCase() === text.toLowerCase() ? reason : text;
  },
  caller: (text) => text.replace(/ \((external|read|trigger|operate)\)$/, ""),
};

/**
 * The filters for a row's input: its arguments without their quotes, and its parameters apart from them.
 *
 * @param {string} text
 */
function inputFilters(text) {
  const words = wordsOf(text);
  if (text.endsWith("…")) words.pop(); // it is cut
  const firstParameter = words.findLastIndex((word) => !isAssignment(word)) + 1;
  const q = words.slice(0, firstParameter).join(" ");
  const param = joinWords(words.slice(firstParameter));
  return words.length > 0 && q !== text && { q, ...(param && { param }) };
}

/**
 * What a filter of runs that matches nothing was probably meant to be.
 *
 * @param {{q?: string, reason?: string}} query
 */
export function noMatchHint({ q: search, reason: typedReason }) {
  /** @type {(text: string, changes: object) => unknown} */
  const offer = (text, changes) => h("a", { href: urlWith({ ...changes, continue: null }) }, text);
  for (const [name, text] of Object.entries({ reason: typedReason, q: search })) {
    const reason = text && reasonFor(text);
    if (reason && reason !== (name === "reason" && PASTED_FORMS.reason(text)))
      return [`“${text}” is among the runs with the reason `, offer(reason, { [name]: null, reason }), "."];
    if (text && STATUS.test(text)) return `“${text}” is a status. Choose it under “Status”.`;
  }
  if (!search) return typedReason && !reasonFor(typedReason) && "“Reason” takes a name such as DeadlineExceeded.";
  const input = inputFilters(search);
  if (input) return ["If that is copied from a row, ", offer("search for that input", input), "."];
  const [, job, schedule] = search.match(SCHEDULE) ?? [];
  if (job) return ["If that is a schedule, ", offer("show its runs", { q: null, job, schedule }), "."];
  return "The search looks in arguments and parameters, not in the names of jobs, errors or output.";
}
