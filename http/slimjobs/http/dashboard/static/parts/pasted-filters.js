// People paste what a row shows into a filter, but rows quote values and put reasons in words.
//
// `CUSTOMER='Acme, Inc'` as a parameter is quoted exactly as in a row, so it is translated. No row shows
// `CUSTOMER="x"`, so those quotes belong to the value. If nothing matches, the empty list offers the other meaning.
//
// `exit 3` is only a part of the runs with one reason. A bulk action must not reach the others unnoticed, so the empty
// list offers that filter as a link.

import { reasonFor } from "../lib/causes.js";
import { h } from "../lib/dom.js";
import { joinWords, splitWords } from "../lib/shell.js";
import { urlWith } from "../lib/urls.js";

const ASSIGNMENT = /^[A-Za-z_]\w*=/;
const SCHEDULE = /^([\w.-]+) *\/ *([\w.@+:-]+)$/;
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

/**
 * The text of the filter "Parameter" for these `NAME=VALUE`. It is that of a row, unless `A=1 B=2` would be one value.
 *
 * @param {string[]} pairs
 */
function parameterText(pairs) {
  const shown = pairs.map((pair) => pair.replace(/=(.*)/s, (_, value) => `=${joinWords([value])}`)).join(" ");
  return pairs.length === 1 || shown.includes("'") ? shown : pairs.map((pair) => `'${pair}'`).join(" ");
}

/**
 * The `NAME=VALUE` that a shell would read from the text. Empty if it has other words, or a row has cut it.
 *
 * @param {string} text
 */
function pairsOf(text) {
  const words = text.endsWith("…") ? [] : wordsOf(text);
  return words.every(isAssignment) ? words : [];
}

/** @param {string} text */
function isQuotedAsInRow(text) {
  const pairs = pairsOf(text);
  return pairs.length > 0 && (text.startsWith("'") || parameterText(pairs) === text);
}

/** @type {Record<string, (text: string) => string | string[]>} By the name of a filter: its value in a request. */
export const PASTED_FORMS = {
  param: (text) => (isQuotedAsInRow(text) ? pairsOf(text) : text),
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
  const param = parameterText(words.slice(firstParameter));
  return words.length > 0 && q !== text && { q, ...(param && { param }) };
}

/** @type {(text: string, changes: object) => unknown} */
const offer = (text, changes) => h("a", { href: urlWith({ ...changes, continue: null }) }, text);

/**
 * Offers the other meaning of a parameter's quotes or spaces, if there is one.
 *
 * @param {string} text
 */
function parameterHint(text) {
  if (text.endsWith("…")) return "A row has cut that value. Copy it from the run's page.";
  const pairs = pairsOf(text);
  if (!pairs.length || pairs[0] === text || !isAssignment(text)) return null;
  /** @type {(words: string, meant: string[]) => unknown} */
  const offerPairs = (words, meant) => offer(words, { param: parameterText(meant) });
  if (isQuotedAsInRow(text))
    return ["If the quotes belong to the value, ", offerPairs("search for it with them", [text]), "."];
  const other = pairs.length > 1 ? "search for each parameter" : "search for it without its quoting";
  return ["That is taken as one value, as it is typed. You can also ", offerPairs(other, pairs), "."];
}

/**
 * What a filter of runs that matches nothing was probably meant to be.
 *
 * @param {{q?: string, reason?: string, param?: string}} query
 */
export function noMatchHint({ q: search, reason: typedReason, param }) {
  for (const [name, text] of Object.entries({ reason: typedReason, q: search })) {
    const reason = text && reasonFor(text);
    if (reason && reason !== (name === "reason" && PASTED_FORMS.reason(text)))
      return [`“${text}” is among the runs with the reason `, offer(reason, { [name]: null, reason }), "."];
    if (text && STATUS.test(text)) return `“${text}” is a status. Choose it under “Status”.`;
  }
  if (!search && typedReason && !reasonFor(typedReason)) return "“Reason” takes a name such as DeadlineExceeded.";
  if (!search) return param && parameterHint(param);
  const input = inputFilters(search);
  if (input) return ["If that is copied from a row, ", offer("search for that input", input), "."];
  const [, job, schedule] = search.match(SCHEDULE) ?? [];
  if (job) return ["If that is a schedule, ", offer("show its runs", { q: null, job, schedule }), "."];
  return "The search looks in arguments and parameters, not in the names of jobs, errors or output.";
}
