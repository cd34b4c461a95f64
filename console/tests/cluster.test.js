// The sites of a cluster, and the replacement of a member.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { load } from './load.js';

const { sitesOf } = await load('lib/cluster');
const { configurationOf, fullName, stageOf } = await load('lib/replacement');

/**
 * A letter for each member: Leader, Follower, Witness, Newcomer, or Reader (a learner).
 * A small letter is not connected.
 */
function status(letters, more = {}) {
  const members = [...letters].map((letter, at) => {
    const is = (kinds) => kinds.includes(letter.toUpperCase());
    return {
      name: `${'abcde'[at]}:25672`,
      number: at + 1,
      kind: is('W') ? 'witness' : is('R') ? 'learner' : 'data',
      is_at_other_site: is('R'),
      is_leader: is('L'),
      is_voter: !is('NR'),
      is_connected: letter === letter.toUpperCase(),
    };
  });
  return { role: letters[0] === 'L' ? 'leader' : 'follower', members, alarms: [], copies: [], ...more };
}

test('learners are a second site', () => {
  const sites = (letters) => sitesOf(status(letters).members).map(({ site, rows }) => [site, rows.length]);
  assert.deepEqual(sites('LFW'), [['all', 3]]);
  assert.deepEqual(sites('LFFRR'), [
    ['voters', 3],
    ['learners', 2],
  ]);
});

const other = { old: 'c:25672', number: 3, name: 'd:25672' };
const same = { ...other, name: 'c:25672' };

test('the stages of a replacement', () => {
  const twins = status('LFfN');
  twins.members[3].name = same.name;
  const without = (seen) => ({ ...seen, members: seen.members.filter(({ number }) => number !== 3) });
  const replaced = without(status('LFfF'));
  for (const [seen, plan, stage] of [
    [status('LFF'), same, 'stop'],
    [status('LFf'), same, 'start'],
    [status('LFF'), other, 'start'],
    [status('LFf', { copies: [{ to: other.name }] }), other, 'copy'],
    [status('LFfN'), other, 'catch_up'],
    [twins, same, 'catch_up'],
    [status('LFfF'), other, 'forget'],
    [status('LFff'), other, 'catch_up'],
    [replaced, other, 'done'],
  ]) {
    assert.equal(stageOf(seen, plan), stage);
  }
});

test('the file of a new node has no address of another machine', () => {
  const settings = [
    ['data_dir', 'C:\\a "b"'],
    ['cluster.advertise', 'a:25672'],
    ['cluster.listen', 'a'],
    ['cluster.secret_file', 'secret'],
    ['listeners.bind', ['a', 'localhost']],
    ['broker.advertised_host', 'proxy'],
    ['retention.hours', 1],
  ].map(([key, value]) => ({ key, value, source: 'file' }));
  settings.push({ key: 'limits.memory_bytes', value: 1, source: 'command' });
  assert.deepEqual(
    configurationOf(status('LFw', { name: 'a:25672' }), other, settings)
      .split('\n')
      .filter(Boolean),
    [
      'data_dir = "C:\\\\a \\"b\\""',
      '[listeners]',
      'bind = ["d", "localhost"]',
      '[broker]',
      'advertised_host = "proxy"',
      '[cluster]',
      'nodes = ["a", "b", "d"]',
      'advertise = "d"',
      'listen = "d"',
      'role = "witness"',
      'secret_file = "secret"',
      '[retention]',
      'hours = 1',
    ],
  );
});

test('names are written as the server writes them', () => {
  assert.deepEqual([' Node-4 ', '[FD00::1]:7', 'a:65536', 'a"b', ''].map(fullName), [
    'node-4:25672',
    '[fd00::1]:7',
    undefined,
    undefined,
    undefined,
  ]);
});
