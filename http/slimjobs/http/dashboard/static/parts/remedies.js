// Turns the `Remedy` of what needs attention into words and a button, for viewers who never open a terminal.
//
// "if it hangs: slimjobs cancel report/ID && slimjobs retry report/ID" becomes "if it hangs: cancel and retry it", with a
// link to that run. A command that the dashboard has no action for is shown as it is. A remedy may have several steps.

import { retryRun } from "../dialogs/retry.js";
import { runSchedule } from "../dialogs/schedules.js";
import { h } from "../lib/dom.js";
import { may } from "../lib/service.js";
import { queryString, runUrl, runsUrl } from "../lib/urls.js";
import { button, joined } from "./widgets.js";

/**
 * A link that looks like a button.
 *
 * @type {(href: string, text: string, label?: string) => HTMLElement}
 */
export const opens = (href, text, label) => h("a", { class: "button small", href, "aria-label": label }, text);

/** @param {{job?: string, q?: string, owing?: string}} filter */
export const opensSchedules = (filter) =>
  opens(`#schedules${queryString(filter)}`, "Open schedules", filter.job && `Open schedules of ${filter.job}`);

/** @type {(job: string, id: string) => HTMLElement} */
export const opensRun = (job, id) => opens(runUrl(job, id), "Open run");

/** @type {(job: string, click: () => unknown) => unknown} */
const makeUpButton = (job, click) =>
  may("operate") && button("Make up", click, /** @type {object} */ ({ kind: "small", label: `Make up for ${job}` }));

/**
 * For each command: the words that take its place after advice, and its control, which gets the pattern's groups.
 *
 * @type {[RegExp, string, (...groups: string[]) => unknown][]}
 */
const COMMANDS = [
  [/^slimjobs show (?:(\S+)\/)?(\w+)$/, "open it", opensRun],
  [/^slimjobs cancel (\S+)\/(\w+) && slimjobs retry \S+$/, "cancel and retry it", opensRun],
  [/^slimjobs list (\S+)$/, "", (job) => opens(runsUrl({ job }), "Open runs", `Open runs of ${job}`)],
  [/^slimjobs schedule list(?: (\S+))?$/, "see the schedules", (job) => opensSchedules({ job })],
  [
    /^slimjobs retry (\S+)\/(\w+)$/,
    "make up for it",
    (job, id) => makeUpButton(job, () => retryRun({ Job: job, Id: id }, false)),
  ],
  [
    /^slimjobs schedule run (\S+)\/(\w+) --for (\d\S+)$/,
    "make up for it",
    (job, id, at) => makeUpButton(job, () => runSchedule({ Name: job, Id: id }, Date.parse(at))),
  ],
];

/**
 * The commands that make up for a period. Several faults of a job often have the same one.
 *
 * @param {string} text
 */
export const periodCommands = (text) => text.match(/slimjobs schedule run --from \S+ --to \S+ [^\s;]+/g) ?? [];

/**
 * @param {string} step
 * @param {string[]} shownAbove
 * @returns {{text: unknown, control?: unknown}}
 */
function explainStep(step, shownAbove) {
  const [, advice, command] = step.match(/^(|.*: )((?:slimjobs|\(for run in) .*)$/) ?? [];
  if (!command) return { text: step };
  for (const [pattern, words, controlOf] of COMMANDS) {
    const groups = command.match(pattern)?.slice(1);
    if (groups) return { text: advice && `${advice}${words}`.replace(/: $/, ""), control: controlOf(...groups) };
  }
  const lead = advice || (periodCommands(command).length > 0 && "to make up what is missing: ");
  return { text: [lead, shownAbove.includes(command) ? "the command above" : h("code", null, command)] };
}

/**
 * The text is empty if the control says it all.
 *
 * @param {string} remedy
 * @param {string[]} shownAbove commands that earlier lines have
 * @returns {{text: unknown, control?: unknown}}
 */
export function explainRemedy(remedy, shownAbove = []) {
  const steps = remedy.split(/; (?=[^;]*: slimjobs )/).map((step) => explainStep(step, shownAbove));
  const texts = steps.map((step) => step.text).filter(Boolean);
  return { text: texts.length > 0 && joined(texts, "; "), control: steps.find((step) => step.control)?.control };
}
