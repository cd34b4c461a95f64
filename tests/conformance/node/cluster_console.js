// The console's page about the cluster in a real browser, on a follower of three real nodes. An administrator hands
// over the lead, replaces a dead node with the configuration that the page shows, and sees the majority go.
//
// `nodes` has the addresses of the three members and of a fourth machine.
'use strict';

const { readFileSync } = require('node:fs');

const { launch, logIn, operate, SOON, until } = require('./browser');
const { args, assert, run } = require('./scenario');
const { patientPage } = require('./timeouts');

const [own, second, dead, added] = args.nodes.split(',');
const address = `http://${own}:15672`;
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

let browser;
let page;
const errors = [];

const button = (label, within = page) => within.getByRole('button', { name: label, exact: true });
const heading = (name) => page.getByRole('heading', { name, exact: true });
/** The one name of a node. */
const named = (host) => `${host}:25672`;
const member = (host) => page.getByRole('listitem', { name: named(host), exact: true });
const dialog = () => page.getByRole('dialog');
const step = (name) => page.locator('[aria-current=step]').filter({ hasText: name });

async function open(name, password) {
  page = await patientPage(browser, { locale: 'en-GB', viewport: { width: 1280, height: 800 } });
  page.on('pageerror', (error) => errors.push(String(error)));
  // The browser reports each 503 of an election itself.
  page.on('console', (line) => {
    if (line.type() === 'error' && !line.text().includes('status of 503')) errors.push(line.text());
  });
  await page.goto(`${address}/#/cluster`);
  await logIn(page, name, password);
  await heading('Cluster').waitFor();
}

