// Triggering a run.

import { create, dryRun, getJson } from "../lib/api.js";
import { h, render } from "../lib/dom.js";
import { rememberUrl } from "../lib/urls.js";
import { isGroup } from "../parts/definition.js";
import { descriptionOf } from "../parts/description.js";
import { perform, warn } from "../parts/toasts.js";
import { notice, quiet, runLink } from "../parts/widgets.js";
import { openDialog } from "./dialog.js";
import { itemsLike } from "./group-items.js";
import { overrideFields, overridesOf } from "./overrides.js";
import { itemsField } from "./parameters.js";

/** Opens the form for a job with this definition, optionally with the input of a run and its `itemsLike` filled in. */
export function openTrigger(job, definition, { Args: args, Parameters: parameters } = {}, items) {
  const verdict = h("div", { class: "verdict good", role: "status" });
  const check = async (values) => {
    render(verdict);
    const { StartsAtOnce, Warnings = [] } = await dryRun(`dry-run/${job}`, { body: overridesOf(values) });
    render(
      verdict,
      `It would be accepted, and ${StartsAtOnce ? "start at once" : "wait in the queue"}.`,
      Warnings.map((warning) => h("div", { class: "waiting" }, `Warning: ${warning}`)),
    );
  };
  const submit = async (values) => {
    render(verdict);
    const { Id, Warnings, remark } = await create(`job/${job}`, { body: overridesOf(values) });
    warn(Warnings);
    return [remark, `Triggered ${job}: `, runLink(job, Id)];
  };
  const options = { title: `Trigger ${job}`, action: "Trigger", submit, secondary: { text: "Check", run: check } };
  const taken = items || Object.values(parameters ?? {}).some(Boolean) ? "arguments and parameters" : "arguments";
  const source = items ? "the group and its items, not their" : "the run, not its";
  const origin = args && h("p", null, quiet(`Only the ${taken} are taken from ${source} other overrides.`));
  const lacks = items?.lacks.map((text) => notice(text, "waiting", text));
  const fields = overrideFields(definition, { args, parameters, canDelay: true, items: itemsField(items?.text) });
  const form = openDialog(options, descriptionOf(definition), origin, lacks, fields, verdict);
  form?.addEventListener("input", () => render(verdict));
}

/** Opens the form with today's definition of a job, which it reads first, and optionally with the input of a run. */
export const openTriggerOf = (name, run) =>
  perform("open trigger", async () => {
    const isStillHere = rememberUrl();
    const [job] = (await getJson("jobs/status", { job: name, rows: 0 })).Definitions;
    const items = run?.Progress && isGroup(job.Definition) ? await itemsLike(run, job.Definition) : null;
    if (isStillHere()) openTrigger(name, job.Definition, run, items);
  });
