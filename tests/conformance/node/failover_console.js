// Move and Retry in a real browser while the leader is killed. Each counted message arrives once, later ones stay,
// and the dialog claims no more than has happened.
//
// `nodes` has the addresses of the three members, and `messages` the number of messages.
'use strict';

const amqp = require('amqplib');

const { launch, openConsole, operate } = require('./browser');
const { args, assert, run } = require('./scenario');

const nodes = args.nodes.split(',');
const COUNTED = Number(args.messages);
const headers = { authorization: `Basic ${Buffer.from('ann:sesame').toString('base64')}` };
const numbers = (count) => Array.from({ length: count }, (_, number) => String(number));

let browser;

async function call(method, path, body) {
  const reply = await fetch(`http://${nodes[0]}:15672/api/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await reply.text();
  assert.ok(reply.ok, `${path}: ${text}`);
  return text && JSON.parse(text);
}

async function withChannel(node, work) {
  const connection = await amqp.connect(`amqp://ann:sesame@${node}:5672`);
  const channel = await connection.createConfirmChannel();
  const result = await work(channel);
  // The close of the connection could overtake the last rejection.
  await channel.close();
  await connection.close();
  return result;
}

/** Puts messages into `queue`. Those for `dead` are rejected in `work`. */
function fill(queue, bodies) {
  return withChannel(nodes[0], async (channel) => {
    const first = queue === 'dead' ? 'work' : queue;
    for (const body of bodies) channel.sendToQueue(first, Buffer.from(body), { persistent: true });
    await channel.waitForConfirms();
    if (first === queue) return;
    for (let left = bodies.length; left > 0; left--) channel.reject(await channel.get(first), false);
  });
}

function takeAll(node, queue) {
  return withChannel(node, async (channel) => {
    const bodies = [];
    for (let one; (one = await channel.get(queue, { noAck: true })); ) bodies.push(one.content.toString());
    return bodies;
  });
}

/** The page at `hash` has the button `verb`. `complete` fills the further fields of its dialog. */
async function transferAcrossFailover([source, target], hash, verb, complete) {
  await fill(source, numbers(COUNTED));
  const cluster = await call('GET', 'troika/cluster');
  const leader = nodes.findIndex((node) => cluster.leader === `${node}:25672`);
  const follower = nodes[(leader + 1) % nodes.length];
  const page = await openConsole(browser, `http://${follower}:15672`, 'ann', 'sesame');
  const dialog = page.getByRole('dialog');
  const button = (name, within = dialog) => within.getByRole('button', { name, exact: true });
  await page.goto(`http://${follower}:15672/#/${hash}`);
  await button(verb, page).click();
  await dialog.getByText(`This applies to ${COUNTED} messages`).waitFor();
  await fill(source, ['late']);
  await complete?.(dialog);
  await dialog.getByLabel('Maximum messages per second').fill(String(COUNTED / 4));
  // The leader dies while the second request is on its way.
  let [requests, killed] = [0, undefined];
  await page.route(/\/(move|retry)$/, async (route) => {
    requests += 1;
    if (requests === 2) killed = operate('kill', leader);
    if (requests === 3) await killed;
    await route.continue();
  });
  await button(verb).click();
  const done = dialog.getByText('Done:');
  for (await done.or(button('Continue')).waitFor(); !(await done.isVisible()); await page.waitForTimeout(500)) {
    if (await button('Continue').isVisible()) await button('Continue').click();
  }
  const status = await dialog.getByRole('status').innerText();
  const claimed = Number(/\d+/.exec(status)[0]);
  assert.ok(claimed === COUNTED || (claimed < COUNTED && status.includes('there may be more')), status);
  assert.deepEqual(await takeAll(follower, target), numbers(COUNTED));
  assert.deepEqual(await takeAll(follower, source), ['late']);
  await page.close();
  await operate('start', leader);
  await operate('await-all', leader);
}

async function declare_queues() {
  browser = await launch();
  await call('PUT', 'permissions/%2F/ann', { configure: '.*', write: '.*', read: '.*' });
  await withChannel(nodes[0], async (channel) => {
    for (const queue of ['from', 'to', 'dead']) await channel.assertQueue(queue);
    await channel.assertQueue('work', { deadLetterExchange: '', deadLetterRoutingKey: 'dead' });
  });
}

async function move_across_a_failover() {
  const chooseTarget = (dialog) => dialog.getByLabel('To queue').fill('to');
  await transferAcrossFailover(['from', 'to'], 'queues/%2F/from', 'Move', chooseTarget);
}

async function retry_across_a_failover() {
  await transferAcrossFailover(['dead', 'work'], 'dead-letters', 'Retry');
  await browser.close();
}

run(declare_queues, move_across_a_failover, retry_across_a_failover);
