// Says that something does not exist, without denying what is only hidden from the viewer.
//
// These texts depend on the viewer alone, so they do not reveal whether anything is hidden.

import { canSignIn, may, service } from "../lib/service.js";

/** Whether the viewer's role shows all runs of all jobs. */
export const seesEverything = () => may("read") && !(/** @type {any} */ (service.caller).Jobs?.length);

/**
 * A sentence such as "No runs.", limited to what the viewer may see.
 *
 * @param {string} sentence
 */
export function absence(sentence) {
  if (seesEverything()) return sentence;
  return `${sentence.replace(/\.$/, "")}, as far as you may see.${canSignIn() ? " Sign in to see more." : ""}`;
}
