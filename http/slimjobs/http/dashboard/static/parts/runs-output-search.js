// The lines that many runs have printed with a text. It takes the place of the list of runs.
//
// The node searches in steps. The page asks for the next one only while it has room for more lines.

import { ApiError, getNewPage } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, number } from "../lib/format.js";
import { redraw } from "../lib/service.js";
import { timeoutSignal } from "../lib/timeout.js";
import { queryString, runUrl } from "../lib/urls.js";
import { button, buttons, jobLink, notice, table } from "./widgets.js";

const LINES_PER_PAGE = 200;

/** A node waits half as long for a runner that hangs, and then goes on with the other runs. */
const STEP_TIMEOUT_MS = 60_000;

/** @type {Record<string, string>} Why a run was not searched completely, by its key in `Runs`. */
const REASONS = {
  Unreachable: "could not be read now",
  Gone: "had no output left",
  KeptEnd: "had only the kept end",
  LeftOut: "had a part left out",
  Withheld: "may not be read by you",
};

/**
 * @typedef {{Job: string, Id: string, Attempt: number, Attempts: number, Lines: string[]}} Found
 * @typedef {{Found: Found[], Runs: Record<string, number>, Error: string | null, Next: string | null}} Step
 * @typedef {{key: number, found: Found, text: string}} Line
 */

export class RunsOutputSearch {
  /** @type {{from: number, to: number}[] | undefined} the periods that the history lacks */
  gaps;

  #text;
  #filter;
  /** @type {Line[]} those of this page, and those that the last step has found beyond it */
  #lines = [];
  #lineCount = 0;
  /** @type {Record<string, number>} */
  #runs = {};
  #unreachable = "";
  #error = "";
  /** @type {string | null} null after the last step */
  #cursor = "";
  #isLoading = false;

  /**
   * @param {string} text
   * @param {Record<string, unknown>} filter
   */
  constructor(text, filter) {
    this.#text = text;
    this.#filter = filter;
  }

  draw() {
    const hasMore = this.#lines.length > LINES_PER_PAGE;
    const isDone = this.#cursor === null;
    const shown = this.#lines.slice(0, LINES_PER_PAGE);
    return [
      h("p", { class: "note", key: "status", role: "status" }, this.#status()),
      this.#error && notice("error", "bad", `The search is incomplete. ${this.#error}`),
      this.#unsearched(),
      shown.length > 0 && this.#table(shown),
      buttons(
        this.#error && button("Continue", () => this.#continue()),
        hasMore && button("Older lines", () => this.#turnPage()),
        (isDone || hasMore) && button("Search again", () => this.#restart()),
      ),
    ];
  }

  /** Does the next step if that is due. It is called after each drawing, so a hidden view does not search. */
  async advance() {
    if (this.#isLoading || !this.#wantsStep) return;
    this.#isLoading = true;
    const query = { ...this.#filter, grep: this.#text, ignoreCase: true, continue: this.#cursor };
    try {
      const page = await getNewPage("logs", query, timeoutSignal(STEP_TIMEOUT_MS));
      this.gaps = page.gaps;
      this.#add(page.items);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      this.#error = error.message;
    } finally {
      this.#isLoading = false;
    }
    redraw();
  }

  get #wantsStep() {
    return this.#cursor !== null && !this.#error && this.#lines.length <= LINES_PER_PAGE;
  }

  /** @param {Step} step */
  #add(step) {
    for (const found of step.Found)
      for (const text of found.Lines) this.#lines.push({ key: ++this.#lineCount, found, text });
    for (const [key, runs] of Object.entries(step.Runs)) this.#runs[key] = (this.#runs[key] ?? 0) + runs;
    this.#unreachable ||= step.Error ?? "";
    this.#cursor = step.Next;
  }

  #continue() {
    this.#error = "";
    redraw();
  }

  #turnPage() {
    this.#lines.splice(0, LINES_PER_PAGE);
    scrollTo(0, 0);
    redraw();
  }

  #restart() {
    this.#lines = [];
    this.#lineCount = 0;
    this.#runs = {};
    this.#unreachable = "";
    this.#cursor = "";
    this.#continue();
  }

  #status() {
    const runCount = Object.values(this.#runs).reduce((sum, runs) => sum + runs, 0);
    const found = `${count(this.#lineCount, "line")} in a search of ${count(runCount, "run")}`;
    if (this.#wantsStep) return `Searching… ${found}`;
    const first = this.#lines[0]?.key ?? 1;
    const last = Math.min(first + LINES_PER_PAGE - 1, this.#lineCount);
    const range = this.#lineCount > LINES_PER_PAGE ? ` These are lines ${number(first)} to ${number(last)}.` : "";
    return `Found ${found}${this.#cursor === null ? "" : " so far"}.${range}`;
  }

  #unsearched() {
    const { Groups: groups, Unreachable: unreachable } = this.#runs;
    const parts = Object.entries(REASONS)
      .filter(([key]) => this.#runs[key])
      .map(([key, reason]) => `${count(this.#runs[key], "run")} ${reason}`);
    if (groups) parts.push(`the filters leave out the items of ${count(groups, "group")}`);
    if (!parts.length) return null;
    const cause = unreachable ? ` The cause: ${this.#unreachable}.` : "";
    return notice("unsearched", unreachable ? "bad" : "waiting", `Lines may be missing: ${parts.join(", ")}.${cause}`);
  }

  /** @param {Line[]} lines */
  #table(lines) {
    /** @param {Line} line */
    const urlOf = ({ found }) => runUrl(found.Job, found.Id) + queryString({ q: this.#text });
    /** @type {{title: string, kind?: string, cell: (line: Line) => unknown}[]} */
    const columns = [
      { title: "Job", kind: "name", cell: ({ found }) => jobLink(found.Job) },
      { title: "Run", cell: (line) => h("a", { class: "id", href: urlOf(line) }, line.found.Id) },
      { title: "Attempt", kind: "number", cell: ({ found }) => found.Attempts > 1 && String(found.Attempt) },
      { title: "Line", kind: "text wide plain", cell: ({ text }) => h("code", null, text) },
    ];
    return table(columns, lines, (/** @type {Line} */ line) => line.key, "", urlOf);
  }
}
