// The responses of the routes for output: what they say about the whole output, their parts, and the times of lines.

import { read } from "./api.js";
import { clock, shortTime } from "./format.js";

/**
 * @typedef {object} Summary
 * @property {string | null} source "live", "stored" or "kept"
 * @property {boolean} hasTimes whether the lines begin with their times
 * @property {Map<string, number>} gaps the bytes that the output lacks, by cause; 0 if their number is unknown
 *
 * @typedef {(bytes: Uint8Array, position?: string) => void} OnPart gets the position after the bytes, if there is one
 */

const NDJSON = "application/x-ndjson";
const LINE_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d+(?:Z|[+-]\d\d:\d\d) /;
const MAX_BUSY_MS = 30;
const PIECE_BYTES = 65_536;

/** One response. */
class OutputStream {
  #response;
  #signal;

  /**
   * @param {Response} response
   * @param {AbortSignal} signal
   */
  constructor(response, signal) {
    const { headers } = response;
    this.#response = response;
    this.#signal = signal;
    /** Kept output is plain text, which cannot be resumed. */
    this.hasPositions = Boolean(headers.get("Content-Type")?.startsWith(NDJSON));
    const cause = headers.get("X-SlimFaas-Left-Out-By") ?? (headers.has("X-SlimFaas-Truncated") && "kept");
    /** @type {Summary} */
    this.summary = {
      source: headers.get("X-SlimFaas-Output"),
      hasTimes: headers.get("X-SlimFaas-Timestamps") === "true",
      gaps: new Map(cause ? [[cause, Number(headers.get("X-SlimFaas-Left-Out")) || 0]] : []),
    };
  }

  /**
   * Reads to the end, and adds new gaps to the summary. Throws if the response breaks off.
   *
   * @param {OnPart} onPart
   */
  async read(onPart) {
    if (this.hasPositions) await this.#readObjects(onPart);
    else for await (const bytes of this.#pieces()) onPart(bytes);
  }

  /** @param {OnPart} onPart */
  async #readObjects(onPart) {
    const { gaps } = this.summary;
    const decoder = new TextDecoder();
    let [rest, isComplete] = ["", false];
    for await (const bytes of this.#pieces()) {
      const lines = (rest + decoder.decode(bytes, { stream: true })).split("\n");
      rest = lines.pop() ?? "";
      for (const part of lines.map((line) => JSON.parse(line))) {
        if (part.LeftOutBy) gaps.set(part.LeftOutBy, Math.max(gaps.get(part.LeftOutBy) ?? 0, part.LeftOut ?? 0));
        if (part.Content || part.Position) onPart(fromBase64(part.Content ?? ""), part.Position);
        isComplete = Boolean(part.End);
      }
    }
    // A proxy may end a broken response as if it were complete.
    if (!isComplete) throw new Error("the output has no end");
  }

  /** The body. Reading what has already arrived does not let the browser handle input, so this pauses now and then. */
  async *#pieces() {
    const reader = /** @type {ReadableStream<Uint8Array>} */ (this.#response.body).getReader();
    let pausedAt = performance.now();
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      for (let start = 0; start < chunk.value.length; start += PIECE_BYTES) {
        if (performance.now() > pausedAt + MAX_BUSY_MS) {
          await new Promise((resolve) => setTimeout(resolve));
          pausedAt = performance.now();
        }
        this.#signal.throwIfAborted();
        yield chunk.value.subarray(start, start + PIECE_BYTES);
      }
    }
    this.#signal.throwIfAborted();
  }
}

/** @param {string} text */
function fromBase64(text) {
  const characters = atob(text);
  const bytes = new Uint8Array(characters.length);
  for (let index = 0; index < bytes.length; index++) bytes[index] = characters.charCodeAt(index);
  return bytes;
}

/**
 * Requests an output. Throws ApiError.
 *
 * @param {string} path
 * @param {Record<string, unknown>} query
 * @param {AbortSignal} signal
 */
export const openOutput = async (path, query, signal) =>
  new OutputStream(await read(path, query, signal, { Accept: `${NDJSON}, text/plain;q=0.5` }), signal);

/**
 * The job's own text in a line that was read with `timestamps`.
 *
 * @param {string} line
 */
export const withoutTime = (line) => line.replace(LINE_TIME, "");

/**
 * The time of such a line in the viewer's zone, as "14:05:09.120 ". It is empty for the marker of a gap.
 *
 * @param {string} line
 */
export function timeLabel(line) {
  const ms = Date.parse(LINE_TIME.exec(line)?.[0].trim() ?? "");
  return ms ? `${shortTime(ms).replace(clock(ms), `$&.${String(ms % 1000).padStart(3, "0")}`)} ` : "";
}
