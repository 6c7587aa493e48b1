// A definition, of a job or as one run had it.

import { h } from "../lib/dom.js";
import { SECOND, duration, number } from "../lib/format.js";
import { joinWords } from "../lib/shell.js";
import { command, facts, jobLink, joined } from "./widgets.js";

const lines = (texts) => texts.length > 0 && texts.map((text) => h("div", null, h("code", null, text)));
const quantities = (byName) =>
  Object.entries(byName ?? {})
    .map((pair) => pair.join(" "))
    .join(", ");
const jobLinks = (names) => names?.length > 0 && joined(names.map(jobLink), ", ");
const seconds = (value) => (value == null ? null : value ? duration(value * SECOND) : "0 s");

function variable({ name, value, valueFrom }) {
  if (valueFrom) return `${name} from ${JSON.stringify(valueFrom)}`;
  return value == null ? name : `${name}=${joinWords([value])}`;
}

function requeueText({ Times: times, DelaySeconds: delay, ExceptExitCodes: codes }) {
  const except = codes.length > 0 ? `; not after exit code ${codes.join(", ")}` : "";
  return `${times === 1 ? "once," : `${number(times)} times, first`} after ${seconds(delay)}${except}`;
}

export function definitionFacts(definition) {
  const { Resources: resources, AllowedOverrides: allowed } = definition;
  return [
    facts([
      ["Command", command([...definition.Command, ...definition.Args], 4000)],
      ["Image", definition.Image && h("code", null, definition.Image)],
      ["Variables", lines(definition.Environments.map(variable))],
      ["Requests", quantities(resources?.Requests)],
      ["Limits", quantities(resources?.Limits)],
      ["Depends on", definition.DependsOn.join(", ")],
      ["Visibility", definition.Visibility],
      ["Overrides", allowed && (allowed.join(", ") || "none")],
      ["Slots", number(definition.NumberParallelJob)],
      ["Queue limit", definition.MaxQueuedJobs && number(definition.MaxQueuedJobs)],
      ["Retries", definition.BackoffLimit],
      ["Requeue", definition.Requeue && requeueText(definition.Requeue)],
      ["Same key", definition.ReplaceQueued && "replaces the queued run"],
      ["Deadline", seconds(definition.ActiveDeadlineSeconds)],
      ["Overdue after", seconds(definition.ExpectSuccessSeconds)],
      ["Kept for", seconds(definition.TtlSecondsAfterFinished)],
      ["On success", jobLinks(definition.OnSuccess)],
      ["On failure", jobLinks(definition.OnFailure)],
    ]),
    h("details", null, h("summary", null, "All keys as JSON"), h("pre", null, JSON.stringify(definition, null, 2))),
  ];
}
