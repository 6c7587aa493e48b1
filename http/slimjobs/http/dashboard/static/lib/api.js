// Requests to the REST API. Paths are relative to the page, so it works behind a path prefix.

import { INTERRUPTED, timeoutSignal } from "./timeout.js";
import { storedToken } from "./token.js";
import { queryString } from "./urls.js";

const READ_TIMEOUT_MS = 10_000;
const WRITE_TIMEOUT_MS = 40_000;
const MAX_COPIES = 16;
const NOT_MODIFIED = 304;

/**
 * A request that did not succeed. `status` is 0 without a response from a node. `problem` is the problem document,
 * and `errors` its errors by field. `retryAfterMs` is set if the node is there but busy.
 */
export class ApiError extends Error {
  constructor(status, message, errors = [], retryAfterMs = 0, problem = {}) {
    super(message);
    this.status = status;
    this.errors = errors;
    this.retryAfterMs = retryAfterMs;
    this.problem = problem;
  }

  /** Whether the same request would get the same response. */
  get isRefusal() {
    return this.status >= 400 && this.status < 500 && this.status !== 408 && this.status !== 429;
  }
}

export const SESSION_ENDED = "The proxy refuses access. Your session has probably ended: reload the page to sign in.";

/** A proxy asks the viewer to sign in. A node never redirects, and refuses with a problem document. */
export class SignedOutError extends ApiError {
  constructor() {
    super(403, SESSION_ENDED);
  }
}

/** No node has responded. `cause` is empty, or such as ": a gateway reports the error 502". */
class UnreachableError extends ApiError {
  constructor(cause = "") {
    super(0, `The service does not respond${cause}.`);
    this.pastMessage = `The service did not respond${cause}.`;
  }
}

/** Whether the error only says that the page is disconnected, so that it is outdated once the page is live again. */
export const isDisconnection = (error) => error instanceof UnreachableError || error instanceof SignedOutError;

/** A request timed out while the page was blocked or suspended. */
export class InterruptedError extends ApiError {
  constructor() {
    super(0, "The browser was busy or asleep, and did not get the response.");
  }
}

/** The token of a request is gone, so the response must not be shown. */
class TokenGoneError extends ApiError {
  constructor() {
    super(0, "You were signed out before the service responded. If you had asked for a change, check its outcome.");
  }
}

/** @param {string | null} token the one that was stored when the request began */
function requireToken(token) {
  if (token && token !== storedToken()) throw new TokenGoneError();
}

/** The error for a request that ended without its whole response. */
const unanswered = (signal, error) => (signal?.reason === INTERRUPTED ? new InterruptedError() : error);

/** For each response: its `signal`, which also ends the reading of its body, and the `viewerToken` at its request. */
const requestOf = new WeakMap();

let onTokenRefused;

/** Sets what happens when a read shows that the stored token no longer counts. It must forget the token. */
export function whenTokenIsRefused(handler) {
  onTokenRefused = handler;
}

let readsAreStale = false;

/** While there is no leader, reads ask for this node's own state, which may be behind. */
export function allowStaleReads(isAllowed) {
  readsAreStale = isAllowed;
}

/** Gateways send problem documents too, and their 503 does not mean that nothing was done. */
const isFromNode = (response, problem) =>
  response.headers.has("X-SlimFaas-Index") || String(problem?.type).startsWith("urn:slimjobs:problem:");

/** The response if it is a success. Throws ApiError. A `signal` of null means no timeout. */
export async function request(method, path, { query, body, headers, token = storedToken(), signal, redirect } = {}) {
  const limit = signal === undefined ? timeoutSignal(READ_TIMEOUT_MS) : signal;
  const viewerToken = storedToken();
  let response;
  try {
    response = await fetch(path + queryString(query), {
      method,
      body,
      headers: { ...headers, ...(token && { Authorization: `Bearer ${token}` }) },
      cache: "no-store",
      redirect,
      signal: limit,
    });
  } catch {
    throw unanswered(limit, new UnreachableError());
  }
  // A node serves such a read as if it had no token. Its empty lists would pass for those of the token's holder.
  const isTokenRefused = method === "GET" && response.headers.get("WWW-Authenticate")?.includes("invalid_token");
  if (isTokenRefused && token && token === storedToken()) onTokenRefused();
  requireToken(viewerToken);
  requestOf.set(response, { signal: limit, viewerToken });
  if (response.ok || response.status === NOT_MODIFIED) return response;
  const problem = await response.json().catch(() => null);
  requireToken(viewerToken);
  if (response.type === "opaqueredirect" || (!problem?.detail && [401, 403].includes(response.status)))
    throw new SignedOutError();
  if (response.status >= 500 && !isFromNode(response, problem))
    throw new UnreachableError(`: a gateway reports the error ${response.status}`);
  const message = problem?.detail ?? `The response was ${response.status}.`;
  const retryAfterMs = (problem && 1000 * response.headers.get("Retry-After")) || 0;
  throw new ApiError(response.status, message, problem?.errors, retryAfterMs, problem ?? {});
}

