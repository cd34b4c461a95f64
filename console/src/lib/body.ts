// Bodies of messages: unknown bytes, shown as what they seem to be.

export type BodyForm = 'text' | 'json' | 'xml' | 'hex' | 'base64';

const BODY_FORMS: readonly BodyForm[] = ['text', 'json', 'xml', 'hex', 'base64'];

/** Longer bodies are cut by the server. */
export const PREVIEW_BYTES_MAX = 65_536;

/** How serialized objects of Java begin. They are never read, only shown. */
const JAVA_OBJECT = [0xac, 0xed, 0x00, 0x05];

export function bytesOf(payload: string, encoding: string): Uint8Array {
  if (encoding !== 'base64') return new TextEncoder().encode(payload);
  return Uint8Array.from(atob(payload), (letter) => letter.charCodeAt(0));
}

export function textOf(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** A pair of backslashes, a pair of surrogates, or one code unit. */
const ESCAPE = /\\\\|\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|\\u[\da-fA-F]{4}/g;

/** JSON, which may be cut, with characters in place of its needless `\u` escapes, as the server searches it. */
export function readable(text: string): string {
  if (!/^\s*[[{"]/.test(text)) return text;
  return text.replace(ESCAPE, (escape) => {
    const character = JSON.parse(`"${escape}"`) as string;
    return /["\\\p{Cc}\p{Cs}]/u.test(character) ? escape : character;
  });
}

/** A string, an empty object or list, a sign of the structure, or white space. */
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g;
const INDENT_MAX = 32;

/** Changes only white space, so that digits, the order of keys and repeated keys stay. */
function indented(json: string): string {
  let depth = 0;
  const newLine = () => `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
  return json.replace(JSON_TOKEN, (token) => {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') {
      depth--;
      return newLine() + token;
    }
    if (token === ':') return ': ';
    return /^[{[,]$/.test(token) ? token + newLine() : token.trim();
  });
}

function json(text: string | undefined): string | undefined {
  if (!text || !/^\s*[[{"]/.test(text)) return undefined;
  try {
    JSON.parse(text);
    return readable(indented(text));
  } catch {
    // It may be cut.
    const shown = readable(text);
    return shown === text ? undefined : shown;
  }
}

/** Indented, without a change of its texts. */
function xml(text: string | undefined): string | undefined {
  if (!text || !/^\s*</.test(text)) return undefined;
  const parsed = new DOMParser().parseFromString(text, 'application/xml');
  if (parsed.querySelector('parsererror')) return undefined;
  let depth = 0;
  const lines = text.trim().replace(/>\s*</g, '>\n<').split('\n');
  return lines
    .map((line) => {
      if (line.startsWith('</')) depth--;
      const shifted = '  '.repeat(Math.max(depth, 0)) + line;
      const isOpening = /^<[^/!?]/.test(line) && !/\/>$|<\/[^>]*>$/.test(line);
      if (isOpening) depth++;
      return shifted;
    })
    .join('\n');
}

/** Those that suit a body. */
export const formsOf = (bytes: Uint8Array): BodyForm[] =>
  BODY_FORMS.filter((form) => shownAs(bytes, form) !== undefined);

export function likelyForm(bytes: Uint8Array): BodyForm {
  if (JAVA_OBJECT.every((byte, at) => bytes[at] === byte)) return 'hex';
  const text = textOf(bytes);
  if (text === undefined) return 'hex';
  if (json(text)) return 'json';
  return xml(text) ? 'xml' : 'text';
}

/** `undefined` if the body is something else. */
export function shownAs(bytes: Uint8Array, form: BodyForm): string | undefined {
  switch (form) {
    case 'text':
      return textOf(bytes);
    case 'json':
      return json(textOf(bytes));
    case 'xml':
      return xml(textOf(bytes));
    case 'hex':
      return hexLines(bytes);
    case 'base64':
      return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  }
}

const COLUMNS = 16;

function hexLines(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let start = 0; start < bytes.length; start += COLUMNS) {
    const row = [...bytes.subarray(start, start + COLUMNS)];
    const hex = row.map((byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const text = row.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.'));
    const offset = start.toString(16).padStart(6, '0');
    lines.push(`${offset}  ${hex.padEnd(COLUMNS * 3)} ${text.join('')}`);
  }
  return lines.join('\n');
}
