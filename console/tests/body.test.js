// JSON is shown without its needless escapes, also if it is cut. The other forms keep every byte.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { load } from './load.js';

const { likelyForm, readable, shownAs } = await load('lib/body');

test('only needless escapes of JSON are replaced', () => {
  assert.equal(readable('{"city": "\\u4e0a\\u6D77 \\ud83d\\ude00\\\\\\u003c'), '{"city": "上海 😀\\\\<');
  for (const body of ['["\\\\u4e0a", "\\u0022\\u005c\\u001b", "\\ud83d", "\\u4e"]', 'C:\\u4e0a']) {
    assert.equal(readable(body), body);
  }
});

test('a body that is cut is readable, and its text stays exact', () => {
  const text = '{"city": "\\u4e0a\\u6d77\\u6d';
  const bytes = new TextEncoder().encode(text);
  assert.equal(shownAs(bytes, likelyForm(bytes)), '{"city": "上海\\u6d');
  assert.equal(shownAs(bytes, 'text'), text);
});

test('indented JSON keeps its digits, its order and repeated keys', () => {
  const shown = (text) => shownAs(new TextEncoder().encode(text), 'json');
  const exact = '{"b":12345678.123456789012,"2":19.90,"1":[1E5,-0],"b":{}}';
  assert.equal(shown(exact).replace(/\s/g, ''), exact);
  const usual = { a: [1, { b: ' {"x": [1, 2]} \\' }, [], {}], c: null };
  assert.equal(shown(JSON.stringify(usual, null, '\t')), JSON.stringify(usual, null, 2));
});
