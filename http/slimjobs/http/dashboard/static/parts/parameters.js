// Parameters as text: their declarations, and the values of a run or schedule.

import { h } from "../lib/dom.js";
import { shorten } from "../lib/format.js";
import { joinWords } from "../lib/shell.js";
import { quiet, wholeWords } from "./widgets.js";

/** " from 1 to 9", as far as an integer has bounds. */
export const rangeOf = ({ Minimum: least, Maximum: most }) =>
  (least == null ? "" : ` from ${least}`) + (most == null ? "" : ` ${least == null ? "up " : ""}to ${most}`);

/** `NAME=value` for each parameter, or only the name if its value is hidden. */
const assignments = (values) =>
  Object.entries(values ?? {}).map(([name, value]) => (value === null ? name : `${name}=${joinWords([value])}`));

export const parameterValues = (values) =>
  values && assignments(values).map((text) => h("div", null, h("code", null, text)));

/** The arguments and parameters of a run or schedule, for a cell of a table. */
export function inputOf({ Args: args, Parameters: values }, length) {
  const text = [joinWords(args ?? []), ...assignments(values)].filter(Boolean).join(" ");
  return text ? h("code", null, wholeWords(shorten(text, length))) : null;
}

export function parameterDeclarations(declarations) {
  const lines = Object.entries(declarations ?? {}).map(([name, each]) => {
    const need = each.Required ? ", required" : each.Default === undefined ? "" : `, default ${each.Default}`;
    const text = `${each.Enum?.join(" | ") ?? each.Type + rangeOf(each)}${need}`;
    return h("div", null, h("code", null, name), " ", quiet(shorten(text, 200)));
  });
  return lines.length > 0 && lines;
}
