// Pausing and limiting queues and pools. Each exported function takes the job or pool as `GET /jobs/status` has it.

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

function openPauseOf(path, subject, action) {
  const submit = async (values) => {
    await send("POST", `${path}/pause`, { body: bodyOf(values) });
    return `The ${subject} is paused.`;
  };
  openDialog(
    { title: `Pause the ${subject}`, action, submit },
    h("p", null, "No further run starts. Triggers are still accepted, and running jobs go on."),
    commonFields(),
  );
}

const endPause = (path, subject) =>
  perform(`resume ${path}`, async () => {
    await send("POST", `${path}/resume`);
    return `The ${subject} is resumed.`;
  });

export const openPause = ({ Name: name }) => openPauseOf(`queues/${name}`, `queue of ${name}`, "Pause queue");
export const resume = ({ Name: name }) => endPause(`queues/${name}`, `queue of ${name}`);
export const openPoolPause = ({ Name: name }) => openPauseOf(`pools/${name}`, `pool ${name}`, "Pause pool");
export const resumePool = ({ Name: name }) => endPause(`pools/${name}`, `pool ${name}`);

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
