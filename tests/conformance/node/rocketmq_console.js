// What the console shows of RocketMQ, in a real browser: rates and charts of a topic and a group, the member of each
// queue, and messages. With `pictures=DIRECTORY`, it saves a picture of each page.
'use strict';

const { readFileSync } = require('node:fs');
const { join } = require('node:path');

const { launch } = require('./browser');
const { args, assert, name, nameserver, run } = require('./scenario');
const { patientPage, rocketmqClient } = require('./timeouts');

const { Consumer, Message, Producer } = rocketmqClient();

const address = `http://${args.host || '127.0.0.1'}:${args.management || 15672}`;
const topic = name('Orders');
const group = name('billing');
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');
const silent = { info() {}, debug() {}, warn() {}, error() {} };
/** Only a discovery by HTTP would use `httpclient`. */
const client = { httpclient: {}, logger: silent, nameSrv: nameserver };

let browser;
let page;
let producer;
let consumer;
let timer;
let first;
const errors = [];

const row = (text) => page.getByRole('row').filter({ hasText: text });
const cells = async (one) => (await one.locator('th, td').allInnerTexts()).map((text) => text.trim());
const value = (label) => page.locator(`dt:text-is("${label}") + dd`);
const legend = (title) => page.getByRole('figure').filter({ hasText: title }).getByRole('listitem');
const NOT_ZERO = { hasText: /[1-9]/ };

function send(tag, text, keys) {
  const message = new Message(topic, tag, text);
  message.keys = keys.split(' ');
  message.properties.region = 'eu';
  return producer.send(message);
}

async function use_a_topic() {
  // This client creates no topics.
  const authorization = `Basic ${Buffer.from('guest:guest').toString('base64')}`;
  const headers = { authorization, 'content-type': 'application/json' };
  const body = JSON.stringify({ queues: 4 });
  const created = await fetch(`${address}/api/troika/topics/%2F/${topic}`, { method: 'PUT', headers, body });
  assert.ok(created.ok, await created.text());
  producer = new Producer({ ...client, producerGroup: name('shop') });
  // It shares the consumer's errors.
  producer.on('error', () => {});
  await producer.ready();
  first = await send('created', 'the first order', 'order-1 customer-7');
  await send('paid', 'the second order', 'order-2');
  consumer = new Consumer({ ...client, consumerGroup: group });
  // It reports that a new group has no offsets yet.
  consumer.on('error', () => {});
  consumer.subscribe(topic, '*', async () => {});
  await consumer.ready();
  timer = setInterval(() => send('shipped', 'another order', 'more').catch((error) => errors.push(String(error))), 200);
}

async function log_in() {
  browser = await launch();
  page = await patientPage(browser, { locale: 'en-GB' });
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (line) => line.type() === 'error' && errors.push(line.text()));
  await page.goto(address);
  await page.getByLabel('User', { exact: true }).fill('guest');
  await page.getByLabel('Password', { exact: true }).fill('guest');
  await page.getByRole('button', { name: 'Log in', exact: true }).click();
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
}

/** The page has no error, is accessible, and fits its window. */
async function check(picture) {
  if (await page.evaluate(() => !globalThis.axe)) await page.evaluate(axe);
  const { violations } = await page.evaluate(() => globalThis.axe.run());
  const found = violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(' ')}`);
  if (args.pictures) await page.screenshot({ path: join(args.pictures, `${picture}.png`), fullPage: true });
  assert.deepEqual([...errors, ...found], []);
  const needed = await page.evaluate(() => globalThis.document.documentElement.scrollWidth);
  assert.ok(needed <= page.viewportSize().width, `${picture} is ${needed} wide`);
}

const search = (key) => page.goto(`${address}/#/messages?vhost=%2F&queue=${topic}&key=${key}`);

async function read_a_message_in_the_words_of_rocketmq() {
  await search('created');
  await row('the first order').getByRole('button').click();
  await page.getByRole('columnheader', { name: 'Tag', exact: true }).waitFor();
  const labels = ['Message ID', 'Tag', 'Keys', 'Queue', 'Offset', 'region'];
  const place = [first.messageQueue.queueId, first.queueOffset].map(String);
  const shown = await Promise.all(labels.map((label) => value(label).innerText()));
  assert.deepEqual(shown.slice(1), ['created', 'order-1 customer-7', ...place, 'eu']);
  assert.match(shown[0], /^[0-9A-F]{32,}$/);
  await check('message-en');
}

async function search_again_when_the_address_changes() {
  await search('paid');
  await row('the second order').waitFor();
  assert.equal(await row('the first order').count(), 0);
  await page.goBack();
  await row('the first order').waitFor();
  assert.equal(await page.getByLabel('Key', { exact: true }).inputValue(), 'created');
  await page.goto(`${address}/#/messages`);
  await row('the first order').waitFor({ state: 'detached' });
}

async function see_the_rates() {
  await page.goto(`${address}/#/topics/%2F/${topic}`);
  for (const line of [0, 1]) await legend('/s').nth(line).filter(NOT_ZERO).waitFor();
  await row(group).waitFor();
  await check('topic-en');
  await page.goto(`${address}/#/queues?kind=group`);
  await row(group).filter({ hasText: /[1-9][0-9.]*\/s/ }).waitFor();
}

async function see_the_member_of_each_queue() {
  await page.goto(`${address}/#/groups/%2F/${group}`);
  for (const line of [0, 1]) await legend('/s').nth(line).filter(NOT_ZERO).waitFor();
  const members = page.locator('section', { hasText: 'Members' });
  const member = await members.getByRole('rowheader').first().innerText();
  await members.getByRole('link', { name: topic, exact: true }).waitFor();
  const queues = page
    .locator('section', { hasNotText: 'Members' })
    .getByRole('row')
    .filter({ has: page.getByRole('link', { name: topic, exact: true }) });
  await queues.filter({ hasText: member, hasNotText: '–' }).nth(3).waitFor();
  await check('group-en');
  await consumer.close();
  await queues.filter({ hasText: member }).first().waitFor({ state: 'detached' });
  await legend('Waiting messages').filter(NOT_ZERO).waitFor();
  clearInterval(timer);
  const [, , end, offset, lag] = (await cells(queues.first())).map((text) => Number(text.replaceAll(',', '')));
  assert.equal(end - offset, lag);
}

async function see_it_in_chinese_on_a_phone() {
  await page.setViewportSize({ width: 390, height: 800 });
  await page.evaluate(() => {
    localStorage.setItem('troika.language', 'zh');
    localStorage.setItem('troika.theme', 'dark');
  });
  await page.reload();
  await page.getByRole('heading', { name: '消费进度' }).waitFor();
  await check('group-zh');
  await search('created');
  await row('the first order').getByRole('button').click();
  await value('消息 ID').waitFor();
  await check('message-zh');
  await browser.close();
  await producer.close();
}

run(
  use_a_topic,
  log_in,
  read_a_message_in_the_words_of_rocketmq,
  search_again_when_the_address_changes,
  see_the_rates,
  see_the_member_of_each_queue,
  see_it_in_chinese_on_a_phone,
);
