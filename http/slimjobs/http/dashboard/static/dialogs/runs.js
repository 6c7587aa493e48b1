// Cancelling and deleting one run or many, and retrying many.

import { ApiError, create, dryRun, send, withVersion } from "../lib/api.js";
import { h, render } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { rememberUrl } from "../lib/urls.js";
import { searchWarning } from "../parts/search-warning.js";
import { perform, toast } from "../parts/toasts.js";
import { button, joined, runLink } from "../parts/widgets.js";
import { openDialog } from "./dialog.js";
import { retriedItems } from "./retried-items.js";

const ACTIONS = {
  retry: {
    verb: "Retry",
    done: "Retried",
    effect: "Each is triggered again with the same overrides.",
    applies: "Only runs that have ended can be retried.",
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
    effect: "What is running is stopped, and output is removed. The history keeps its record and any kept output.",
    applies: "Runs that have expired or were deleted are only in the history, which cannot be changed.",
  },
};

const MAX_IDS_SHOWN = 6;

const SPARED = "Unfinished runs that were triggered before the period are left alone.";

/** Ends the delay of a run. */
export const startRun = (run) =>
  perform(`start ${run.Id}`, async () => {
    await send("POST", `runs/${run.Id}/start`);
    return "The run is due now.";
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
    h("p", null, effect, run.Progress && " This applies to all unfinished items of the group."),
  );
}

export const cancelRun = (run) => confirmRun(run, "cancel", "POST", `runs/${run.Id}/cancel`);
export const deleteRun = (run) => confirmRun(run, "delete", "DELETE", `job/${run.Job}/${run.Id}`);

/** Removes the stored output of an expired run. */
export function deleteOutput(run, onDeleted) {
  const submit = async () => {
    await send("DELETE", `runs/${run.Id}/logs`);
    onDeleted();
    return "Deleted the stored output.";
  };
  openDialog(
    { title: "Delete this run's output?", action: "Delete output", submit, isDestructive: true },
    h("p", null, "The stored output of all attempts is removed. An end that the history keeps stays."),
  );
}

const haveRetry = (runs) => `${count(runs, "run")} already ${runs === 1 ? "has" : "have"} a retry`;
const wereCancelled = (runs) => `${count(runs, "run")} ${runs === 1 ? "was" : "were"} cancelled`;

/** The parts of `SkippedRetried` that the service counts apart. */
const REASONS = {
  SkippedDone: "whose work another run has done",
  SkippedUnderWay: "whose work is under way",
  SkippedOutdated: "whose input a newer run has outdated",
  SkippedDismissed: "whose work was dismissed",
  SkippedUnknown: "whose work may have run",
  SkippedDuplicate: "whose work another of these retries does",
};

const withRetry = (counts) =>
  Object.keys(REASONS).reduce((rest, key) => rest - (counts[key] ?? 0), counts.SkippedRetried);

/** A sentence for each kind of run that a retry leaves out, from the service's response. */
const leftOut = ({ SkippedCancelled: cancelled, ...counts }) => [
  withRetry(counts) > 0 && `Left out: ${haveRetry(withRetry(counts))}, a make-up or a replacement. `,
  ...Object.entries(REASONS).map(([key, why]) => counts[key] > 0 && `Left out: ${count(counts[key], "run")} ${why}. `),
  cancelled > 0 && `Left out: ${wereCancelled(cancelled)}; search for the reason Cancelled to retry such runs. `,
];

/** For each cause in the errors of a refused retry: its runs, of which only the first are shown at once. */
function refusedRuns(errors) {
  const ofRuns = errors.filter(({ pointer }) => pointer);
  return [...Map.groupBy(ofRuns, ({ detail }) => detail)].map(([detail, same]) => {
    const ids = [...new Set(same.map(({ pointer }) => pointer.split("/")[1]))];
    const links = (some) => joined(some.map((id) => runLink(null, id)));
    const rest = ids.slice(MAX_IDS_SHOWN);
    return h(
      "div",
      null,
      h("p", null, h("strong", null, count(ids.length, "run")), `: ${detail}`),
      h("p", null, links(ids.slice(0, MAX_IDS_SHOWN))),
      rest.length > 0 && h("details", null, h("summary", null, count(rest.length, "further run")), links(rest)),
    );
  });
}

/**
 * Says how many of the runs that match a filter of `GET /runs` an action applies to, and applies it if confirmed.
 * `listFilter` is the filter by which the runs were found, also if they were then selected one by one.
 */
export const confirmMany = (action, filter, onDone, { listFilter, includeRetried, news }) =>
  perform("many", async () => {
    const { verb, done, effect, applies } = ACTIONS[action];
    const path = `runs/${action}`;
    const isStillHere = rememberUrl();
    const scope = filter.from && action !== "retry" ? `${applies} ${SPARED}` : applies;
    const skipsCancelled = action === "retry" && filter.id && listFilter.reason !== "Cancelled";
    const query = { ...filter, includeRetried, skipCancelled: skipsCancelled ? true : null };
    const tryOut = (all) => dryRun(path, { query: { ...all, dryRun: true } });
    const preview = await withVersion(tryOut, query);
    const remarks = leftOut(preview);
    const items = await retriedItems(preview);
    if (!isStillHere()) return;
    const include = (_, element) => {
      element.closest("dialog, .toast").remove();
      confirmMany(action, filter, onDone, { listFilter, includeRetried: true });
    };
    const offer = preview.SkippedRetried > 0 && button("Include retried runs", include, { kind: "small" });
    if (!preview.Count) {
      toast([`There is nothing to ${action}. `, remarks.some(Boolean) ? [remarks, offer] : scope], "neutral");
      return;
    }
    const refusals = h("div", { class: "dialog-body" });
    const listRefusals = (error) => {
      render(refusals, refusedRuns(error.errors ?? []));
      throw refusals.hasChildNodes() ? new ApiError(error.status, error.message) : error;
    };
    const reopen = (later) => confirmMany(action, filter, onDone, { listFilter, includeRetried, news: later });
    const shown = { version: preview.Version, news, reopen };
    const submit = async (_, condition) => {
      const options = { query: { ...query, ...condition } };
      const sent = action === "retry" ? create(path, options).catch(listRefusals) : send("POST", path, options);
      const result = await sent;
      onDone();
      return [result.remark, `${done} ${count(result.Count, "run")}. `, leftOut(result)];
    };
    const question = `${verb} ${count(preview.Count, "run")}`;
    const isPartial = !filter.id || preview.Count < filter.id.split(",").length;
    const form = openDialog(
      { title: `${question}?`, action: question, submit, isDestructive: action !== "retry", shown },
      searchWarning(listFilter.q),
      h("p", null, effect),
      items,
      remarks.filter(Boolean).map((remark) => h("p", null, remark)),
      offer && h("p", null, offer),
      isPartial && h("p", { class: "quiet" }, scope),
      refusals,
    );
    // The focus would start on the offer, which is the first button, so that Enter would widen the selection.
    if (offer && !news) form?.querySelector(".primary").focus();
  });