/** Checks the page as it is, wide and light, and narrow and dark. */
async function check() {
  if (await page.evaluate(() => !globalThis.axe)) await page.evaluate(axe);
  for (const [colorScheme, width] of [
    ['dark', 390],
    ['light', 1280],
  ]) {
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
    await page.setViewportSize({ width, height: 800 });
    const { violations } = await page.evaluate(() => globalThis.axe.run());
    assert.deepEqual(
      violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(' ')}`),
      [],
    );
    const needed = await page.evaluate(() => globalThis.document.documentElement.scrollWidth);
    assert.ok(needed <= width, `the page is ${needed} wide`);
  }
  assert.deepEqual(errors, []);
}

async function a_monitoring_user_sees_and_cannot_change() {
  browser = await launch();
  await open('mona', 'looks');
  await heading('Healthy').waitFor();
  assert.equal(await page.locator('main').getByRole('button').count(), 0);
  const refused = await page.request.post(`${address}/api/troika/control`, {
    headers: { authorization: `Basic ${Buffer.from('mona:looks').toString('base64')}` },
    data: { cluster: { action: 'forget', member: dead } },
  });
  assert.ok([401, 503].includes(refused.status()), await refused.text());
  await page.close();
}

async function see_a_healthy_cluster() {
  await open('ann', 'sesame');
  await page.getByText('Any one node can fail').waitFor();
  await page.getByText('Up to date').nth(1).waitFor();
  await page.getByText('The others elect a leader').waitFor();
  await check();
}

async function make_leader(name) {
  await until(
    () => member(name).getByText('Leader', { exact: true }).isVisible(),
    async () => {
      await page.keyboard.press('Escape');
      await button('Make leader', member(name)).press('Enter', SOON);
      await button('Hand over').press('Enter', SOON);
      await member(name).getByText('Leader', { exact: true }).waitFor(SOON);
    },
  );
  await page.keyboard.press('Escape');
}

async function hand_over_by_keyboard_and_stay_logged_in() {
  await make_leader(own);
  await make_leader(second);
  await page.getByRole('row').filter({ hasText: second }).getByText('An operator asked for it').first().waitFor();
  await page.reload();
  await heading('Healthy').waitFor();
}

async function see_a_dead_member() {
  await operate('kill', 2);
  await heading('The next failure stops the cluster').waitFor();
  await member(dead).getByText('Not connected', { exact: true }).waitFor();
  await member(own).getByText('The cluster stops until a node returns').waitFor();
  await check();
  await page.getByRole('link', { name: 'Overview' }).click();
  await page.getByText(`The cluster is degraded: ${named(dead)} is not connected`).waitFor();
  const node = (host) => page.getByRole('row').filter({ hasText: named(host) });
  await node(dead).getByText('Not connected').waitFor();
  for (const host of [own, second]) await node(host).getByText(/Leader|Follower/).waitFor();
  await page.getByRole('figure').getByText('Election').first().waitFor({ state: 'attached' });
  await check();
  await page.locator('main').getByRole('link', { name: 'Cluster' }).first().click();
}

async function start_a_new_node_as_the_page_says() {
  await button('Replace', member(dead)).click();
  const name = page.getByLabel('Name of the new node');
  for (const wrong of [second, 'two words']) {
    await name.fill(wrong);
    assert.ok(await button('Show the steps').isDisabled(), wrong);
  }
  await name.fill(added);
  await name.press('Enter');
  const file = await step('Start the new node').locator('pre', { hasText: '[cluster]' }).textContent();
  assert.ok(file.includes(`nodes = ["${own}", "${second}", "${added}"]`), file);
  const shown = await page.content();
  assert.ok(!shown.includes(args.secret) && !shown.includes('sesame'), 'the page has a secret');
  await check();
  await operate('configure', 3, JSON.stringify(file));
}

async function follow_its_copy() {
  await operate('start-slowly', 3);
  await step('It copies the data').getByRole('meter').waitFor();
  await check();
  await page.reload();
  await step('It copies the data').getByRole('meter').waitFor();
  await operate('kill', 3);
  await operate('start', 3);
  await step('Forget the old member').waitFor();
  await member(added).getByText('In effect').waitFor();
}

async function forget_the_old_member() {
  await button(`Forget ${named(dead)}`).click();
  assert.ok(await button('Forget', dialog()).isDisabled());
  await dialog().getByRole('textbox').fill(named(dead));
  const done = page.getByText(`${named(added)} has taken over`);
  await until(
    () => done.isVisible(),
    () => button('Forget', dialog()).click(SOON),
  );
  await page.keyboard.press('Escape');
  await heading('Healthy').waitFor();
  assert.equal(await member(dead).count(), 0);
  await check();
  await button('Close', page.locator('section')).click();
}

async function see_a_refusal_and_the_loss_of_the_majority() {
  await operate('kill', 3);
  await button('Forget', member(added)).click();
  await dialog().getByRole('textbox').fill(named(added));
  await operate('kill', 1);
  await page.getByText('No majority').waitFor();
  await button('Forget', dialog()).click();
  await dialog().getByRole('alert').waitFor();
  await page.reload();
  await page.getByText('It reaches 1 of 3 voters').waitFor();
  assert.equal(await page.locator('main').getByRole('button').count(), 0);
  await check();
}

async function log_in_without_a_majority() {
  await button('Log out').click();
  await button('Log in').waitFor();
  await page.close();
  // The logout can overtake a poll that waits for a leader, which is then refused.
  assert.deepEqual(
    errors.splice(0).filter((error) => !error.includes('status of 401')),
    [],
  );
  await open('ann', 'sesame');
  await page.getByText('It reaches 1 of 3 voters').waitFor();
}

async function see_the_cluster_return_in_chinese() {
  await page.evaluate(() => globalThis.localStorage.setItem('troika.language', 'zh'));
  await page.reload();
  await page.getByText('没有多数派').waitFor();
  await operate('start', 1);
  await operate('start', 3);
  await heading('运行正常').waitFor();
  await check();
  await browser.close();
}

run(
  a_monitoring_user_sees_and_cannot_change,
  see_a_healthy_cluster,
  hand_over_by_keyboard_and_stay_logged_in,
  see_a_dead_member,
  start_a_new_node_as_the_page_says,
  follow_its_copy,
  forget_the_old_member,
  see_a_refusal_and_the_loss_of_the_majority,
  log_in_without_a_majority,
  see_the_cluster_return_in_chinese,
);
