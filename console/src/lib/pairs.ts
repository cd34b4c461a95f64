// Names and values that the user types: headers, arguments, settings of policies. A value is text, unless its
// type says otherwise.

import { parseExactly } from './json';
import { printable, printableJson } from './printable';

export const VALUE_TYPES = ['text', 'number', 'boolean', 'json'] as const;
export type ValueType = (typeof VALUE_TYPES)[number];

export interface Pair {
  name: string;
  value: string;
  type: ValueType;
}

const NUMBERS = /^(x-)?expires$|-(bytes|timeout|ttl|size|length|version|limit|priority|rate|hops|min|max)$/;
const BOOLEANS = /^(x-)?(single-active-consumer|message-deduplication|timeline)$/;

/** The type that the server demands for a setting or an argument. */
export const usualType = (name: string): ValueType =>
  NUMBERS.test(name.trim()) ? 'number' : BOOLEANS.test(name.trim()) ? 'boolean' : 'text';

/** The server keeps whole numbers of 64 bits, and 15 digits of others. */
function isExactNumber(text: string): boolean {
  if (/^-?\d+$/.test(text)) return BigInt.asIntN(64, BigInt(text)) === BigInt(text);
  const digits = text.replace(/e.*|\D/gi, '').replace(/^0+|0+$/g, '');
  return Number.isFinite(Number(text)) && (digits.length <= 15 || String(Number(text)) === text);
}

/** `undefined` if the text is no value of this type. */
export function readValue({ value, type }: Omit<Pair, 'name'>): unknown {
  if (type === 'text') return value;
  try {
    const read = parseExactly(value);
    const isOfType = type === 'number' ? isExactNumber(value.trim()) : typeof read === type;
    return isOfType || type === 'json' ? read : undefined;
  } catch {
    return undefined;
  }
}

/** Quotes keep the spaces around a name. */
function readName(typed: string): string {
  const name = readValue({ value: typed, type: 'json' });
  return typeof name === 'string' ? name : typed.trim();
}

/** A name without a value has the empty text, which names the default exchange. */
export function readPairs(pairs: Pair[]): Record<string, unknown> {
  const given = pairs.filter(({ name }) => name.trim() !== '');
  const valueOf = (pair: Pair) => (readValue(pair) === undefined ? pair.value : readValue(pair));
  return Object.fromEntries(given.map((pair) => [readName(pair.name), valueOf(pair)]));
}

const fitsField = (text: string): boolean => !/[\t\n]/.test(text) && printable(text) === text;

function written(value: unknown): Omit<Pair, 'name'> {
  if (typeof value === 'string' && fitsField(value)) return { value, type: 'text' };
  const json = printableJson(value);
  const type = VALUE_TYPES.slice(1).find((type) => readValue({ value: json, type }) !== undefined);
  return { value: json, type: type ?? 'json' };
}

/** `readPairs` gives the same values again. */
export function toPairs(values: Record<string, unknown>): Pair[] {
  return Object.entries(values).map(([name, value]) => ({
    name: name !== '' && fitsField(name) && readName(name) === name ? name : printableJson(name),
    ...written(value),
  }));
}
