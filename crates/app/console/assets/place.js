
// Keeps the reader's place when a form loads its page again, or a refresh replaces a part: the scroll
// position, the focus and the unfolded details. Elements are recognized by their text.
const CONTROL = "button, summary, a, input, select";
const ROW = "tr, [data-row]";
const result = document.getElementById("result");
const pageName = document.querySelector("main").dataset.here.split("?")[0];

function firstText(element) {
  const texts = document.createNodeIterator(element, NodeFilter.SHOW_TEXT, (node) => node.data.trim() !== "");
  return texts.nextNode()?.data.trim();
}

function keyOf(element) {
  // The heading of a section may state what a form changes.
  if (element.matches("section")) return [...element.ownerDocument.querySelectorAll("section")].indexOf(element);
  if (element.matches(ROW)) return element.dataset.row ?? firstText(element);
  const row = element.closest(ROW);
  return `${row ? keyOf(row) : ""} ${element.getAttribute("aria-label") ?? firstText(element) ?? element.id}`;
}

// A button is often gone after its job, so its row and its section stand in for it.
function placeOf(control) {
  return [CONTROL, ROW, "section"].flatMap((selector) => {
    const element = control.closest(selector);
    return element ? { selector, key: keyOf(element), top: element.getBoundingClientRect().top } : [];
  });
}

// Returns the distance by which the place has moved on the screen, or 0 if it is gone.
function refocus(place) {
  for (const { selector, key, top } of place) {
    const distance = (element) => element.getBoundingClientRect().top - top;
    const matches = [...document.querySelectorAll(selector)].filter((element) => keyOf(element) === key);
    const [nearest] = matches.sort((left, right) => Math.abs(distance(left)) - Math.abs(distance(right)));
    if (nearest && selector !== CONTROL) nearest.tabIndex = -1;
    nearest?.focus({ preventScroll: true });
    if (document.activeElement === nearest) return distance(nearest);
  }
  return 0;
}

function unfolded() {
  return [...document.querySelectorAll("main details[open]:not(.allow) > summary")].map(keyOf);
}

function unfold(page, keys) {
  for (const summary of page.querySelectorAll("main summary")) summary.parentElement.open ||= keys.includes(keyOf(summary));
}

function returnTo({ place, open, scrolled }) {
  result.classList.add("floating");
  unfold(document, open);
  scrollTo(0, scrolled);
  const top = scrollY + refocus(place);
  // The end of the page gets room for the result, and for rows that the change has removed.
  document.body.style.minHeight = `${Math.max(document.body.offsetHeight + result.offsetHeight + 64, top + innerHeight)}px`;
  scrollTo(0, top);
  if (document.activeElement === document.body) result.lastElementChild.focus();
  const focused = document.activeElement;
  focused.setAttribute("aria-describedby", "result");
  result.classList.toggle("above", place[0]?.top + 60 > result.getBoundingClientRect().top && !result.contains(focused));
  result.lastElementChild.addEventListener("click", () => {
    result.remove();
    refocus(place);
  });
}

try {
  const before = JSON.parse(sessionStorage.getItem("place"));
  sessionStorage.removeItem("place");
  // A new token is at the top of its page, and is shown only once.
  if (before?.pageName === pageName && result && !document.querySelector(".secret")) returnTo(before);
  document.addEventListener("submit", ({ target, submitter }) => {
    const here = { pageName, place: placeOf(submitter ?? target), open: unfolded(), scrolled: scrollY };
    if (target.method === "post") sessionStorage.setItem("place", JSON.stringify(here));
  });
} catch {
  // In a browser that stores nothing, the page starts at its top, with the result.
}
