// The fields for the parameters that a job declares, and for the items of a group.

import { h } from "../lib/dom.js";
import { withLinks } from "../parts/description.js";
import { rangeOf } from "../parts/parameters.js";
import { joined, select } from "../parts/widgets.js";
import { field, fieldError, input } from "./dialog.js";

function textArea(name, text) {
  const rows = Math.max(3, text.split("\n", 10).length);
  return h("textarea", { name, class: "mono", rows, spellcheck: "false", autocapitalize: "off" }, text);
}

function control(name, { Type: type, Enum: listed, Default: usual, Required: isRequired }, value) {
  const choices = (listed ?? (type === "boolean" ? [true, false] : [])).map(String).filter(Boolean);
  if (choices.length) {
    const unset = usual !== undefined ? `Default: ${usual}` : isRequired ? "Choose…" : "Not set";
    return select({ name, required: isRequired }, [["", unset], ...choices.map((each) => [each, each])], value);
  }
  if (value.includes("\n")) return textArea(name, value); // an <input> would drop the line breaks
  return input(name, { value, placeholder: usual, required: isRequired });
}

/** A field for each parameter, filled with these values. */
export const parameterFields = (declarations = {}, values = {}) =>
  Object.entries(declarations).map(([name, each]) =>
    field(
      name,
      control(`Parameters/${name}`, each, typeof values[name] === "string" ? values[name] : ""),
      joined(
        [
          each.Description && withLinks(each.Description),
          each.Required && "Required",
          each.Type === "integer" && `Whole number${rangeOf(each)}`,
        ],
        " · ",
      ),
    ),
  );

export const itemsField = (text = "") =>
  field("Items", textArea("Items", text), [
    "One in each line: an argument, or JSON such as ",
    h("code", null, '{"Name": "a", "Args": ["1"]}'),
    ". Without items, each job of the group runs once.",
  ]);

/** The items in the text of that field. Throws ApiError. */
export function itemsOf(text) {
  const lines = text.split("\n").map((line) => line.trim());
  if (!lines.some((line) => /^[{[]\s*(["'“„{}]|$)|^\{\s*\w+ *:/.test(line)))
    return lines.filter(Boolean).map((line) => ({ Args: [line] }));
  // Numbers stay as they were written: a long id would lose digits.
  const keepNumber = (_, value, context) => (typeof value === "number" ? (context?.source ?? value) : value);
  return lines.flatMap((line, index) => {
    try {
      return line ? JSON.parse(line, keepNumber) : [];
    } catch {
      throw fieldError("Items", `Line ${index + 1} is not a complete JSON object.`);
    }
  });
}
