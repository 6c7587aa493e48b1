// The fields for what a trigger or a schedule may override. Those that this caller may not use are left out.

import { h } from "../lib/dom.js";
import { DAY, SECOND, duration, now, offset } from "../lib/format.js";
import { may } from "../lib/service.js";
import { joinWords, splitWords } from "../lib/shell.js";
import { isGroup } from "../parts/definition.js";
import { command, joined, select } from "../parts/widgets.js";
import { field, fieldError, fieldRow, input } from "./dialog.js";
import { itemsOf, parameterFields } from "./parameters.js";

const MAX_PRIORITY = 9;
const MAX_DELAY_MS = 366 * DAY;
const PROGRAM_KEYS = ["Args", "Image", "Resources", "Environments", "BackoffLimit", "RestartPolicy"];
const NUMBERS = ["Priority", "BackoffLimit", "TtlSecondsAfterFinished"];

/** A whole number if the text is one. Other text goes to the service as it is, which says what is wrong with it. */
export const numberOrText = (text) => (/^\s*-?\d{1,15}\s*$/.test(text) ? Number(text) : text);

/** A field for a time in the viewer's zone. */
export const timeField = (label, name, hint) =>
  field(label, input(name, { type: "datetime-local" }), `${hint} Your time, now ${offset(now())}.`);

function argumentsField(definition, args) {
  const { Command: program, Args: usual } = definition;
  const hint = (line) => {
    try {
      const words = splitWords(line);
      const all = [...program, ...(words.length ? words : usual)];
      return ["Quote as in a shell; JSON needs no quotes. ", all.length > 0 && ["Runs ", command(all, 300)]];
    } catch (error) {
      return [error.message];
    }
  };
  const value = args && joinWords(args) !== joinWords(usual) ? joinWords(args) : "";
  const update = () => element.querySelector(".hint").replaceChildren(h("span", null, hint(control.value)));
  const control = h(
    "textarea",
    {
      name: "Args",
      class: "mono",
      rows: 1,
      placeholder: joinWords(usual),
      spellcheck: "false",
      autocapitalize: "off",
      on: { input: update },
    },
    value,
  );
  // An <input> would drop the line breaks of arguments, but Enter should submit as it does there.
  control.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    control.form.requestSubmit();
  });
  const element = field("Arguments", control, hint(value));
  return element;
}

/** The entries of `AllowedOverrides` that limit this viewer, or null if nothing does. */
function allowedOverrides(definition) {
  const implied = definition.Visibility === "Private" ? ["Parameters"] : null;
  return may("admin") ? null : (definition.AllowedOverrides ?? implied);
}

export function mayOverride(definition, key) {
  if (isGroup(definition) && PROGRAM_KEYS.includes(key)) return false;
  return allowedOverrides(definition)?.some((entry) => entry.split("/")[0] === key) ?? true;
}

/**
 * @param definition the job's, as in `GET /jobs/status`
 * @param {{args?: string[], parameters?: object, canDelay?: boolean, items?: Node, more?: Node}} options `items` takes
 *   the place of the arguments in a group, and `more` is added to the rarely used fields
 */
