// How the form of a bridge changes a definition.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { load } from './load.js';

const { otherKeys, placeOf, readPeer, SHOVEL_OPTIONS, withObject, withPlace, writePeer } =
  await load('lib/bridge-definition');

const SHOVEL = {
  'src-uri': 'amqp://',
  'src-queue': 'a',
  'dest-uri': 'amqp://ann:sesame@far',
  'dest-exchange': 'x',
  'dest-exchange-key': 'k',
  'prefetch-count': 7,
  'dest-publish-properties': { priority: 3 },
  'of-a-later-version': [1],
};

test('a change of one end keeps all other keys', () => {
  const { 'dest-exchange': name, 'dest-exchange-key': key, ...others } = SHOVEL;
  assert.ok(key);
  assert.deepEqual(withObject(SHOVEL, 'dest', 'queue'), { ...others, 'dest-queue': name });
  const moved = withPlace(SHOVEL, 'dest', 'rocketmq', '/');
  assert.deepEqual(moved, { ...others, 'dest-protocol': 'rocketmq', 'dest-uri': '', 'dest-topic': name });
  assert.deepEqual([placeOf(moved, 'src'), placeOf(moved, 'dest')], ['local', 'rocketmq']);
  assert.deepEqual(otherKeys(SHOVEL, SHOVEL_OPTIONS), ['dest-publish-properties', 'of-a-later-version']);
});

test('URIs come back as they were', () => {
  for (const uris of [
    'amqp://far',
    'amqps://ann:s%40me%3A@far:5671/%2F?verify=verify_peer',
    'amqp://ann:****@[::1]',
    ['amqp://ann:sesame@one', 'amqp://ann:sesame@two'],
    ['amqp://ann:sesame@one', 'amqp://bob:other@two', 'amqp://three'],
  ]) {
    assert.deepEqual(writePeer(readPeer(uris), 'amqp'), uris);
  }
});

test('a typed login is escaped', () => {
  const peer = { addresses: 'far:61616', user: 'a@b', password: '$&/' };
  assert.equal(writePeer(peer, 'tcp'), 'tcp://a%40b:%24%26%2F@far:61616');
});
