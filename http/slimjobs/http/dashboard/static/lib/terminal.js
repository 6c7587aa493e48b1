// What a terminal would show of a job's output: colours, and lines that were written over.
//
// Escape codes only choose among fixed class names. Those for links, titles and the like are dropped. So are those
// that clear the screen, since they would hide earlier output.

const CONTROL_SEQUENCE = /\x1b\[([0-?]*)[ -/]*([@-~]|$)/;
const OTHER_ESCAPE = /\x1b[\]PX^_][^\x07\x1b\n]*|\x1b[ -/]*[0-~]?/;
const TOKENS = new RegExp(`${CONTROL_SEQUENCE.source}|${OTHER_ESCAPE.source}|([^\0-\b\n-\x1f\x7f]+)|[^]`, "g");
const CONTROL_CHARACTER = /[\0-\b\v-\x1f\x7f]/;
const ESCAPES = new RegExp(`${CONTROL_SEQUENCE.source}|${OTHER_ESCAPE.source}`, "g");

/** How many blanks the moves of the cursor may add in all. */
const MAX_PADDING = 100_000;
/** How far back a line is erased. A terminal would have wrapped a longer one. */
const MAX_WIDTH = 1000;

/** By their numbers, whose bits are red, green and blue. */
const COLOURS = ["black", "red", "green", "yellow", "blue", "magenta", "cyan", "white"];
const STYLES = {
  1: { weight: "bold" },
  2: { weight: "faint" },
  3: { slant: "italic" },
  4: { line: "underline" },
  7: { inverse: "inverse" },
  22: { weight: null },
  23: { slant: null },
  24: { line: null },
  27: { inverse: null },
  39: { colour: null },
  49: { background: null },
};

/** Only the basic colours have shades that are legible in both themes. */
function nearestColour(channels) {
  const threshold = 0.7 * Math.max(...channels);
  return COLOURS[channels.reduce((bits, value, index) => bits | ((value > threshold) << index), 0)];
}

/** Takes `5;INDEX` or `2;RED;GREEN;BLUE` from the codes. */
function takeColour(codes) {
  if (codes.shift() === 2) return nearestColour(codes.splice(0, 3));
  const index = codes.shift();
  if (index < 16) return COLOURS[index % 8];
  return index < 232 ? nearestColour([36, 6, 1].map((unit) => Math.floor((index - 16) / unit) % 6)) : "black";
}

function restyled(style, parameters) {
  const codes = parameters.split(/;|:+/).map(Number);
  while (codes.length) {
    const code = codes.shift();
    const tens = Math.floor(code / 10);
    const colour = [38, 48, 58].includes(code) ? takeColour(codes) : COLOURS[code % 10];
    if (code === 0) style = {};
    else if (colour && (tens === 3 || tens === 9)) style = { ...style, colour };
    else if (colour && (tens === 4 || tens === 10)) style = { ...style, background: `on-${colour}` };
    else style = { ...style, ...STYLES[code] };
  }
  return style;
}

const BLANK = { text: " ", classes: "" };

function linesOf(output, labels) {
  const lines = [[]];
  const rowLabels = [];
  let lineFeeds = 0;
  let [row, column, padding, style, classes] = [0, 0, 0, {}, ""];
  for (const [token, parameters, command, printed] of output.matchAll(TOKENS)) {
    const line = lines[row];
    const amount = Number(parameters) || 0;
    const steps = Math.min(amount || 1, MAX_PADDING);
    if (printed || !rowLabels[row]) rowLabels[row] = labels[lineFeeds];
    if (token === "\n") lineFeeds++;
    if (printed) {
      while (line.length < column && padding++ < MAX_PADDING) line.push(BLANK);
      column = Math.min(column, line.length);
      for (const text of printed) line[column++] = { text, classes };
    } else if (command === "m") {
      style = restyled(style, parameters);
      classes = Object.values(style).filter(Boolean).join(" ");
    } else if (token === "\n") lines[++row] ??= [];
    else if (command === "A" || command === "F") row = Math.max(0, row - steps);
    else if (command === "B" || command === "E") row = Math.min(lines.length - 1, row + steps);
    else if (command === "C") column += steps;
    else if (command === "D" || token === "\b") column = Math.max(0, column - steps);
    else if (command === "G") column = steps - 1;
    else if (command === "K" && amount === 1) line.fill(BLANK, Math.max(0, column - MAX_WIDTH), column + 1);
    else if (command === "K") line.splice(amount ? 0 : column);
    if (token === "\n" || token === "\r" || command === "E" || command === "F") column = 0;
  }
  return lines.map((line, at) => (rowLabels[at] ? [{ text: rowLabels[at], classes: "faint" }, ...line] : line));
}

/** A line without escape codes, and with a blank where it was written over. */
export const withoutCodes = (line) =>
  CONTROL_CHARACTER.test(line) ? line.replace(ESCAPES, "").replaceAll("\r", " ") : line;

/**
 * @param {string[]} labels for each line of the output, a text before it that the cursor cannot reach
 * @returns {{text: string, classes: string}[]} the stretches of text that have one style each
 */
export function terminalSpans(output, labels = []) {
  if (!labels.length && !CONTROL_CHARACTER.test(output)) return [{ text: output, classes: "" }];
  const spans = [{ text: "", classes: "" }];
  linesOf(output, labels).forEach((line, row) => {
    if (row > 0) spans.at(-1).text += "\n";
    for (const { text, classes } of line) {
      if (classes === spans.at(-1).classes) spans.at(-1).text += text;
      else spans.push({ text, classes });
    }
  });
  return spans;
}
