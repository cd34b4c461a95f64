// The words of the page in the language of the user.

import { en } from '../words/en';
import { zh } from '../words/zh';
import { remember, remembered } from './preferences';

const catalogues = { en, zh };

export type Language = keyof typeof catalogues;
export type Word = keyof typeof en;

export const LANGUAGES: Record<Language, string> = { en: 'English', zh: '简体中文' };

function preferred(): Language {
  const chosen = remembered('language') ?? navigator.language;
  return chosen.startsWith('zh') ? 'zh' : 'en';
}

let current = $state<Language>(preferred());
document.documentElement.lang = current;

export function language(): Language {
  return current;
}

export function setLanguage(next: Language): void {
  current = next;
  remember('language', next);
  document.documentElement.lang = next;
}

type Values = Record<string, string | number>;

/** Replaces `{name}` by the value of this name. */
export function fill(text: string, values: Values): string {
  return text.replace(/\{(\w+)\}/g, (_, name: string) => {
    const value = values[name] ?? '';
    return typeof value === 'number' ? value.toLocaleString(current) : value;
  });
}

/** The text of a word. English words with a `count` have two forms, for one and for many. */
export function t(word: Word, values: Values = {}): string {
  const entry: string | readonly [string, string] = catalogues[current][word];
  return fill(typeof entry === 'string' ? entry : entry[values.count === 1 ? 0 : 1], values);
}

/** The word for a code of the server, or the server's own text if the code is unknown. */
export function wordOr(word: string, text: string): string {
  return Object.hasOwn(en, word) ? t(word as Word) : text;
}
