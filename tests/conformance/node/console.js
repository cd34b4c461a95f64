// The console in a real browser: an operator's work, and every page in both languages and themes. Any
// error of the page, any breach of its content policy and any finding of axe-core fails the scenario.
'use strict';

const { once } = require('node:events');
const { readFileSync } = require('node:fs');
const { createConnection } = require('node:net');

const RemotingCommand = require('ali-ons/lib/protocol/command/remoting_command');
const { GET_ALL_SUBSCRIPTIONGROUP_CONFIG } = require('ali-ons/lib/protocol/request_code');
const amqp = require('amqplib');

const { launch } = require('./browser');
const { amqp: broker, args, assert, name, nameserver, run } = require('./scenario');
const { patientPage, rocketmqClient } = require('./timeouts');

const { Consumer, Message, Producer } = rocketmqClient();

const address = `http://${args.host || '127.0.0.1'}:${args.management || 15672}`;
/** Text that would do harm if a page took it for HTML. */
const hostile = name('<img src=x onerror="document.title=1">\u202e ');
/** How the pages show it. */
const shown = hostile.replace('\u202e', '\\u{202e}').trim();
const SECRET_KEY = 'a key for RocketMQ';
/** In a message that stays in its queue. */
const STORED_TEXT = '<script>alert(1)</script>';
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

let browser;
let page;
let connection;
/** What went wrong in the page since the last check. */
let errors = [];

/** The address of a page. Its last part may be the query. */
function at(...path) {
  const query = typeof path.at(-1) === 'object' ? `?${new URLSearchParams(path.pop())}` : '';
  return `${address}/#/${path.map(encodeURIComponent).join('/')}${query}`;
}
const button = (label) => page.getByRole('button', { name: label, exact: true });
const field = (label) => page.getByLabel(label, { exact: true });
const dialog = () => page.getByRole('dialog');

/** Asks the API as an administrator, without the session of the page. */
async function call(method, path, data) {
  const authorization = `Basic ${Buffer.from('guest:guest').toString('base64')}`;
  const url = `${address}/api/${path.map(encodeURIComponent).join('/')}`;
  const reply = await page.request.fetch(url, { method, headers: { authorization }, data });
  assert.ok(reply.ok(), `${url}: ${await reply.text()}`);
  return reply;
}

const read = async (...path) => (await call('GET', path)).json();

function chooseFile(label, objects) {
  const buffer = Buffer.from(JSON.stringify(objects));
  return field(label).setInputFiles({ name: 'definitions.json', mimeType: 'application/json', buffer });
}

/** The channel's queue ends with it. A page that still showed the queue could ask for it, and log an error. */
async function leaveAndClose(channel) {
  await page.goto(at('policies'));
  await page.getByRole('heading', { name: 'Policies', exact: true }).first().waitFor();
  await channel.close();
}

function check() {
  assert.deepEqual(errors, []);
}

async function log_in() {
  browser = await launch();
  page = await patientPage(browser, { locale: 'en-GB' });
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (line) => line.type() === 'error' && errors.push(line.text()));
  await page.goto(address);
  await field('User').fill('guest');
  await field('Password').fill('wrong');
  await button('Log in').click();
  await page.getByRole('alert').waitFor();
  // The browser reports the refused request itself.
  assert.equal(errors.length, 1);
  errors = [];
  await field('Password').fill('guest');
  await button('Log in').click();
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  const [cookie] = await page.context().cookies(`${address}/api`);
  assert.ok(cookie.httpOnly && cookie.sameSite === 'Strict', JSON.stringify(cookie));
  check();
}

async function be_warned_of_default_passwords() {
  const notice = page.getByRole('note').filter({ hasText: 'default password' });
  await notice.getByText('guest').waitFor();
  assert.equal(await notice.getByRole('link').getAttribute('href'), 'docs/operate/access.html');
  check();
}

async function send_a_first_message() {
  await page.goto(at('start'));
  await button('Send a test message').click();
  await page.getByRole('row').filter({ hasText: 'Hello!' }).first().waitFor();
  check();
}

async function create_a_queue_with_a_hostile_name() {
  await page.goto(at('queues'));
  await button('New').click();
  await field('Name').first().fill(hostile);
  await button('Create').click();
  await page.getByRole('heading', { name: shown }).waitFor();
  assert.equal(await page.locator('img[src="x"]').count(), 0);
  check();
}

async function publish_and_find_the_message() {
  await button('Publish').click();
  const order = name('order-');
  await field('Body').fill(JSON.stringify({ order, note: STORED_TEXT }));
  await dialog().getByRole('button', { name: 'Publish', exact: true }).click();
  await page.getByText('The message was stored').waitFor();
  await page.goto(at('messages'));
  await field('Text in the body').fill(order);
  await page.getByRole('main').getByRole('button', { name: 'Search', exact: true }).click();
  const row = page.getByRole('row').filter({ hasText: order });
  await row.waitFor();
  await page.reload();
  const place = await row.getByRole('link').boundingBox();
  assert.ok(place.width > 200, `the place is ${place.width} wide`);
  await row.getByRole('button').click();
  await page.locator('pre').filter({ hasText: '"note": "<script>alert(1)</script>"' }).waitFor();
  check();
}

async function see_who_has_the_message() {
  const channel = await connection.createChannel();
  await channel.get(hostile);
  // The message is still open.
  await page.getByRole('main').getByRole('button', { name: 'Search', exact: true }).click();
  await page.getByText('Held by consumer').getByRole('link', { name: 'console-scenario' }).waitFor();
  // The message returns to its queue.
  await channel.close();
  check();
}

