// Chinese pages give the server's reasons in Chinese. These tests read the server's sources, so a new reason fails
// them until `words/reasons.zh.ts` has it.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import ts from 'typescript';

import { load } from './load.js';

const { reasons, translate } = await load('words/reasons.zh');
const { zh } = await load('words/zh');

const CRATES = new URL('../../crates/', import.meta.url).pathname;

/**
 * The modules whose texts the console shows, by their folders. `module#name` is one function of it, and
 * `module-name` is all but that function.
 */
const SOURCES = {
  'admin/control/src': `addresses amqp_session bindings changes cluster#outage cluster#whose_file damage
    diagnosis#missing diagnosis#blocked diagnosis#certificates forgetting group_offsets groups lockout object_change
    operations pauses plugins policy_overlaps policy_preview policy_rights users`,
  'admin/control/src/bridges': 'change check peer_tests',
  'admin/control/src/diagnosis': 'jobs name_servers queues#volatile_targets queues#senders restores tables',
  'admin/control/src/messages': `browse dead_letter_path described_message explain explained_queue history
    network_notes queue_writing replays resend scheduled selection send show source tail topic_range transfer
    transferred`,
  'admin/control/src/mqtt': 'mod retained sessions',
  'admin/control/src/rabbitmq': 'arguments limits parameters policy policy_keys users without_effect',
  'admin/control/src/rabbitmq/definitions': 'authorization#check declared ignored import plan rocketmq',
  'admin/control/src/rabbitmq/definitions/apply': 'applicant contents draft file in_place mod prune snapshot',
  'admin/control/src/streams': 'changes',
  'admin/http/src':
    'body bridges client_refusal declaration disabled limits messages policies request#note_one_node troika users vhosts',
  'base/api/src': 'cluster-assess_next_failure-heir_of_only_voter ignored pair-next_failure-summary sites',
  'core/broker/src': 'refusal',
  'frontends/declarations/src': 'forbidden',
  'frontends/declarations/src/rabbitmq': 'arguments equivalence error exchange queue_type',
  'frontends/gateway/src/bridges': 'mod#reason',
  'runtime/server/src/logs': 'blocks',
  'runtime/server/src/nodes/affiliation': 'mod#short_cookie_warning',
  'runtime/server/src/nodes/cluster_node':
    'agreement damage kept_data operator_requests pair roles sites status succession#watch_master',
  'runtime/server/src/nodes/forwarding': 'outgoing',
  'runtime/server/src/nodes/shared_settings': 'keeper#alarms',
  'runtime/server/src/reactor': 'frontend_panics',
};

/** The findings that a page shows by their texts. All others have words in both catalogues. */
const FINDINGS_BY_TEXT = `backlog_blocks data_on_no_volume data_unused dead_letters_not_durable disk_stalled
  frontend_panic jobs_paused log_damaged name_server_fault other restore_unfinished short_cookie
  table_nearly_full`.split(/\s+/);

/** Texts of those modules that are no reasons: names, commands and lists of keys. */
const NO_REASON = [
  /^`troika [a-z -]+`$/,
  /^(name|namespace|vhost|description|rabbit_version)( [a-z_-]+)+$/,
  /^(Troika HTTP API|max-length or max-length-bytes|an intake|an import of definitions)$/,
];

