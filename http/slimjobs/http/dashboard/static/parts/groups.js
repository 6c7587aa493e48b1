// The progress of a group, and its failed items.

import { getJson } from "../lib/api.js";
import { h, svg } from "../lib/dom.js";
import { count, number } from "../lib/format.js";
import { runsUrl } from "../lib/urls.js";
import { withErrors } from "./errors.js";
import { ACTIVE, RUN_COLUMNS, runsTable } from "./runs.js";
import { card, link } from "./widgets.js";

const HEIGHT = 12;
const MAX_FAILED_SHOWN = 10;
const MAX_REPAIRS_CHECKED = 1000;

/** A group counts its deleted items as failed. */
const FAILED = "Failed,Deleted";

/** For each count: its tone, and the statuses of its items. */
const PARTS = {
  Succeeded: ["good", "Succeeded"],
  Failed: ["bad", FAILED],
  Running: ["busy", ACTIVE],
  Queued: ["neutral medium", "Queued"],
};

/** Some failed items of a group; null for other runs, and if none has failed. */
export const loadFailedItems = ({ Id: group, Progress: progress }) =>
  progress?.Failed ? getJson("runs", { group, status: FAILED, limit: MAX_FAILED_SHOWN }).then(withErrors) : null;

/** Whether each failed item has a retry that succeeded. `shown` are from `loadFailedItems`. */
export async function areItemsRepaired({ Id: group, Progress: progress }, shown) {
  if (!shown?.length || !shown.every((item) => item.SucceededRetry)) return false;
  const query = { group, status: FAILED, results: true, limit: MAX_REPAIRS_CHECKED };
  const items = shown.length < progress.Failed ? await getJson("runs", query) : shown;
  return items.filter((item) => item.SucceededRetry).length === progress.Failed;
}

function progressBar(progress) {
  const percent = (items) => `${(100 * items) / (progress.Total || 1)}%`;
  let before = 0;
  const bars = Object.entries(PARTS).map(([key, [tone]]) => {
    const x = percent(before);
    before += progress[key];
    return svg("rect", { class: `mark ${tone}`, x, width: percent(progress[key]), height: HEIGHT });
  });
  const values = { "aria-valuemax": progress.Total, "aria-valuenow": progress.Succeeded + progress.Failed };
  return svg("svg", { width: "100%", height: HEIGHT, role: "progressbar", "aria-label": "Ended items", ...values }, bars);
}

export function progressCard({ Id: group, Progress: progress }) {
  const counts = Object.entries(PARTS).map(([key, [tone, status]]) => {
    const text = `${number(progress[key])} ${key.toLowerCase()}`;
    const swatch = h("span", { class: `swatch ${tone}` });
    return h("li", null, swatch, progress[key] > 0 ? link(runsUrl({ group, status }), text) : text);
  });
  return card(
    "Progress",
    link(runsUrl({ group }), count(progress.Total, "item")),
    h("div", { class: "progress" }, progressBar(progress), h("ul", null, counts)),
  );
}

export function failedItemsCard({ Id: group, Progress: progress }, items) {
  const { run, job, status, error, args, ran } = RUN_COLUMNS;
  const hasMore = items.length > 0 && items.length < progress.Failed;
  return card(
    "Failed items",
    hasMore && link(runsUrl({ group, status: FAILED }), `All ${number(progress.Failed)}`),
    runsTable([job, args, status, error, ran, run], items, "The history has none."),
  );
}
