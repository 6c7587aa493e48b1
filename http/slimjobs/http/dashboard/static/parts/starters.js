// The groups and parents that start a job. Only administrators get the keys that name it.

import { card, facts, jobLink, joined } from "./widgets.js";

/** @typedef {"GroupOf" | "OnSuccess" | "OnFailure"} Key */

/** @type {[string, Key][]} */
const RELATIONS = [
  ["Group", "GroupOf"],
  ["Success of", "OnSuccess"],
  ["Failure of", "OnFailure"],
];

/**
 * There is no card if no other job starts this one.
 *
 * @param {Partial<Record<Key, string[]>>} [starters] `StartedBy` of the job's status
 */
export function startersCard(starters = {}) {
  const pairs = RELATIONS.flatMap(([label, key]) => {
    const links = (starters[key] ?? []).map(jobLink);
    return links.length ? [[label, joined(links, ", ")]] : [];
  });
  return pairs.length > 0 && card("Started by", null, facts(pairs));
}
