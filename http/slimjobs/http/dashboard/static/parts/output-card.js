// The card with the output of a run: its end or the result of a search, and what is missing from it.

import { deleteOutput } from "../dialogs/runs.js";
import { download } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { may, redraw } from "../lib/service.js";
import { navigate, urlWith } from "../lib/urls.js";
import { OutputSearch } from "./output-search.js";
import { OutputReader } from "./output.js";
import { perform } from "./toasts.js";
import { badge, button, buttons, card, hasEnded, note, notice, segments } from "./widgets.js";

/**
 * @typedef {object} Run
 * @property {string} Id
 * @property {string} Job
 * @property {string} Status
 * @property {string} Reason
 * @property {number} Attempts
 * @property {{Number: number, OutputKept?: boolean}[]} AttemptList
 * @property {{Type: string}[]} Events
 * @property {object | null} live null once it has expired or was deleted
 * @property {boolean} [isFromState] whether the history is unavailable
 */

/** @type {Record<string, string>} */
const BADGES = { stored: "Stored", kept: "Kept copy" };

/** @type {Record<string, string>} Any other cause of a gap is the name of a key. */
const CAUSES = {
  disk: "The runner's disk was short of space, or failed.",
  engine: "The container engine or the kubelet did not keep it.",
  unreachable: "The rest cannot be reached now.",
  kept: "",
};

/** @param {string} name */
const code = (name) => h("code", null, name);

/** @type {(text: string, click: () => void) => Element} */
const smallButton = (text, click) => button(text, click, /** @type {object} */ ({ kind: "small" }));

/** @param {Run} run */
const pathOf = (run) => (run.isFromState ? `job/${run.Job}/${run.Id}/logs` : `runs/${run.Id}/logs`);

/**
 * @param {import("../lib/output-stream.js").Summary} summary
 * @param {boolean} isGrowing
 */
function gapNotices({ source, gaps }, isGrowing) {
  const unknown = source === "kept" ? "This is only the kept end of the output." : "A part of the output may be missing.";
  return [...gaps].map(([cause, size]) =>
    notice(
      cause,
      "waiting",
      size ? `This output lacks ${isGrowing ? "at least " : ""}${count(size, "byte")}, also in a download.` : unknown,
      " ",
      CAUSES[cause] ?? ["To keep more of later runs, raise ", code(cause), "."],
    ),
  );
}

const keepingAdvice = () => [
  "To keep output longer, raise the job's ",
  code("StoreOutputDays"),
  ", or on Kubernetes its ",
  code("TtlSecondsAfterFinished"),
  ".",
];

export class OutputCard {
  #query;
  #wantsTimes;
  #content;

  /** @param {Record<string, string | undefined>} query that of the view's URL */
  constructor(query) {
    this.#query = query;
    this.#wantsTimes = query.timestamps === "true";
    this.#content = this.#createContent();
  }

  /** @param {Run} run */
  draw(run) {
    if (!run.Attempts) {
      const never =
        run.Reason === "ClusterRecovered"
          ? "The run may have started in the cluster from before the recovery, which then has its output."
          : "The run never started, so it has no output.";
      return card("Output", null, note(hasEnded(run) ? never : "The output appears here once the run has started."));
    }
    const attempts = run.Attempts > 1 && this.#attemptLinks(run);
    const isKept = run.AttemptList.some((each) => each.OutputKept && this.#shows(run, each.Number));
    if (!isKept && run.Events.some((event) => event.Type === "RunDeleted"))
      return card("Output", attempts, note("The output was deleted with the run."));
    const content = this.#content;
    const { summary } = content;
    const source = BADGES[summary?.source ?? ""];
    const canDelete = summary?.source === "stored" && !run.live && may("operate", run.Job);
    const status = content.status();
    return card(
      "Output",
      buttons(
        source && badge(source),
        attempts,
        canDelete && smallButton("Delete output", () => deleteOutput(run, () => this.#readAgain())),
        summary && smallButton("Download", () => this.#save(run)),
      ),
      this.#form(),
      summary && gapNotices(summary, this.#isActive(run)),
      summary && this.#wantsTimes && !summary.hasTimes && note("This output has no times."),
      status && h("p", { class: "note", key: "status", role: "status" }, status),
      h("pre", {
        key: content.key,
        class: "output",
        tabindex: 0,
        role: "log",
        "aria-live": "off",
        "aria-label": "Output",
        "data-unmanaged": true,
        hidden: content.isEmpty,
      }),
      h("p", { class: "note", key: "advice" }, keepingAdvice()),
    );
  }

  /**
   * @param {Element} main
   * @param {Run} run
   */
  afterDraw(main, run) {
    const element = main.querySelector(".output");
    if (element) this.#content.show(element, pathOf(run), this.#attemptOf(run), this.#isActive(run));
    else this.pause();
  }

  pause() {
    this.#content.stop();
  }

  #createContent() {
    const { q, skip = "" } = this.#query;
    if (!q) return new OutputReader(this.#wantsTimes);
    return new OutputSearch(q, Math.max(0, parseInt(skip) || 0), this.#wantsTimes);
  }

  #readAgain() {
    this.pause();
    this.#content = this.#createContent();
    redraw();
  }

  /** @param {Run} run */
  #attemptOf(run) {
    const wanted = this.#query.q ? run.Attempts : Number(this.#query.attempt); // a search begins with the last
    return Number.isInteger(wanted) && wanted >= 1 ? Math.min(run.Attempts, wanted) : run.Attempts;
  }

  /**
   * @param {Run} run
   * @param {number} attempt
   */
  #shows(run, attempt) {
    return Boolean(this.#query.q) || attempt === this.#attemptOf(run);
  }

  /** @param {Run} run */
  #isActive(run) {
    return !hasEnded(run) && this.#attemptOf(run) === run.Attempts;
  }

  /** @param {Run} run */
  #attemptLinks(run) {
    const choices = Array.from({ length: run.Attempts }, (_, index) => index + 1).map((each) => [
      each === 1 ? "Attempt 1" : String(each),
      urlWith({ attempt: each < run.Attempts ? each : null, q: null, skip: null }),
      !this.#query.q && each === this.#attemptOf(run),
    ]);
    return segments("Attempt", choices);
  }

  #form() {
    const { q } = this.#query;
    /** @type {(event: Event, form: HTMLFormElement) => void} */
    const submit = (_, form) => {
      const wanted = new FormData(form).get("q");
      if (wanted === q) this.#readAgain();
      else navigate(urlWith({ q: wanted, skip: null }));
    };
    const toggleTimes = () => navigate(urlWith({ timestamps: !this.#wantsTimes || null }));
    const label = "Search the whole output";
    return h(
      "form",
      { class: "buttons output-tools", role: "search", on: { submit } },
      h("input", { type: "search", name: "q", value: q, maxlength: 1000, placeholder: label, "aria-label": label }),
      h("button", null, "Search"),
      q && h("a", { class: "button", href: urlWith({ q: null, skip: null }) }, "Clear"),
      h(
        "label",
        { class: "check" },
        h("input", { type: "checkbox", checked: this.#wantsTimes, on: { change: toggleTimes } }),
        "Times",
      ),
    );
  }

  /** @param {Run} run */
  #save(run) {
    const query = { attempt: this.#attemptOf(run), timestamps: this.#wantsTimes || null };
    return perform("download output", () => download(pathOf(run), query, `${run.Job}-${run.Id}-${query.attempt}.log`));
  }
}
