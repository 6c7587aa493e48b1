// Creates elements, and brings the document in line with them.
//
// A view builds all its elements anew whenever something changes. `patch` then copies only the differences into the
// document, so that focus, selection, scroll positions and typed text survive. Strings become text, never markup.
// Large parts are `lazy`: they are built only if their data has changed.

import { now } from "./format.js";

const HANDLED_EVENTS = ["click", "change", "input", "submit"];

/** @type {WeakMap<Element, Record<string, Function>>} */
const handlers = new WeakMap();

/** @type {WeakMap<Element, {version: string, children?: () => unknown}>} */
const lazyParts = new WeakMap();

const isPresent = (value) => value != null && value !== false;

function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (name === "on") handlers.set(element, value);
    else if (isPresent(value)) element.setAttribute(name === "key" ? "data-key" : name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter((child) => isPresent(child) && child !== ""));
  return element;
}

/**
 * An HTML element. Attributes and children that are null or false are left out. Two attributes are special:
 * `key` identifies the element among its siblings across updates, and `on` maps event types to handlers, which get the
 * event and the element. The children of an element with `data-unmanaged` are left alone.
 */
export const h = (name, attributes, ...children) => build(document.createElement(name), attributes, children);

/** An SVG element, as `h` makes an HTML one. */
export const svg = (name, attributes, ...children) =>
  build(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);

/**
 * Gives an element further children, which are built only when `render` needs them. It does not if the element in the
 * document was made from inputs with the same JSON, on the same day. So `inputs` must have all that the children show,
 * except the text of `ago`, which is updated in place.
 */
export function lazy(element, inputs, children) {
  lazyParts.set(element, { version: JSON.stringify([inputs, new Date(now()).toDateString()]), children });
  return element;
}

function addLazyChildren(element) {
  const { version, children } = lazyParts.get(element) ?? {};
  if (!children) return;
  build(element, null, [children()]);
  lazyParts.set(element, { version });
}

/** Builds all lazy parts of a node that is new in the document. */
function completed(node) {
  addLazyChildren(node);
  for (let child = node.firstElementChild; child; child = child.nextElementSibling) completed(child);
  return node;
}

/** Makes these the children of an element in the document. */
export const render = (element, ...children) => patchChildren(element, h("div", null, children));

function patch(current, wanted) {
  if (current.nodeType === Node.TEXT_NODE) {
    if (current.data !== wanted.data) current.data = wanted.data;
    return;
  }
  const version = lazyParts.get(wanted)?.version;
  if (version && version === lazyParts.get(current)?.version) return;
  lazyParts.set(current, version && { version });
  addLazyChildren(wanted);
  handlers.set(current, handlers.get(wanted));
  const hasNewValue = current.dataset.value !== wanted.dataset.value || current.defaultValue !== wanted.defaultValue;
  for (const { name } of [...current.attributes]) {
    if (name !== "open" && !wanted.hasAttribute(name)) current.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (current.getAttribute(name) !== value) current.setAttribute(name, value);
  }
  // What the user has typed or chosen stays until the view itself wants another value.
  const { value, checked } = wanted;
  if (!wanted.hasAttribute("data-unmanaged")) patchChildren(current, wanted);
  if (current.type === "checkbox") current.checked = checked;
  else if (hasNewValue && current.value !== value) {
    current.value = value;
    current.setCustomValidity?.("");
  }
}

/** The children by their key, or by their name and their position among the others of that name. */
function childrenByIdentity(parent) {
  const counts = new Map();
  return new Map(
    [...parent.childNodes].map((child) => {
      const name = `${child.nodeName} ${child.dataset?.key ?? ""}`;
      counts.set(name, (counts.get(name) ?? 0) + 1);
      return [`${name} ${counts.get(name)}`, child];
    }),
  );
}

function patchChildren(current, wanted) {
  const existing = childrenByIdentity(current);
  const children = childrenByIdentity(wanted);
  for (const [identity, child] of existing) if (!children.has(identity)) child.remove();
  let next = current.firstChild;
  for (const [identity, child] of children) {
    const kept = existing.get(identity);
    if (kept) patch(kept, child);
    // Moving an element would take the focus from it, so the ones before it make way instead.
    while (kept !== next && kept?.contains(document.activeElement)) {
      const displaced = next;
      next = next.nextSibling;
      displaced.remove();
    }
    if (kept && kept === next) next = next.nextSibling;
    else current.insertBefore(kept ?? completed(child), next);
  }
}

for (const type of HANDLED_EVENTS) {
  document.addEventListener(type, (event) => {
    if (type === "submit") event.preventDefault();
    for (const element of event.composedPath()) handlers.get(element)?.[type]?.(event, element);
  });
}

// The second click of a double click on a button would hit whatever the first one has put in its place.
let beganOnButton = false;
document.addEventListener(
  "click",
  (event) => {
    if (event.detail <= 1) beganOnButton = Boolean(event.target.closest("button"));
    else if (beganOnButton) {
      event.preventDefault();
      event.stopPropagation();
    }
  },
  { capture: true },
);
