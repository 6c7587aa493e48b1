// What surrounds every view: the navigation, the state of the service, the viewer, and the theme.

import { openSignIn } from "../dialogs/sign-in.js";
import { SESSION_ENDED } from "../lib/api.js";
import { h, render } from "../lib/dom.js";
import { ZONE, fullTime, number, offset } from "../lib/format.js";
import { canSignIn, isUnreachable, may, mayUse, redraw, service, signOut } from "../lib/service.js";
import { storedToken } from "../lib/token.js";
import { badge, button, hiddenText, icon, quiet } from "./widgets.js";

const SECTIONS = [
  ["Overview", "#/"],
  ["Runs", "#runs"],
  ["Schedules", "#schedules"],
  ["Time travel", "#at"],
  ["Changes", "#changes"],
  ["Events", "#events"],
];
const STATES = {
  connecting: ["Connecting", "neutral"],
  live: ["Live", "good"],
  leaderless: ["No leader", "waiting"],
  lost: ["Offline", "bad"],
  signedOut: ["Signed out", "bad"],
};
const THEME_KEY = "slimjobs.theme";
const NOTICEABLE_LAG = 1000;

const prefersDark = matchMedia("(prefers-color-scheme: dark)");
const systemTheme = () => (prefersDark.matches ? "dark" : "light");
const otherTheme = () => ((localStorage.getItem(THEME_KEY) ?? systemTheme()) === "dark" ? "light" : "dark");

/** Going back to the system's theme makes the page follow the system again. */
function switchTheme() {
  if (otherTheme() === systemTheme()) localStorage.removeItem(THEME_KEY);
  else localStorage.setItem(THEME_KEY, otherTheme());
  redraw();
}

const describeJobs = (patterns) => (patterns.length && !patterns.includes("*") ? patterns.join(", ") : "all jobs");

const describeRole = ({ Jobs, Reads }) => `For ${describeJobs(Jobs)}${Reads ? `; reads ${describeJobs(Reads)}` : ""}`;

function viewer() {
  const { caller } = service;
  const signOutButton = storedToken() && button("Sign out", signOut, { kind: "small", key: "sign-out" });
  if (!caller) return signOutButton;
  if (!caller.Internal)
    return [
      caller.Name && h("span", { class: "viewer" }, caller.Name),
      h("span", { "data-tip": caller.Reason }, badge("Public jobs only")),
      canSignIn() && button("Sign in", openSignIn, { kind: "small" }),
      signOutButton,
    ];
  return [
    caller.Name && h("span", { class: "viewer" }, caller.Name),
    !may("admin") && h("span", { "data-tip": describeRole(caller) }, badge(caller.Role)),
    canSignIn() && button("Sign in", openSignIn, { kind: "small" }),
    signOutButton,
  ];
}

function member(each) {
  const remarks = isUnreachable(each)
    ? ["unreachable"]
    : [
        each.Name === service.cluster.Leader && "leader",
        each.LagEntries > NOTICEABLE_LAG && `${number(each.LagEntries)} records behind`,
        each.History === "Copying" && "copying the history",
      ];
  const role = remarks.filter(Boolean).join(", ");
  return h(
    "li",
    { key: each.Name },
    h("span", { class: `dot ${isUnreachable(each) ? "bad" : "good"}` }),
    each.Name,
    role && [" ", quiet(role)],
  );
}

function warning() {
  if (service.state === "leaderless")
    return "There is no leader, so the service accepts no changes. This is what one node knows, which may be behind.";
  if (service.state === "signedOut") return SESSION_ENDED;
  if (service.state !== "lost") return "";
  const shown = service.caller && service.seenAt >= 0 ? `This is its state at ${fullTime(service.seenAt)}. ` : "";
  return `The service does not respond. ${shown}Retrying…`;
}

/** @param {string} section the name of the current section */
export function drawFrame(section) {
  const part = (id) => document.getElementById(id);
  const sections = SECTIONS.filter(([name]) => mayUse("read") || name === "Overview" || name === "Runs");
  const [state, tone] = STATES[service.state];
  document.documentElement.dataset.theme = localStorage.getItem(THEME_KEY) ?? "";
  render(
    part("sections"),
    sections.map(([name, href]) => h("a", { href, "aria-current": name === section && "page" }, name)),
  );
  render(
    part("session"),
    h("span", { key: "state", class: "state" }, h("span", { class: `dot ${tone}` }), state),
    h(
      "span",
      { key: "zone", class: "zone", "data-tip": `Times are in ${ZONE}` },
      hiddenText("Times are in "),
      offset(Date.now()),
    ),
    viewer(),
    button(icon("theme"), switchTheme, { kind: "plain", key: "theme", label: `Switch to the ${otherTheme()} theme` }),
  );
  render(part("warning"), warning());
  part("warning").hidden = !warning();
  render(part("nodes"), service.state === "live" && service.cluster?.Leader && service.cluster.Members.map(member));
  render(part("zone"), `Times are in ${ZONE}${ZONE === offset(Date.now()) ? "" : `, now ${offset(Date.now())}`}.`);
}
