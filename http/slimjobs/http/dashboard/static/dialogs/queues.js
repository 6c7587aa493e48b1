// Pausing and limiting queues and pools. Each exported function takes the job or pool as `GET /jobs/status` has it.

import { send } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { DEFAULT_JOB } from "../parts/jobs.js";
import { perform } from "../parts/toasts.js";
import { withLocalTimes } from "../parts/widgets.js";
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

const MAX_NAMED_NOTICES = 3;

/** `forName` is a name without a definition, for which the definition `name` is dismissed instead. */
export function openDismissal({ Name: name }, forName) {
  const submit = async ({ Reason: reason }) => {
    const body = reason.trim() ? { Reason: reason.trim() } : undefined;
    let answer;
    try {
      answer = await send("POST", `queues/${name}/dismiss`, { body, headers: { Prefer: "return=representation" } });
    } catch (error) {
      if (error.status !== 404 || name === DEFAULT_JOB) throw error;
      // The node knows a name without a definition only while it has one of the latest runs.
      form.closest("dialog").close();
      openDismissal({ Name: DEFAULT_JOB }, name).elements.Reason.value = reason;
      return null;
    }
    const marked = (answer?.Intended ?? []).map(({ Text }) => [" Marked as intended: ", withLocalTimes(Text), "."]);
    const rest = marked.length > MAX_NAMED_NOTICES && " Further notices are marked too.";
    return [`The failures and missed times of ${name} are dismissed.`, marked.slice(0, MAX_NAMED_NOTICES), rest];
  };
  const form = openDialog(
    { title: `Dismiss the failures of ${name}`, action: "Dismiss", submit, isDestructive: true },
    forName && h("p", null, `${forName} has no definition. Its failures are dismissed with those of all such names.`),
    h(
      "p",
      null,
      "This job's failures and missed times so far leave the list, and alerts no longer send its day-old notices. ",
      "Nothing is run or stopped, and new failures are listed again.",
    ),
    field("Reason", input("Reason"), "Optional. It is kept in the history."),
  );
  return form;
}

export const removeLimit = ({ Name: name }) =>
  perform(`unlimit ${name}`, async () => {
    await send("DELETE", `queues/${name}/limit`);
    return `The queue of ${name} may use all its slots again.`;
  });