/** A GET of the service's state. */
export const read = (path, query, signal, headers) =>
  request("GET", path, { query: { ...query, consistency: readsAreStale ? "stale" : null }, signal, headers });

/** Keeps the digits of a whole number that JavaScript would round, such as the id of a node. */
const keepDigits = (_, value, context) =>
  Number.isInteger(value) && !Number.isSafeInteger(value) ? (context?.source ?? value) : value;

/** The body of a response as "json", "text" or "blob". Throws ApiError if it breaks off or is invalid. */
export async function bodyOf(response, form = "json") {
  const { signal, viewerToken } = requestOf.get(response);
  const body = await response[form === "json" ? "text" : form]().catch(() => {
    throw unanswered(signal, new ApiError(0, "The response broke off, or took too long to arrive."));
  });
  requireToken(viewerToken);
  try {
    return form === "json" ? JSON.parse(body, /\d{16}/.test(body) ? keepDigits : undefined) : body;
  } catch {
    throw new ApiError(0, "The response is not valid JSON.");
  }
}

/** The latest responses that had an ETag. The browser's own cache would write private data to the disk. */
const copies = new Map();

/** The JSON at a path, which is transferred only if it has changed. Callers share the result, and must not change it. */
export async function getJson(path, query) {
  const key = `${storedToken()} ${path}${queryString(query)}`;
  const copy = copies.get(key);
  const response = await read(path, query, undefined, copy && { "If-None-Match": copy.etag });
  const etag = response.headers.get("ETag");
  const value = response.status === NOT_MODIFIED ? copy.value : await bodyOf(response);
  copies.delete(key);
  if (etag) copies.set(key, { etag, value });
  if (copies.size > MAX_COPIES) copies.delete(copies.keys().next().value);
  return value;
}

/** The periods that the history lacks, as a response names them. The one before its beginning is from 0. */
function gapsOf({ headers }) {
  const periods = headers.get("X-SlimFaas-History-Gaps") ?? `0-${headers.get("X-SlimFaas-History-From") ?? 0}`;
  const lost = headers.get("X-SlimFaas-History-Lost") ?? "0-0";
  return `${periods},${lost}`
    .split(",")
    .map((period) => period.split("-").map(Number))
    .map(([from, to]) => ({ from, to }))
    .filter(({ from, to }) => from < to);
}

/** One page of a list from the history, the cursor of the next if there is one, and the gaps in the history. */
export async function getPage(path, query, signal) {
  const response = await read(path, query, signal);
  const next = response.headers.get("Link")?.match(/[?&]continue=([^&>]+)/)?.[1];
  return { items: await bodyOf(response), next: next && decodeURIComponent(next), gaps: gapsOf(response) };
}

const lacksRoute = (error) =>
  error.status === 405 || (error.status === 404 && error.message.includes("path does not exist"));
const lacksParameter = (error) => error.status === 400 && error.message.includes("unknown parameter '");

const OLDER_NODE =
  "An older node has responded, which cannot show this. That is normal during an upgrade, and the page keeps trying.";

/**
 * A release that lacks a route or a parameter refuses the request. Another node may accept it, so the error that
 * replaces the refusal is a temporary one: a source keeps its value, and reads again.
 *
 * @returns {never}
 */
function explainOlderNode(error) {
  throw lacksRoute(error) || lacksParameter(error) ? new ApiError(503, OLDER_NODE) : error;
}

/** `getJson` and `getPage` for a route or a parameter that older nodes lack. */
export const getNewJson = (path, query) => getJson(path, query).catch(explainOlderNode);
export const getNewPage = (path, query, signal) => getPage(path, query, signal).catch(explainOlderNode);

