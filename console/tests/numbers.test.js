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
