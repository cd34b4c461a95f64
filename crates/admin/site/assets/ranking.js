// Ranks the sections of the manual for a query. The manual is small enough to be scanned for each
// query, so there is no index, and a part of a key or of a Chinese sentence matches like a word.

/**
 * @typedef {object} Section
 * @property {string} address
 * @property {string} page The title of the page.
 * @property {string} heading Empty for the text before the first heading.
 * @property {string[]} blocks Paragraphs, list items, table rows and lines of code.
 * @property {boolean} isInternal The page is for developers of Troika.
 *
 * @typedef {{ section: Section, excerpt: string }} Hit
 * @typedef {object} Searchable
 * @property {Section} section
 * @property {string} page
 * @property {string} heading
 * @property {string} text
 * @property {string} words The words of heading and text, with one space around each.
 * @property {string[]} cells
 *
 * @typedef {{ text: string, pattern: RegExp, weight: number }} Term
 */

const HITS_MAX = 20;
const TERMS_MAX = 32;
const EXCERPT_LENGTH = 180;
/** The share of the query that a section needs. A pasted error has names that no page has. */
const COVERAGE_MIN = 0.5;
/** A section of this many characters is neither favoured nor penalized for its length. */
const USUAL_LENGTH = 1200;
/** Each further hit on one page counts less, so that the list of commands cannot fill the results. */
const REPEAT_FACTOR = 0.85;
/** A query of this many words may be a pasted error. */
const PASTED_WORDS_MIN = 5;
const PASTED_WORDS_MAX = 64;
/** A section quotes a pasted error if it has this many of its words in a row. */
const QUOTE_WORDS = 3;
/** What a quote adds to the score if no other section has it. */
const QUOTE_SCORE = 0.5;

const IPV4 = /\b\d+(\.\d+){3}\b/g;
/** How a question begins. These words are rare in the manual, so they would outweigh its subject. */
const QUESTION = /^(how (to|(do|can) (i|you|we))|what is|如何|怎么样?|怎样|什么是) ?(?=.)/;
const HAN = /\p{Script=Han}/u;

/**
 * Chinese has no spaces, so each pair of neighbouring characters is a term.
 * @param {string} query in lower case
 */
function split(query) {
  // The manual's titles have the nouns.
  const joined = query.replace(/\b(back up|fail over)\b/g, (verb) => verb.replace(' ', ''));
  const words = joined.match(/\p{Script=Han}+|-*[a-z0-9][\w-]*/gu) ?? [];
  const terms = words.flatMap((word) => {
    if (!HAN.test(word)) return [word.replace(/(?<=^[a-z]{3,}[^s])s$/, '')];
    return word.length < 3 ? [word] : [...word.slice(1)].map((_, at) => word.slice(at, at + 2));
  });
  return [...new Set(terms)].slice(0, TERMS_MAX);
}

/**
 * The name of a class or a host is one word.
 * @param {string} text
 */
function wordsOf(text) {
  return text.match(/\w+(\.\w+)*/g) ?? [];
}

/**
 * A short term must begin a word: `port` is not found in `import`. A long one can be part of a
 * name such as `producerFlowControl`.
 * @param {string} term has no character that is special in a pattern
 */
function source(term) {
  return term.length < 7 && !HAN.test(term) ? `(?<![a-z0-9])${term}` : term;
}

/**
 * Matches the terms of a query in a text.
 * @param {string} query
 */
export function highlighter(query) {
  const terms = split(query.toLowerCase()).sort((a, b) => b.length - a.length);
  return new RegExp(`((?:${terms.map(source).join('|')})+)`, 'gi');
}

/**
 * @param {Section} section
 * @returns {Searchable}
 */
export function searchable(section) {
  const [page, heading] = [section.page.toLowerCase(), section.heading.toLowerCase()];
  const text = section.blocks.join('\n').toLowerCase();
  // A pasted line of the log begins with the words in the first cell of the row that explains it.
  const cells = text.match(/^[^\n· ]+ [^\n·]+?(?= · )/gm) ?? [];
  const words = ` ${wordsOf(`${heading} ${text}`).join(' ')} `;
  return { section, page, heading: heading || page, text, words, cells };
}

/**
 * @param {string} text
 * @param {Term} term
 */
function count(text, term) {
  return text.includes(term.text) ? (text.match(term.pattern)?.length ?? 0) : 0;
}

/**
 * A rare term weighs more. One that no section has weighs little, since it cannot tell them apart.
 * @param {string} text
 * @param {Searchable[]} all
 * @returns {Term}
 */
function weighed(text, all) {
  const term = { text, pattern: new RegExp(source(text), 'g'), weight: 1 };
  const sections = all.filter((it) => count(it.heading, term) || count(it.text, term)).length;
  return sections ? { ...term, weight: Math.log(1 + all.length / sections) } : term;
}

/**
 * Zero if the section has too little of the query.
 * @param {Searchable} one
 * @param {Term[]} terms
 * @param {string} phrase
 */
