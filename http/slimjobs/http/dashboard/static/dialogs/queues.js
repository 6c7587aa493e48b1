// Pausing and limiting the queue of a job. Each function takes the job as `GET /jobs/status` has it.

import { send } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { perform } from "../parts/toasts.js";
import { field, input, openDialog } from "./dialog.js";
import { numberOrText, timeField } from "./overrides.js";

const commonFields = () => [
  field("Reason", input("Reason"), "Optional. Other operators see it."),
  timeField("Until", "Until", "Optional."),
];

const bodyOf = ({ Reason, Until }) => ({
  Reason: Reason.trim() || undefined,
  Until: Until ? new Date(Until).getTime() : undefined,
});

export function openPause({ Name: name }) {
  const submit = async (values) => {
    await send("POST", `queues/${name}/pause`, { body: bodyOf(values) });
    return `The queue of ${name} is paused.`;
  };
  openDialog(
    { title: `Pause the queue of ${name}`, action: "Pause queue", submit },
    h("p", null, "No further run starts. Triggers are still accepted, and running jobs go on."),
    commonFields(),
  );
}

export const resume = ({ Name: name }) =>
  perform(`resume ${name}`, async () => {
    await send("POST", `queues/${name}/resume`);
    return `The queue of ${name} is resumed.`;
  });

export function openLimit({ Name: name, NumberParallelJob: slots }) {
  const submit = async (values) => {
    await send("PUT", `queues/${name}/limit`, { body: { ...bodyOf(values), Limit: numberOrText(values.Limit) } });
    return `The queue of ${name} is limited.`;
  };
  openDialog(
    { title: `Limit the queue of ${name}`, action: "Limit queue", submit },
    field("Slots", input("Limit", { inputmode: "numeric", value: 1 }), `From 1 to ${slots - 1}. Running jobs go on.`),
    commonFields(),
  );
}

export const removeLimit = ({ Name: name }) =>
  perform(`unlimit ${name}`, async () => {
    await send("DELETE", `queues/${name}/limit`);
    return `The queue of ${name} may use all its slots again.`;
  });
