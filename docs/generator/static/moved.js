// Follows a link to a section that has moved to another page.
//
// Its old page keeps the anchor, directly before a link to the new place: `<a id="keys"></a>[Keys](other.md#keys)`.
// A reader of the Markdown files clicks that link. Here the browser does.
"use strict";

function followMovedSection() {
  const anchor = document.getElementById(location.hash.slice(1));
  const link = anchor?.nextSibling;
  if (anchor instanceof HTMLAnchorElement && link instanceof HTMLAnchorElement) location.replace(link.href);
}

window.addEventListener("hashchange", followMovedSection);
followMovedSection();
