// ---- elements: whatever a server says is text ----

// Replaces control and formatting characters, such as right-to-left marks, which could make one key look like another.
// Keeps a joiner or non-joiner after a character outside ASCII, because Persian and Indic scripts need those.
const printable = text => text.replace(/(?!(?<=\P{ASCII})[\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, "?");

function element(name, text, className) {
  const made = document.createElement(name);
  if (text !== undefined) made.textContent = text;
  if (className) made.className = className;
  return made;
}

function svg(name, attributes) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const key in attributes) made.setAttribute(key, attributes[key]);
  return made;
}

function at(id) { return document.getElementById(id); }

function words(text) { return text.replaceAll("_", " "); }
