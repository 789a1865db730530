// The site's search. It replaces the theme's worker, which knows no phrases or plurals, and finds 4096 for "409".
"use strict";

const [SETUP, READY, QUERY, RESULT] = [0, 1, 2, 3]; // the theme's types of messages
const WORD = /[a-z\d]+/gi;
const PREFIX_WEIGHT = 0.3; // "config" also finds "configuration"
const TYPICAL_WORDS = 150; // in the text of a section

let sections = [];

// Gives "trace", "traces" and "tracing" one form, and likewise "retry" and "retries".
function stem(word) {
  return word
    .toLowerCase()
    .replace(/(?<=...)ie[sd]$/, "y")
    .replace(/(?<=..[^s])s$/, "")
    .replace(/(?<=...)(ing|ed|e)$/, "");
}

function split(text) {
  return (text.match(WORD) ?? []).map(stem);
}

function compare(word, sought) {
  if (word === sought) return 1;
  return word.startsWith(sought) && !/^\d/.test(sought) ? PREFIX_WEIGHT : 0;
}

function countPhrase(words, phrase) {
  let count = 0;
  for (let start = 0; start + phrase.length <= words.length; start++) {
    if (!words[start].startsWith(phrase[0])) continue;
    count += phrase.reduce((weight, sought, i) => weight && weight * compare(words[start + i], sought), 1);
  }
  return count;
}

// The heading counts most, especially a short one. Then comes the page's row in the index, and last the text.
function rate({ words }, phrase) {
  const inTitle = Math.min(1, countPhrase(words.title, phrase));
  const inSummary = Math.min(1, countPhrase(words.summary, phrase));
  const inText = countPhrase(words.text, phrase);
  const shareOfTitle = inTitle && phrase.length / words.title.length;
  return 2 * inTitle * (1 + shareOfTitle) + 2 * inSummary + inText / (inText + 0.5 + words.text.length / TYPICAL_WORDS);
}

// Adds up the ratings for each word and each pair of adjacent words. Rare ones count more.
function rank(query) {
  const phrases = [...query.map((word) => [word]), ...query.slice(1).map((word, i) => [query[i], word])];
  const hits = sections.map((section) => ({ section, score: 0, matches: 0 }));
  for (const phrase of phrases) {
    const ratings = sections.map((section) => rate(section, phrase));
    const rarity = Math.log(1 + sections.length / (1 + ratings.filter(Boolean).length));
    hits.forEach((hit, i) => {
      hit.score += rarity * ratings[i];
      hit.matches += ratings[i] > 0 ? rarity : 0;
    });
  }
  for (const hit of hits) hit.score *= hit.matches ** 2;
  return hits.sort((a, b) => b.score - a.score);
}

// The theme inserts titles and texts as HTML.
function present({ section, score }, query) {
  const mark = (text) =>
    text.replace(/([&<>])|[a-z\d]+/gi, (found, special) => {
      if (special) return `&#${special.charCodeAt(0)};`;
      return query.some((sought) => compare(stem(found), sought)) ? `<mark>${found}</mark>` : found;
    });
  const teaser = section.text.split(/\s+/, 80).join(" ");
  return { location: section.location, title: mark(section.title), text: mark(teaser), score, terms: {} };
}

// Returns a list of results for each page. The theme needs the top of the page in each list.
// That top says what the whole page is about, so it counts along with the best section.
function search(query) {
  const hits = rank(query);
  return hits
    .filter((hit) => !hit.section.location.includes("#"))
    .map((top) => {
      const prefix = `${top.section.location}#`;
      const found = hits.filter((hit) => hit === top || (hit.score > 0 && hit.section.location.startsWith(prefix)));
      return { found, score: found[0].score + top.score / 2 };
    })
    .filter((page) => page.score > 0)
    .sort((a, b) => b.score - a.score)
    .map((page) => page.found.map((hit) => present(hit, query)));
}

addEventListener("message", ({ data: { type, data } }) => {
  if (type === SETUP) {
    sections = data.docs.map((doc) => ({
      ...doc,
      words: { title: split(doc.title), summary: split(doc.summary), text: split(doc.text) },
    }));
    postMessage({ type: READY });
  } else if (type === QUERY) {
    postMessage({ type: RESULT, data: { items: search(split(data)) } });
  }
});
