// What the page knows about the service as a whole: whether it responds, how far its log goes, and who the viewer is.

import { ApiError, InterruptedError, allowStaleReads, bodyOf, getJson, request, whenTokenIsRefused } from "./api.js";
import { adjustClock, intervalNumber, now } from "./format.js";
import { forgetToken, storedToken } from "./token.js";
import { LogWatch } from "./watch.js";

const CALLER_INTERVAL_MS = 30_000;
const CLUSTER_INTERVAL_MS = 10_000;
const UNREACHABLE_MS = 5000;

export const service = {
  /** @type {"connecting" | "live" | "leaderless" | "lost" | "signedOut"} */
  state: "connecting",
  /** When the node last responded. */
  seenAt: -1,
  /** The index at which the log ends. */
  index: -1,
  /** The response of `GET /whoami`. */
  caller: undefined,
  /** The response of `GET /cluster`, for administrators. */
  cluster: undefined,
};

const RIGHTS = {
  read: ["read"],
  trigger: ["trigger"],
  operate: ["read", "trigger", "operate"],
  admin: ["read", "trigger", "operate", "admin"],
};

export const isDisconnected = (state = service.state) => state === "lost" || state === "signedOut";

export const isExternal = () => !service.caller?.Internal;

/** A role's patterns have only letters, digits and `._-*`. A role without any covers all jobs. */
const covers = (patterns, job) =>
  !patterns.length ||
  patterns.some((pattern) => new RegExp(`^${pattern.replaceAll(".", "\\.").replaceAll("*", ".*")}$`).test(job));

/** Whether the viewer has this right to the job. Without a job: whether it has the right to any. */
export function may(right, job) {
  if (isExternal()) return false;
  const { Role: role, Jobs: jobs, Reads: reads } = service.caller;
  const patterns = right === "read" && reads ? reads : RIGHTS[role]?.includes(right) && jobs;
  return Boolean(patterns) && (!job || covers(patterns, job));
}

/** The same for something that external callers may do with a public job too. */
export const mayUse = (right, job) => isExternal() || may(right, job);

export const canSignIn = () => service.caller?.SignIn && !may("admin") && !storedToken();

export const isUnreachable = (member) =>
  member.Name !== service.cluster.Leader && !(member.LastContactMs >= 0 && member.LastContactMs < UNREACHABLE_MS);

/**
 * Dispatches "redraw" and "refresh" for the router, "refresh" also for a new `state`, "changed" for a new `index`,
 * "identified" as soon as `service.caller` is set, "forgotten" when the token and that caller are gone, and then
 * "expired" if that is because the service has stopped accepting the token. "reconnected" ends a disconnection.
 */
export const signals = new EventTarget();

/** Draws the view again from the data that it has. */
export const redraw = () => signals.dispatchEvent(new Event("redraw"));

/** Reads the view's data again, as after an action. */
export const refresh = () => signals.dispatchEvent(new Event("refresh"));

/** Who the service takes the holder of this token for. */
export const identify = async (token) => bodyOf(await request("GET", "whoami", { token }));

let checked = { token: undefined, callerAt: 0, clusterInterval: undefined };
let isIdentifying = false;

/** False just after the viewer has signed in or out, while `service.caller` is still the previous one. */
export const isCallerCurrent = () => storedToken() === checked.token;

let tokenInUse = storedToken();

/** Forgets the caller if its token was removed or replaced, here or in another tab. This needs no request. */
function followToken() {
  const former = tokenInUse;
  tokenInUse = storedToken();
  if (!former || former === tokenInUse) return;
  Object.assign(service, { caller: undefined, cluster: undefined });
  checked.token = undefined;
  signals.dispatchEvent(new Event("forgotten"));
}

export function signOut() {
  forgetToken();
  followToken();
  refresh();
}

addEventListener("storage", followToken);
whenTokenIsRefused(() => {
  signOut();
  signals.dispatchEvent(new Event("expired"));
});

async function updateCaller() {
  const token = storedToken();
  if (isIdentifying || (token === checked.token && performance.now() < checked.callerAt + CALLER_INTERVAL_MS)) return;
  isIdentifying = true;
  try {
    service.caller = await identify(token);
    checked = { token, callerAt: performance.now(), clusterInterval: undefined };
    signals.dispatchEvent(new Event("identified"));
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
  } finally {
    isIdentifying = false;
  }
}

/** Makes the next update ask who the viewer is. */
export function doubtCaller() {
  checked.callerAt = -Infinity;
}

async function updateCluster() {
  if (!may("admin")) service.cluster = undefined;
  if (!isCallerCurrent()) return;
  if (!may("admin") || checked.clusterInterval === intervalNumber(CLUSTER_INTERVAL_MS)) return;
  checked.clusterInterval = intervalNumber(CLUSTER_INTERVAL_MS);
  service.cluster = await getJson("cluster").catch((error) => {
    if (error.isRefusal) doubtCaller();
    return error.retryAfterMs || error instanceof InterruptedError ? service.cluster : undefined;
  });
  redraw();
}

/** @param {import("./watch.js").Report} report */
function accept({ state, index = service.index, date }) {
  if (isDisconnected(state)) doubtCaller();
  else {
    adjustClock(date);
    service.seenAt = now();
  }
  if (state === service.state && index === service.index) return;
  const isNewState = state !== service.state;
  if (isNewState) checked.clusterInterval = undefined;
  if (isDisconnected() && !isDisconnected(state)) signals.dispatchEvent(new Event("reconnected"));
  Object.assign(service, { state, index });
  allowStaleReads(state === "leaderless");
  signals.dispatchEvent(new Event(isNewState ? "refresh" : "changed"));
}

const watch = new LogWatch(accept, doubtCaller);

/** Asks for the parts of `service` that are due. A visible tab calls it every second. */
export async function updateService() {
  followToken();
  watch.resume();
  if (isDisconnected()) return;
  await updateCaller();
  if (service.state !== "connecting") updateCluster();
}

/** Ends the wait for changes, until the next update. Meanwhile the page cannot know that the service is live. */
export function pauseService() {
  watch.pause();
  if (service.state === "live") service.state = "connecting";
}
