// Names the input of a run that "Trigger with changes" cannot take over, and keeps it from getting its default unasked.
//
// An operator repeats an invoice whose ACCOUNT is hidden from her. The field is empty, so the new run would bill the
// default account. The node must not copy the value either: with other input, she could make the job reveal or misuse it.

import { h } from "../lib/dom.js";
import { joinWords } from "../lib/shell.js";
import { notice } from "../parts/widgets.js";
import { fieldError } from "./dialog.js";
import { mayOverride } from "./overrides.js";

/**
 * @typedef {{Args?: string[], Parameters?: Record<string, string | null>}} Input a hidden value is null
 * @typedef {{Args: string[], Parameters?: Record<string, {Default?: unknown}>}} Definition
 * @typedef {{name: string, why: string, field?: string}} Untaken `field` is the control in which it can be entered
 */

const HIDDEN = "hidden from you";
const FORBIDDEN = "not yours to set";
const EMPTY = "empty, but an empty field means the default";

/**
 * @param {string[] | undefined} args
 * @param {Definition} definition
 * @returns {Untaken[]}
 */
function untakenArguments(args, definition) {
  const name = "the arguments";
  if (!args || joinWords(args) === joinWords(definition.Args)) return [];
  if (!mayOverride(definition, "Args")) return [{ name, why: FORBIDDEN }];
  return args.length ? [] : [{ name, why: EMPTY, field: "Args" }];
}

/**
 * @param {string} name
 * @param {string | null} value
 * @param {Definition} definition
 * @returns {Untaken[]}
 */
function untakenParameter(name, value, definition) {
  const declared = definition.Parameters?.[name];
  if (!declared || value === String(declared.Default ?? "")) return [];
  if (!mayOverride(definition, "Parameters")) return [{ name, why: FORBIDDEN }];
  return value?.trim() ? [] : [{ name, why: value === null ? HIDDEN : EMPTY, field: `Parameters/${name}` }];
}

/**
 * @param {Input} run
 * @param {Definition} definition today's
 * @param {string[]} [hiddenInItems] the parameters of a group's items whose values are hidden
 * @returns {Untaken[]}
 */
export const untakenInput = (run, definition, hiddenInItems = []) => [
  ...untakenArguments(run.Args, definition),
  ...Object.entries(run.Parameters ?? {}).flatMap(([name, value]) => untakenParameter(name, value, definition)),
  ...hiddenInItems.map((name) => ({ name: `${name} of the items`, why: HIDDEN })),
];

/** @param {Untaken[]} untaken */
export function untakenNotice(untaken) {
  const reasons = [...new Set(untaken.map(({ why }) => why))];
  /** @param {string} reason */
  const namesFor = (reason) => untaken.filter(({ why }) => why === reason).map(({ name }) => name);
  const parts = reasons.map((reason) => `${namesFor(reason).join(", ")} (${reason})`);
  return untaken.length > 0 && notice("untaken", "waiting", `Not taken from the run: ${parts.join("; ")}.`);
}

/** @param {Untaken[]} untaken */
export const defaultsBox = (untaken) =>
  untaken.length > 0 &&
  h(
    "label",
    { class: "check" },
    h("input", { type: "checkbox", name: "UsesDefaults" }),
    "Use the job's defaults for what I have not entered",
  );

/**
 * Throws ApiError unless the viewer has entered each value, or has asked for the defaults.
 *
 * @param {Untaken[]} untaken
 * @param {Record<string, string>} values of the form
 */
export function requireChoice(untaken, values) {
  const open = untaken.find(({ field }) => !field || !values[field].trim());
  if (!open || values.UsesDefaults) return;
  if (open.field) throw fieldError(open.field, "The run's value is not taken. Enter one, or tick the box below.");
  throw fieldError("", "The new run would lack some input of the old one. To trigger it anyway, tick the box.");
}
