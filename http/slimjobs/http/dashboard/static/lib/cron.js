// A cron expression in words. The service has already checked it, and computes when it is due.

const MONTHS = "January February March April May June July August September October November December".split(" ");
const WEEKDAYS = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday Sunday".split(" ");
const MACROS = new Map([
  ["@HOURLY", "0 * * * *"],
  ["@DAILY", "0 0 * * *"],
  ["@MIDNIGHT", "0 0 * * *"],
  ["@WEEKLY", "0 0 * * 0"],
  ["@MONTHLY", "0 0 1 * *"],
  ["@YEARLY", "0 0 1 1 *"],
  ["@ANNUALLY", "0 0 1 1 *"],
]);
const MAX_LISTED_TIMES = 4;

class UnknownSyntax extends Error {}

const lists = new Intl.ListFormat("en-GB");
const ordinals = new Intl.PluralRules("en", { type: "ordinal" });
const ordinal = (value) => value + ({ one: "st", two: "nd", few: "rd" }[ordinals.select(value)] ?? "th");
const clock = (...parts) => parts.map((part) => String(part).padStart(2, "0")).join(":");
const isAny = (field) => field.split(",").some((part) => /^[*?](\/1)?$/.test(part));

/** The values that a field matches, in order. */
function valuesOf(field, least, most, names = []) {
  const read = (text) => {
    const index = names.findIndex((name) => name.slice(0, 3).toUpperCase() === text);
    return index < 0 ? Number(text) : least + index;
  };
  const values = field.split(",").flatMap((part) => {
    const [, from, to, step] = part.replace(/^[*?]/, `${least}-${most}`).match(/^(\w+)(?:-(\w+))?(?:\/(\d+))?$/) ?? [];
    const [first, stride] = [read(from), Number(step ?? 1)];
    const last = to === "SUN" && first > 0 ? 7 : read(to ?? (step ? most : from));
    if (!(first <= last && last <= most + 1 && stride > 0)) throw new UnknownSyntax();
    return Array.from({ length: (last - first) / stride + 1 }, (_, index) => first + index * stride);
  });
  return [...new Set(values)].sort((one, other) => one - other);
}

/** The first and last value of each stretch without a gap. */
function rangesOf(values) {
  const ends = values.filter((value) => !values.includes(value + 1));
  return values.filter((value) => !values.includes(value - 1)).map((first, index) => [first, ends[index]]);
}

/** "1, 2 and 5 to 9" */
const listed = (values, name = String) =>
  lists.format(
    rangesOf(values).flatMap(([first, last]) =>
      last - first > 1 ? `${name(first)} to ${name(last)}` : [...new Set([name(first), name(last)])],
    ),
  );

/** "every 5 minutes", if the values divide their cycle evenly. A step of 7 minutes does not. */
function interval(values, cycle, unit) {
  const step = cycle / values.length;
  if (values.length === 1 || values.some((value, index) => value !== index * step)) return null;
  return step === 1 ? `every ${unit}` : `every ${step} ${unit}s`;
}

function timesText(minutes, hours) {
  const times = hours.flatMap((hour) => minutes.map((minute) => clock(hour, minute)));
  if (times.length <= MAX_LISTED_TIMES) return `at ${lists.format(times)}`;
  const [often, hourly] = [interval(minutes, 60, "minute"), interval(hours, 24, "hour")];
  const past = minutes.at(-1) === 0 ? "" : ` at minute ${listed(minutes)}`;
  if (hourly && !often) return hourly + past;
  if (hours.length === 24) return often;
  if (minutes.length === 1 && rangesOf(hours).length > 1) return `at ${lists.format(times)}`;
  const spans = rangesOf(hours).map(([first, last]) => `${clock(first, minutes[0])} to ${clock(last, minutes.at(-1))}`);
  return `${often ?? `every hour${past}`} from ${lists.format(spans)}`;
}

const datesText = (field) => (field === "L" ? "the last day" : `the ${listed(valuesOf(field, 1, 31), ordinal)}`);

function weekdaysText(field) {
  const [, day, week] = field.match(/^(\w+)(?:#(\d)|L)$/) ?? [];
  const fromMonday = [...new Set(valuesOf(day ?? field, 0, 6, WEEKDAYS).map((value) => value || 7))].sort();
  const names = listed(fromMonday, (value) => WEEKDAYS[value]);
  return day ? `the ${week ? ordinal(week) : "last"} ${names} of the month` : names;
}

function inWords([minute, hour, date, month, weekday]) {
  const times = timesText(valuesOf(minute, 0, 59), valuesOf(hour, 0, 23));
  const months = !isAny(month) && listed(valuesOf(month, 1, 12, MONTHS), (value) => MONTHS[value - 1]);
  const during = months ? ` in ${months}` : "";
  const days = [
    !isAny(date) && `on ${datesText(date)} of ${months || "the month"}`,
    !isAny(weekday) && `on ${weekdaysText(weekday)}${during}`,
  ].filter(Boolean);
  if (days.length) return `${times} ${days.join(", and ")}`;
  return `${times.startsWith("at") ? "every day " : ""}${times}${during}`;
}

/** "At 06:30 on Monday to Friday (Europe/Paris)". An expression that has no words here stands for itself. */
export function describeSchedule({ Schedule: expression, TimeZone: zone }) {
  const upper = expression.trim().toUpperCase();
  const fields = (MACROS.get(upper) ?? upper).split(/\s+/);
  let text = expression;
  try {
    if (fields.length === 5) text = inWords(fields).replace(/^./, (letter) => letter.toUpperCase());
  } catch (error) {
    if (!(error instanceof UnknownSyntax)) throw error;
  }
  return zone ? `${text} (${zone})` : text;
}

/** "from 2027-03-01 through 2027-03-31"; empty for a schedule without a start and an end. */
export const describeBounds = ({ NotBefore: start, NotAfter: end }) =>
  [start && `from ${start}`, end && `through ${end}`].filter(Boolean).join(" ");
