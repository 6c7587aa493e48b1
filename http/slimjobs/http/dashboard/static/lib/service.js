// What the page knows about the service as a whole: whether it responds, how far its log goes, and who the viewer is.
//
// The page polls instead of holding a stream of events: a browser has only six connections for all tabs of an origin.

import { ApiError, allowStaleReads, bodyOf, getJson, request } from "./api.js";
import { adjustClock, now } from "./format.js";
import { forgetToken, storedToken } from "./token.js";

const LEADER_TIMEOUT_MS = 3000;
const NODE_TIMEOUT_MS = 4000;
const CALLER_INTERVAL_MS = 30_000;
const CLUSTER_INTERVAL_MS = 5000;
const UNREACHABLE_MS = 5000;

/** The highest index that the API takes. For an earlier one, the node would read a page of its log at every poll. */
const AFTER_ALL_EVENTS = 999_999_999_999_999;

export const service = {
  /** @type {"connecting" | "live" | "leaderless" | "lost"} */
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

export const isExternal = () => !service.caller?.Internal;

/** Whether the viewer's role has this right, to all jobs that it sees. Older nodes know only administrators. */
export const may = (right) => !isExternal() && Boolean(RIGHTS[service.caller.Role ?? "admin"]?.includes(right));

/** The same for something that external callers may do with a public job too. */
export const mayUse = (right) => isExternal() || may(right);

export const canSignIn = () => service.caller.SignIn && !may("admin") && !storedToken();

export const isUnreachable = (member) =>
  member.Name !== service.cluster.Leader && !(member.LastContactMs >= 0 && member.LastContactMs < UNREACHABLE_MS);

/**
 * Dispatches "redraw" and "refresh" for the router, "identified" as soon as `service.caller` is set, and "expired" when
 * the service stops accepting the token.
 */
export const signals = new EventTarget();

/** Draws the view again from the data that it has. */
export const redraw = () => signals.dispatchEvent(new Event("redraw"));

/** Reads the view's data again, as after an action. */
export const refresh = () => signals.dispatchEvent(new Event("refresh"));

/** Who the service takes the holder of this token for. */
export const identify = async (token) => bodyOf(await request("GET", "whoami", { token }));

let checked = { token: undefined, callerAt: 0, clusterAt: 0 };

async function updateCaller() {
  const token = storedToken();
  if (token === checked.token && performance.now() < checked.callerAt + CALLER_INTERVAL_MS) return;
  let caller = await identify(token);
  if (caller.TokenRefused) {
    if (token === storedToken()) forgetToken();
    signals.dispatchEvent(new Event("expired"));
    caller = await identify(null);
  }
  service.caller = caller;
  checked = { token: storedToken(), callerAt: performance.now(), clusterAt: -Infinity };
  signals.dispatchEvent(new Event("identified"));
}

/** Makes the next poll ask who the viewer is. */
export function doubtCaller() {
  checked.callerAt = -Infinity;
}

/** The cheapest route that gives the viewer the log's index. */
function indexRoute() {
  if (mayUse("read")) return ["events", { from: AFTER_ALL_EVENTS }];
  return may("trigger") ? ["jobs/status", { rows: 0 }] : ["ready", {}];
}

async function logIndex(consistency, timeoutMs) {
  const [path, parameters] = indexRoute();
  const query = { ...parameters, consistency };
  const response = await request("HEAD", path, { query, signal: AbortSignal.timeout(timeoutMs) });
  adjustClock(response.headers.get("Date"));
  return Number(response.headers.get("X-SlimFaas-Index"));
}

async function updateCluster() {
  if (!may("admin")) service.cluster = undefined;
  if (!may("admin") || performance.now() < checked.clusterAt + CLUSTER_INTERVAL_MS) return;
  checked.clusterAt = performance.now();
  service.cluster = await getJson("cluster").catch((error) => {
    if (error.isRefusal) doubtCaller();
  });
  redraw();
}

/** Brings `service` up to date. */
export async function pollService() {
  let state = "live";
  try {
    await updateCaller();
    try {
      service.index = await logIndex(null, LEADER_TIMEOUT_MS);
    } catch (error) {
      if (error.status === 429) throw error;
      // A linearizable read needs a leader, a stale one only this node.
      service.index = await logIndex("stale", NODE_TIMEOUT_MS);
      await request("HEAD", "ready", { signal: AbortSignal.timeout(NODE_TIMEOUT_MS) }).catch((unready) => {
        if (unready.status !== 503) throw unready;
        state = "leaderless";
      });
    }
    service.seenAt = now();
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.status === 429) return;
    state = "lost";
    doubtCaller();
  }
  if (state !== service.state) checked.clusterAt = -Infinity;
  service.state = state;
  allowStaleReads(state === "leaderless");
  if (state !== "lost") updateCluster();
}
