import assert from 'node:assert/strict';
import { test } from 'node:test';

import { load } from './load.js';

const { readPairs, readValue, toPairs, usualType } = await load('lib/pairs');

test('a form writes back what it read', () => {
  const texts = ['', ' ', ' a ', 'a', '1', 'true', 'null', '"a"', '""', '[1]', 'a\nb', 'a\r\nb', 'a\u202eb'];
  for (const name of ['dead-letter-exchange', ...texts]) {
    for (const value of [...texts, 0, -1.5, false, null, [], ['', 1], { a: '' }]) {
      const pairs = toPairs({ [name]: value });
      assert.deepEqual(readPairs(pairs), { [name]: value });
      // A field drops the ends of lines, and obeys the last one.
      assert.doesNotMatch(pairs[0].name + pairs[0].value, /[\r\n\u202e]/);
    }
  }
});

test('a value is text, unless its type says otherwise', () => {
  for (const value of ['', ' 5 ', '1.10', '1e5', '12345678901234567890123', '404', 'true', '"a"']) {
    assert.deepEqual(readPairs([{ name: ' a ', value, type: 'text' }]), { a: value });
  }
  assert.deepEqual(readPairs([{ name: 'a', value: ' 5 ', type: 'number' }]), { a: 5 });
  assert.deepEqual(readPairs([{ name: '', value: '', type: 'number' }]), {});
});

test('a type refuses what it would change', () => {
  for (const value of [
    '',
    'a',
    '"1"',
    '[1]',
    'true',
    '9223372036854775808',
    '0.12345678901234567891',
    '1e999',
  ]) {
    assert.equal(readValue({ value, type: 'number' }), undefined, value);
  }
  assert.equal(readValue({ value: '1', type: 'boolean' }), undefined);
});

test('the name of a setting chooses its type', () => {
  const names = [
    'x-message-ttl',
    'max-length-bytes',
    'x-single-active-consumer',
    'dead-letter-routing-key',
    'max-age',
  ];
  assert.deepEqual(names.map(usualType), ['number', 'number', 'boolean', 'text', 'text']);
});
