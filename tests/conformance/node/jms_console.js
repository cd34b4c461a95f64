// What the console shows of JMS, in a real browser: a topic with its subscribers and charts, messages of each
// class, and scheduled ones. With `pictures=DIRECTORY`, it saves a picture of each page.
'use strict';

const { readFileSync } = require('node:fs');
const { connect } = require('node:net');
const { join } = require('node:path');

const { launch } = require('./browser');
const { args, assert, name, once, run } = require('./scenario');
const { patientPage } = require('./timeouts');

const host = args.host || '127.0.0.1';
const address = `http://${host}:${args.management || 15672}`;
const topic = name('prices.eur');
/** The recorded bytes of the Java client: one message of each class for the queue Q2. */
const RECORDING = join(__dirname, '../../../crates/codecs/openwire/tests/vectors/cap_bodies.txt');
/** Of its text message. */
const PAST_EXPIRATION = '000001a1fa3e83e5';
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

let browser;
let page;
let publisher;
const errors = [];

const row = (text) => page.getByRole('row').filter({ hasText: text });

/** A STOMP client, as a function that sends a frame and waits for its receipt. */
async function stomp(client) {
  const socket = connect(Number(args.stomp || 61613), host).setEncoding('utf8');
  let received = '';
  let receipts = 0;
  socket.on('data', (text) => (received += text));
  const exchange = async (frame, answer) => {
    socket.write(frame);
    while (!received.includes(answer)) {
      assert.ok(!received.includes('ERROR\n'), received);
      await once(socket, 'data');
    }
  };
  await exchange(`CONNECT\naccept-version:1.2\nclient-id:${client}\n\n\0`, 'CONNECTED');
  return (command, ...headers) => {
    const receipt = `${++receipts}.`;
    return exchange([command, `receipt:${receipt}`, ...headers, '', '\0'].join('\n'), `receipt-id:${receipt}`);
  };
}

const publish = () => publisher('SEND', `destination:/topic/${topic}`, 'persistent:true', 'price:7');

async function use_a_topic() {
  const away = await stomp('archive');
  await away('SUBSCRIBE', 'id:1', `destination:/topic/${topic}`, 'activemq.subscriptionName:all prices');
  await away('DISCONNECT');
  const ticker = await stomp('ticker');
  await ticker('SUBSCRIBE', 'id:1', 'destination:/topic/prices.>', 'selector:price IS NOT NULL');
  await ticker('SUBSCRIBE', 'id:2', 'destination:/topic/news');
  publisher = await stomp('exchange');
  for (let count = 0; count < 3; count++) await publish();
}

