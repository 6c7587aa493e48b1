// Retrying, cancelling and deleting one run, or many.

import { create, getJson, send } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { navigate, rememberUrl, runUrl } from "../lib/urls.js";
import { perform, toast } from "../parts/toasts.js";
import { runLink } from "../parts/widgets.js";
import { openDialog } from "./dialog.js";

const ACTIONS = {
  retry: {
    verb: "Retry",
    done: "Retried",
    effect: "Each is triggered again with the same overrides.",
    applies: "Only runs that have ended can be retried. That includes cancelled ones.",
  },
  cancel: {
    verb: "Cancel",
    done: "Cancelled",
    effect: "What is running is stopped, and nothing starts afterwards. Records and output stay.",
    applies: "Only runs that have not ended can be cancelled.",
  },
  delete: {
    verb: "Delete",
    done: "Deleted",
    effect: "What is running is stopped, and live output is lost. The history keeps its record.",
    applies: "Runs that have expired or were deleted are only in the history, which cannot be changed.",
  },
};

const SPARED = "Unfinished runs that were triggered before the period are left alone.";

/** Retries a run. With `isOpened`, the page goes to the new one. */
export const retryRun = (run, isOpened) =>
  perform(`retry ${run.Id}`, async () => {
    const isStillHere = rememberUrl();
    const { Id, remark } = await create(`runs/${run.Id}/retry`);
    if (isOpened && isStillHere()) navigate(runUrl(run.Job, Id));
    return [remark, `Retried ${run.Job}: `, runLink(run.Job, Id)];
  });

function confirmRun(run, action, method, path) {
  const { verb, done, effect } = ACTIONS[action];
  const submit = async () => {
    await send(method, path);
    return `${done} the run.`;
  };
  openDialog(
    { title: `${verb} this run?`, action: `${verb} run`, submit, isDestructive: true },
    h("p", null, h("code", null, `${run.Job}/${run.Id}`)),
    h("p", null, effect),
  );
}

export const cancelRun = (run) => confirmRun(run, "cancel", "POST", `runs/${run.Id}/cancel`);
export const deleteRun = (run) => confirmRun(run, "delete", "DELETE", `job/${run.Job}/${run.Id}`);

/** The filter without the runs that are triggered from now on, which the viewer has not agreed to. */
async function withoutLaterRuns(filter) {
  const [latest] = await getJson("runs", { ...filter, limit: 1 });
  const to = Math.max(latest?.InQueueTimestamp ?? 0, filter.from ?? 0) + 1;
  return { ...filter, to: Math.min(to, filter.to ?? Infinity) };
}

/** Says how many of the runs that match a filter of `GET /runs` an action applies to, and applies it if confirmed. */
export const confirmMany = (action, filter, onDone) =>
  perform("many", async () => {
    const { verb, done, effect, applies } = ACTIONS[action];
    const path = `runs/${action}`;
    const isStillHere = rememberUrl();
    const scope = filter.from && action !== "retry" ? `${applies} ${SPARED}` : applies;
    const query = filter.id ? filter : await withoutLaterRuns(filter);
    const { Count: affected } = await send("POST", path, { query: { ...query, dryRun: true } });
    if (!isStillHere()) return;
    if (!affected) {
      toast(`There is nothing to ${action}. ${scope}`, "neutral");
      return;
    }
    const submit = async () => {
      const { Count, remark } = await (action === "retry" ? create(path, { query }) : send("POST", path, { query }));
      onDone();
      return [remark, `${done} ${count(Count, "run")}.`];
    };
    const question = `${verb} ${count(affected, "run")}`;
    const isPartial = !filter.id || affected < filter.id.split(",").length;
    openDialog(
      { title: `${question}?`, action: question, submit, isDestructive: action !== "retry" },
      h("p", null, effect),
      isPartial && h("p", { class: "quiet" }, scope),
    );
  });
