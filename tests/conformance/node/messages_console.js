// The console's work with messages in a real browser: a destructive action meets what its dialog has counted and
// reports what has happened, and the user's values stay as they are.
'use strict';

const { readFileSync } = require('node:fs');

const amqp = require('amqplib');

const { launch, openConsole } = require('./browser');
const { amqp: broker, args, assert, name, once, run } = require('./scenario');

const address = `http://${args.host || '127.0.0.1'}:${args.management || 15672}`;
const [work, dead, team] = ['work', 'dead', 'team'].map((one) => name(`messages-${one}`));

let browser;
let page;
let connection;
let channel;

const dialog = () => page.getByRole('dialog');
const press = (label, within = page) => within.getByRole('button', { name: label, exact: true }).click();
const says = (text) => dialog().getByText(text).waitFor();
const length = async (queue) => (await channel.checkQueue(queue)).messageCount;

async function call(method, path, data) {
  const headers = { authorization: `Basic ${Buffer.from('guest:guest').toString('base64')}` };
  const reply = await page.request.fetch(`${address}/api/${path}`, { method, headers, data });
  assert.ok(reply.ok(), `${path}: ${await reply.text()}`);
  return reply;
}

async function send(queue, count, to = channel) {
  for (let number = 0; number < count; number++) to.sendToQueue(queue, Buffer.from(`message ${number}`));
  await to.waitForConfirms();
}

async function reject(count, at = channel) {
  await at.assertQueue(dead);
  await at.assertQueue(work, { deadLetterExchange: '', deadLetterRoutingKey: dead });
  const expected = (await at.checkQueue(dead)).messageCount + count;
  await send(work, count, at);
  for (let left = count; left > 0; left--) at.reject(await at.get(work), false);
  while ((await at.checkQueue(dead)).messageCount < expected);
}

async function closeDialog() {
  await page.keyboard.press('Escape');
  await dialog().waitFor({ state: 'detached' });
}

async function log_in() {
  browser = await launch();
  page = await openConsole(browser, address);
  connection = await amqp.connect(broker, { clientProperties: { connection_name: name('messages-client') } });
  channel = await connection.createConfirmChannel();
}

const rowOf = (vhost) => page.getByRole('row').filter({ hasText: work }).filter({ hasText: `Virtual host ${vhost}` });

async function delete_only_the_counted_dead_letters() {
  await call('PUT', `vhosts/${team}`, {});
  await call('PUT', `permissions/${team}/guest`, { configure: '.*', write: '.*', read: '.*' });
  const other = await amqp.connect(`${broker}/${team}`);
  await reject(1, await other.createConfirmChannel());
  await other.close();
  await reject(15);
  await page.goto(`${address}/#/dead-letters`);
  await rowOf(team).waitFor();
  await press('Delete', rowOf('/'));
  await says('15 messages will be lost');
  await says('Virtual host /');
  await reject(12);
  await dialog().getByRole('textbox').fill(work);
  await press('Delete', dialog());
  await says('Done: 15 messages');
  assert.equal(await length(dead), 12);
  await closeDialog();
}

async function select_dead_letters_on_two_pages() {
  await reject(33);
  await page.reload();
  await press('View', rowOf('/'));
  await page.getByText('20 of 45 are shown').waitFor();
  await press('Show more');
  await page.getByText('40 of 45 are shown').waitFor();
  const tick = (at) => page.getByRole('checkbox', { name: 'Select', exact: true }).nth(at).check();
  for (const at of [0, 2, 19, 20, 39]) await tick(at);
  await press('Retry', page.getByRole('group', { name: '5 selected' }));
  await says('This applies to 5 messages');
  await press('Retry', dialog());
  await says('Done: 5 messages');
  await closeDialog();
  for (const number of [0, 2, 7, 8, 27]) {
    assert.equal((await channel.get(work, { noAck: true })).content.toString(), `message ${number}`);
  }
  await page.getByRole('group', { name: '5 selected' }).waitFor({ state: 'detached' });
  await tick(1);
  await press('Delete', page.getByRole('group', { name: '1 selected' }));
  await press('Delete', dialog());
  await says('Done: one message');
  assert.deepEqual([await length(work), await length(dead)], [0, 39]);
  await page.getByRole('group', { name: '1 selected' }).waitFor({ state: 'detached' });
  await closeDialog();
  assert.equal(await page.getByRole('checkbox', { name: 'Select', exact: true }).count(), 39);
  await page.locator('[role=group] input:focus').waitFor();
}

async function purge_only_the_counted_messages() {
  await page.goto(`${address}/#/queues/%2F/${dead}`);
  await press('Purge');
  await says('39 messages will be lost');
  await send(dead, 1003);
  await dialog().getByRole('textbox').fill(dead);
  await press('Purge', dialog());
  await says('Done: 39 messages');
  assert.equal(await length(dead), 1003);
  await closeDialog();
}

async function continue_a_move_after_the_network_was_cut() {
  await press('Move');
  await dialog().getByLabel('To queue').fill(work);
  let requests = 0;
  await page.route('**/move', (route) => (++requests === 2 ? route.abort() : route.continue()));
  await press('Move', dialog());
  await says('Stopped after 1,000 of 1,003');
  await send(dead, 2);
  await press('Continue', dialog());
  await says('Done: 1,003 messages');
  assert.deepEqual([await length(work), await length(dead)], [1003, 2]);
  await channel.purgeQueue(work);
  await closeDialog();
}

