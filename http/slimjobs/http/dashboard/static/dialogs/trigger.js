// Triggering a run.

import { create, dryRun, getJson } from "../lib/api.js";
import { h, render } from "../lib/dom.js";
import { now } from "../lib/format.js";
import { rememberUrl } from "../lib/urls.js";
import { isGroup } from "../parts/definition.js";
import { descriptionOf } from "../parts/description.js";
import { perform, warn } from "../parts/toasts.js";
import { notice, quiet, runLink } from "../parts/widgets.js";
import { fieldError, openDialog } from "./dialog.js";
import { itemsLike } from "./group-items.js";
import { overrideFields, overridesOf } from "./overrides.js";
import { itemsField } from "./parameters.js";
import { defaultsBox, requireChoice, untakenInput, untakenNotice } from "./untaken-input.js";

/** Opens the form for a job with this definition, optionally with the input of a run and its `itemsLike` filled in. */
export function openTrigger(job, definition, { Args: args, Parameters: parameters } = {}, items) {
  const verdict = h("div", { class: "verdict good", role: "status" });
  const untaken = untakenInput({ Args: args, Parameters: parameters }, definition, items?.hidden);
  const bodyOf = (values) => {
    requireChoice(untaken, values);
    return overridesOf({ ...values, UsesDefaults: "" });
  };
  const preview = async (body) => {
    const result = await dryRun(`dry-run/${job}`, { body });
    if (result.NotBeforePassedSeconds) throw fieldError("NotBefore", "This time has passed. To start now, clear it.");
    return result;
  };
  const check = async (values) => {
    render(verdict);
    const { StartsAtOnce, Warnings = [] } = await preview(bodyOf(values));
    render(
      verdict,
      `It would be accepted, and ${StartsAtOnce ? "start at once" : "wait in the queue"}.`,
      Warnings.map((warning) => h("div", { class: "waiting" }, `Warning: ${warning}`)),
    );
  };
  const submit = async (values) => {
    render(verdict);
    const body = bodyOf(values);
    if (body.NotBefore <= now()) await preview(body);
    const { Id, Warnings, remark } = await create(`job/${job}`, { body });
    warn(Warnings);
    return [remark, `Triggered ${job}: `, runLink(job, Id)];
  };
  const options = { title: `Trigger ${job}`, action: "Trigger", submit, secondary: { text: "Check", run: check } };
  const taken = items || Object.values(parameters ?? {}).some(Boolean) ? "arguments and parameters" : "arguments";
  const source = items ? "the group and its items, not their" : "the run, not its";
  const origin = args && h("p", null, quiet(`Only the ${taken} are taken from ${source} other overrides.`));
  const lacks = [items?.lack && notice("items", "waiting", items.lack), untakenNotice(untaken)];
  const fields = overrideFields(definition, { args, parameters, canDelay: true, items: itemsField(items?.text) });
  const form = openDialog(options, descriptionOf(definition), origin, lacks, fields, defaultsBox(untaken), verdict);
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