async function move_the_message() {
  const target = name('console-target');
  const channel = await connection.createChannel();
  await channel.assertQueue(target);
  await page.goto(at('queues', '/', hostile));
  await button('Move').click();
  await dialog().getByLabel('To queue').fill(target);
  await dialog().getByRole('button', { name: 'Move', exact: true }).click();
  await page.getByText('Done: one message').waitFor();
  assert.equal((await channel.checkQueue(target)).messageCount, 1);
  await channel.close();
  check();
}

async function watch_a_chart_move() {
  await page.goto(at('queues', '/', hostile));
  const chart = page.getByRole('figure').filter({ hasText: 'Waiting messages' });
  const shows = (count) => chart.getByRole('listitem').filter({ hasText: `Ready ${count}` }).waitFor();
  const drawn = () => chart.locator('canvas').evaluate((canvas) => canvas.toDataURL());
  await shows(0);
  const before = await drawn();
  const channel = await connection.createConfirmChannel();
  for (let number = 0; number < 42; number++) channel.sendToQueue(hostile, Buffer.from('more'));
  await channel.waitForConfirms();
  await shows(42);
  assert.notEqual(await drawn(), before);
  await channel.purgeQueue(hostile);
  await channel.close();
  check();
}

async function preview_a_policy() {
  await page.goto(at('policies'));
  // Operator policies get a button of the same name once they are loaded.
  await button('New policy').first().click();
  await dialog().getByLabel('Name').first().fill(name('console'));
  await dialog().getByLabel('Name').nth(1).fill('max-length');
  await dialog().getByLabel('Value').first().fill('1000');
  await dialog()
    .getByLabel(/^Pattern/)
    .fill(name('^console-target') + '$');
  await dialog().getByText('one queue').waitFor();
  await button('Save').click();
  await page.getByRole('rowheader', { name: name('console') }).waitFor();
  check();
}

async function operate_a_shovel() {
  const [shovel, source, target] = ['shovel', 'shovel-source', 'shovel-target'].map((one) => name(`console-${one}`));
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue(source);
  await channel.assertQueue(target);
  const send = async () => {
    channel.sendToQueue(source, Buffer.from('moved'));
    await channel.waitForConfirms();
  };
  const shows = (text) => page.getByRole('main').getByText(text, { exact: true }).first().waitFor();
  await send();
  await page.goto(at('bridges'));
  await button('New bridge').click();
  await field('Name').first().fill(shovel);
  const [from, into] = ['Source', 'Target'].map((name) => dialog().getByRole('group', { name }));
  await from.getByLabel('Name').fill(source);
  await into.getByLabel('Name').fill(target);
  await into.getByRole('combobox').first().selectOption('amqp091');
  const peer = `${args.host || '127.0.0.1'}:${args.amqp || 5672}`;
  await into.getByLabel(/^Address/).fill(peer);
  await into.getByLabel('User').fill('guest');
  for (const [password, result] of [
    ['wrong', 'login'],
    ['guest', 'Connected'],
  ]) {
    await into.getByLabel('Password').fill(password);
    await button('Test connection').click();
    await dialog().getByRole('status').filter({ hasText: result }).waitFor();
  }
  await into.getByRole('combobox').first().selectOption('local');
  await button('Edit as JSON').click();
  const definition = { 'src-uri': 'amqp://', 'src-queue': source, 'dest-uri': 'amqp://', 'dest-queue': target };
  assert.deepEqual(JSON.parse(await dialog().getByLabel('Definition').inputValue()), definition);
  // The form has no field for it.
  definition['dest-publish-properties'] = { priority: 3 };
  await dialog().getByLabel('Definition').fill(JSON.stringify(definition));
  await button('Create').click();
  await page.getByRole('heading', { name: shovel }).waitFor();
  await shows('Running');
  while ((await channel.checkQueue(target)).messageCount < 1);
  await button('Pause').click();
  await shows('Paused');
  await send();
  assert.equal((await channel.checkQueue(source)).messageCount, 1);
  await button('Resume').click();
  while ((await channel.checkQueue(target)).messageCount < 2);
  await button('Change').click();
  await button('Save').click();
  await dialog().waitFor({ state: 'detached' });
  assert.deepEqual((await (await call('GET', ['parameters', 'shovel', '/', shovel])).json()).value, definition);
  await button('Delete').click();
  await dialog().getByRole('textbox').fill(shovel);
  await dialog().getByRole('button', { name: 'Delete', exact: true }).click();
  await page.getByText(`${shovel} was deleted`).waitFor();
  await channel.close();
  check();
}

async function follow_messages_in_the_topology() {
  const [exchange, queue] = [name('console-flow'), name('console-flowing')];
  const channel = await connection.createChannel();
  await channel.assertExchange(exchange, 'direct');
  await channel.assertQueue(queue);
  await channel.bindQueue(queue, exchange, 'paid');
  await channel.consume(queue, () => {}, { noAck: true });
  const timer = setInterval(() => channel.publish(exchange, 'paid', Buffer.from('flows')), 50);
  const card = (column, text) => page.getByRole('list', { name: column }).locator(`a[title="${text}"]`);
  const flowing = { hasText: /[1-9][0-9.]*\/s/ };
  await page.goto(at('topology', { name: queue }));
  await card('Publishers', 'console-scenario').filter(flowing).waitFor();
  await card('Consumers', 'console-scenario').filter(flowing).waitFor();
  await card('Exchanges', exchange).press('ArrowRight');
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: `Open ${queue}` }).waitFor();
  await page.getByText('paid', { exact: true }).waitFor();
  await card('Queues', queue).press('Enter');
  await page.getByRole('heading', { name: queue }).waitFor();
  clearInterval(timer);
  await channel.close();
  check();
}

