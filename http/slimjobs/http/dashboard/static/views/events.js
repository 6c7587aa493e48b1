// `#events`: the end of the event log.

import { bodyOf, read } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { service } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { absence } from "../parts/absence.js";
import { eventSentence } from "../parts/sentences.js";
import { jobLink, pageHeader, runLink, table, time } from "../parts/widgets.js";

const MAX_EVENTS = 100;
const MAX_RECORDS = 60;
const MAX_READ_EVENTS = 2000; // one record can have 10,000 events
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

const COLUMNS = [
  { title: "Time", kind: "plain", cell: (event) => time(event.At) },
  { title: "Job", kind: "plain name", cell: (event) => event.Job && jobLink(event.Job) },
  { title: "Event", kind: "text plain", cell: eventSentence },
  { title: "Run", kind: "plain run-id", cell: (event) => event.Job && event.Id && runLink(event.Job, event.Id) },
];

export function eventsView() {
  let seen = 0;
  const source = new Source(async () => {
    const end = service.index;
    const known = end < seen ? [] : (source.value ?? []); // a shorter log is another one
    if (end === seen) return known;
    const from = Math.max(end < seen ? 0 : seen, end - MAX_RECORDS) + 1;
    const response = await read("events", { from, limit: MAX_READ_EVENTS }).catch((error) =>
      error.status === 410 ? null : Promise.reject(error),
    );
    const lines = response ? (await bodyOf(response, "text")).split("\n").filter(Boolean) : [];
    const fresh = lines
      .map((line) => JSON.parse(line))
      .filter((event) => recordOf(event) <= end && !HIDDEN.has(event.Type));
    seen = end;
    return [...fresh.reverse(), ...known].slice(0, MAX_EVENTS);
  });

  const draw = () => [
    pageHeader("Events", "What has just happened, newest first."),
    h(
      "section",
      { class: "card", "aria-label": "Latest events" },
      table(COLUMNS, source.value, (event) => event.Index, absence("No recent events.")),
    ),
  ];

  return { title: "Events", section: "Events", required: [source], draw };
}
