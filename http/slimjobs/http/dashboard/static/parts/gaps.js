// Notices about the periods that the history lacks.

import { fullTime } from "../lib/format.js";
import { joined, notice } from "./widgets.js";

const MAX_NAMED = 3;

/**
 * Names the gaps that a period reaches into. Every history begins at some time, which matters only with a `from`.
 *
 * @param {{from: number, to: number}[] | undefined} gaps as `gapsOf` reads them from a response
 * @param {string} missing what is missing, for the start of a sentence
 */
export function gapNotice(gaps, { from, to }, missing = "Runs that ended") {
  const touched = (gaps ?? []).filter((gap) => !(gap.from >= to) && (from == null ? gap.from > 0 : from < gap.to));
  if (!touched.length) return null;
  const periods = touched
    .slice(-MAX_NAMED)
    .map((gap) => (gap.from ? `between ${fullTime(gap.from)} and ${fullTime(gap.to)}` : `before ${fullTime(gap.to)}`));
  const text = joined([...periods, touched.length > MAX_NAMED && "in earlier periods"], ", or ");
  return notice("gaps", "waiting", `${missing} `, text, " are not in the history.");
}