/** As after an upgrade of the server. */
async function be_offered_a_reload_when_a_chunk_is_gone() {
  await page.goto(at());
  await page.reload();
  await page.route('**/chunks/Policies-*', (route) => route.fulfill({ status: 404 }));
  await page.goto(at('policies'));
  await button('Reload').waitFor();
  await page.unrouteAll();
  // The browser reports the failed request itself.
  errors = [];
  await button('Reload').click();
  await page.getByRole('heading', { name: 'Policies', exact: true }).first().waitFor();
  check();
}

async function save_forms_unchanged() {
  const policy = name('console-unchanged');
  const definition = '{"dead-letter-exchange":"","dead-letter-routing-key":" 1","max-length":9007199254740993}';
  await call('PUT', ['policies', '/', policy], Buffer.from(`{"pattern":"^${policy}$","definition":${definition}}`));
  const readText = async (...path) => (await call('GET', path)).text();
  const save = async () => {
    await button('Save').last().click();
    await dialog().waitFor({ state: 'detached' });
  };
  const before = await readText('policies', '/', policy);
  assert.ok(before.includes('9007199254740993'), before);
  await page.goto(at('policies'));
  await page.getByRole('row').filter({ hasText: policy }).getByRole('button', { name: 'Change' }).click();
  await save();
  assert.equal(await readText('policies', '/', policy), before);

  const user = name('console-hashed');
  const hash = Buffer.alloc(68).toString('base64');
  const secret = { password_hash: hash, hashing_algorithm: 'rabbit_password_hashing_sha512' };
  await call('PUT', ['users', user], { ...secret, tags: 'own,management,monitoring' });
  const stored = await readText('users', user);
  await page.goto(at('users', user));
  await button('Edit user').click();
  await save();
  // Nor does a new user replace it.
  await page.goto(at('users'));
  await button('New user').click();
  await field('Name').first().fill(user);
  await field('Password').fill('another');
  await button('Create').click();
  await dialog().getByText('This name is taken').waitFor();
  // The browser reports the status 412 itself.
  errors = errors.filter((error) => !error.includes('412'));
  await button('Cancel').click();
  assert.equal(await readText('users', user), stored);
  check();
}

async function retry_a_dead_letter() {
  const [jobs, dead] = [name('console-jobs'), name('console-dead')];
  const channel = await connection.createChannel();
  await channel.assertQueue(dead);
  const deadLetters = { deadLetterExchange: '', deadLetterRoutingKey: dead };
  await channel.assertQueue(jobs, deadLetters);
  channel.sendToQueue(jobs, Buffer.from('cannot be done'), {
    persistent: true,
  });
  let message;
  while (!message) message = await channel.get(jobs);
  channel.reject(message, false);
  await channel.close();
  await page.goto(at('dead-letters'));
  const row = page.getByRole('row').filter({ hasText: jobs });
  await row.getByText('Rejected by a consumer').waitFor();
  await row.getByRole('button', { name: 'Retry' }).click();
  await dialog().getByRole('button', { name: 'Retry' }).click();
  await page.getByText('Done: one message').waitFor();
  const other = await connection.createChannel();
  assert.equal((await other.get(jobs)).content.toString(), 'cannot be done');
  await other.close();
  check();
}

async function replay_a_queue() {
  const kept = name('console-kept');
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue(kept, { arguments: { 'x-history': '1h' } });
  for (const body of ['first order', 'second order']) channel.sendToQueue(kept, Buffer.from(body));
  await channel.waitForConfirms();
  while (await channel.get(kept, { noAck: true }));
  await page.goto(at('queues', '/', kept));
  await field('Text in the body').fill('second');
  await page.getByRole('button', { name: 'Search the history' }).click();
  await page.getByText('second order').waitFor();
  assert.equal(await page.getByText('first order').count(), 0);
  await page.getByRole('button', { name: 'Replay', exact: true }).click();
  await dialog().getByRole('button', { name: 'Count messages' }).click();
  await dialog().getByText('2 messages will be replayed').waitFor();
  await dialog().getByRole('button', { name: 'Replay', exact: true }).click();
  await dialog().getByText('Finished').waitFor();
  assert.ok((await channel.get(kept)).properties.headers.TROIKA_REPLAY > 0);
  await channel.close();
  check();
}

async function cancel_a_scheduled_message() {
  const later = name('console-later');
  const channel = await connection.createConfirmChannel();
  await channel.assertExchange(later, 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } });
  channel.publish(later, 'key', Buffer.from('not yet'), { headers: { 'x-delay': 3_600_000 } });
  await channel.waitForConfirms();
  await channel.close();
  await page.goto(at('messages'));
  await page.getByRole('button', { name: 'Scheduled' }).click();
  const row = page.getByRole('row').filter({ has: page.getByRole('cell', { name: later, exact: true }) });
  await row.getByRole('button', { expanded: false }).click();
  await page.getByText('It is delayed until').waitFor();
  await row.getByRole('button', { name: 'Cancel delivery' }).click();
  await dialog().getByRole('button', { name: 'Cancel delivery' }).click();
  await page.getByText('The delivery was cancelled').waitFor();
  await row.waitFor({ state: 'detached' });
  check();
}

