// Pausing and limiting queues and pools. Each exported function takes the job or pool as `GET /jobs/status` has it.

import { send } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { field, input, openDialog, performOrAsk } from "./dialog.js";
import { numberOrText, timeField } from "./overrides.js";

const commonFields = () => [
  field("Reason", input("Reason"), "Optional. Other operators see it."),
  timeField("Until", "Until", "Optional."),
];

const bodyOf = ({ Reason, Until }) => ({
  Reason: Reason.trim() || undefined,
  Until: Until ? new Date(Until).getTime() : undefined,
});

const shownOf = (restriction) => ({ version: restriction ? restriction.Version : "none" });

function openPauseOf(path, subject, action, pause) {
  const submit = async (values, query) => {
    await send("POST", `${path}/pause`, { query, body: bodyOf(values) });
    return `The ${subject} is paused.`;
  };
  openDialog(
    { title: `Pause the ${subject}`, action, submit, shown: shownOf(pause) },
    h("p", null, "No further run starts. Triggers are still accepted, and running jobs go on."),
    commonFields(),
  );
}

function endPause(path, subject, pause) {
  const submit = async (_, query) => {
    await send("POST", `${path}/resume`, { query });
    return `The ${subject} is resumed.`;
  };
  const options = { title: `Resume the ${subject}?`, action: "Resume", submit, shown: shownOf(pause) };
  return performOrAsk(`resume ${path}`, options);
}

export const openPause = ({ Name: name, Pause: pause }) =>
  openPauseOf(`queues/${name}`, `queue of ${name}`, "Pause queue", pause);
export const resume = ({ Name: name, Pause: pause }) => endPause(`queues/${name}`, `queue of ${name}`, pause);
export const openPoolPause = ({ Name: name, Pause: pause }) =>
  openPauseOf(`pools/${name}`, `pool ${name}`, "Pause pool", pause);
export const resumePool = ({ Name: name, Pause: pause }) => endPause(`pools/${name}`, `pool ${name}`, pause);

export function openLimit({ Name: name, NumberParallelJob: slots, Limit: limit }) {
  const submit = async (values, query) => {
    const body = { ...bodyOf(values), Limit: numberOrText(values.Limit) };
    await send("PUT", `queues/${name}/limit`, { query, body });
    return `The queue of ${name} is limited.`;
  };
  openDialog(
    { title: `Limit the queue of ${name}`, action: "Limit queue", submit, shown: shownOf(limit) },
    field("Slots", input("Limit", { inputmode: "numeric", value: 1 }), `From 1 to ${slots - 1}. Running jobs go on.`),
    commonFields(),
  );
}

export function removeLimit({ Name: name, Limit: limit }) {
  const submit = async (_, query) => {
    await send("DELETE", `queues/${name}/limit`, { query });
    return `The queue of ${name} may use all its slots again.`;
  };
  const options = { title: `Remove the limit of ${name}?`, action: "Remove limit", submit, shown: shownOf(limit) };
  return performOrAsk(`unlimit ${name}`, options);
}
