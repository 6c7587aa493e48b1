// Shows one page of a list that the dashboard has loaded whole. The page's number is in the URL.

import { h } from "../lib/dom.js";
import { number } from "../lib/format.js";
import { redraw } from "../lib/service.js";
import { currentUrl, urlWith } from "../lib/urls.js";

/**
 * Changes parameters of the URL that the view reads whenever it is drawn. The view keeps its data, and the browser's
 * history gets no new entry.
 *
 * @param {Record<string, string | number | null>} changes
 */
export function changeQuery(changes) {
  history.replaceState(history.state, "", urlWith(changes));
  redraw();
}

/**
 * @template T
 * @typedef {object} Page
 * @property {T[]} items
 * @property {string} parameter the one in the URL that has its number
 * @property {number} current its number, from 1
 * @property {number} size how many items a full page has
 * @property {number} total how many items all pages have
 */

/**
 * The page that the URL asks for, or the nearest one that exists.
 *
 * @template T
 * @param {T[]} all
 * @param {number} size
 * @param {string} parameter
 * @returns {Page<T>}
 */
export function pageOf(all, size, parameter) {
  const wanted = Math.trunc(Number(currentUrl().query[parameter])) || 1;
  const current = Math.max(1, Math.min(wanted, Math.ceil(all.length / size)));
  return { items: all.slice((current - 1) * size, current * size), parameter, current, size, total: all.length };
}

/**
 * "21 to 40 of 200" with buttons, unless there is only one page.
 *
 * @param {Page<unknown>} page
 * @param {string} noun what the list has, in the plural
 * @param {{open: (page: number) => void, hasNext: boolean}} [cursors] for a list that the node pages by cursors
 */
export function pageButtons({ items, parameter, current, size, total }, noun, cursors) {
  if (total <= size && current === 1) return null;
  const skipped = (current - 1) * size;
  /** @type {(text: string, to: number, exists: boolean) => HTMLElement} */
  const step = (text, to, exists) => {
    /** @type {(event: Event, element: HTMLElement) => void} */
    const click = (_, element) => {
      if (!exists) return;
      const list = element.closest("details, section");
      if (cursors) cursors.open(to);
      else changeQuery({ [parameter]: to > 1 ? to : null });
      if (list && list.getBoundingClientRect().top < 0) list.scrollIntoView();
    };
    // A button that is really disabled would lose the focus.
    return h("button", { type: "button", key: text, "aria-disabled": !exists && "true", on: { click } }, text);
  };
  return h(
    "nav",
    { class: "pager", "aria-label": `Pages of ${noun}` },
    h("span", { class: "quiet" }, `${number(skipped + 1)} to ${number(skipped + items.length)} of ${number(total)}`),
    step("Previous", current - 1, current > 1),
    step("Next", current + 1, cursors?.hasNext ?? skipped + size < total),
  );
}
