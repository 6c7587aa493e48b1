// Lists the items that a retry of many runs repeats through their groups.
//
// "Retry 1 run" may be a group with 500 failed items. It also repeats the cancelled ones, whether they are selected or not.

import { h } from "../lib/dom.js";
import { count, number } from "../lib/format.js";
import { runsWithIds } from "../parts/run-ids.js";
import { RUN_COLUMNS } from "../parts/runs.js";
import { quiet, table } from "../parts/widgets.js";

/** @param {{Items?: number, FirstItems?: string[]}} preview the response to a dry run */
export async function retriedItems({ Items: total, FirstItems: ids = [] }) {
  if (!total) return null;
  const items = (await runsWithIds(ids)).reverse();
  const { job, args, status } = RUN_COLUMNS;
  return [
    h("p", null, `${count(total, "item")} of groups will run again, since a group repeats each item that is not done.`),
    items.length > 0 && table([job, args, status], items, (/** @type {{Id: string}} */ item) => item.Id),
    items.length > 0 && total > items.length && h("p", null, quiet(`and ${number(total - items.length)} more`)),
  ];
}
