// Says that something does not exist, without denying what is only hidden from the viewer.
//
// These texts depend on the viewer alone, so they do not reveal whether anything is hidden.

import { ApiError } from "../lib/api.js";
import { canSignIn, may } from "../lib/service.js";

/** Whether the viewer's role shows all runs of all jobs. */
const seesEverything = () => may("read", "*"); // only a pattern for all jobs matches this name

/**
 * A sentence such as "No runs.", limited to what the viewer may see.
 *
 * @param {string} sentence
 */
export function absence(sentence) {
  if (seesEverything()) return sentence;
  return `${sentence.replace(/\.$/, "")}, as far as you may see.${canSignIn() ? " Sign in to see more." : ""}`;
}

/**
 * The error to show for a run that could not be read. The service responds to a hidden run as to a missing one.
 *
 * @param {string} id
 * @param {Error} error
 */
export function explainMissingRun(id, error) {
  const isUnknownRun = error instanceof ApiError && error.status === 404 && /^[a-z2-7]{16}$/.test(id);
  if (!isUnknownRun || seesEverything()) return error;
  const text = canSignIn()
    ? `Sign in to see the run ${id}. It is either private, or not in the history.`
    : `The run ${id} is either hidden from you, or not in the history.`;
  return new ApiError(error.status, text);
}
