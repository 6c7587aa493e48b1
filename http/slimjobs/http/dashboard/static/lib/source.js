// Data that a view shows, and when it is read again.

import { ApiError } from "./api.js";

/** Some things change without an event, such as problems and the period of a chart. */
const MAX_AGE_MS = 15_000;
const RETRY_MS = 2000;

/** After a read, a source rests this many times as long as it took, so that a busy node is asked less often. */
const REST_FACTOR = 4;

/** @template T */
export class Source {
  /** @type {T | undefined} The latest result. It stays while the service is away. */
  value;
  /** @type {ApiError | undefined} */
  error;

  #load;
  #intervalMs;
  #index;
  #restUntil = 0;
  #expiresAt = 0;
  #isLoading = false;
  #isOutdated = true;

  /**
   * @param {() => Promise<T>} load
   * @param {number} intervalMs the least time between two reads while the log grows
   */
  constructor(load, intervalMs = 1900) {
    this.#load = load;
    this.#intervalMs = intervalMs;
  }

  get isSettled() {
    return this.value !== undefined || this.error !== undefined;
  }

  /** Makes the next update read, however recent the last one was. */
  invalidate() {
    this.#isOutdated = true;
  }

  /** Reads if that is due, now that the log ends at `index`. Returns whether it did. */
  async update(index) {
    const began = performance.now();
    const isDue = began >= this.#restUntil && (index !== this.#index || began >= this.#expiresAt);
    if (this.#isLoading || !(isDue || this.#isOutdated)) return false;
    [this.#isLoading, this.#isOutdated, this.#index] = [true, false, index];
    try {
      [this.value, this.error] = [await this.#load(), undefined];
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      this.error = error;
      if (error.isRefusal) this.value = undefined;
    } finally {
      this.#isLoading = false;
    }
    const isRetry = this.error && !this.error.isRefusal;
    const rest = Math.min(MAX_AGE_MS, REST_FACTOR * (performance.now() - began));
    this.#restUntil = began + (isRetry ? RETRY_MS : Math.max(this.#intervalMs, rest));
    this.#expiresAt = isRetry ? 0 : began + MAX_AGE_MS;
    return true;
  }
}
