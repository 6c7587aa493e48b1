// Finds lines in a text that arrives in pieces, like `grep -F -i -n -C 2`. It holds only one page of them,
// which may be from several attempts.

import { timeLabel, withoutTime } from "./output-stream.js";
import { withoutCodes } from "./terminal.js";

export const MATCHES_PER_PAGE = 200;

const CONTEXT_LINES = 2;
const CONTEXT_CHARACTERS = 300;

/**
 * @typedef {object} FoundLine
 * @property {number} attempt
 * @property {number} number counted from 1
 * @property {string} time empty if it has none
 * @property {string} before
 * @property {string} match the first in the line; empty if the line is only context
 * @property {string} after
 */

export class LineSearch {
  /** @type {FoundLine[]} */
  found = [];
  lineCount = 0;
  /** The matching lines of all pages. */
  matchCount = 0;

  #pattern;
  #skip;
  #hasTimes = false;
  #attempt = 0;
  /** That of the attempt's last line so far. */
  #number = 0;
  #unfinished = "";
  /** @type {string[]} the latest lines, unless they are in `found` */
  #previous = [];
  #contextEnd = 0;

  /**
   * @param {string} wanted
   * @param {number} skip the number of matching lines before the page
   */
  constructor(wanted, skip) {
    this.#pattern = new RegExp(wanted.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "i");
    this.#skip = skip;
  }

  /**
   * Begins the output of an attempt.
   *
   * @param {number} attempt
   * @param {boolean} hasTimes whether lines begin with a time, which is not searched
   */
  begin(attempt, hasTimes) {
    this.#attempt = attempt;
    this.#hasTimes = hasTimes;
    this.#number = 0;
    this.#contextEnd = 0;
    this.#previous = [];
  }

  /** @param {string} piece */
  add(piece) {
    const lines = piece.split("\n");
    lines[0] = this.#unfinished + lines[0];
    this.#unfinished = lines.pop() ?? "";
    for (const line of lines) this.#addLine(line);
  }

  finish() {
    if (this.#unfinished) this.add("\n");
  }

  /** @param {string} line */
  #addLine(line) {
    this.lineCount++;
    const number = ++this.#number;
    const placeOnPage = this.#pattern.test(this.#textOf(line)) ? ++this.matchCount - this.#skip : 0;
    if (placeOnPage > 0 && placeOnPage <= MATCHES_PER_PAGE) this.#contextEnd = number + CONTEXT_LINES;
    this.#previous.push(line);
    if (number <= this.#contextEnd) {
      const lines = this.#previous.splice(0);
      this.found.push(...lines.map((each, index) => this.#excerpt(each, number + 1 - lines.length + index)));
    } else if (this.#previous.length > CONTEXT_LINES) this.#previous.shift();
  }

  /** @param {string} line */
  #textOf(line) {
    return withoutCodes(this.#hasTimes ? withoutTime(line) : line);
  }

  /**
   * @param {string} line
   * @param {number} number
   * @returns {FoundLine}
   */
  #excerpt(line, number) {
    const text = this.#textOf(line);
    const { 0: match, index } = this.#pattern.exec(text) ?? { 0: "", index: 0 };
    const [start, end] = [Math.max(0, index - CONTEXT_CHARACTERS), index + match.length + CONTEXT_CHARACTERS];
    return {
      attempt: this.#attempt,
      number,
      time: this.#hasTimes ? timeLabel(line) : "",
      before: (start > 0 ? "…" : "") + text.slice(start, index),
      match,
      after: text.slice(index + match.length, end) + (end < text.length ? "…" : ""),
    };
  }
}