/** Two queues are bound to the exchange, and two messages fail in one of them. */
async function send_one_message_again() {
  const [events, failing, other, dead] = ['events', 'failing', 'other', 'failed'].map((one) => name(`again-${one}`));
  const channel = await connection.createConfirmChannel();
  await channel.assertExchange(events, 'fanout');
  await channel.assertQueue(dead);
  await channel.assertQueue(other);
  await channel.assertQueue(failing, { deadLetterExchange: '', deadLetterRoutingKey: dead });
  for (const queue of [failing, other]) await channel.bindQueue(queue, events, '');
  for (const body of ['one fails', 'two fail']) channel.publish(events, '', Buffer.from(body));
  await channel.waitForConfirms();
  for (let left = 2; left > 0; left--) channel.reject(await channel.get(failing), false);
  const length = async (queue) => (await channel.checkQueue(queue)).messageCount;
  const lengths = () => Promise.all([failing, other, dead].map(length));
  while ((await length(dead)) < 2);
  const sendAgain = async (queue) => {
    await page.goto(at('messages', { vhost: '/', queue }));
    await page.reload();
    await page.getByRole('row').filter({ hasText: 'two fail' }).getByRole('button').click();
    await button('Send again').click();
    await dialog().waitFor();
  };
  await sendAgain(dead);
  assert.deepEqual(await lengths(), [0, 2, 2]);
  await dialog().getByRole('button', { name: 'Retry' }).click();
  await page.getByText('Done: one message').waitFor();
  assert.deepEqual(await lengths(), [1, 2, 1]);
  assert.equal((await channel.get(failing, { noAck: true })).content.toString(), 'two fail');

  await sendAgain(other);
  assert.deepEqual(await lengths(), [0, 2, 1]);
  await dialog().getByRole('button', { name: 'Send again' }).click();
  await page.getByText('A copy was sent').waitFor();
  assert.deepEqual(await lengths(), [1, 3, 1]);
  await channel.close();
  check();
}

async function bind_a_stream_and_remove_the_binding() {
  const [exchange, stream] = [name('console-source'), name('console-stream')];
  const channel = await connection.createConfirmChannel();
  await channel.assertExchange(exchange, 'fanout');
  await channel.assertQueue(stream, { arguments: { 'x-queue-type': 'stream' } });
  const bindings = async () => (await call('GET', ['exchanges', '/', exchange, 'bindings', 'source'])).json();
  await page.goto(at('exchanges', '/', exchange));
  await button('Add binding').click();
  await field('To queue').fill(stream);
  await dialog().getByRole('button', { name: 'Add binding' }).click();
  await button('Remove').click();
  await dialog().getByText('Remove this binding?').waitFor();
  assert.equal((await bindings())[0].destination, stream);
  channel.publish(exchange, '', Buffer.from('stays'));
  await channel.waitForConfirms();
  await dialog().getByRole('button', { name: 'Remove' }).click();
  await page.getByText('The binding was removed').waitFor();
  assert.deepEqual(await bindings(), []);
  await page.goto(at('queues', { name: stream }));
  await page.getByRole('cell', { name: '1 retained' }).waitFor();
  await page.goto(at());
  await page.getByText('Retained in streams', { exact: true }).waitFor();
  await channel.close();
  check();
}

/** Options of a RocketMQ client that logs nothing. */
function rocketmq(more) {
  const silent = { info() {}, debug() {}, warn() {}, error() {} };
  // Only a discovery by HTTP would use `httpclient`.
  return { httpclient: {}, logger: silent, nameSrv: nameserver, ...more };
}

async function create_a_topic_and_reset_a_group() {
  const topic = name('console-topic');
  await page.goto(at('queues'));
  await button('New').click();
  await dialog().getByRole('button', { name: 'Topic', exact: true }).click();
  await field('Name').first().fill(topic);
  await dialog().getByLabel('Queues of the topic').fill('3');
  await button('Create').click();
  await page.getByRole('heading', { name: topic }).waitFor();
  await page.getByRole('rowheader', { name: '2', exact: true }).waitFor();

  const group = name('console-readers');
  const producer = new Producer(rocketmq({ producerGroup: name('console-writers') }));
  await producer.ready();
  await producer.send(new Message(topic, '*', 'hello'));
  await producer.close();
  const consumer = new Consumer(rocketmq({ consumerGroup: group }));
  // It reports that a new group has no offsets yet.
  consumer.on('error', () => {});
  const received = new Promise((resolve) => consumer.subscribe(topic, '*', async () => resolve()));
  await consumer.ready();
  await received;
  await page.goto(at('groups', '/', group));
  await button('Reset offsets').click();
  await page.getByLabel('the oldest stored message').check();
  await dialog().getByRole('button', { name: 'Reset offsets' }).click();
  await page.getByText('The offsets were reset').waitFor();
  await consumer.close();

  await page.goto(at('topics', '/', topic));
  await button('Delete').click();
  await dialog().getByRole('textbox').fill(topic);
  await dialog().getByRole('button', { name: 'Delete', exact: true }).click();
  await page.getByText(`${topic} was deleted`).waitFor();
  check();
}

async function create_a_group_and_change_its_retries() {
  const group = name('console-group');
  const tool = new Producer(rocketmq({ producerGroup: name('console-tool') }));
  await tool.ready();
  /** What RocketMQ's tools see. */
  const retries = async () => {
    const request = RemotingCommand.createRequestCommand(GET_ALL_SUBSCRIPTIONGROUP_CONFIG);
    const { body } = await tool._mqClient.invoke(null, request);
    return JSON.parse(body.toString()).subscriptionGroupTable[group].retryMaxTimes;
  };
  await page.goto(at('queues'));
  await button('New').click();
  await dialog().getByRole('button', { name: 'Consumer group', exact: true }).click();
  await field('Name').first().fill(group);
  await dialog().getByLabel('Maximum retries').fill('3');
  await button('Create').click();
  await page.getByRole('heading', { name: group }).waitFor();
  const reply = await call('GET', ['troika', 'groups', '/', group]);
  assert.equal((await reply.json()).group.name, group);
  assert.equal(await retries(), 3);
  await button('Change').click();
  assert.equal(await dialog().getByLabel('Maximum retries').inputValue(), '3');
  await dialog().getByLabel('Maximum retries').fill('5');
  await button('Save').click();
  await page.getByText('Saved').waitFor();
  assert.equal(await retries(), 5);
  await tool.close();
  check();
}

