// In a real browser: the console's forms overwrite nothing unasked, and its pictures and lists are whole.
'use strict';

const amqp = require('amqplib');

const { launch, openConsole } = require('./browser');
const { amqp: broker, args, assert, run } = require('./scenario');

const address = `http://${args.host || '127.0.0.1'}:${args.management || 15672}`;
const [TAKEN, CHANGED, DELETED] = ['This name is taken', 'Somebody has changed this', 'Somebody has deleted this'];
const ALL = { configure: '.*', write: '.*', read: '.*' };

let browser;
let page;

const open = (path) => page.goto(`${address}/#/${path}`);
const dialog = () => page.getByRole('dialog');
const button = (name, within = page) => within.getByRole('button', { name, exact: true }).first();
const nameField = () => dialog().getByRole('textbox', { name: 'Name' }).first();
const row = (text) => page.getByRole('row').filter({ hasText: text });

/** Another administrator, who uses the API. */
async function call(method, path, body) {
  const headers = { authorization: `Basic ${Buffer.from('guest:guest').toString('base64')}` };
  const reply = await fetch(`${address}/api/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await reply.text();
  assert.ok(reply.ok, `${method} ${path}: ${text}`);
  return text && JSON.parse(text);
}

/** Submits the dialog, and closes it after the refusal. */
async function refused(verb, text) {
  await button(verb, dialog()).click();
  await dialog().getByRole('alert').filter({ hasText: text }).waitFor();
  await page.keyboard.press('Escape');
  await dialog().waitFor({ state: 'detached' });
}

async function log_in() {
  await call('POST', 'definitions/%2F', {
    queues: ['orders', 'orders ', 'lost'].map((name) => ({ name, durable: true })),
    exchanges: [
      { name: 'shop', type: 'direct', arguments: { 'alternate-exchange': 'rest' } },
      { name: 'rest', type: 'fanout' },
    ],
    bindings: [
      { source: 'shop', destination: 'orders', destination_type: 'queue', routing_key: '' },
      { source: 'rest', destination: 'lost', destination_type: 'queue', routing_key: '' },
    ],
  });
  await call('PUT', 'troika/topics/%2F/prices', { queues: 4 });
  await call('PUT', 'troika/groups/%2F/billing', { retries: 3 });
  await call('PUT', 'vhosts/team', {});
  await call('PUT', 'users/ann', { password: 'secret', tags: 'management' });
  await call('PUT', 'permissions/%2F/ann', { configure: '^$', write: '^$', read: '^orders$' });
  browser = await launch();
  page = await openConsole(browser, address);
}

async function a_new_object_needs_a_free_name() {
  await open('queues');
  const taken = { Queue: 'orders', Exchange: 'shop', Topic: 'prices', 'Consumer group': 'billing' };
  for (const [kind, name] of Object.entries(taken)) {
    await button('New').click();
    await button(kind, dialog()).click();
    await nameField().fill(name);
    await dialog().getByLabel('Virtual host').selectOption('/');
    await refused('Create', TAKEN);
  }
  assert.equal((await call('GET', 'troika/topics/%2F/prices')).partitions.length, 4);
  await open('users');
  await button('New virtual host').click();
  await nameField().fill('team');
  await refused('Create', TAKEN);
}

async function a_form_notices_a_change_behind_it() {
  const policy = (more) => ({ pattern: '^none$', definition: { 'max-length': 1, ...more } });
  const keys = (read) => ({ exchange: 'amq.topic', write: '', read });
  const upstream = (queue) => ({ value: { uri: 'amqp://', queue } });
  const user = (tags) => ({ password: 'secret', tags });
  const inRow = (text) => button('Change', row(text));
  // The page, the button of the form, the object, and its values before and after the form is opened.
  for (const [place, opener, path, before, after] of [
    ['users/bob', button('Edit user'), 'users/bob', user('administrator'), user('')],
    ['users/bob', inRow('first'), 'permissions/team/bob', { ...ALL, read: 'first' }, ALL],
    ['users/bob', inRow('amq.topic'), 'topic-permissions/team/bob', keys('a'), keys('b')],
    ['vhosts/team', button('Edit virtual host'), 'vhosts/team', { description: 'a' }, { description: 'b' }],
    ['policies', inRow('short'), 'policies/%2F/short', policy(), policy({ expires: 9000 })],
    ['topics/%2F/prices', button('Change'), 'troika/topics/%2F/prices', { queues: 4 }, { queues: 6 }],
    ['groups/%2F/billing', button('Change'), 'troika/groups/%2F/billing', { retries: 3 }, { retries: 4 }],
    [
      'bridges/team/federation-upstream/far',
      button('Change'),
      'parameters/federation-upstream/team/far',
      upstream('a'),
      upstream('b'),
    ],
  ]) {
    await call('PUT', path, before);
    await open(place);
    await opener.click();
    await dialog().waitFor();
    await call('PUT', path, after);
    await refused('Save', CHANGED);
    console.log(`ok ${path}`);
  }
  assert.equal((await call('GET', 'policies/%2F/short')).definition.expires, 9000);

  await open('users/bob');
  const limits = page.locator('section').filter({ has: page.getByRole('heading', { name: 'Limits' }) });
  await limits.getByRole('spinbutton').first().fill('5');
  await call('PUT', 'user-limits/bob/max-connections', { value: 7 });
  await button('Save', limits).click();
  await limits.getByText(CHANGED).waitFor();
  assert.equal((await call('GET', 'users/bob')).limits['max-connections'], 7);

  await button('Edit user').click();
  await call('DELETE', 'users/bob');
  await refused('Save', DELETED);
  assert.ok(!(await call('GET', 'users')).some(({ name }) => name === 'bob'));
}

async function the_last_administrator_stays() {
  await open('users/guest');
  await button('Edit user').click();
  await dialog().getByRole('checkbox', { name: 'administrator' }).uncheck();
  await refused('Save', 'no administrator could log in');
}

async function an_import_shows_what_it_overwrites() {
  await open('settings?view=definitions');
  await page.getByText('The file has no messages').waitFor();
  const users = [{ name: 'guest', password: 'an older one', tags: ['administrator', 'old'] }];
  const buffer = Buffer.from(JSON.stringify({ users }));
  await page.getByLabel('Import a file').setInputFiles({ name: 'old.json', mimeType: 'application/json', buffer });
  await page.getByRole('note').filter({ hasText: 'changes your own password' }).waitFor();
  await row('guest').getByText('tags: ["administrator"] → ["administrator","old"]').waitFor();
  await row('guest').getByRole('cell', { name: 'user', exact: true }).waitFor();
}

async function names_can_be_seen_and_used() {
  await open('users');
  await button('New user').click();
  for (const [name, isValid] of Object.entries({ 'a:b': false, ' ': false, 'a ': false, 'a b': true, a: true })) {
    await nameField().fill(name);
    const rule = isValid ? '' : 'A user name has no colon, and no space at its ends.';
    assert.equal(await nameField().evaluate((input) => input.validationMessage), rule, name);
  }
  await button('Cancel').click();
  await page.locator('button:focus', { hasText: 'New user' }).waitFor();
  await open('queues');
  await page.getByRole('link', { name: 'orders␣' }).click();
  await button('Delete').click();
  await dialog().getByRole('textbox').fill('orders ');
  await button('Delete', dialog()).click();
  // The button that has opened the dialog is gone.
  await page.locator('main:focus').waitFor();
}

async function an_alternate_exchange_has_its_way_and_its_tail() {
  await open('topology?vhost=%2F');
  await page.locator('g.alternate').waitFor({ state: 'attached' });
  await open('exchanges/%2F/shop');
  await page.getByText('empty key').waitFor();
  await open('exchanges/%2F/rest');
  await page.getByText('any key').waitFor();
  const begun = page.waitForResponse(/\/troika\/tail\//);
  await open('tail/%2F/exchange/rest');
  await begun;
  const message = { properties: {}, routing_key: 'none', payload: 'astray', payload_encoding: 'string' };
  await call('POST', 'exchanges/%2F/shop/publish', message);
  await row('astray').waitFor();
}

async function connections_are_sorted_and_found() {
  const connections = [];
  for (const name of ['b', 'c', 'a']) {
    const url = name === 'c' ? `${broker}/team` : broker;
    connections.push(await amqp.connect(url, { clientProperties: { connection_name: `app-${name}` } }));
  }
  await open('connections?name=amqp+0-9&sort=client');
  await row('app-c').getByRole('cell', { name: 'team', exact: true }).waitFor();
  assert.deepEqual(await page.getByRole('link', { name: 'app-' }).allInnerTexts(), ['app-a', 'app-b', 'app-c']);

  await page.setViewportSize({ width: 360, height: 800 });
  for (const place of ['connections', 'queues', 'users', 'users/ann', 'policies', 'settings?view=changes']) {
    await open(place);
    await page.locator('tbody tr').first().waitFor();
    const cut = await page.$$eval('tbody :is(th, td):not(:empty)', (cells) => {
      const isCut = (cell) => !cell.checkVisibility() || cell.getBoundingClientRect().right > globalThis.innerWidth;
      return cells.filter(isCut).map((cell) => cell.textContent);
    });
    assert.deepEqual(cut, [], place);
  }
  await open('policies');
  await button('New policy').click();
  await dialog().waitFor();
  await Promise.all([page, ...connections].map((one) => one.close()));
}

async function a_reader_is_offered_only_what_works() {
  page = await openConsole(browser, address, 'ann', 'secret');
  const failed = [];
  page.on('response', (reply) => reply.status() >= 400 && failed.push(reply.url()));
  const places = await page.$$eval('nav a[href^="#"]', (links) => links.map((link) => link.hash.slice(2)));
  const closed = ['cluster', 'disk', 'memory', 'bridges'];
  assert.ok(!closed.some((place) => places.includes(place)), String(places));
  for (const place of places) {
    await open(place);
    await page.getByRole('heading', { level: 1 }).waitFor();
  }
  await open('cluster');
  await page.getByText('lacks the tag').waitFor();
  await open('connections');
  await page.getByText('No client is connected as your user').waitFor();
  await open('mqtt');
  await page.getByText('that your user may see').waitFor();
  await open('dead-letters');
  await page.getByText('in the queues that you may read').waitFor();
  await open('queues/%2F/orders');
  await button('Purge').waitFor();
  assert.deepEqual(await page.locator('main header .actions button').allInnerTexts(), ['Purge']);
  await open('queues');
  await row('orders').waitFor();
  assert.equal(await button('New').count(), 0);
  assert.deepEqual(failed, []);
  await browser.close();
}

run(
  log_in,
  a_new_object_needs_a_free_name,
  a_form_notices_a_change_behind_it,
  the_last_administrator_stays,
  an_import_shows_what_it_overwrites,
  names_can_be_seen_and_used,
  an_alternate_exchange_has_its_way_and_its_tail,
  connections_are_sorted_and_found,
  a_reader_is_offered_only_what_works,
);
