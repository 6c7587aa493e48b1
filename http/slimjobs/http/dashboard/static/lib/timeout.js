// Timeouts that count only the time in which the page could have received a response.
//
// When a blocked or suspended page continues, a plain timer is overdue, and may fire before a response that arrived
// long ago is handled. So the time is counted in steps, and a step that ends late counts for little.

const STEP_MS = 1000;
const LATE_MS = 500;

/** It is more than zero, so that a request also ends in a browser that is always busy. */
const LATE_STEP_MS = 250;

/** The reason of a timeout during which the page was held up. It says nothing about the service. */
export const INTERRUPTED = new DOMException("The page was blocked or suspended.", "TimeoutError");

/** The reason of any other timeout. */
export const EXPIRED = new DOMException("The time is over.", "TimeoutError");

/**
 * A signal that aborts after this time, with one of the two reasons above.
 *
 * @param {number} ms
 */
export function timeoutSignal(ms) {
  const controller = new AbortController();
  let [remainingMs, reason] = [ms, EXPIRED];
  function step() {
    if (remainingMs <= 0) return controller.abort(reason);
    // Unlike `performance.now`, this clock goes on while the computer sleeps.
    const dueAt = Date.now() + STEP_MS;
    setTimeout(() => {
      const isLate = Date.now() > dueAt + LATE_MS;
      if (isLate) reason = INTERRUPTED;
      remainingMs -= isLate ? LATE_STEP_MS : STEP_MS;
      step();
    }, STEP_MS);
  }
  step();
  return controller.signal;
}