async function see_what_a_user_may_do() {
  const user = name('console-user');
  await page.goto(at('users'));
  await button('New user').click();
  await field('Name').first().fill(user);
  await field('Password').fill('secret');
  await button('Create').click();
  await page.getByText('None: this user has no access to any virtual host.').waitFor();
  await page.getByRole('row').filter({ hasText: 'No access' }).first().getByRole('button').click();
  await dialog().getByLabel('Configure').fill('^$');
  await dialog().getByLabel('Write').fill('^amq\\.topic$');
  await dialog().getByLabel('Read').fill('^$');
  await dialog().getByRole('button', { name: 'Grant access' }).click();
  await field('Filter by name').fill('amq.');
  const row = (exchange) => page.getByRole('row').filter({ hasText: exchange });
  await row('amq.topic').getByRole('img', { name: 'Yes' }).first().waitFor();
  assert.equal(await row('amq.fanout').getByRole('img', { name: 'Yes' }).count(), 0);
  await button('Restrict an exchange').click();
  await dialog().getByLabel('Write').fill('^prices\\.');
  await dialog().getByRole('button', { name: 'Save' }).click();
  await page.getByRole('row').filter({ hasText: '^prices\\.' }).first().waitFor();
  await field('New SecretKey').fill(SECRET_KEY);
  await page.locator('section').filter({ hasText: 'SecretKey' }).getByRole('button', { name: 'Save' }).click();
  await page.getByText('the SecretKey that was set').waitFor();
  const restriction = page.getByRole('row').filter({ hasText: '^prices\\.' }).getByRole('button', { name: 'Remove' });
  await restriction.click();
  await dialog().getByRole('button', { name: 'Remove' }).click();
  await restriction.waitFor({ state: 'detached' });
  await button('Remove').click();
  await dialog().getByText('Remove this SecretKey?').waitFor();
  await button('Cancel').click();
  check();
}

async function preview_and_import_definitions() {
  const queue = name('console-imported');
  const definitions = {
    queues: [
      { vhost: '/', name: queue, durable: true },
      { vhost: '/', name: hostile, arguments: { 'x-max-length': 'many' } },
    ],
  };
  const choose = (objects) => chooseFile('Import a file', objects);
  await page.goto(at('settings', { view: 'definitions' }));
  await choose(definitions);
  await page.getByRole('row').filter({ hasText: queue }).getByText('New').waitFor();
  await button('Cancel').click();
  await choose({ queues: definitions.queues.slice(0, 1) });
  await button('Import').click();
  await page.getByText('The definitions were imported').waitFor();
  const channel = await connection.createChannel();
  await channel.checkQueue(queue);
  await channel.close();
  await button('Audit log').click();
  await page.getByRole('row').filter({ hasText: queue }).getByText('guest').waitFor();
  check();
}

/** The name of a team's virtual host, and of its user. */
const team = name('console-team');

async function give_a_team_a_home_and_rates() {
  await call('PUT', ['vhosts', team], {});
  await page.goto(at('users'));
  await button('New user').click();
  await field('Name').first().fill(team);
  await field('Password').fill('secret');
  await dialog().getByLabel(/^Home/).selectOption(team);
  await button('Create').click();
  const warning = page.getByRole('note').filter({ hasText: 'no permission in its home' });
  await warning.waitFor();
  await call('PUT', ['permissions', team, team], { configure: '.*', write: '.*', read: '.*' });
  await warning.waitFor({ state: 'detached' });
  const edit = async (label, change) => {
    await button(label).click();
    await change();
    await dialog().getByRole('button', { name: 'Save' }).click();
    await dialog().waitFor({ state: 'detached' });
  };
  const limit = async (label, value) => {
    await field(label).fill(value);
    const saved = page.waitForResponse((reply) => reply.url().includes('-limits/'));
    await field(label).press('Enter');
    await saved;
  };
  await limit('Published messages per second', '100');
  await edit('Edit user', () => dialog().getByLabel(/^Home/).selectOption(''));
  assert.equal((await read('users', team)).home, undefined);
  await page.reload();
  await edit('Edit user', () => dialog().getByLabel(/^Home/).selectOption(team));
  // Saving another field keeps the home and the limits.
  await edit('Edit user', () => dialog().getByRole('checkbox', { name: /^management/ }).check());
  const { home, limits, tags } = await read('users', team);
  assert.deepEqual([home, limits, tags], [team, { 'max-publish-rate': 100 }, ['management']]);

  await page.goto(at('vhosts', team));
  await page.getByText(`It is the home of ${team}.`).waitFor();
  await limit('Published bytes per second', '5000000');
  await edit('Edit virtual host', () => field('Description').fill('A team'));
  assert.deepEqual((await read('vhosts', team)).limits, { 'max-publish-bytes-rate': 5000000 });
  check();
}

