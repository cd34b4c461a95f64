// What the console says while a cluster fails, in a real browser: behind HAProxy, at a node that hangs, without a
// majority, and at a second site that takes over.
//
// `nodes` has the addresses of three voters and two learners.
'use strict';

const { launch, logIn, operate, seeInBoth, SOON, until } = require('./browser');
const { args, assert, run } = require('./scenario');
const { patientPage } = require('./timeouts');

const hosts = args.nodes.split(',');
const VOTERS = [0, 1, 2];
const [BEHIND, AHEAD] = [3, 4];

let browser;
let page;
const errors = [];

const button = (label, within = page) => within.getByRole('button', { name: label, exact: true });
const heading = (name) => page.getByRole('heading', { name, exact: true });
const dialog = () => page.getByRole('dialog');
const see = (text, within = page) => within.getByText(text).first().waitFor();
const visit = (name) => page.getByRole('navigation').getByRole('link', { name }).click();

async function open(host, path = '') {
  await page?.close();
  browser ??= await launch();
  page = await patientPage(browser, { locale: 'en-GB' });
  page.on('pageerror', (error) => errors.push(String(error)));
  const address = `http://${host}:15672/#/${path}`;
  await until(
    () => page.url() === address,
    () => page.goto(address),
  );
  await logIn(page, 'ann', 'sesame');
}

/** An attempt can succeed after its wait has ended, and the form refuses the name from then on. */
async function createQueue(name) {
  const { origin } = new URL(page.url());
  const exists = () => page.request.get(`${origin}/api/queues/%2F/${name}`).then((reply) => reply.ok());
  await until(
    () => exists().catch(() => false),
    async () => {
      await page.keyboard.press('Escape');
      await visit('Queues & topics');
      await button('New').click(SOON);
      await dialog().getByLabel('Name', { exact: true }).first().fill(name, SOON);
      await button('Create').click(SOON);
      await heading(name).waitFor(SOON);
    },
  );
  await page.goto(`${origin}/#/queues/%2F/${name}`);
  await heading(name).waitFor();
}

async function keep_a_session_behind_a_load_balancer() {
  await open(args.proxy);
  for (const node of VOTERS) {
    await operate('kill', node);
    await createQueue(`without-${node}`);
    await operate('start', node);
    await operate('await-whole');
  }
  await page.reload();
  await heading('without-2').waitFor();
}

async function end_it_at_all_nodes() {
  const cookie = (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join('; ');
  const statusAt = async (node) =>
    (await fetch(`http://${hosts[node]}:15672/api/overview`, { headers: { cookie } })).status;
  const allAnswer = (status) =>
    until(
      async () => (await Promise.all(VOTERS.map(statusAt))).every((one) => one === status),
      async () => {},
    );
  await allAnswer(200);
  await button('Log out').click();
  await button('Log in').waitFor();
  await allAnswer(401);
}

async function learn_what_a_new_leader_does_to_each_protocol() {
  await open(hosts[0], 'cluster');
  await button('Make leader').first().click();
  await see('Clients of AMQP 0-9-1 notice a pause and stay connected', dialog());
  await see(/MQTT.*must connect again/, dialog());
  await button('Cancel').click();
}

async function see_that_the_serving_node_hangs() {
  await visit('Overview');
  await heading('Healthy').waitFor();
  await operate('pause', 0);
  await see('The server is not responding.');
  await see(/This page is out of date: it shows what was known \d+ (s|min).* ago/);
  await heading('Healthy').waitFor({ state: 'detached' });
  await operate('resume', 0);
  await page.getByText('This page is out of date').waitFor({ state: 'detached' });
}

async function learn_that_the_result_of_a_change_is_unknown() {
  await visit('Queues & topics');
  await page.getByRole('link', { name: 'without-0' }).click();
  await button('Pause').click();
  await dialog().waitFor();
  await operate('pause', 0);
  await button('Pause', dialog()).click();
  await see('the result is unknown', dialog());
  await operate('resume', 0);
  await button('Cancel').click();
  await operate('await-whole');
}

async function be_told_to_replace_only_with_a_majority() {
  await visit('Overview');
  await operate('kill', 2);
  await seeInBoth(page, 'If the data of a node is lost, replace it', '请替换它');
  await operate('kill', 1);
  await seeInBoth(page, 'take over on a learner', '请在学习节点上接管');
  await see('Start the missing nodes with their data');
  assert.doesNotMatch(await page.getByRole('main').innerText(), /replace/i);
  // The steps of a replacement that was begun before.
  await page.goto(`${new URL(page.url()).origin}/#/cluster?replace=${await replacementOf(2)}`);
  await see('Stop no node, and empty no data directory');
  assert.doesNotMatch(await page.getByRole('main').innerText(), /with an empty data directory/);
  await operate('start', 1);
  await operate('start', 2);
  await operate('await-whole');
}

async function replacementOf(node) {
  const status = await page.request.get(`http://${hosts[0]}:15672/api/troika/cluster`);
  const { name, number } = (await status.json()).members.find((one) => one.name.startsWith(`${hosts[node]}:`));
  return `${name}&number=${number}&with=${name}`;
}

async function take_over_at_the_second_site() {
  for (const learner of [BEHIND, AHEAD]) {
    await operate('stop', learner);
    await operate('publish', 'queue://without-0');
  }
  for (const node of VOTERS) await operate('kill', node);
  for (const learner of [BEHIND, AHEAD]) await operate('start', learner);
  await open(hosts[BEHIND], 'cluster');
  await seeInBoth(page, 'If they stay stopped, take over on this node', '请在本节点上接管');
  const later = dialog().getByText(`${hosts[AHEAD]}:25672 has a later log`);
  await until(
    () => later.isVisible(),
    async () => {
      await page.keyboard.press('Escape');
      await button('Take over').click(SOON);
      await later.waitFor(SOON);
    },
  );
  await see('those that were acknowledged after it come again', dialog());
  await see('both sites serve until they meet', dialog());
  await dialog().getByRole('textbox').fill(`${hosts[BEHIND]}:25672`);
  await button('Take over', dialog()).click();
  await button('Log in').waitFor();
  await see('Confirms have one copy until another node has joined it');
  await logIn(page, 'ann', 'sesame');
}

async function read_about_the_kept_folder() {
  for (const node of VOTERS) await operate('start', node);
  await seeInBoth(page, 'was ahead of the node that took over', '的进度曾领先于接管的节点');
  assert.deepEqual(errors, []);
  await browser.close();
}

run(
  keep_a_session_behind_a_load_balancer,
  end_it_at_all_nodes,
  learn_what_a_new_leader_does_to_each_protocol,
  see_that_the_serving_node_hangs,
  learn_that_the_result_of_a_change_is_unknown,
  be_told_to_replace_only_with_a_majority,
  take_over_at_the_second_site,
  read_about_the_kept_folder,
);