const code = (file) => readFileSync(file, 'utf8').split(/#\[cfg\(test\)\]\nmod tests \{/)[0];

/** The text of a string in Rust, with `{}` for each value. */
const template = (literal) =>
  literal
    .replace(/\\\n\s*/g, '')
    .replace(/\\(["n])/g, (_, escaped) => (escaped === 'n' ? '\n' : '"'))
    .replace(/\{[\w:?.]*\}/g, '{}');

const STRING = String.raw`"((?:\\[^]|[^"\\])*)"`;
/** Comments, characters and the texts of panics and of the log are matched, so that they are skipped. */
const TOKEN = new RegExp(
  String.raw`//.*|'(?:\\.|[^\\'])'|(?:expect|unreachable!|panic!)\(\s*${STRING}|tracing::\w+!\([^]*?\)[;,]\n|${STRING}`,
  'g',
);

/** Those with at least two words. */
function sentencesOf(folder, entry) {
  const [chosen, ...omitted] = entry.split('-');
  const [module, name] = chosen.split('#');
  const body = (one) => new RegExp(String.raw`^( *)\S*? ?fn ${one}\b[^]*?^\1\}`, 'm');
  let source = code(`${CRATES}${folder}/${module}.rs`);
  if (name) source = body(name).exec(source)[0];
  for (const one of omitted) source = source.replace(body(one), '');
  const texts = [...source.matchAll(TOKEN)].flatMap((found) => (found[2] ? [template(found[2])] : []));
  return texts.filter((text) => text.includes(' ') && /[a-z]{2}.*\b[a-z]{2}/is.test(text));
}

/** A text is an entry, a part of one that the server puts together, or is itself put together from entries. */
const isTranslated = (text) =>
  Object.keys(reasons).some((english) => english.includes(text)) ||
  (translate(text) !== text && !/\b[a-z]{2,} [a-z]{2,}\b/.test(translate(text).replace(/`.*?`/g, '')));

test('each reason of the server has a translation', () => {
  const all = Object.entries(SOURCES).flatMap(([folder, entries]) =>
    entries.split(/\s+/).flatMap((entry) => sentencesOf(folder, entry)),
  );
  assert.ok(all.length > 400, 'the sources are read');
  assert.ok(!isTranslated('queue "{}" has a fault that is new'), 'a new reason is noticed');
  const shown = all.filter((text) => !NO_REASON.some((pattern) => pattern.test(text)));
  assert.deepEqual(
    shown.filter((text) => !isTranslated(text)),
    [],
  );
});

test('each limit, shared table and audited action has a translation', () => {
  const action = String.raw`\baction: |\b(?:by_broker|by_server|in_parts|on_node)\(`;
  const named = new RegExp(String.raw`(?:Limit::(?:fixed|set_by)\(|${action})\s*${STRING}`, 'g');
  const ofTable = new RegExp(String.raw`(?:\bunit: |\beffect: |TableRelease::Advice\()\s*${STRING}`, 'g');
  const files = ts.sys.readDirectory(CRATES, ['.rs']).filter((file) => !/\/tests(\/|\.rs)/.test(file));
  const all = files.map(code).flatMap((source) => {
    const found = [
      ...source.matchAll(named),
      ...(source.includes('SharedTable') ? source.matchAll(ofTable) : []),
    ];
    return found.map(([, text]) => template(text));
  });
  assert.ok(all.length > 200, 'the sources are read');
  assert.deepEqual(
    all.filter((text) => translate(text) === text || !isTranslated(text)),
    [],
  );
});

test('each code of the server has words', () => {
  const answers = readFileSync(new URL('../src/lib/answers.ts', import.meta.url), 'utf8');
  const codes = (type) =>
    new RegExp(`export type ${type} =[^]*?;\n`).exec(answers)[0].match(/(?<=["'])[\w-]+(?=["'])/g);
  const words = [
    ...codes('FindingCode')
      .filter((one) => !FINDINGS_BY_TEXT.includes(one))
      .map((one) => `problem.${one}`),
    ...codes('LagCode')
      .filter((one) => one !== 'other')
      .map((one) => `lag.${one}`),
    ...codes('BridgeFaultCode').map((one) => `fault.${one}`),
  ];
  assert.deepEqual(
    words.filter((word) => !(word in zh)),
    [],
  );
});

test('a translation has all values of its text', () => {
  for (const [english, chinese] of Object.entries(reasons)) {
    const numbers = [...chinese.matchAll(/\{\*?(\d)\}/g)].map(([, number]) => Number(number));
    const expected = english.split('{}').slice(1);
    assert.deepEqual(
      numbers.sort(),
      expected.map((_, at) => at + 1),
      english,
    );
  }
});

test('texts within texts are translated, and names are not', () => {
  for (const [english, chinese] of [
    ['no queue "the disk is full"', '队列“the disk is full”不存在'],
    ['cannot connect: Connection refused (os error 111)', '无法连接：连接被拒绝（系统错误 111）'],
    ['no virtual host "{1}$&"', '虚拟主机“{1}$&”不存在'],
    [
      "ACCESS_REFUSED - configure access to queue 'a' in vhost '/' refused for user 'ann'",
      'ACCESS_REFUSED - 用户“ann”对虚拟主机“/”中的队列“a”没有配置权限',
    ],
    [
      'table queues is nearly full: 95 of 100 queues are in use, 90 by user ann, 5 by no known user; ' +
        'delete some with `troika group delete`',
      '表 queues 即将占满：队列已使用 95/100，其中用户 ann 占 90，未知用户占 5；请用 `troika group delete` 删除一部分',
    ],
    [
      'is full (5 messages): its oldest one is sent to queue dead',
      '队列已满（消息 5）：最旧的消息将被发往队列 dead',
    ],
  ]) {
    assert.equal(translate(english), chinese);
  }
  for (const unknown of ['queue of a newer server; it is odd', 'a; '.repeat(1300)]) {
    assert.equal(translate(unknown), unknown);
  }
});
