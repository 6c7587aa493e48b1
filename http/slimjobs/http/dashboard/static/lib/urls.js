// The URLs of the views. Those of jobs begin with `#/`, the others do not, so a job may be called `runs`.

/** "?a=1", without the parameters that are null or empty. One with a list of values is repeated. */
export function queryString(parameters = {}) {
  const given = Object.entries(parameters)
    .flatMap(([name, values]) => [values].flat().map((value) => [name, value]))
    .filter(([, value]) => value != null && value !== "");
  return given.length ? `?${new URLSearchParams(given)}` : "";
}

export const jobUrl = (job, query) => `#/${job}${queryString(query)}`;
export const runUrl = (job, id) => (job ? `#/${job}/${id}` : `#runs/${id}`);
export const scheduleUrl = (job, id) => `#/${job}/schedules/${id}`;
export const changesUrl = (query) => `#changes${queryString(query)}`;

/** Programs and chat clients encode the `@` and `+` of an alias. A wrong encoding stays, and then finds no view. */
function decodePath(path) {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}

/** @returns {{path: string, query: Record<string, string>}} */
export function currentUrl() {
  const [, path, query] = location.hash.match(/^#?([^?]*)\??(.*)$/s);
  return { path: decodePath(path), query: Object.fromEntries(new URLSearchParams(query)) };
}

/** A list of several jobs' runs keeps the patterns of the page that links to it. */
export const runsUrl = (query) => `#runs${queryString({ jobs: query?.job ? null : currentUrl().query.jobs, ...query })}`;

/** The current URL with these parameters changed. */
export function urlWith(changes) {
  const { path, query } = currentUrl();
  return `#${path || "/"}${queryString({ ...query, ...changes })}`;
}

/** Returns a test of whether the URL is still the present one. A late response must not disturb the next view. */
export function rememberUrl() {
  const { hash } = location;
  return () => location.hash === hash;
}

export function navigate(url) {
  location.hash = url;
}