async function pause_a_queue_and_a_group() {
  const queue = name('console-paused (1)');
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue(queue);
  const badge = page.getByRole('main').getByText('Paused', { exact: true });
  const confirm = async (verb) => {
    await button(verb).click();
    await dialog().getByRole('button', { name: verb }).click();
    await badge.waitFor({ state: verb === 'Pause' ? 'visible' : 'detached' });
  };
  await page.goto(at('queues', '/', queue));
  await confirm('Pause');
  channel.sendToQueue(queue, Buffer.from('waits'));
  await channel.waitForConfirms();
  assert.equal(await channel.get(queue), false);
  await page.goto(at('queues', { name: queue }));
  const row = page.getByRole('row').filter({ has: page.getByText('Paused', { exact: true }) });
  // The age of the message.
  await row.getByRole('cell', { name: /^\d+ s$/ }).waitFor();
  await row.getByRole('link').click();
  await confirm('Resume');
  assert.equal((await channel.get(queue, { noAck: true })).content.toString(), 'waits');
  await channel.close();

  await call('PUT', ['troika', 'groups', team, 'billing'], {});
  await page.goto(at('groups', team, 'billing'));
  await confirm('Pause');
  assert.equal((await read('troika', 'groups', team, 'billing')).group.paused, true);
  check();
}

async function switch_to(user, password) {
  await button('Log out').click();
  await field('User').fill(user);
  await field('Password').fill(password);
  await button('Log in').click();
  await button('Log out').waitFor();
}

async function apply_a_file_as_a_team() {
  const put = (queue, data) => call('PUT', ['queues', team, queue], { durable: true, ...data });
  const queues = async () => (await read('queues', team)).map((queue) => queue.name).sort();
  await put('orders', { arguments: { 'x-message-ttl': 60000 } });
  await put('full');
  const message = { properties: {}, routing_key: 'full', payload: 'stays', payload_encoding: 'string' };
  await call('POST', ['exchanges', team, 'amq.default', 'publish'], message);
  await page.goto(at('settings', { view: 'definitions' }));
  await switch_to(team, 'secret');
  await chooseFile('Apply a file', {
    queues: [{ vhost: team, name: 'orders', durable: true, arguments: { 'x-message-ttl': 90000 } }],
    topics: [{ vhost: team, name: 'payments', config: { readQueueNums: 4, writeQueueNums: 4 } }],
    groups: [{ vhost: team, name: 'billing' }],
  });
  await page.getByText('arguments.x-message-ttl: 60000 → 90000').waitFor();
  await button('Apply').click();
  await page.getByText('The file was applied').waitFor();
  assert.equal((await read('queues', team, 'orders')).arguments['x-message-ttl'], 90000);
  assert.equal((await read('troika', 'topics', team, 'payments')).partitions.length, 4);

  const step = (queue, text) => page.getByRole('row').filter({ hasText: queue }).filter({ hasText: text }).waitFor();
  const prune = async () => {
    await button('Apply').click();
    const apply = dialog().getByRole('button', { name: 'Apply' });
    assert.ok(await apply.isDisabled());
    await dialog().getByRole('textbox').fill('definitions.json');
    await apply.click();
    await dialog().waitFor({ state: 'detached' });
  };
  await page.getByLabel('Prune:').check();
  await step('full', 'Held');
  // The plan that the user has seen does not remove this one.
  await put('late');
  await prune();
  await page.getByText('nothing was applied').waitFor();
  assert.deepEqual(await queues(), ['full', 'late', 'orders']);
  await prune();
  await page.getByText('does not match the file yet').waitFor();
  await step('late', 'done');
  assert.deepEqual(await queues(), ['full', 'orders']);
  // The browser reports the status 409 itself.
  errors = errors.filter((error) => !error.includes('409'));

  await button('Audit log').click();
  await step('orders', 'configure queue');
  assert.equal(await page.getByText(name('console-imported')).count(), 0);
  // As in a cluster with a silent node.
  await page.route('**/troika/changes?*', async (route) => {
    const response = await route.fetch();
    const warning = '299 - "the list lacks the changes that node b has recorded: it does not answer"';
    await route.fulfill({ response, headers: { ...response.headers(), warning } });
  });
  await page.getByRole('note').filter({ hasText: 'that node b has recorded' }).waitFor();
  await page.unrouteAll({ behavior: 'wait' });
  await switch_to('guest', 'guest');
  check();
}

async function read_the_log() {
  await button('Log').click();
  await page.getByRole('log').filter({ hasText: 'listening at' }).waitFor();
  await button('Configuration').click();
  await field('Filter by name').fill('heartbeat');
  await page.getByRole('row').filter({ hasText: 'amqp.heartbeat' }).getByText('Default').waitFor();
  check();
}

async function download_the_report() {
  await page.goto(at('settings'));
  const begun = page.waitForEvent('download');
  await page.getByRole('link', { name: 'Download report' }).click();
  const download = await begun;
  assert.equal(download.suggestedFilename(), 'troika-report.json');
  const text = readFileSync(await download.path(), 'utf8');
  const report = JSON.parse(text);
  const overview = await (await call('GET', ['overview'])).json();
  assert.equal(report.status.version, overview.product_version);
  const names = (rows) => rows.map((row) => row.name);
  assert.ok(names(report.queues.find(({ vhost }) => vhost === '/').longest).includes(name('console-target')));
  assert.ok(report.connections.some(({ client }) => client.includes('console-scenario')));
  assert.ok(names(report.changes).includes(name('console-imported')));
  assert.ok(report.settings.some(({ key }) => key === 'amqp.heartbeat'));
  assert.ok(report.log.some((line) => line.includes('listening at')));
  assert.ok(Array.isArray(report.diagnosis.findings));
  // Steps before have set this key, and stored this message.
  assert.ok(!text.includes(SECRET_KEY) && !text.includes(STORED_TEXT));
  check();
}

async function jump_to_an_object() {
  await page.keyboard.press('Control+k');
  await page.getByRole('combobox', { name: 'Search' }).fill('console-target');
  await page
    .getByRole('option')
    .filter({ hasText: name('console-target') })
    .waitFor();
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: name('console-target') }).waitFor();
  check();
}

