// A definition, of a job or as one run had it.

import { h } from "../lib/dom.js";
import { SECOND, count, duration, number } from "../lib/format.js";
import { may } from "../lib/service.js";
import { joinWords } from "../lib/shell.js";
import { parameterDeclarations } from "./parameters.js";
import { command, facts, jobLink, joined } from "./widgets.js";

const line = (text) => h("div", null, h("code", null, text));
const quantities = (byName) =>
  Object.entries(byName ?? {})
    .map((pair) => pair.join(" "))
    .join(", ");
const jobLinks = (names) => names?.length > 0 && joined(names.map(jobLink), ", ");
const seconds = (value) => (value == null ? null : value ? duration(value * SECOND) : "0 s");

/** A literal value may be a password, so it takes a click to show it. */
function variable({ name, value, valueFrom }) {
  if (valueFrom) return line(`${name} from ${JSON.stringify(valueFrom)}`);
  if (value == null) return line(name);
  const summary = h("summary", { title: "Show or hide the value" }, h("code", null, name));
  return h("details", { key: name }, summary, line(joinWords([value])));
}

function requeueText({ Times: times, DelaySeconds: delay, ExceptExitCodes: codes }) {
  const except = codes.length > 0 ? `; not after exit code ${codes.join(", ")}` : "";
  return `${times === 1 ? "once," : `${number(times)} times, first`} after ${seconds(delay)}${except}`;
}

/** Only administrators get the names in `GroupOf`. Others get one placeholder. */
export const isGroup = ({ GroupOf }) => GroupOf?.length > 0;

export function definitionFacts(definition) {
  const { Resources: resources, AllowedOverrides: allowed } = definition;
  const ttl = seconds(definition.TtlSecondsAfterFinished);
  const catchUp = seconds(definition.CatchUpSeconds);
  return [
    facts([
      ["Command", command([...definition.Command, ...definition.Args], 4000)],
      ["Image", definition.Image && h("code", null, definition.Image)],
      ["Group of", may("admin") && jobLinks(definition.GroupOf)],
      ["Parameters", parameterDeclarations(definition.Parameters)],
      ["Variables", definition.Environments.length > 0 && definition.Environments.map(variable)],
      ["Requests", quantities(resources?.Requests)],
      ["Limits", quantities(resources?.Limits)],
      ["Depends on", definition.DependsOn.join(", ")],
      ["Visibility", definition.Visibility],
      ["Hook", definition.Hook && (definition.Hook.Signature ?? "unsigned")],
      ["Overrides", allowed && (allowed.join(", ") || "none")],
      ["Slots", number(definition.NumberParallelJob)],
      ["Slots per key", definition.NumberParallelPerKey && number(definition.NumberParallelPerKey)],
      ["Pool", definition.Pool],
      ["Queue limit", definition.MaxQueuedJobs && number(definition.MaxQueuedJobs)],
      ["Further attempts", !isGroup(definition) && definition.BackoffLimit],
      ["Requeue", definition.Requeue && requeueText(definition.Requeue)],
      ["Same key", definition.ReplaceQueued && "replaces the queued run"],
      ["Timeout", seconds(definition.ActiveDeadlineSeconds)],
      ["Done by", definition.DoneBy],
      ["Makes up", catchUp && `missing times that got no run, within ${catchUp}; every time counts`],
      ["Any success", definition.AnySuccessCounts && "gives up earlier triggered failures"],
      ["Late after", seconds(definition.ExpectSuccessSeconds)],
      ["Expires after", ttl && `${ttl}; the history and any stored output stay`],
      ["Output stored", definition.StoreOutputDays != null && count(definition.StoreOutputDays, "day")],
      ["On success", jobLinks(definition.OnSuccess)],
      ["On failure", jobLinks(definition.OnFailure)],
    ]),
    h("details", null, h("summary", null, "All keys as JSON"), h("pre", null, JSON.stringify(definition, null, 2))),
  ];
}
