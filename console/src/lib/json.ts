// JSON whose whole numbers keep all their digits. A number of JavaScript has only 53 bits.

/** Browsers without these functions round. */
const { rawJSON, isRawJSON } = JSON as {
  rawJSON?: (text: string) => unknown;
  isRawJSON?: (value: unknown) => boolean;
};

const LONG_NUMBER = /\d{16}/;

/** Fields whose values come from users. The pages show them and send them back, but never calculate. */
const FOREIGN = ['arguments', 'definition', 'effective_policy_definition', 'headers', 'old', 'new'];

/** Large numbers become objects that `JSON.stringify` writes as they were read. */
export function parseExactly(text: string): unknown {
  if (!rawJSON || !LONG_NUMBER.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_, value: unknown, { source = '' }: { source?: string } = {}) =>
    /^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? rawJSON(source) : value,
  );
}

function rounded(value: unknown): unknown {
  if (isRawJSON?.(value)) return Number(JSON.stringify(value));
  if (Array.isArray(value)) return value.map(rounded);
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.entries(value);
  return Object.fromEntries(fields.map(([name, one]) => [name, FOREIGN.includes(name) ? one : rounded(one)]));
}

/** An answer of the server: its own numbers are numbers, those of users are exact. */
export const parseAnswer = (text: string): unknown =>
  LONG_NUMBER.test(text) ? rounded(parseExactly(text)) : JSON.parse(text);
