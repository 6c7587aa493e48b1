// Triggering a run.

import { create, getJson, send } from "../lib/api.js";
import { h, render } from "../lib/dom.js";
import { perform } from "../parts/toasts.js";
import { runLink } from "../parts/widgets.js";
import { openDialog } from "./dialog.js";
import { overrideFields, overridesOf } from "./overrides.js";

/** Opens the form for a job with this definition, optionally with arguments filled in. */
export function openTrigger(job, definition, args) {
  const verdict = h("p", { class: "verdict good", role: "status" });
  const check = async (values) => {
    render(verdict);
    const { StartsAtOnce } = await send("POST", `dry-run/${job}`, { body: overridesOf(values) });
    render(verdict, `It would be accepted, and ${StartsAtOnce ? "start at once" : "wait in the queue"}.`);
  };
  const submit = async (values) => {
    render(verdict);
    const { Id } = await create(`job/${job}`, { body: overridesOf(values) });
    return [`Triggered ${job}: `, runLink(job, Id)];
  };
  const options = { title: `Trigger ${job}`, action: "Trigger", submit, secondary: { text: "Check", run: check } };
  openDialog(options, overrideFields(definition, { args, canDelay: true }), verdict)?.addEventListener("input", () =>
    render(verdict),
  );
}

/** Opens the form with the arguments of a run, and today's definition of its job. */
export const openTriggerLike = (run) =>
  perform("trigger like", async () => {
    const [job] = (await getJson("jobs/status", { job: run.Job, rows: 0 })).Definitions;
    openTrigger(run.Job, job.Definition, run.Args);
  });