/** Asks for a list or a dry run with its `Version`. An older node gives it without one. */
export const withVersion = (ask, query) =>
  ask({ ...query, withVersion: true }).catch((error) => {
    if (!lacksParameter(error)) throw error;
    return ask(query);
  });

export const getWithVersion = (path, query) => withVersion((all) => getJson(path, all), query).catch(explainOlderNode);

/** Whether a request with `ifVersion` was refused because what it acts on has changed. */
export const hasChanged = (error) => error.problem.type === "urn:slimjobs:problem:changed";

/** Whether it was refused because a node is too old to check that. */
export const cannotCheck = (error) =>
  lacksParameter(error) || (error.status === 409 && error.message.includes("required for conditional requests"));

const write = (method, path, { query, body, headers } = {}) =>
  request(method, path, {
    query,
    body: body && JSON.stringify(body),
    headers: { ...(body && { "Content-Type": "application/json" }), ...headers },
    signal: timeoutSignal(WRITE_TIMEOUT_MS),
  });

/** A POST that only says what would happen. Returns its JSON. */
export const dryRun = async (path, options) => bodyOf(await write("POST", path, options));

/** A request that changes something. Returns its JSON, if it has any. */
export async function send(method, path, options) {
  try {
    const response = await write(method, path, options);
    return response.status === 204 ? null : await bodyOf(response);
  } catch (error) {
    if (error.status !== 0 || error instanceof TokenGoneError) throw error;
    // This message stays when the service is back, since the viewer must still check the outcome.
    throw new ApiError(0, `${error.pastMessage ?? error.message} The request may or may not have been carried out.`);
  }
}

/** The service keeps a generated key for 10 minutes. The other half is a margin for a request that is delayed. */
const REPEAT_MINUTES = 5;
const CHECK_FIRST = "An earlier try may have gone through. Check that before you try again, or it may be done twice.";

/** For each request that is under way or whose outcome is unknown: its key, its tries, and until when it is safe. */
const openKeys = new Map();

export const isOutcomeUnknown = (error) => [0, 500, 504].includes(error.status);

/**
 * A POST that creates something. Until it has succeeded, repeating it uses the same key, so it takes effect once.
 * The viewer may have meant the repetition as a new request, so the result then has a `remark` for the message.
 * If no key protects a repetition, it is refused once, with a warning.
 */
export async function create(path, { query, body } = {}) {
  const identity = JSON.stringify([path, query, body]);
  const earlier = openKeys.get(identity);
  if (earlier && Date.now() >= earlier.until) {
    openKeys.delete(identity);
    throw new ApiError(0, CHECK_FIRST);
  }
  // `crypto.randomUUID` exists only on HTTPS and localhost.
  const key = earlier?.key ?? `slimjobs-retry-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;
  const open = earlier ?? { key, until: Date.now() + REPEAT_MINUTES * 60_000, tries: 0 };
  open.tries += 1;
  openKeys.set(identity, open);
  try {
    const response = await write("POST", path, { query, body, headers: { "Idempotency-Key": key } }).catch((error) => {
      // Another try may have used the key, and then one without it would be a duplicate.
      if (open.tries > 1 || error.problem.type !== "urn:slimjobs:problem:too-many-keys") throw error;
      open.until = 0;
      return write("POST", path, { query, body });
    });
    const created = await bodyOf(response);
    openKeys.delete(identity);
    const isReplayed = response.headers.has("Idempotent-Replayed");
    return { ...created, remark: isReplayed && "An earlier try had already gone through, so it was not repeated. " };
  } catch (error) {
    if (error instanceof TokenGoneError) throw error;
    if (!isOutcomeUnknown(error)) {
      if (open.tries === 1) openKeys.delete(identity);
      else error.message += " An earlier try may have gone through.";
      throw error;
    }
    const advice = open.until ? "Try again now: it will not be done twice." : "Check whether it was done.";
    throw new ApiError(error.status, `The service did not confirm this. ${advice}`);
  }
}

/** Saves a response as a file. A plain link would not carry the token, and would save an incomplete export. */
export async function download(path, query, name) {
  const url = URL.createObjectURL(await bodyOf(await read(path, query, null), "blob"));
  Object.assign(document.createElement("a"), { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
