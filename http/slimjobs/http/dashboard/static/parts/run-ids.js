// Reads runs by their ids.

import { getJson } from "../lib/api.js";

/** If a page is cut, its header `Link` repeats the ids. By default, nginx refuses a response with 4 KiB of headers. */
export const IDS_PER_REQUEST = 50;

/** This bounds the requests of one update. */
const MAX_IDS = 200;

/**
 * The ids for each request. Those beyond the first 200 are left out.
 *
 * @param {string[]} ids
 */
export const batchesOf = (ids) =>
  Array.from({ length: Math.ceil(Math.min(ids.length, MAX_IDS) / IDS_PER_REQUEST) }, (_, index) =>
    ids.slice(index * IDS_PER_REQUEST, (index + 1) * IDS_PER_REQUEST),
  );

/**
 * The runs with the first 200 of these ids. Some are missing if they are too large for a page.
 *
 * @param {string[]} ids
 * @param {{results?: boolean}} [query]
 * @returns {Promise<import("./due-times.js").Run[]>}
 */
export async function runsWithIds(ids, query) {
  const runs = [];
  for (const batch of batchesOf(ids)) runs.push(...(await getJson("runs", { id: batch.join(), ...query })));
  return runs;
}
