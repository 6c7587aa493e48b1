// Keeps an update of the page from surprising the viewer who has just pressed a button.
//
// "Pause" turns into "Resume", or a dismissed line makes way for the next one. The second half of a slow double click
// must not press that button, and the keyboard's focus must not be lost with the old one.

/** Longer than any double click. The browser itself counts only clicks that are about 500 ms apart. */
const REST_MS = 1500;

/** @type {{name: string, at: number, find: () => Element | null} | undefined} The latest press of a button. */
let press;

/** @param {Element} button */
const nameOf = (button) => button.ariaLabel ?? button.textContent ?? "";

/** @type {Set<Element>} */
const resting = new Set();

document.addEventListener(
  "click",
  (event) => {
    const button = /** @type {Element} */ (event.target).closest("button");
    if (button && resting.has(button)) {
      event.preventDefault();
      event.stopPropagation();
      return;
    }
    const { clientX: x, clientY: y, detail: clicks } = event;
    const find = () => (clicks ? document.elementFromPoint(x, y) : document.activeElement);
    press = button?.closest("main") ? { name: nameOf(button), at: performance.now(), find } : undefined;
  },
  { capture: true },
);

/** Disables for a moment the button that has taken the place of the one that was just pressed. */
export function restReplacedButton() {
  const remainingMs = press ? press.at + REST_MS - performance.now() : 0;
  const button = remainingMs > 0 && press?.find()?.closest("main button");
  // A button that is really disabled would lose the focus.
  if (!button || nameOf(button) === press?.name || button.ariaDisabled) return;
  button.ariaDisabled = "true";
  if (resting.has(button)) return;
  resting.add(button);
  setTimeout(() => {
    resting.delete(button);
    button.ariaDisabled = null;
  }, remainingMs);
}

/**
 * Makes a change. If that removes the element with the focus, the heading of its card or of the page gets the focus.
 *
 * @param {() => void} change
 */
export function keepingFocus(change) {
  const focused = document.activeElement;
  const card = focused?.closest("main .card");
  change();
  if (!focused || focused.isConnected || document.activeElement !== document.body) return;
  const heading = (card?.isConnected && card.querySelector("h2")) || document.querySelector("main h1");
  if (heading instanceof HTMLElement) heading.focus({ preventScroll: true });
}