async function close_a_connection() {
  const closed = new Promise((resolve) => connection.on('close', resolve));
  connection.on('error', () => {});
  const queue = name('console-read');
  const channel = await connection.createChannel();
  await channel.assertQueue(queue);
  await channel.consume(queue, () => {}, { consumerTag: 'its-reader' });
  const other = await amqp.connect(broker);
  const otherChannel = await other.createChannel();
  await otherChannel.consume(queue, () => {}, { consumerTag: 'other-reader' });
  await page.goto(at('connections'));
  // The new connection takes the first row, and so could take the link between its search and the click.
  await page.getByRole('rowheader', { name: `:${other.connection.stream.localPort}` }).waitFor();
  await page.getByRole('link', { name: 'console-scenario' }).click();
  await page.getByRole('rowheader', { name: 'its-reader' }).waitFor();
  assert.equal(await page.getByRole('rowheader', { name: 'other-reader' }).count(), 0);
  await other.close();
  await button('Close connection').click();
  await dialog().getByRole('button', { name: 'Close connection' }).click();
  await closed;
  check();
}

async function tail_a_queue_whose_consumer_takes_all() {
  const queue = name('console-tailed');
  const channel = await connection.createChannel();
  await channel.assertQueue(queue, { autoDelete: true });
  const consumed = new Promise((resolve) => channel.consume(queue, resolve, { noAck: true }));
  await page.goto(at('queues', '/', queue));
  await page.getByRole('link', { name: 'Live tail' }).click();
  await page.getByText('No message has arrived yet').waitFor();
  const row = page.getByRole('row').filter({ hasText: STORED_TEXT });
  // On a slow machine, the tail can be interrupted just then.
  const sending = setInterval(() => channel.sendToQueue(queue, Buffer.from(STORED_TEXT)), 200);
  await row.first().waitFor();
  clearInterval(sending);
  await consumed;
  await row.first().getByRole('button').click();
  await page.locator('pre').filter({ hasText: STORED_TEXT }).waitFor();
  await button('Resume').waitFor();
  await leaveAndClose(channel);
  check();
}

async function read_escaped_json_in_the_tail() {
  const queue = name('console-escaped');
  const channel = await connection.createChannel();
  await channel.assertQueue(queue, { exclusive: false, autoDelete: true });
  await channel.consume(queue, () => {}, { noAck: true });
  await page.goto(at('tail', '/', 'queue', queue));
  await page.getByRole('searchbox').last().fill('上海');
  await page.keyboard.press('Enter');
  const body = Buffer.from('{"city": "\\u4e0a\\u6d77"}');
  const sending = setInterval(() => channel.sendToQueue(queue, body), 200);
  await page.getByRole('row').filter({ hasText: '{"city": "上海"}' }).first().waitFor();
  clearInterval(sending);
  await leaveAndClose(channel);
  check();
}

async function see_dropped_and_looping_messages() {
  const [exchange, queue] = [name('console-dropping'), name('console-poisoned')];
  const channel = await connection.createChannel();
  await channel.assertExchange(exchange, 'direct');
  await channel.assertQueue(queue, { autoDelete: true });
  channel.sendToQueue(queue, Buffer.from(STORED_TEXT));
  const held = [];
  await channel.consume(queue, (message) => held.push(message));
  const failing = setInterval(() => {
    channel.publish(exchange, hostile, Buffer.alloc(0));
    held.splice(0).forEach((message) => channel.nack(message));
  }, 30);
  await page.goto(at('exchanges', '/', exchange));
  await page.locator('.trouble').filter({ hasText: shown }).waitFor();
  await page.goto(at('queues', '/', queue));
  await page.locator('.trouble').filter({ hasText: STORED_TEXT }).waitFor();
  clearInterval(failing);
  await channel.deleteExchange(exchange);
  await leaveAndClose(channel);
  check();
}

async function find_a_device_that_only_publishes() {
  const id = name('meter');
  const text = (value) => [0, value.length, ...Buffer.from(value)];
  // CONNECT of MQTT 3.1.1, with a user, a password and a clean session.
  const fields = [...text('MQTT'), 4, 0xc2, 0, 0, ...text(id), ...text('guest'), ...text('guest')];
  const device = createConnection(Number(args.mqtt || 1883), args.host || '127.0.0.1');
  device.write(Buffer.from([0x10, fields.length, ...fields]));
  await once(device, 'data');
  await page.goto(at('mqtt'));
  await page.getByRole('heading', { name: 'Clients that only publish' }).waitFor();
  await page.getByRole('link', { name: id }).click();
  await page.getByRole('definition').filter({ hasText: 'rabbit@' }).waitFor();
  await page.goto(at('connections'));
  await page.getByRole('row').filter({ hasText: id }).getByRole('cell', { name: 'rabbit@' }).waitFor();
  device.end();
  check();
}

/** Everything that a client or a user can name has the name that would do harm. */
async function create_others_with_this_name() {
  const put = (path, data) => call('PUT', path, data);
  await put(['users', hostile], { password: hostile, tags: hostile });
  await put(['vhosts', hostile], { description: hostile });
  await put(['permissions', '/', hostile], { configure: '', write: '', read: '.*' });
  await put(['policies', '/', hostile], { pattern: hostile, definition: { 'dead-letter-exchange': hostile } });
  const ends = { 'src-uri': 'amqp://', 'src-queue': `${hostile}1`, 'dest-uri': 'amqp://', 'dest-queue': `${hostile}2` };
  await put(['parameters', 'shovel', '/', hostile], { value: ends });
  connection = await amqp.connect(broker, { clientProperties: { connection_name: hostile, [hostile]: hostile } });
  const channel = await connection.createChannel();
  await channel.assertExchange(hostile, 'topic');
  await channel.bindQueue(hostile, hostile, hostile);
  const message = { correlationId: hostile, headers: { [hostile]: hostile } };
  channel.publish(hostile, hostile, Buffer.from(hostile), message);
  await channel.consume(hostile, () => {}, { consumerTag: hostile });
}