async function send_messages_of_each_class() {
  const lines = readFileSync(RECORDING, 'utf8').split('\n');
  const frames = lines.filter((line) => line.startsWith('C1> ')).slice(0, 11);
  const socket = connect(Number(args.openwire || 61616), host).resume();
  const hex = frames.map((line) => line.slice(4)).join('');
  socket.write(Buffer.from(hex.replace(PAST_EXPIRATION, '0'.repeat(16)), 'hex'));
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

const cells = async (one) => (await one.locator('th, td').allInnerTexts()).map((text) => text.trim());
const openTopic = () => page.goto(`${address}/#/topics/%2F/${topic}`);

async function see_the_subscribers() {
  await openTopic();
  await row('all prices').waitFor();
  const [offline, online] = [await cells(row('all prices')), await cells(row('ticker'))];
  // The last cell has the age of the oldest message.
  assert.match(offline.pop(), /^\d/);
  assert.doesNotMatch(online.pop(), /\d/);
  assert.deepEqual(offline, ['all prices', 'archive offline', topic, '', '3', '0']);
  assert.deepEqual(online, ['non-durable', 'ticker', 'prices.>', 'price IS NOT NULL', '0', '0']);
  assert.equal(await page.locator('tbody tr').count(), 2);
}

async function see_the_rates() {
  const timer = setInterval(publish, 200);
  const legend = (title) => page.getByRole('figure').filter({ hasText: title }).getByRole('listitem');
  for (const line of [0, 1]) {
    await legend('/s').nth(line).filter({ hasText: /[1-9]/ }).waitFor();
  }
  await legend('Waiting messages').filter({ hasText: /Ready [1-9]/ }).waitFor();
  await check('topic-en');
  clearInterval(timer);
}

async function openMessage(text) {
  await page.goto(`${address}/#/messages?vhost=%2F&queue=Q2`);
  await row(text).first().getByRole('button', { expanded: false }).click();
  await page.getByRole('article').getByText('JMSMessageID').waitFor();
}

async function entries() {
  const rows = await page.getByRole('article').getByRole('table').last().locator('tbody tr').all();
  return Promise.all(rows.map(async (one) => (await cells(one)).join(' ')));
}

async function read_messages_in_the_words_of_jms() {
  await openMessage('b=0102');
  assert.deepEqual(await entries(), ['b byte[] 0102', 's String v', 'c char z']);
  await page.getByRole('article').getByText('MapMessage').waitFor();
  await page.getByRole('article').getByText('for queue://Q2').waitFor();
  await check('map-en');
  await openMessage('s, 4, true');
  assert.deepEqual(await entries(), ['1 String s', '2 long 4', '3 boolean true']);
  await openMessage('héllo');
  const header = (label) => page.locator(`dt:text-is("${label}") + dd`).innerText();
  const headers = ['JMSCorrelationID', 'JMSDestination', 'JMSReplyTo', 'JMSType', 'JMSDeliveryMode', 'JMSPriority'];
  const expected = ['cc', 'queue://Q2', 'topic://RT', 'ty', 'PERSISTENT', '9'];
  assert.deepEqual(await Promise.all(headers.map(header)), expected);
  assert.match(await header('JMSMessageID'), /^ID:.*:1:1:1:1$/);
  assert.deepEqual(await entries(), ['d double 2.5', 'sh short 2', 'f float 1.5', 'by byte 1']);
  await check('text-en');
}

async function the_copy_of_a_map_is_a_map() {
  await openMessage('b=0102');
  await page.getByRole('button', { name: 'Send again' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Send again' }).click();
  await page.getByText('A copy was sent').waitFor();
  await page.reload();
  await row('b=0102').nth(1).getByRole('button').click();
  assert.deepEqual(await entries(), ['b byte[] 0102', 's String v', 'c char z']);
}

async function see_scheduled_messages() {
  const repeats = ['AMQ_SCHEDULED_DELAY:3600000', 'AMQ_SCHEDULED_PERIOD:60000', 'AMQ_SCHEDULED_REPEAT:3'];
  await publisher('SEND', 'destination:/queue/reminders', ...repeats);
  await publisher('SEND', 'destination:/topic/reports', 'AMQ_SCHEDULED_CRON:0 3 29 2 *');
  await page.goto(`${address}/#/messages?view=scheduled`);
  await row('topic://reports').filter({ hasText: '0 3 29 2 *' }).waitFor();
  await row('3 more times').getByRole('button', { expanded: false }).click();
  await page.getByRole('article').getByText('AMQ_SCHEDULED_PERIOD').waitFor();
  await check('scheduled-en');
}

async function see_it_in_chinese_on_a_phone() {
  await page.setViewportSize({ width: 390, height: 800 });
  await page.evaluate(() => {
    localStorage.setItem('troika.language', 'zh');
    localStorage.setItem('troika.theme', 'dark');
  });
  await page.reload();
  await openMessage('b=0102');
  await page.getByRole('heading', { name: 'JMS 消息头' }).waitFor();
  await check('map-zh');
  const { x, width } = await page.getByRole('article').boundingBox();
  assert.ok(x + width <= page.viewportSize().width - x, 'the message is not cut off');
  await openTopic();
  await row('离线').waitFor();
  await check('topic-zh');
  await browser.close();
}

run(
  use_a_topic,
  send_messages_of_each_class,
  log_in,
  see_scheduled_messages,
  see_the_subscribers,
  see_the_rates,
  read_messages_in_the_words_of_jms,
  the_copy_of_a_map_is_a_map,
  see_it_in_chinese_on_a_phone,
);
