// Shows the `data-tip` of the element under the pointer.

const MARGIN = 8;

export function enableTooltips() {
  const tip = document.getElementById("tooltip");
  const hide = () => (tip.hidden = true);
  document.addEventListener("pointermove", (event) => {
    const text = event.target.closest?.("[data-tip]")?.dataset.tip;
    tip.hidden = !text;
    if (!text) return;
    tip.textContent = text;
    const { width, height } = tip.getBoundingClientRect();
    const left = Math.min(event.clientX - width / 2, document.documentElement.clientWidth - width - MARGIN);
    const above = event.clientY - height - 2 * MARGIN;
    tip.style.translate = `${Math.max(MARGIN, left)}px ${above > 0 ? above : event.clientY + 3 * MARGIN}px`;
  });
  for (const type of ["scroll", "keydown", "hashchange"]) addEventListener(type, hide);
  document.documentElement.addEventListener("pointerleave", hide);
}
