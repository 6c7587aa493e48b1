// Searches the whole output of an attempt, and writes what it finds into a `<pre>` that `patch` leaves alone.

import { ApiError } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, number } from "../lib/format.js";
import { LineSearch, MATCHES_PER_PAGE } from "../lib/line-search.js";
import { openOutput } from "../lib/output-stream.js";
import { redraw } from "../lib/service.js";
import { urlWith } from "../lib/urls.js";

let searches = 0;

/** @param {import("../lib/line-search.js").FoundLine[]} lines */
function lineElements(lines) {
  const width = String(lines.at(-1)?.number).length;
  return lines.map((line, index) =>
    h(
      "span",
      { class: index > 0 && lines[index - 1].number < line.number - 1 ? "line apart" : "line" },
      h("span", { class: "faint" }, `${String(line.number).padStart(width)}  ${line.time}`),
      line.before,
      line.match && h("mark", null, line.match),
      line.after,
    ),
  );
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
  #error = "";
  #isSearching = true;
  #isActive = false;
  /** @type {number | undefined} that of the latest search; undefined if a search is due */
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
    this.#lines = new LineSearch(wanted, skip, false);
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
    if (this.#error) return this.#error;
    return [
      `Found in ${found}${this.#isActive ? " so far. Search again to include newer ones" : ""}. `,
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
   * @param {number} attempt
   * @param {boolean} isActive
   */
  show(element, path, attempt, isActive) {
    if (attempt !== this.#attempt || isActive !== this.#isActive) {
      [this.#attempt, this.#isActive] = [attempt, isActive];
      this.#search(path);
    } else if (!this.#isSearching && element !== this.#element) {
      element.replaceChildren(...lineElements(this.#lines.found));
      this.#element = element;
    }
  }

  stop() {
    this.#request.abort();
    if (this.#isSearching) this.#attempt = undefined;
  }

  /** @param {string} path */
  async #search(path) {
    this.#request.abort();
    const { signal } = (this.#request = new AbortController());
    [this.#isSearching, this.#error, this.#element, this.summary] = [true, "", undefined, undefined];
    this.#lines = new LineSearch(this.#wanted, this.#skip, false);
    try {
      const stream = await openOutput(path, { attempt: this.#attempt, timestamps: this.#wantsTimes || null }, signal);
      const decoder = new TextDecoder();
      this.summary = stream.summary;
      this.#lines = new LineSearch(this.#wanted, this.#skip, stream.summary.hasTimes);
      await stream.read((bytes) => this.#lines.add(decoder.decode(bytes, { stream: true })));
      this.#lines.finish();
    } catch (error) {
      if (signal.aborted) return;
      this.#error =
        error instanceof ApiError
          ? error.message
          : `The output broke off after ${count(this.#lines.lineCount, "line")}, so matches may be missing.`;
    }
    this.#isSearching = false;
    redraw();
  }
}
