// Data that a view shows, and when it is read again.

import { ApiError, InterruptedError } from "./api.js";
import { intervalNumber } from "./format.js";

/**
 * Some things change without an event, such as problems and the period of a chart. So a source reads at least once in
 * this many of its intervals.
 */
const MAX_AGE_INTERVALS = 8;
const RETRY_MS = 2000;

/** For so long, a node may be too busy for a read before the page mentions it. */
const PATIENCE_MS = 10_000;

/** After a read, a source rests this many times as long as it took, so that a busy node is asked less often. */
const REST_FACTOR = 4;
const MAX_REST_MS = 15_000;

/** @template T */
export class Source {
  /** @type {T | undefined} The latest result. It stays while the service is away. */
  value;
  /** @type {ApiError | undefined} */
  error;

  #load;
  #intervalMs;
  #index;
  /** The number of the interval of the last read; -1 if it is to be repeated. */
  #interval = -1;
  #failingSince;
  #restUntil = 0;
  #isLoading = false;
  #isOutdated = true;
  /** Whether a read that began after the last `invalidate` has succeeded. */
  isCurrent = false;

  /**
   * @param {() => Promise<T>} load
   * @param {number} intervalMs while the log grows, it is read once in each such interval
   */
  constructor(load, intervalMs = 2000) {
    this.#load = load;
    this.#intervalMs = intervalMs;
  }

  get isSettled() {
    return this.value !== undefined || this.error !== undefined;
  }

  /** Whether the viewer should be told that the value is out of date. */
  get isBehind() {
    if (!this.error || this.value === undefined) return false;
    return !this.error.retryAfterMs || performance.now() > this.#failingSince + PATIENCE_MS;
  }

  /** Makes the next update read, however recent the last one was. */
  invalidate() {
    this.#isOutdated = true;
    this.isCurrent = false;
  }

  /** Reads if that is due, now that the log ends at `index`. Returns whether it did. */
  async update(index) {
    const began = performance.now();
    const interval = intervalNumber(this.#intervalMs);
    const hasExpired = Math.floor(interval / MAX_AGE_INTERVALS) !== Math.floor(this.#interval / MAX_AGE_INTERVALS);
    const mayDiffer = index !== this.#index || hasExpired;
    const isDue = began >= this.#restUntil && interval !== this.#interval && mayDiffer;
    if (this.#isLoading || !(isDue || this.#isOutdated)) return false;
    [this.#isLoading, this.#isOutdated, this.#index] = [true, false, index];
    try {
      [this.value, this.error] = [await this.#load(), undefined];
      this.isCurrent = !this.#isOutdated;
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error instanceof InterruptedError) {
        this.invalidate();
        return false;
      }
      if (!this.error) this.#failingSince = began;
      this.error = error;
      if (error.isRefusal) this.value = undefined;
    } finally {
      this.#isLoading = false;
    }
    const isRetry = this.error && !this.error.isRefusal;
    const rest = Math.min(MAX_REST_MS, REST_FACTOR * (performance.now() - began));
    this.#restUntil = began + (isRetry ? Math.max(RETRY_MS, this.error.retryAfterMs) : rest);
    this.#interval = isRetry ? -1 : interval;
    return true;
  }
}
