// What the charts share. Horizontal positions are percentages, so a chart fits any width without scaling its text.

import { h, svg } from "../lib/dom.js";
import { DAY, HOUR, MINUTE, SECOND, clock, day } from "../lib/format.js";
import { hiddenText } from "../parts/widgets.js";

const AXIS_HEIGHT = 22;
const MAX_TICKS = 7;

export const TIME_STEPS = [
  ...[1, 2, 5, 10, 15, 30].map((count) => count * SECOND),
  ...[1, 2, 5, 10, 15, 30].map((count) => count * MINUTE),
  ...[1, 2, 4, 6, 12].map((count) => count * HOUR),
  ...[1, 2, 7, 14, 30, 90].map((count) => count * DAY),
];

/** The position of a time in a range, from 0 to 100. */
export const positionIn = ({ from, to }, ms) => (100 * (Math.min(to, Math.max(from, ms)) - from)) / (to - from);

export const percentage = (position) => `${position.toFixed(3)}%`;

/** The attributes `x` and `width` for the time from `begin` to `end`, of which `inset` stays free on each side. */
export function span(range, begin, end, inset = 0) {
  const [left, width] = [positionIn(range, begin), positionIn(range, end) - positionIn(range, begin)];
  return { x: percentage(left + inset * width), width: percentage(Math.max(0.25, width * (1 - 2 * inset))) };
}

/** The least of 1, 2, 5, 10, 20 and so on that is not below the value. */
export function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, value)));
  return [1, 2, 5, 10].map((factor) => factor * power).find((round) => round >= value);
}

/** Lines with labels at none, half and all of `top`. */
export const valueAxis = (top, height, format) =>
  [0, 0.5, 1].map((share) => {
    const y = height * (1 - share);
    return [
      svg("line", { class: "grid", x1: 0, x2: "100%", y1: y, y2: y }),
      svg("text", { x: -8, y: y + 4, "text-anchor": "end" }, share ? format(top * share) : "0"),
    ];
  });

/**
 * The round local times within a range, of which there are at most `most`.
 *
 * @returns {{position: number, label: string}[]}
 */
export function timeTicks(range, most) {
  const step = TIME_STEPS.find((each) => (range.to - range.from) / each <= most) ?? TIME_STEPS.at(-1);
  const shift = new Date(range.to).getTimezoneOffset() * MINUTE;
  const ticks = [];
  for (let at = Math.ceil((range.from - shift) / step) * step + shift; at <= range.to; at += step) {
    const position = positionIn(range, at);
    if (position < 2 || position > 96) continue;
    const label = step >= DAY || clock(at) === "00:00:00" ? day(at + HOUR) : clock(at).slice(0, step < MINUTE ? 8 : 5);
    ticks.push({ position, label });
  }
  return ticks;
}

const timeAxis = (range, height) =>
  timeTicks(range, MAX_TICKS).map(({ position, label }, index) => {
    const x = percentage(position);
    return [
      svg("line", { class: "grid", x1: x, x2: x, y1: height, y2: height + 4 }),
      svg("text", { class: index % 2 ? "minor" : null, x, y: height + 17, "text-anchor": "middle" }, label),
    ];
  });

/** A chart over time. Screen readers get its `summary`; its links lead to lists that the keyboard reaches otherwise. */
export const chart = (summary, range, height, ...marks) =>
  h(
    "div",
    { class: "chart" },
    hiddenText(summary),
    svg(
      "svg",
      { width: "100%", height: height + AXIS_HEIGHT, "aria-hidden": "true" },
      svg("g", null, timeAxis(range, height)),
      marks,
    ),
  );

/** Marks that have a tooltip and lead somewhere. */
export const markLink = (key, href, tip, ...marks) => svg("a", { key, href, tabindex: -1, "data-tip": tip }, marks);

/** `entries` are `[tone, text]`. */
export const legend = (entries) =>
  h(
    "ul",
    { class: "legend" },
    entries.map(([tone, text]) => h("li", null, h("span", { class: `swatch ${tone}` }), text)),
  );