async function typed_values_are_text_unless_they_have_a_type() {
  await page.goto(`${address}/#/queues/%2F/${work}`);
  await page.getByRole('heading', { name: work }).waitFor();
  await press('Publish');
  const headers = { a: '1.10', b: '1e5', c: '12345678901234567890123', d: 7 };
  for (const [at, [header, value]] of Object.entries(headers).entries()) {
    await dialog().getByLabel('Name', { exact: true }).nth(at).fill(header);
    await dialog().getByLabel('Value').nth(at).fill(String(value));
  }
  await dialog().getByLabel('Type', { exact: true }).nth(3).selectOption('number');
  await press('Publish', dialog());
  await page.getByText('The message was stored').waitFor();
  assert.deepEqual({ ...(await channel.get(work, { noAck: true })).properties.headers }, headers);

  await page.goto(`${address}/#/policies`);
  await page.getByRole('button', { name: 'New policy' }).first().click();
  await dialog().getByLabel('Name').first().fill(team);
  const definition = { 'dead-letter-routing-key': '404', 'max-length': 404 };
  for (const [at, key] of Object.keys(definition).entries()) {
    await dialog().getByLabel('Name').nth(at + 1).fill(key);
    await dialog().getByLabel('Value').nth(at).fill('404');
  }
  await dialog().getByLabel(/^Pattern/).fill('^nothing$');
  await press('Save');
  await dialog().waitFor({ state: 'detached' });
  assert.deepEqual((await (await call('GET', `policies/%2F/${team}`)).json()).definition, definition);
}

async function openFirstMessage(body, options) {
  await channel.purgeQueue(work);
  channel.sendToQueue(work, body, options);
  await channel.waitForConfirms();
  await page.goto(`${address}/#/messages?vhost=%2F&queue=${work}`);
  await page.reload();
  await page.getByRole('table').getByRole('button', { expanded: false }).click();
}

async function see_the_digits_of_json() {
  const text = '{"amount":12345678.123456789012,"price":19.90,"1":1}';
  await openFirstMessage(Buffer.from(text));
  assert.equal((await page.locator('pre').innerText()).replace(/\s/g, ''), text);
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await press('Copy', page.getByRole('article'));
  assert.equal(await page.evaluate(() => globalThis.navigator.clipboard.readText()), text);
}

async function download_a_long_body_and_send_a_true_copy() {
  const body = Buffer.from(Array.from({ length: 120_000 }, (_, at) => at % 251));
  const headers = {
    time: { '!': 'timestamp', value: 1_700_000_000 },
    bytes: Buffer.from([0, 255]),
    decimal: { '!': 'decimal', value: { places: 2, digits: 1990 } },
  };
  await openFirstMessage(body, { headers, expiration: '600000', priority: 3 });
  const [download] = await Promise.all([page.waitForEvent('download'), press('Download')]);
  assert.ok(readFileSync(await download.path()).equals(body));
  await press('Send again');
  await press('Send again', dialog());
  await page.getByText('A copy was sent').waitFor();
  const [original, copy] = [await channel.get(work, { noAck: true }), await channel.get(work, { noAck: true })];
  assert.deepEqual({ ...copy.properties.headers }, headers);
  assert.deepEqual(copy.properties, original.properties);
  assert.ok(copy.content.equals(body));
}

async function delete_a_queue_only_after_a_warning_of_later_messages() {
  await page.goto(`${address}/#/queues/%2F/${dead}`);
  await page.getByRole('heading', { name: 'Bindings' }).waitFor();
  await press('Delete');
  await says('2 at the moment');
  await send(dead, 12);
  await dialog().getByRole('textbox').fill(dead);
  await press('Delete', dialog());
  await says('More messages have arrived');
  await says('14 at the moment');
  assert.equal(await length(dead), 14);
  await press('Delete', dialog());
  await page.getByText('was deleted, with 14 messages').waitFor();
}

async function a_name_of_dots_meets_no_other_object() {
  await page.goto(`${address}/#/queues/%2F/..`);
  await page.getByText('A browser cannot address').first().waitFor();
}

async function close_a_connection_with_a_chinese_reason() {
  const closed = once(connection, 'close');
  connection.on('error', () => {});
  await page.goto(`${address}/#/connections`);
  await page.getByRole('link', { name: name('messages-client') }).click();
  await press('Close connection');
  await dialog().getByRole('textbox').fill('维护');
  await press('Close connection', dialog());
  assert.match((await closed)[0].message, /维护/);
}

async function stay_logged_in_if_the_logout_fails() {
  await page.route('**/troika/session', (route) => route.abort(), { times: 1 });
  await press('Log out');
  await page.getByText('You are still logged in').waitFor();
  await press('Close', page.getByRole('alert').filter({ hasText: 'You are still logged in' }));
  await page.getByText('You are still logged in').waitFor({ state: 'detached' });
  await press('Log out');
  await page.getByRole('button', { name: 'Log in' }).waitFor();
  await browser.close();
}

run(
  log_in,
  delete_only_the_counted_dead_letters,
  select_dead_letters_on_two_pages,
  purge_only_the_counted_messages,
  continue_a_move_after_the_network_was_cut,
  typed_values_are_text_unless_they_have_a_type,
  see_the_digits_of_json,
  download_a_long_body_and_send_a_true_copy,
  delete_a_queue_only_after_a_warning_of_later_messages,
  a_name_of_dots_meets_no_other_object,
  close_a_connection_with_a_chinese_reason,
  stay_logged_in_if_the_logout_fails,
);
