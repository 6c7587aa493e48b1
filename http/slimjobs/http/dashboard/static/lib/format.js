// Times, durations and numbers as text. Times are Unix ms, negative for none, and are shown in the viewer's zone.

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

export const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

const NOTICEABLE_SKEW_MS = 5 * SECOND;

let skew = 0;

/** The present by the service's clock, which all timestamps come from. The viewer's own may be wrong. */
export const now = () => Date.now() + skew;

/**
 * The number of the present interval of this length. What is done once per interval is done by all tabs at the same
 * moment, so the node computes one result for all of them.
 */
export const intervalNumber = (ms) => Math.floor(now() / ms);

/** Takes the `Date` header of a response that has just arrived. */
export function adjustClock(date) {
  const error = Date.parse(date) - now();
  if (Math.abs(error) > NOTICEABLE_SKEW_MS) skew += error;
}

const monthAndDay = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });
const weekdays = new Intl.DateTimeFormat("en", { weekday: "short" });
const pad = (number) => String(number).padStart(2, "0");
const isoDate = (at) => `${at.getFullYear()}-${pad(at.getMonth() + 1)}-${pad(at.getDate())}`;

export const day = (ms) => monthAndDay.format(ms);

/** "14:05:09" */
export function clock(ms) {
  const at = new Date(ms);
  return [at.getHours(), at.getMinutes(), at.getSeconds()].map(pad).join(":");
}

/** The zone's offset at this time: "UTC+5:30". */
export function offset(ms) {
  const minutes = -new Date(ms).getTimezoneOffset();
  const size = Math.abs(minutes);
  return minutes
    ? `UTC${minutes < 0 ? "-" : "+"}${Math.floor(size / 60)}${size % 60 ? `:${pad(size % 60)}` : ""}`
    : "UTC";
}

/**
 * The time, with as much of the date as differs from today's, and its offset if that is not the present one.
 * With `formOf`, it has as much of the date as that time needs.
 */
export function shortTime(ms, formOf = ms) {
  const [at, today] = [new Date(formOf), new Date(now())];
  const time = offset(ms) === offset(now()) ? clock(ms) : `${clock(ms)} ${offset(ms)}`;
  if (isoDate(at) === isoDate(today)) return time;
  return `${at.getFullYear() === today.getFullYear() ? day(ms) : isoDate(new Date(ms))} ${time}`;
}

/** The one of these times whose `shortTime` has most of the date; undefined if all are of today. */
export function mostDated(times) {
  const today = new Date(now());
  const ofOtherDays = times.filter((ms) => isoDate(new Date(ms)) !== isoDate(today));
  return ofOtherDays.find((ms) => new Date(ms).getFullYear() !== today.getFullYear()) ?? ofOtherDays[0];
}

/** The `shortTime` of each of these times, all in one form: if one needs its date or year, all get it. */
export const shortTimes = (...times) => times.map((ms) => shortTime(ms, mostDated(times)));

/** "Mar 1 04:30:00 to Mar 4 10:00:04" */
export const timeRange = (from, to) => shortTimes(from, to).join(" to ");

/** "Mon 2026-03-02 14:05:09 UTC+1" */
export const fullTime = (ms) => `${weekdays.format(ms)} ${isoDate(new Date(ms))} ${clock(ms)} ${offset(ms)}`;

/** The value of a `datetime-local` input. */
export const inputTime = (ms) => (Number.isFinite(ms) ? `${isoDate(new Date(ms))}T${clock(ms)}` : "");

/** A time from a URL, in Unix ms or ISO 8601; NaN if it is neither. */
export const parseTime = (text) => new Date(/^\d+$/.test(text) ? Number(text) : text || NaN).getTime();

/** "850 ms", "4.2 s", "3 min 5 s", "2 h", "3 d 4 h" */
export function duration(ms) {
  if (ms < SECOND) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 10 * SECOND) return `${Number((ms / SECOND).toFixed(1))} s`;
  if (ms < MINUTE) return `${Math.floor(ms / SECOND)} s`;
  const [large, largeUnit, small, smallUnit] =
    ms < HOUR ? [MINUTE, "min", SECOND, "s"] : ms < DAY ? [HOUR, "h", MINUTE, "min"] : [DAY, "d", HOUR, "h"];
  const rest = Math.floor((ms % large) / small);
  return `${Math.floor(ms / large)} ${largeUnit}${rest ? ` ${rest} ${smallUnit}` : ""}`;
}

/** A duration that is still growing, in whole seconds. */
export const elapsed = (ms) => (ms < SECOND ? "0 s" : duration(ms - (ms % SECOND)));

/** "5 min ago", "in 2 h 10 min" */
export function relative(ms) {
  const distance = Math.abs(ms - now());
  if (distance < SECOND) return "now";
  const inWhole = (unit) => duration(distance - (distance % unit));
  if (ms > now()) return `in ${inWhole(distance < MINUTE ? SECOND : MINUTE)}`;
  return `${inWhole([DAY, HOUR, MINUTE, SECOND].find((unit) => distance >= unit))} ago`;
}

export const number = (value) => value.toLocaleString("en");

/** "1 run", "2,000 runs" */
export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;

/** A share that is never rounded to none or all. */
export function percent(part, whole) {
  const rounded = Math.round((100 * part) / whole);
  return part > 0 && rounded === 0 ? "<1%" : part < whole && rounded === 100 ? ">99%" : `${rounded}%`;
}

export const shorten = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text);
