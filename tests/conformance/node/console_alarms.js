// What the console says about the alarms of a single node, in a real browser.
//
// `disk` is a folder on the node's own small disk.
'use strict';

const { appendFileSync, statfsSync, statSync, truncateSync } = require('node:fs');

const amqp = require('amqplib');

const { launch, logIn, seeInBoth, until } = require('./browser');
const { args, assert, run } = require('./scenario');
const { patientPage } = require('./timeouts');

const [host] = args.nodes.split(',');
const address = `http://${host}:15672`;
const MB = 1_000_000;

let browser;
let page;

const alarm = () => page.locator('.verdict.critical');

async function a_slow_answer_is_not_cut() {
  browser = await launch();
  page = await patientPage(browser, { locale: 'en-GB' });
  await until(
    () => page.url().startsWith(address),
    () => page.goto(address),
  );
  await logIn(page, 'ann', 'sesame');
  // Without events, only the probes show that the server lives.
  await page.route('**/api/troika/events', () => {});
  let probes = 0;
  await page.route('**/api/troika/memory', async (route) => {
    for (; probes < 6; probes += 1) await page.waitForResponse('**/icon.svg');
    await route.continue();
  });
  await page.goto(`${address}/#/memory`);
  const failures = [];
  page.on('requestfailed', (request) => request.url().endsWith('/memory') && failures.push(request.failure()));
  await page.reload();
  failures.length = 0;
  await page.getByText('Largest holders').waitFor();
  assert.deepEqual(failures, []);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await page.reload();
}

async function see_the_queue_behind_a_memory_alarm() {
  const connection = await amqp.connect(`amqp://ann:sesame@${host}`);
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('hoard', { durable: false });
  let isBlocked = false;
  const blocked = new Promise((resolve) => connection.once('blocked', resolve)).then(() => (isBlocked = true));
  while (!isBlocked) {
    channel.sendToQueue('hoard', Buffer.alloc(MB / 4));
    await Promise.race([blocked, channel.waitForConfirms()]);
  }
  await seeInBoth(page, 'This node has a memory alarm', '本节点出现内存告警');
  await alarm().getByText('Consume or purge the largest non-durable queues').waitFor();
  await page.locator('meter.alarm').waitFor();
  await alarm().getByRole('link', { name: 'hoard' }).waitFor();
  await page.getByRole('table').getByRole('link', { name: 'hoard' }).waitFor();
  const other = await amqp.connect(`amqp://ann:sesame@${host}`);
  await (await other.createChannel()).purgeQueue('hoard');
  await alarm().waitFor({ state: 'detached' });
  await Promise.all([connection.close(), other.close()]);
}

/** Makes a file so large that this part of the alarm's limit stays free. */
async function leaveFree(part) {
  const limit = (await (await page.request.get(`${address}/api/nodes`)).json())[0].disk_free_limit;
  const file = `${args.disk}/filling`;
  appendFileSync(file, '');
  const { bavail, bsize } = statfsSync(args.disk);
  const more = Math.round(bavail * bsize - limit * part);
  if (more > 0) appendFileSync(file, Buffer.alloc(more));
  else truncateSync(file, statSync(file).size + more);
}

async function learn_that_a_disk_alarm_is_about_to_end() {
  await page.goto(`${address}/#/disk`);
  await leaveFree(0.8);
  await alarm().getByText('Remove other files from the disk').waitFor();
  await leaveFree(1.1);
  await seeInBoth(page, 'There is enough room again, so the alarm ends within 30 s', '空间已经足够');
  assert.doesNotMatch(await alarm().innerText(), /enlarge/);
  await leaveFree(1.5);
  await alarm().waitFor({ state: 'detached' });
  await browser.close();
}

run(a_slow_answer_is_not_cut, see_the_queue_behind_a_memory_alarm, learn_that_a_disk_alarm_is_about_to_end);
