// `#events`: the end of the event log.

import { bodyOf, getJson, getNewJson, read } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { number } from "../lib/format.js";
import { isExternal, service } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { absence } from "../parts/absence.js";
import { eventSentence } from "../parts/sentences.js";
import { jobLink, joined, note, pageHeader, runLink, scheduleLink, table, time } from "../parts/widgets.js";

const MAX_EVENTS = 100;
const FIRST_RECORDS = 60;
const MAX_RECORDS = 20_000;
const MAX_READ_EVENTS = 1000; // in one request. A record can have many more
const HIDDEN = new Set([
  "RunBound",
  "PodChosen",
  "PoolHoldEnded",
  "ScheduleFired",
  "RunsExpired",
  "KeyUsed",
  "Checkpoint",
  "CheckpointAgreed",
]);

const recordOf = (event) => parseInt(event.Index);

const subject = ({ Job: job, Schedule: id, Alias: alias }) =>
  job && joined([jobLink(job), id && scheduleLink(job, id, alias)], " / ");

const COLUMNS = [
  { title: "Time", kind: "plain", cell: (event) => time(event.At) },
  { title: "Of", kind: "text plain", cell: subject },
  { title: "Event", kind: "text plain", cell: eventSentence },
  { title: "Run", kind: "plain run-id", cell: (event) => event.Job && event.Id && runLink(event.Job, event.Id) },
];

async function readEvents(from) {
  const response = await read("events", { from, limit: MAX_READ_EVENTS });
  const lines = (await bodyOf(response, "text")).split("\n").filter(Boolean);
  return lines.map((line) => JSON.parse(line));
}

/**
 * The newest events of the records from `first` to `last`, the newest first. The service only reads forwards.
 * So if they do not fit into one response, the later half comes first, and only a single record is read to its end.
 */
async function newestEvents(first, last) {
  let events = [];
  let from = first;
  do {
    const page = await readEvents(from);
    const shown = page.filter((event) => recordOf(event) <= last && !HIDDEN.has(event.Type));
    events = [...shown.reverse(), ...events].slice(0, MAX_EVENTS);
    if (page.length < MAX_READ_EVENTS || recordOf(page.at(-1)) > last) return events;
    from = page.at(-1).Index.replace(/\d+$/, (position) => Number(position) + 1);
  } while (first === last);
  const middle = Math.ceil((first + last) / 2);
  const later = await newestEvents(middle, last);
  return later.length < MAX_EVENTS ? [...later, ...(await newestEvents(first, middle - 1))] : later;
}

/**
 * The newest events after the record `seen`, up to the record `end`. Any number of records may have nothing to show, so
 * it searches further and further back. `isCut`: it has given up before it had a full page.
 */
async function eventsAfter(seen, end) {
  const events = [];
  let oldest = seen + 1;
  let last = end;
  let reach = FIRST_RECORDS;
  while (last >= oldest && events.length < MAX_EVENTS) {
    if (end - last >= MAX_RECORDS) return { events, isCut: true };
    const first = Math.max(oldest, end - reach + 1);
    try {
      events.push(...(await newestEvents(first, last)));
      last = first - 1;
      reach = Math.min(4 * reach, MAX_RECORDS);
    } catch (error) {
      if (error.status !== 410) throw error;
      oldest = Math.max(error.problem.Oldest, first + 1);
    }
  }
  return { events, isCut: false };
}

/** Only the event that adds a schedule has its alias. A removed one has it only in the history. */
async function readAlias({ Type: type, Job: job, Schedule: id, Alias: alias }) {
  if (type === "ScheduleAdded" || isExternal()) return alias;
  const unlessRefused = (error) => ([403, 404].includes(error.status) ? null : Promise.reject(error));
  const present = type !== "ScheduleRemoved" && (await getJson(`job-schedules/${job}/${id}`).catch(unlessRefused));
  if (present) return present.Alias;
  const query = { job, kind: "Schedule", schedule: id, limit: 1 };
  return (await getNewJson("changes", query).catch(unlessRefused))?.[0]?.Alias;
}

export function eventsView() {
  let seen = 0;
  const aliases = new Map(); // an id keeps its alias for ever

  async function withAlias(event) {
    if (!event.Job || !event.Schedule) return event;
    const forget = () => void aliases.delete(event.Schedule); // so the next update asks again
    if (!aliases.has(event.Schedule)) aliases.set(event.Schedule, readAlias(event).catch(forget));
    return { ...event, Alias: await aliases.get(event.Schedule) };
  }

  const source = new Source(async () => {
    const end = service.index;
    const isSameLog = source.value && end >= seen; // a shorter log is another one
    const fresh = await eventsAfter(isSameLog ? seen : 0, end);
    const known = isSameLog && !fresh.isCut ? source.value : { events: [], isCut: fresh.isCut };
    const events = await Promise.all([...fresh.events, ...known.events].slice(0, MAX_EVENTS).map(withAlias));
    seen = end;
    return { events, isCut: known.isCut && events.length < MAX_EVENTS };
  });

  const draw = () => [
    pageHeader("Events", "What has just happened, newest first."),
    h(
      "section",
      { class: "card", "aria-label": "Latest events" },
      table(COLUMNS, source.value.events, (event) => event.Index, absence("No recent events.")),
      source.value.isCut && note(`Only the last ${number(MAX_RECORDS)} records of the log were searched.`),
    ),
  ];

  return { title: "Events", section: "Events", required: [source], draw };
}
