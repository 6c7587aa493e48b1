// Reads the output of a run into a `<pre>` that `patch` leaves alone.
//
// A followed output holds one of the browser's six connections, so only the window with the focus follows. Others read
// the end again every few seconds.

import { ApiError, read } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { redraw } from "../lib/service.js";
import { terminalSpans } from "../lib/terminal.js";

export const TAIL_LINES = 2000;

const MAX_CHARACTERS = 200_000;
const REREAD_MS = 3000;
const WRITE_INTERVAL_MS = 400; // some jobs write faster than a browser can lay out lines

/** Changes only the end that differs, so that a selection before it stays. */
function updateText(node, text) {
  const { data } = node;
  if (data === text) return;
  let same = 0;
  while (data[same] === text[same]) same++;
  node.replaceData(same, data.length - same, text.slice(same));
}

function showSpans(element, spans) {
  const nodes = [...element.childNodes];
  spans.forEach(({ text, classes }, index) => {
    const node = nodes[index];
    const create = () => (classes ? h("span", { class: classes }, text) : text);
    if (!node) element.append(create());
    else if ((node.className ?? "") === classes) updateText(node.firstChild ?? node, text);
    else node.replaceWith(create());
  });
  for (const node of nodes.slice(spans.length)) node.remove();
}

let readers = 0;

export class OutputReader {
  /** The key of its element. Views of one run must not share that, since each reader remembers what it has written. */
  key = `output ${++readers}`;
  /** Why there is no text, or why it may be incomplete. */
  message = "Loading…";
  /** Whether the text is the copy that the log keeps of a failed attempt. */
  isKept = false;
  /** Whether the beginning of the output is missing. */
  isCut = false;
  /** Whether the last read ended with an error. */
  hasFailed = false;
  text = "";

  #attempt;
  #mode;
  #request;
  #rereadAt = 0;
  #element;
  #shown = "";
  #writeTimer;

  /** Shows this attempt in the element, and reads it if that is due. Called after each drawing. */
  show(element, path, attempt, isActive) {
    if (attempt !== this.#attempt) Object.assign(this, { text: "", message: "Loading…", isKept: false, isCut: false });
    if (attempt !== this.#attempt || element !== this.#element) {
      [this.#element, this.#attempt, this.#shown] = [element, attempt, ""];
      element.replaceChildren();
    }
    const follow = isActive && document.hasFocus();
    const mode = [attempt, isActive, follow].join();
    if (mode !== this.#mode || performance.now() >= this.#rereadAt) {
      this.stop();
      this.#mode = mode;
      this.#read(path, isActive, follow);
    }
    this.#write();
  }

  stop() {
    this.#request?.abort();
    this.#mode = undefined;
  }

  async #read(path, isActive, follow) {
    const { signal } = (this.#request = new AbortController());
    this.#rereadAt = Infinity;
    let isFinal = !isActive;
    try {
      const response = await read(path, { attempt: this.#attempt, tail: TAIL_LINES, follow: follow || null }, signal);
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      this.hasFailed = false;
      this.isKept = response.headers.get("X-SlimFaas-Output") === "kept";
      this.message = follow ? "No output yet." : this.message;
      let [text, isCut] = ["", response.headers.has("X-SlimFaas-Truncated")];
      for (let chunk; !(chunk = await reader.read()).done;) {
        signal.throwIfAborted();
        text += chunk.value;
        if (text.length > MAX_CHARACTERS) [text, isCut] = [text.slice(-MAX_CHARACTERS / 2), true];
        // A repeated read first brings what is shown already.
        if (follow && !this.text.startsWith(text)) this.#accept(text, isCut);
      }
      this.#accept(text, isCut);
      this.message = isActive ? "No output yet." : "This attempt wrote no output.";
    } catch (error) {
      if (signal.aborted) return;
      this.message = error instanceof ApiError ? error.message : "The output broke off.";
      this.hasFailed = true;
      isFinal &&= Boolean(error.isRefusal);
    }
    if (!isFinal) this.#rereadAt = performance.now() + REREAD_MS;
    redraw();
  }

  #accept(text, isCut) {
    const isFirst = !this.text;
    this.text = text;
    this.isCut = isCut;
    if (isFirst) redraw();
    this.#writeTimer ??= setTimeout(() => {
      this.#writeTimer = undefined;
      this.#write();
    }, WRITE_INTERVAL_MS);
  }

  /** Shows what is new. If the beginning has changed too, that waits while the viewer reads or selects. */
  #write() {
    const element = this.#element;
    const { text } = this;
    if (text === this.#shown) return;
    const isAtEnd = element.scrollTop + element.clientHeight >= element.scrollHeight - 8;
    const selection = getSelection();
    const isInUse = !isAtEnd || (!selection.isCollapsed && selection.containsNode(element, true));
    if (isInUse && !text.startsWith(this.#shown)) return;
    showSpans(element, terminalSpans(text));
    this.#shown = text;
    if (isAtEnd) element.scrollTop = element.scrollHeight;
  }
}
