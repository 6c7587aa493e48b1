// `#pools/NAME`: one pool, with its pause and its jobs.

import { getJson } from "../lib/api.js";
import { Source } from "../lib/source.js";
import { poolPauseNotice, poolsTable } from "../parts/pools.js";
import { card, note, pageHeader } from "../parts/widgets.js";

/**
 * @param {Record<string, string>} _
 * @param {string} name
 */
export function poolView(_, name) {
  const title = `Pool ${name}`;
  const pools = new Source(() => getJson("pools"));

  function draw() {
    const pool = pools.value.find((/** @type {{Name: string}} */ each) => each.Name === name);
    if (!pool) return [pageHeader(title), note("There is no pool with this name.")];
    return [pageHeader(title), pool.Pause && poolPauseNotice(pool), card("Slots and jobs", null, poolsTable([pool]))];
  }

  return { title, required: [pools], draw };
}
