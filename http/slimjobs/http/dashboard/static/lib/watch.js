// Waits for changes of the log, with one request for all tabs: a browser has only six connections to an origin.
//
// A tab announces each request to the others, and passes on its result, which is the same for every token. They do not
// ask while they hear from it. An announcement has a number, and the highest wins: a tab that hears a higher one than
// it knows ends its own request. So a new tab takes over, and of several that begin at once, one remains.
//
// Web Locks would be simpler, but exist only on HTTPS and localhost.

import { ApiError, SignedOutError, bodyOf, request } from "./api.js";
import { intervalNumber } from "./format.js";
import { EXPIRED, timeoutSignal } from "./timeout.js";

const WAIT_SECONDS = 4;
const TIMEOUT_MS = 8000;
const SECOND_TRY_MS = 5000;

/** However fast the log grows, a tab asks once in each such interval. */
const INTERVAL_MS = 2000;

/** After this long without an announcement, the tab that asked has crashed or is frozen. */
const SILENCE_MS = TIMEOUT_MS + INTERVAL_MS;

/** @typedef {{state: "live" | "leaderless" | "lost" | "signedOut", index?: number, date?: string}} Report */

export class LogWatch {
  // Services behind different path prefixes share an origin.
  #channel = new BroadcastChannel(`slimjobs.watch ${location.pathname}`);
  #onReport;
  #onRefusal;
  /** @type {Report | undefined} The latest one. A tab without one asks at once, and does not wait. */
  #report;
  /** The highest number that was announced. */
  #number = 0;
  #othersAskUntil = 0;
  #interval;
  /** @type {AbortController | undefined} */
  #request;
  #isPaused = true;

  /**
   * @param {(report: Report) => void} onReport
   * @param {() => void} onRefusal called when the token may have been revoked
   */
  constructor(onReport, onRefusal) {
    this.#onReport = onReport;
    this.#onRefusal = onRefusal;
    this.#channel.onmessage = ({ data }) => this.#hear(data);
  }

  /** Sends a request if that is due, and no other tab does it. */
  resume() {
    this.#isPaused = false;
    const interval = intervalNumber(INTERVAL_MS);
    if (this.#request || interval === this.#interval || performance.now() < this.#othersAskUntil) return;
    this.#interval = interval;
    this.#ask();
  }

  /** Leaves the waiting to another tab. */
  pause() {
    if (!this.#isPaused && !this.#othersAskUntil) this.#channel.postMessage({ number: this.#number, hasLeft: true });
    this.#abort();
    [this.#isPaused, this.#report, this.#interval, this.#othersAskUntil] = [true, undefined, undefined, 0];
  }

  #abort() {
    this.#request?.abort();
    this.#request = undefined;
  }

  #hear({ number, report, hasLeft }) {
    if (this.#isPaused || number < this.#number) return;
    // A tab that knows nothing yet needs its own response: that of the other may take seconds.
    if (this.#report) this.#abort();
    this.#number = number;
    this.#othersAskUntil = hasLeft ? 0 : performance.now() + SILENCE_MS;
    if (report) this.#accept(report);
  }

  #accept(report) {
    this.#report = report;
    this.#onReport(report);
  }

  async #ask() {
    const own = (this.#request = new AbortController());
    const number = (this.#number = Math.max(Date.now(), this.#number + 1) + Math.random());
    this.#othersAskUntil = 0;
    this.#channel.postMessage({ number });
    const query = this.#report?.state === "live" ? { after: this.#report.index, wait: WAIT_SECONDS } : {};
    const timeout = timeoutSignal(TIMEOUT_MS);
    // One failure says little: a proxy or the node may have closed the connection, or the computer may have slept.
    // The second try follows no redirect, because one to a page for signing in fails like a broken connection.
    const report = await this.#read(query, AbortSignal.any([own.signal, timeout]))
      .catch((error) => {
        if (timeout.reason === EXPIRED) throw error;
        return this.#read({}, AbortSignal.any([own.signal, timeoutSignal(SECOND_TRY_MS)]), "manual");
      })
      .catch((error) => ({ state: error instanceof SignedOutError ? "signedOut" : "lost" }));
    if (own !== this.#request) return;
    this.#request = undefined;
    if (!report) return;
    this.#channel.postMessage({ number, report });
    this.#accept(report);
    if (!this.#isPaused) this.resume();
  }

  /** A report; null if the node is busy. Throws ApiError. */
  async #read(query, signal, redirect) {
    try {
      const response = await request("GET", "log/index", { query, signal, redirect });
      const { Index: index, HasLeader: hasLeader } = await bodyOf(response);
      return { state: hasLeader ? "live" : "leaderless", index, date: response.headers.get("Date") };
    } catch (error) {
      if (error instanceof ApiError && (error.retryAfterMs || error.status === 429)) return null;
      if (error.isRefusal) this.#onRefusal();
      throw error;
    }
  }
}