/** The page of the connection with this name. */
async function open_the_connection() {
  await page.goto(at('connections'));
  await page.getByRole('link', { name: shown }).first().click();
  await page.getByRole('rowheader', { name: shown }).waitFor();
  assert.equal(await page.locator('img[src="x"]').count(), 0);
  check();
}

async function a_hidden_page_asks_nothing() {
  await page.goto(at());
  await page.getByRole('heading', { level: 1 }).waitFor();
  const isStream = (request) => request.url().endsWith('/troika/events');
  const ended = page.waitForEvent('requestfailed', isStream);
  await page.evaluate(() => {
    Object.defineProperty(document, 'hidden', { value: true });
    document.dispatchEvent(new Event('visibilitychange'));
  });
  await ended;
  await page.reload();
  check();
}

/** Pages with what the steps before have left. */
const PAGES = [
  [],
  ['topology'],
  ['topology', { focus: `queue:${hostile}` }],
  ['queues'],
  ['queues', '/', hostile],
  ['exchanges', '/', 'amq.topic'],
  ['exchanges', '/', hostile],
  ['groups', '/', name('console-group')],
  ['groups', team, 'billing'],
  ['messages'],
  ['messages', { vhost: '/', queue: hostile }],
  ['messages', { view: 'scheduled' }],
  ['tail', '/', 'queue', hostile],
  ['dead-letters'],
  ['connections'],
  ...['sessions', 'subscriptions', 'retained'].map((view) => ['mqtt', { view }]),
  ['users'],
  ['users', 'guest'],
  ['users', hostile],
  ['vhosts', '/'],
  ['vhosts', hostile],
  ['policies'],
  ['bridges'],
  ['bridges', '/', 'shovel', hostile],
  ['cluster'],
  ['disk'],
  ['memory'],
  ['start'],
  ['settings'],
  ...['configuration', 'definitions', 'changes', 'log'].map((view) => ['settings', { view }]),
];

async function every_page_is_accessible() {
  for (const [language, theme, width] of [
    ['en', 'light', 1280],
    ['zh', 'dark', 390],
  ]) {
    await page.setViewportSize({ width, height: 800 });
    await page.evaluate(
      ([language, theme]) => {
        localStorage.setItem('troika.language', language);
        localStorage.setItem('troika.theme', theme);
      },
      [language, theme],
    );
    await page.reload();
    for (const path of PAGES) {
      await page.goto(at(...path));
      await page.getByRole('heading', { level: 1 }).waitFor();
      await page.locator('main').locator('section, table, form, pre, .empty').first().waitFor();
      if (await page.evaluate(() => !globalThis.axe)) await page.evaluate(axe);
      // Describing the elements that pass would be a quarter of the work.
      const { violations } = await page.evaluate(() => globalThis.axe.run({ resultTypes: ['violations'] }));
      const found = violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(' ')}`);
      assert.deepEqual(found, [], `${language} ${theme} ${at(...path)}`);
      assert.equal(await page.locator('img[src="x"]').count(), 0, at(...path));
      const text = await page.evaluate(() => document.documentElement.textContent);
      assert.ok(!text.includes('\u202e'), `${at(...path)} obeys a direction character`);
      const needed = await page.evaluate(() => document.documentElement.scrollWidth);
      assert.ok(needed <= width, `${at(...path)} is ${needed} wide`);
      check();
      console.log(`ok ${language} ${theme} ${at(...path)}`);
    }
  }
}

async function log_out() {
  await page.setViewportSize({ width: 1280, height: 800 });
  await page.getByRole('button', { name: '退出' }).click();
  await page.getByRole('button', { name: '登录' }).waitFor();
  assert.deepEqual(await page.context().cookies(`${address}/api`), []);
  await browser.close();
}

async function connect() {
  connection = await amqp.connect(broker, {
    clientProperties: { connection_name: 'console-scenario' },
  });
}

run(
  connect,
  log_in,
  be_warned_of_default_passwords,
  send_a_first_message,
  create_a_queue_with_a_hostile_name,
  publish_and_find_the_message,
  see_who_has_the_message,
  move_the_message,
  watch_a_chart_move,
  preview_a_policy,
  operate_a_shovel,
  follow_messages_in_the_topology,
  be_offered_a_reload_when_a_chunk_is_gone,
  save_forms_unchanged,
  retry_a_dead_letter,
  replay_a_queue,
  cancel_a_scheduled_message,
  send_one_message_again,
  bind_a_stream_and_remove_the_binding,
  create_a_topic_and_reset_a_group,
  create_a_group_and_change_its_retries,
  see_what_a_user_may_do,
  preview_and_import_definitions,
  give_a_team_a_home_and_rates,
  pause_a_queue_and_a_group,
  apply_a_file_as_a_team,
  read_the_log,
  download_the_report,
  jump_to_an_object,
  tail_a_queue_whose_consumer_takes_all,
  read_escaped_json_in_the_tail,
  see_dropped_and_looping_messages,
  find_a_device_that_only_publishes,
  close_a_connection,
  a_hidden_page_asks_nothing,
  create_others_with_this_name,
  open_the_connection,
  every_page_is_accessible,
  log_out,
);
