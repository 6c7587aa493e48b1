// The items of a group that has run, as text for the field "Items" of a new one.
//
// A run lists its job's usual arguments and the values that it has inherited as its own. They are left out, so that the
// new items follow the form's parameters, and override nothing that the job forbids.

import { getJson, getPage } from "../lib/api.js";
import { count, number } from "../lib/format.js";
import { itemsOf } from "./parameters.js";

/**
 * @typedef {Record<string, string | null>} Values a hidden value is null
 * @typedef {{Id: string, Job: string, Args: string[], Parameters?: Values}} Run
 * @typedef {{Args: string[], GroupOf?: string[], Parameters?: Record<string, {Default?: unknown}>}} Definition
 */

const PAGE_ROWS = 1000;

/** @type {(one: unknown, other: unknown) => boolean} */
const isSame = (one, other) => JSON.stringify(one) === JSON.stringify(other);

/** @param {string} group */
async function loadItems(group) {
  /** @type {Run[]} */
  const items = [];
  let cursor;
  do {
    /** @type {{items: Run[], next?: string | null}} */
    const page = await getPage("runs", { group, limit: PAGE_ROWS, continue: cursor });
    items.push(...page.items);
    cursor = page.next;
  } while (cursor);
  return items.reverse();
}

/**
 * @param {Run} item
 * @param {Definition | undefined} definition of its job
 * @param {Run} group
 */
function ownInput(item, definition, group) {
  /** @param {string} name */
  const usual = (name) => group.Parameters?.[name] ?? definition?.Parameters?.[name]?.Default;
  const values = Object.entries(item.Parameters ?? {}).filter(
    ([name, value]) => value !== null && (usual(name) === undefined || value !== String(usual(name))),
  );
  return {
    ...(!isSame(item.Args, definition?.Args ?? []) && { Args: item.Args }),
    ...(values.length > 0 && { Parameters: Object.fromEntries(values) }),
  };
}

/**
 * One argument in each line if that says the same, and otherwise JSON.
 *
 * @param {{Args?: string[]}[]} items
 */
function textOf(items) {
  const plain = items.map((item) => item.Args?.[0] ?? "").join("\n");
  try {
    if (isSame(itemsOf(plain), items)) return plain;
  } catch {
    // An argument resembles JSON.
  }
  return items.map((item) => JSON.stringify(item)).join("\n");
}

/**
 * The text, the parameters whose values are hidden, and a sentence if it lacks whole items.
 *
 * @param {Run & {Progress: {Total: number}}} group
 * @param {Definition} definition today's, of the group's job
 */
export async function itemsLike(group, definition) {
  const runs = await loadItems(group.Id);
  /** @type {Map<string, Definition | undefined>} */
  const definitions = new Map();
  for (const job of new Set(runs.map((run) => run.Job)))
    definitions.set(job, (await getJson("jobs/status", { job, rows: 0 })).Definitions[0]?.Definition);
  const items = runs.map((run) => ({
    ...(!isSame(definition.GroupOf, [run.Job]) && { Name: run.Job }),
    ...ownInput(run, definitions.get(run.Job), group),
  }));
  const { Total: total } = group.Progress;
  const values = runs.flatMap((run) => Object.entries(run.Parameters ?? {}));
  const hidden = values.filter(([, value]) => value === null).map(([name]) => name);
  const lack =
    runs.length < total &&
    `The form lacks ${number(total - runs.length)} of the group's ${count(total, "item")}, which you may not see or ` +
      "the history no longer has.";
  return { text: textOf(items), hidden: [...new Set(hidden)], lack };
}
