// Searches all attempts of a run, the last one first, and writes what it finds into a `<pre>` that `patch` leaves alone.

import { ApiError } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, number } from "../lib/format.js";
import { LineSearch, MATCHES_PER_PAGE } from "../lib/line-search.js";
import { openOutput } from "../lib/output-stream.js";
import { redraw } from "../lib/service.js";
import { urlWith } from "../lib/urls.js";

const MAX_NAMED_PROBLEMS = 3;

let searches = 0;

/**
 * @param {import("../lib/line-search.js").FoundLine[]} lines
 * @param {boolean} namesAttempts
 */
function lineElements(lines, namesAttempts) {
  const width = String(Math.max(...lines.map((line) => line.number))).length;
  return lines.flatMap((line, index) => {
    const previous = lines[index - 1];
    const isFirst = previous?.attempt !== line.attempt;
    const element = h(
      "span",
      { class: !isFirst && previous.number < line.number - 1 ? "line apart" : "line" },
      h("span", { class: "faint" }, `${String(line.number).padStart(width)}  ${line.time}`),
      line.before,
      line.match && h("mark", null, line.match),
      line.after,
    );
    if (!isFirst || !namesAttempts) return [element];
    return [h("span", { class: previous ? "line bold apart" : "line bold" }, `Attempt ${line.attempt}`), element];
  });
}

/** It takes the place of an `OutputReader`. */
export class OutputSearch {
  key = `search ${++searches}`;
  /** @type {import("../lib/output-stream.js").Summary | undefined} */
  summary;

  #wanted;
  #skip;
  #wantsTimes;
  #lines;
  /** @type {string[]} why attempts were not searched completely */
  #problems = [];
  #isSearching = true;
  #isActive = false;
  /** @type {number | undefined} the run's last one at the latest search; undefined if a search is due */
  #attempt;
  #request = new AbortController();
  /** @type {Element | undefined} the element that shows the result */
  #element;

  /**
   * @param {string} wanted
   * @param {number} skip the number of matching lines before the page
   * @param {boolean} wantsTimes
   */
  constructor(wanted, skip, wantsTimes) {
    this.#wanted = wanted;
    this.#skip = skip;
    this.#wantsTimes = wantsTimes;
    this.#lines = new LineSearch(wanted, skip);
  }

  get isEmpty() {
    return this.#isSearching || this.#lines.found.length === 0;
  }

  /** The progress or the result, with links to the other pages. */
  status() {
    const { lineCount, matchCount } = this.#lines;
    const [skip, next] = [this.#skip, this.#skip + MATCHES_PER_PAGE];
    const found = `${number(matchCount)} of ${count(lineCount, "line")}`;
    if (this.#isSearching) return `Searching… ${found}`;
    const problems = this.#problems.slice(0, MAX_NAMED_PROBLEMS).map((text) => `${text} `);
    const unnamed = this.#problems.length - problems.length;
    if (unnamed) problems.push(`The search of ${count(unnamed, "earlier attempt")} is incomplete too. `);
    if (problems.length && (this.#attempt === 1 || !lineCount)) return problems;
    return [
      `Found in ${found}${this.#isActive ? " so far. Search again to include newer ones" : ""}. `,
      problems,
      matchCount > Math.max(skip, MATCHES_PER_PAGE) &&
        `These are matches ${number(skip + 1)} to ${number(Math.min(next, matchCount))}. `,
      skip > 0 && [h("a", { href: urlWith({ skip: Math.max(0, skip - MATCHES_PER_PAGE) || null }) }, "Earlier"), " "],
      next < matchCount && h("a", { href: urlWith({ skip: next }) }, "Later"),
    ];
  }

  /**
   * Shows the result in the element, and searches if that is due. Called after each drawing.
   *
   * @param {Element} element
   * @param {string} path
   * @param {number} attempt the last one
   * @param {boolean} isActive
   */
  show(element, path, attempt, isActive) {
    if (attempt !== this.#attempt || isActive !== this.#isActive) {
      [this.#attempt, this.#isActive] = [attempt, isActive];
      this.#search(path, attempt);
    } else if (!this.#isSearching && element !== this.#element) {
      element.replaceChildren(...lineElements(this.#lines.found, attempt > 1));
      this.#element = element;
    }
  }

  stop() {
    this.#request.abort();
    if (this.#isSearching) this.#attempt = undefined;
  }

  /**
   * @param {string} path
   * @param {number} attempts
   */
  async #search(path, attempts) {
    this.#request.abort();
    const { signal } = (this.#request = new AbortController());
    [this.#isSearching, this.#problems, this.#element, this.summary] = [true, [], undefined, undefined];
    const lines = (this.#lines = new LineSearch(this.#wanted, this.#skip));
    for (let attempt = attempts; attempt >= 1; attempt--) {
      const problem = await this.#searchAttempt(path, attempt, lines, signal);
      if (signal.aborted) return;
      if (problem) this.#problems.push(attempts > 1 ? `Attempt ${attempt}: ${problem}` : problem);
    }
    this.#isSearching = false;
    redraw();
  }

  /**
   * Returns why matches may be missing. The card itself tells of the gaps in the last attempt.
   *
   * @param {string} path
   * @param {number} attempt
   * @param {LineSearch} lines
   * @param {AbortSignal} signal
   */
  async #searchAttempt(path, attempt, lines, signal) {
    const linesBefore = lines.lineCount;
    const isLast = attempt === this.#attempt;
    try {
      const stream = await openOutput(path, { attempt, timestamps: this.#wantsTimes || null }, signal);
      const decoder = new TextDecoder();
      if (isLast) this.summary = stream.summary;
      lines.begin(attempt, stream.summary.hasTimes);
      await stream.read((bytes) => lines.add(decoder.decode(bytes, { stream: true })));
      lines.finish();
      return !isLast && stream.summary.gaps.size ? "A part of its output is missing." : "";
    } catch (error) {
      if (error instanceof ApiError) return error.message;
      const read = count(lines.lineCount - linesBefore, "line");
      lines.finish();
      return `The output broke off after ${read}, so matches may be missing.`;
    }
  }
}