export function overrideFields(definition, { args, parameters, canDelay, items, more } = {}) {
  const allowed = allowedOverrides(definition);
  const allows = (key) => mayOverride(definition, key);
  const maxPriority = may("admin") ? MAX_PRIORITY : definition.MaxPriority;
  const maxDelay = may("admin") ? MAX_DELAY_MS : definition.MaxDelaySeconds * SECOND;
  const variables = allowed
    ?.filter((entry) => entry.startsWith("Environments/"))
    .map((entry) => entry.slice("Environments/".length));
  const resources = ["Requests", "Limits"].map((kind) =>
    fieldRow(
      ...Object.entries(definition.Resources?.[kind] ?? {}).map(([name, most]) =>
        field(
          `${name} ${kind.slice(0, -1).toLowerCase()}`,
          input(`Resources/${kind}/${name.replaceAll("/", "~1")}`, { placeholder: most }),
          `At most ${most}.`,
        ),
      ),
    ),
  );
  const usesKeys = Boolean(definition.ReplaceQueued || definition.NumberParallelPerKey);
  const keyField =
    (may("admin") || Boolean(allowed?.includes("ConcurrencyKey"))) &&
    field("Concurrency key", input("ConcurrencyKey"), "What the run works on, such as a customer.");
  const rare = [
    !usesKeys && keyField,
    allows("Environments") &&
      field(
        "Variables",
        h("textarea", { name: "Environments", class: "mono", rows: 2, spellcheck: "false", autocapitalize: "off" }),
        [
          "One NAME=value per line.",
          variables?.length > 0 && !allowed.includes("Environments") && ` Allowed: ${variables.join(", ")}.`,
        ],
      ),
    allows("Image") &&
      definition.ImagesWhitelist.length > 0 &&
      field("Image", input("Image", { placeholder: definition.Image }), [
        "Allowed: ",
        joined(
          definition.ImagesWhitelist.map((each) => h("code", null, each)),
          ", ",
        ),
      ]),
    ...(allows("Resources") ? resources : []),
    fieldRow(
      allows("BackoffLimit") &&
        field(
          "Further attempts",
          input("BackoffLimit", { inputmode: "numeric", placeholder: definition.BackoffLimit }),
          "If an attempt fails.",
        ),
      allows("TtlSecondsAfterFinished") &&
        field(
          "Keep for",
          input("TtlSecondsAfterFinished", { inputmode: "numeric", placeholder: definition.TtlSecondsAfterFinished }),
          "Seconds after its end.",
        ),
    ),
    fieldRow(
      allows("DependsOn") &&
        field(
          "Depends on",
          input("DependsOn", { placeholder: definition.DependsOn.join(", ") }),
          "Services, with commas.",
        ),
      allows("RestartPolicy") &&
        field(
          "Restart policy",
          select({ name: "RestartPolicy" }, [
            ["", "As defined"],
            ["Never", "Never"],
            ["OnFailure", "OnFailure"],
          ]),
        ),
    ),
    more,
  ].filter(Boolean);
  const declared = allows("Parameters") ? parameterFields(definition.Parameters, parameters) : [];
  const noArguments = !declared.length && h("p", null, "This job does not take arguments from you.");
  return [
    declared,
    isGroup(definition) ? items : allows("Args") ? argumentsField(definition, args) : noArguments,
    fieldRow(
      allows("Priority") &&
        field(
          "Priority",
          input("Priority", { placeholder: 0 }),
          `From -${MAX_PRIORITY} to ${maxPriority}; higher starts first.`,
        ),
      canDelay &&
        allows("NotBefore") &&
        maxDelay > 0 &&
        timeField("Not before", "NotBefore", `At most ${duration(maxDelay)} ahead.`),
    ),
    usesKeys && keyField,
    rare.length > 0 && h("details", null, h("summary", null, "More options"), h("div", { class: "dialog-body" }, rare)),
  ];
}

function variablesOf(text) {
  return text
    .split(/\r?\n/)
    .filter((line) => line.trim())
    .map((line) => {
      const [, name, value] = line.match(/^([^=]*)=(.*)$/s) ?? [];
      if (name === undefined) throw fieldError("Environments", `This line has no "=": ${line}`);
      return { name: name.trim(), value };
    });
}

function argumentsOf(line) {
  try {
    return splitWords(line);
  } catch (error) {
    throw fieldError("Args", error.message);
  }
}

/** The body for the values of these fields. Empty fields override nothing. Throws ApiError. */
export function overridesOf(values) {
  const body = {};
  for (const [name, text] of Object.entries(values).filter(([, each]) => each.trim())) {
    const [key, kind, resource] = name.split("/");
    if (key === "Args") body.Args = argumentsOf(text);
    else if (key === "Parameters") body.Parameters = { ...body.Parameters, [kind]: text };
    else if (key === "Items") body.Items = itemsOf(text);
    else if (key === "Environments") body.Environments = variablesOf(text);
    else if (key === "DependsOn") body.DependsOn = text.split(/[\s,]+/).filter(Boolean);
    else if (key === "NotBefore") body.NotBefore = new Date(text).getTime();
    else if (key === "Resources") ((body.Resources ??= {})[kind] ??= {})[resource.replaceAll("~1", "/")] = text.trim();
    else body[key] = NUMBERS.includes(key) ? numberOrText(text) : text.trim();
  }
  return body;
}
