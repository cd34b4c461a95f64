import assert from 'node:assert/strict';
import { test } from 'node:test';

import { load } from './load.js';

const { printable, printableJson, printableName } = await load('lib/printable');

test('direction and control characters are shown', () => {
  assert.equal(printable('bill\u202efdp.exe'), 'bill\\u{202e}fdp.exe');
  for (const code of [0, 0x0d, 0x1b, 0x7f, 0x85, 0x61c, 0x200b, 0x200f, 0x2028, 0x2066, 0x2069, 0xfeff]) {
    const text = `a${String.fromCharCode(code)}b`;
    assert.equal(printable(text), `a\\u{${code.toString(16)}}b`);
    assert.match(printableJson(text), /^[ -~]+$/);
    assert.equal(JSON.parse(printableJson(text)), text);
  }
});

test('languages and lines stay as they are', () => {
  for (const text of ['订单', 'שלום', 'می\u200cخواهم', '👩\u200d💻', 'a\tb\r\nc\n']) {
    assert.equal(printable(text), text);
  }
});

test('two names that differ look different', () => {
  const names = ['a b', 'a b ', ' a b', 'a  b', 'a\u00a0b', 'a\tb', 'a b\u3164', ' '];
  const shown = ['a b', 'a b␣', '␣a b', 'a␣␣b', 'a\\u{a0}b', 'a\\u{9}b', 'a b\\u{3164}', '␣'];
  assert.deepEqual(names.map(printableName), shown);
});