function score(one, terms, phrase) {
  const dilution = 0.5 + (0.5 * one.text.length) / USUAL_LENGTH;
  let [total, found, sum] = [0, 0, 0];
  for (const term of terms) {
    const times = count(one.text, term);
    const titles = (count(one.heading, term) ? 1.5 : 0) + (count(one.page, term) ? 0.5 : 0);
    total += term.weight;
    found += times || titles ? term.weight : 0;
    sum += term.weight * ((2 * times) / (times + dilution) + titles);
  }
  if (found < total * COVERAGE_MIN) return 0;
  const hasPhrase = one.heading.includes(phrase) || one.text.includes(phrase);
  // A row that begins with a key or a flag defines it.
  const isDefinition = one.heading === phrase || `\n${one.text}`.includes(`\n${phrase} `);
  const isExplained = hasPhrase || one.cells.some((cell) => phrase.startsWith(`${cell} `));
  return (sum / total + Number(isExplained) * 2 + Number(isDefinition)) * (found / total) ** 2;
}

/**
 * Scores the sections that quote a pasted error. Class names and the user's own names can be most of its terms, so
 * such a section may have too little of the query for `score`.
 * @param {Searchable[]} all
 * @param {string[]} words of the error
 */
function quoteScores(all, words) {
  /** @type {Map<Searchable, number>} */
  const scores = new Map();
  for (let at = 0; at + QUOTE_WORDS <= words.length; at += 1) {
    const quote = ` ${words.slice(at, at + QUOTE_WORDS).join(' ')} `;
    const quoting = all.filter((one) => one.words.includes(quote));
    for (const one of quoting) scores.set(one, (scores.get(one) ?? 0) + QUOTE_SCORE / quoting.length);
  }
  return scores;
}

/**
 * The part of the best block that begins shortly before the best match.
 * @param {string[]} blocks
 * @param {Term[]} terms
 * @param {string} phrase
 */
function excerpt(blocks, terms, phrase) {
  let best = { block: blocks[0] ?? '', at: 0, weight: 0 };
  for (const block of blocks) {
    const text = block.toLowerCase();
    const found = terms.filter((term) => count(text, term)).sort((a, b) => b.weight - a.weight);
    if (found.length === 0) continue;
    const phraseAt = text.indexOf(phrase);
    const bonus = Number(phraseAt >= 0) + Number(phraseAt === 0);
    const weight = found.reduce((sum, term) => sum + term.weight, bonus);
    const at = phraseAt >= 0 ? phraseAt : text.search(found[0].pattern);
    if (weight > best.weight) best = { block, at, weight };
  }
  let from = best.at < EXCERPT_LENGTH / 2 ? 0 : best.at - EXCERPT_LENGTH / 4;
  if (from > 0) from += best.block.slice(from, best.at).search(/\W/) + 1;
  const to = from + EXCERPT_LENGTH;
  return (from > 0 ? '…' : '') + best.block.slice(from, to) + (to < best.block.length ? '…' : '');
}

/**
 * The best sections first. Equal ones keep the order of the manual.
 * @param {Searchable[]} all
 * @param {string} query
 * @returns {Hit[]}
 */
function rankAmong(all, query) {
  const phrase = query.toLowerCase().trim().replace(/\s+/g, ' ').replace(QUESTION, '');
  const words = wordsOf(phrase).slice(0, PASTED_WORDS_MAX);
  const isPasted = words.length >= PASTED_WORDS_MIN;
  // The address in an error is the user's own, and its numbers would match by chance.
  const terms = split(isPasted ? phrase.replace(IPV4, '') : phrase).map((text) => weighed(text, all));
  const quotes = quoteScores(all, isPasted ? words : []);
  const scored = all
    .map((one) => ({ section: one.section, score: score(one, terms, phrase) + (quotes.get(one) ?? 0) }))
    .filter((one) => one.score > 0)
    .sort((a, b) => b.score - a.score);
  /** @type {Map<string, number>} */
  const factors = new Map();
  for (const one of scored) {
    const factor = factors.get(one.section.page) ?? 1;
    one.score *= factor;
    factors.set(one.section.page, factor * REPEAT_FACTOR);
  }
  return scored
    .sort((a, b) => b.score - a.score)
    .slice(0, HITS_MAX)
    .map(({ section }) => ({ section, excerpt: excerpt(section.blocks, terms, phrase) }));
}

/**
 * The sections for users come before those for developers. Each kind is ranked by itself, so that a
 * word in the internals does not change what a user finds.
 * @param {Searchable[]} all
 * @param {string} query
 * @returns {Hit[]}
 */
export function rank(all, query) {
  const kinds = [false, true].map((isInternal) => all.filter((it) => it.section.isInternal === isInternal));
  return kinds.flatMap((kind) => rankAmong(kind, query)).slice(0, HITS_MAX);
}
