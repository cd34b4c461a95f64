// Text stays text: characters that a browser would obey or hide are shown as `\u{202e}`, as the command
// line shows them.

/** Without joiners, which some languages need, and without tabs and ends of lines. */
const HIDDEN = /(?![\t\n]|\r\n)[\p{Cc}\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\ufeff]/gu;

const hex = (character: string): string => character.charCodeAt(0).toString(16);

const escaped = (character: string): string => `\\u{${hex(character)}}`;

export const printable = (text: string): string => text.replace(HIDDEN, escaped);

/** A name also shows the spaces that a browser would drop, and the characters that look like a space. */
export const printableName = (name: string): string =>
  printable(name)
    .replace(/[^\S ]|[\xad\u115f\u1160\u180e\u2800\u3164\uffa0]/g, escaped)
    .replace(/^ +| +$| {2,}/g, (spaces) => '␣'.repeat(spaces.length));

/** Elements that have a name, if they have only one text. */
const NAMES = ':is(a, span, strong, th, td, li).name:not(.value), option';

/** JSON that means the same, and has no hidden character. */
export const printableJson = (value: unknown): string =>
  JSON.stringify(value).replace(HIDDEN, (one) => `\\u${hex(one).padStart(4, '0')}`);

function makePrintable(root: Node): void {
  const texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  for (let node: Node | null = root; node; node = texts.nextNode()) {
    if (!(node instanceof Text)) continue;
    const isName = !node.previousSibling && !node.nextSibling && node.parentElement?.matches(NAMES);
    const shown = (isName ? printableName : printable)(node.data);
    if (shown !== node.data) node.data = shown;
  }
}

/**
 * Changes every text of the document before it is painted, so that no page can forget it. The data behind
 * the texts stays as it is: links, forms and "Copy" use the true names.
 */
export function keepPrintable(): void {
  new MutationObserver((changes) => {
    for (const { type, target, addedNodes } of changes) {
      if (type === 'characterData') makePrintable(target);
      else addedNodes.forEach(makePrintable);
    }
  }).observe(document, { subtree: true, childList: true, characterData: true });
}
