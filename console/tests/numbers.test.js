import assert from 'node:assert/strict';
import { test } from 'node:test';

import { load } from './load.js';

test('sizes read as in the command line', async () => {
  const { bytes } = await load('lib/format', {
    'words.svelte.ts': 'export const language = () => "en", t = String;',
  });
  const sizes = [0, 999, 1500, 1_000_000, 4_194_304, 50_000_000, 268_435_456, 3_355_943_200, 250e9, 2e12];
  assert.deepEqual(sizes.map(bytes), [
    '0 B',
    '999 B',
    '1.5 KB',
    '1.0 MB',
    '4.2 MB',
    '50 MB',
    '268 MB',
    '3.4 GB',
    '250 GB',
    '2000 GB',
  ]);
});

test('what streams retain is not ready', async () => {
  const api = `export const get = async (url) =>
    ({ page_count: 1, items: [{ messages_ready: url.includes("kind=stream") ? 1000 : 7 }] });`;
  const { splitReady } = await load('lib/backlog', { 'api.ts': api });
  // The total is older than the last messages of the stream.
  assert.deepEqual(await splitReady(907), { ready: 7, retained: 1000 });
});

/** The rates of a counter that grows by these numbers, every 5 s. */
async function ratesOf(steps) {
  const { rates } = await load('lib/history');
  let sample = 0;
  const samples = [0, ...steps].map((step, at) => ({ sample: (sample += step), timestamp: at * 5000 }));
  return rates({ samples: samples.toReversed() });
}

test('a slow and steady load is a level line', async () => {
  const [first, ...rates] = await ratesOf([3, 4, 3, 4, 3, 4, 3, 4, 3, 4]);
  assert.equal(first, null);
  for (const rate of rates) assert.ok(Math.abs(rate - 0.7) < 0.03, String(rates));
});

test('pauses, bursts and single messages keep their rates', async () => {
  const rates = await ratesOf([5, 5, 0, 0, 1, 0, 5, 50, 5, 10, 10]);
  assert.deepEqual(rates, [null, 1, 1, 0, 0, 0.2, 0, 1, 10, 1, 2, 2]);
});

test('a Chinese time has a space after its number', async () => {
  const { ago } = await load('lib/format', {
    'words.svelte.ts': 'export const language = () => "zh", t = String;',
  });
  assert.equal(ago(0, 300_000), '5 分钟前');
});

const loadObjects = () =>
  load('lib/objects', { 'words.svelte.ts': 'export const t = String, translated = String;' });

test('one object of a file has its type in the singular', async () => {
  const { categoryName } = await loadObjects();
  assert.deepEqual(['users', 'policies', 'key_values'].map(categoryName), ['user', 'policy', 'key value']);
});

test('versions of protocols read as in their standards', async () => {
  const { protocolName } = await loadObjects();
  const names = ['AMQP 0-9-1', 'AMQP 1-0', 'Web MQTT 3-1-1', 'stream'];
  assert.deepEqual(
    names.map((protocol) => protocolName({ protocol })),
    ['AMQP 0-9-1', 'AMQP 1.0', 'Web MQTT 3.1.1', 'Stream'],
  );
});
